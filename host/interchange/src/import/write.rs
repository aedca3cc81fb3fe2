//! Turns a piece into commands, and sends them.

use std::time::Duration;

use super::collector::word;
use crate::piece::{EXPIRING_HASH, Kind, MODULE_VALUE, Piece, RDB_VALUE, STREAM_PRODUCERS};
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use outboard_wire::hooks::HookCall;
use outboard_wire::limits::{RAISED_VALUE_BYTES_MAX, VALUE_BYTES_MAX};

/// Maximum number of elements in one command, so that it has enough fuel and delays no other client.
const COMMAND_ELEMENTS_MAX: usize = 512;
/// A command ends when its elements have reached this size, in bytes.
const COMMAND_BYTES: usize = 128 << 10;

/// The name and the arguments of a command.
pub(super) type Command = Vec<Bytes>;

/// Asks for the length of the longest argument that can reach the engine, in bytes. An older node
/// closes the connection at a request that is far above its limit, so the question exceeds only the
/// limit of an argument. If the cluster's limits allow less, the refusal of a write names the way
/// out.
pub(super) async fn argument_bytes_max(client: &Client, timeout: Duration) -> Result<usize, ClientError> {
    let command = HookCall::export_key(&vec![0; VALUE_BYTES_MAX + 1], b"").words();
    match client.select(0).command_bytes(command).idempotent(true).timeout(timeout).await {
        Ok(_) => Ok(RAISED_VALUE_BYTES_MAX),
        Err(ClientError::Rejected(_) | ClientError::Invalid(_)) => Ok(VALUE_BYTES_MAX),
        Err(error) => Err(error),
    }
}

/// As much of a piece as one command takes.
pub(super) struct Portion {
    kind: &'static Kind,
    /// The number of its piece, if that has a part of the fields that a module of Redis has saved.
    saved_part: Option<u64>,
    /// The header and the elements.
    words: Vec<Bytes>,
}

impl Portion {
    /// Divides a piece into at least one portion.
    pub(super) fn all(piece: Piece) -> Vec<Portion> {
        let Piece { kind, part, more, mut header, elements, .. } = piece;
        let saved_part = (kind == RDB_VALUE && (more || part > 0)).then_some(part);
        if saved_part.is_some() {
            header.insert(2, if more { "MORE" } else { "LAST" }.into());
        }

        let mut portions = Vec::new();
        let mut elements = elements.into_iter();
        while portions.is_empty() || elements.len() > 0 {
            let mut words = header.clone();
            let mut bytes = 0;
            for element in elements.by_ref().take(COMMAND_ELEMENTS_MAX) {
                // Empty words count too, because the number of arguments is limited.
                bytes += element.iter().map(|word| word.len() + 4).sum::<usize>();
                words.extend(element);
                if bytes >= COMMAND_BYTES {
                    break;
                }
            }
            portions.push(Portion { kind, saved_part, words });
        }
        portions
    }

    /// The command that adds it to the key itself, unless it is empty.
    pub(super) fn for_key(mut self, key: &Bytes) -> Option<Command> {
        let mut command = match (self.kind.add, self.saved_part) {
            (Some(_), _) if self.words.is_empty() => return None,
            (Some(name), _) => vec![name.into(), key.clone()],
            (None, Some(part)) => {
                self.words.insert(2, word(part));
                vec!["RDB.LOAD".into(), key.clone()]
            }
            (None, None) => HookCall::ImportKey { key, kind: self.kind.name, words: &[] }.words(),
        };
        command.append(&mut self.words);
        Some(command)
    }

    /// The command that adds it to the draft with this id, after `number` other portions.
    pub(super) fn for_draft(self, key: &Bytes, id: u64, number: u64) -> Command {
        let kind = if self.saved_part.is_some() { "rdb_piece" } else { self.kind.name };
        ["IMPORT.ADD".into(), key.clone(), word(id), word(number), kind.into()].into_iter().chain(self.words).collect()
    }
}

/// What is sent for a piece.
#[derive(Default)]
pub(super) struct Writes {
    /// Each is sent when the one before it has succeeded.
    pub(super) transactions: Vec<Vec<Command>>,
    /// The kinds of pieces in them that an engine may be too old for.
    pub(super) kinds: Vec<&'static Kind>,
}

impl Writes {
    pub(super) async fn send(self, client: &Client, timeout: Duration) -> Result<(), ClientError> {
        for commands in self.transactions {
            let sent = send_together(client, commands, timeout).await;
            if matches!(sent, Err(ClientError::Rejected(_))) {
                for kind in &self.kinds {
                    check_engine(client, kind, timeout).await?;
                }
            }
            sent?;
        }
        Ok(())
    }
}

/// Runs all commands or none.
async fn send_together(client: &Client, mut commands: Vec<Command>, timeout: Duration) -> Result<(), ClientError> {
    if let [command] = &mut commands[..] {
        return client.command_bytes(std::mem::take(command)).timeout(timeout).send_raw().await.map(drop);
    }
    let empty = client.transaction().timeout(timeout);
    commands.into_iter().fold(empty, |transaction, command| transaction.command_bytes(command)).await.map(drop)
}

/// Fails with an unknown command if the engine is older than a kind of piece. Such an engine calls
/// the piece a syntax error, which does not tell that it needs an upgrade.
async fn check_engine(client: &Client, kind: &Kind, timeout: Duration) -> Result<(), ClientError> {
    let probes: [(&Kind, &[&'static str]); 3] = [
        (EXPIRING_HASH, &["HPEXPIRETIME", "", "FIELDS", "1", ""]),
        (STREAM_PRODUCERS, &["XCFGSET", ""]),
        (MODULE_VALUE, &["RDB.TYPES"]),
    ];
    let Some((_, words)) = probes.into_iter().find(|(known, _)| *known == kind) else { return Ok(()) };
    let reply = client.command(words.iter().copied()).idempotent(true).timeout(timeout).await;
    reply.err().filter(|error| error.unknown_command().is_some()).map_or(Ok(()), Err)
}
