//! Replaces each key whole or not at all. Only one transaction ever changes a key:
//!
//! - A small key is one `SET`, or a transaction of `DEL` and one command.
//! - A larger key is built as a *draft*, which nobody sees, and the last transaction commits it. The
//!   engine discards the draft of an import that was killed.
//! - For an engine without drafts, the commands of a larger key wait here for its last piece. A key
//!   that is too large for one transaction is refused.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use super::collector::word;
use super::sink::weight;
use super::write::{Command, Portion, Writes};
use crate::piece::{Kind, Piece, STRING};
use bytes::Bytes;
use outboard_client::{Client, ClientError};

/// Maximum memory for the commands that wait for the last pieces of their keys, in bytes. They fit
/// into a transaction under the default limits.
const HELD_BYTES_MAX: usize = 32 << 20;
/// A transaction of more bytes than this is written before anything else is read.
const CONCURRENT_BYTES_MAX: usize = 128 << 10;

/// A database and a key.
pub(super) type Place = (u8, Bytes);

/// What a piece leads to.
pub(super) enum Step {
    Send(Writes),
    /// The same for writes whose memory no budget covers.
    SendAlone(Writes),
    /// The key cannot be replaced, for this reason.
    Refused(&'static str),
}

/// The keys that have begun, and whose last write has not succeeded yet.
pub(super) struct Replacements {
    /// Tells the drafts of this import from those of others. It is never 0, which RDB.LOAD uses.
    id: u64,
    /// Whether the engine has drafts, once a key has needed one.
    has_drafts: Option<bool>,
    open: HashMap<Place, Open>,
    held_bytes: usize,
}

struct Open {
    /// The last expiry that a piece has named.
    expires_ms: Option<u64>,
    way: Way,
}

enum Way {
    Draft { portions: u64 },
    Held { commands: Vec<Command>, kinds: Vec<&'static Kind>, bytes: usize },
}

impl Replacements {
    pub(super) fn new() -> Replacements {
        let id = RandomState::new().hash_one(0) >> 1 | 1;
        Replacements { id, has_drafts: None, open: HashMap::new(), held_bytes: 0 }
    }

    /// Plans the writes of a piece. Those of the piece before it must have succeeded.
    pub(super) async fn add(
        &mut self,
        client: &Client,
        place: &Place,
        piece: Piece,
        timeout: Duration,
    ) -> Result<Step, ClientError> {
        let Piece { kind, expires_ms, part, more, .. } = piece;
        let key = &place.1;
        if part == 0 {
            self.abandon(client, place, timeout).await?;
        }
        if kind == STRING {
            let expiry = expires_ms.into_iter().flat_map(|expires_ms| ["PXAT".into(), word(expires_ms)]);
            let command = ["SET".into(), piece.key].into_iter().chain(piece.header).chain(expiry).collect();
            return Ok(Step::Send(Writes { transactions: vec![vec![command]], kinds: Vec::new() }));
        }

        let portions = Portion::all(piece);
        if part == 0 && !more && portions.len() == 1 {
            let commands = portions.into_iter().filter_map(|portion| portion.for_key(key));
            return Ok(Step::Send(Writes { transactions: vec![whole(key, commands, expires_ms)], kinds: vec![kind] }));
        }
        if part == 0 {
            let way = match self.has_drafts(client, timeout).await? {
                true => Way::Draft { portions: 0 },
                false => Way::Held { commands: Vec::new(), kinds: Vec::new(), bytes: 0 },
            };
            self.open.insert(place.clone(), Open { expires_ms, way });
        }

        let Some(open) = self.open.get_mut(place) else { return Ok(Step::Refused("its first part is missing")) };
        open.expires_ms = expires_ms.or(open.expires_ms);
        match &mut open.way {
            Way::Draft { portions: count } => {
                let mut transactions = Vec::new();
                for portion in portions {
                    transactions.push(vec![portion.for_draft(key, self.id, *count)]);
                    *count += 1;
                }
                if !more && let Some(last) = transactions.last_mut() {
                    last.push(vec!["IMPORT.COMMIT".into(), key.clone(), word(self.id), word(*count)]);
                    last.extend(expire(key, open.expires_ms));
                }
                Ok(Step::Send(Writes { transactions, kinds: Vec::new() }))
            }
            Way::Held { commands, kinds, bytes } => {
                for command in portions.into_iter().filter_map(|portion| portion.for_key(key)) {
                    *bytes += weight(&command);
                    self.held_bytes += weight(&command);
                    commands.push(command);
                }
                if !kinds.contains(&kind) {
                    kinds.push(kind);
                }

                if self.held_bytes > HELD_BYTES_MAX {
                    return Ok(Step::Refused(
                        "it is too large for one transaction, and this engine cannot replace it in another safe way; \
                         first run outboard engine upgrade with the current version of the engine",
                    ));
                }
                if more {
                    return Ok(Step::Send(Writes::default()));
                }
                let transactions = vec![whole(key, std::mem::take(commands), open.expires_ms)];
                let writes = Writes { transactions, kinds: std::mem::take(kinds) };
                Ok(if *bytes > CONCURRENT_BYTES_MAX { Step::SendAlone(writes) } else { Step::Send(writes) })
            }
        }
    }

    /// Forgets a key whose last write has succeeded.
    pub(super) fn complete(&mut self, place: &Place) {
        self.remove(place);
    }

    /// Drops the pieces so far of a key that keeps its old value.
    pub(super) async fn abandon(
        &mut self,
        client: &Client,
        place: &Place,
        timeout: Duration,
    ) -> Result<(), ClientError> {
        let Some(Way::Draft { .. }) = self.remove(place) else { return Ok(()) };
        let client = client.select(place.0);
        match client.command_bytes(vec!["IMPORT.ABORT".into(), place.1.clone(), word(self.id)]).timeout(timeout).await {
            // The engine discards the draft later by itself.
            Ok(_) | Err(ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The keys that wait for further pieces.
    pub(super) fn unfinished(&self) -> Vec<Place> {
        self.open.keys().cloned().collect()
    }

    fn remove(&mut self, place: &Place) -> Option<Way> {
        let way = self.open.remove(place)?.way;
        if let Way::Held { bytes, .. } = way {
            self.held_bytes -= bytes;
        }
        Some(way)
    }

    async fn has_drafts(&mut self, client: &Client, timeout: Duration) -> Result<bool, ClientError> {
        if let Some(known) = self.has_drafts {
            return Ok(known);
        }

        // Without arguments, the command is refused before it reaches the log.
        let probe = client.command(["IMPORT.ABORT"]).idempotent(true).incidental(true).timeout(timeout).await;
        let has_drafts = match probe {
            Ok(_) => false,
            Err(error @ ClientError::Rejected(_)) => !client.lacks_command("IMPORT.ABORT", &error).await,
            Err(error) => return Err(error),
        };
        Ok(*self.has_drafts.insert(has_drafts))
    }
}

/// The transaction that gives a key the value which these commands build.
fn whole(key: &Bytes, commands: impl IntoIterator<Item = Command>, expires_ms: Option<u64>) -> Vec<Command> {
    [vec!["DEL".into(), key.clone()]].into_iter().chain(commands).chain(expire(key, expires_ms)).collect()
}

fn expire(key: &Bytes, expires_ms: Option<u64>) -> Option<Command> {
    expires_ms.map(|expires_ms| vec!["PEXPIREAT".into(), key.clone(), word(expires_ms)])
}
