//! Notices that a server has taken writes while it was read key by key.
//!
//! A server that counts its writes shows cheaply that there were none. If it does not tell, or the
//! count has changed, perhaps for other databases, its keys are read again and compared.

use std::collections::BTreeMap;
use std::io;

use super::info::Info;
use super::server::Server;
use crate::import::collector::now_ms;
use crate::import::digest::{Digester, parse};
use crate::import::sink::Observer;
use crate::piece::{EXPIRING_HASH, Piece};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A key that expires within this time may do so between two readings, in milliseconds.
const SOON_MS: u64 = 24 * 3_600 * 1_000;
/// The clock of a server may be ahead by this much, in milliseconds.
const SKEW_MS: u64 = 2_000;

/// The number of a server's writes since it has last saved, and the time of that.
#[derive(Eq, PartialEq, Debug)]
pub(super) struct WriteCount([String; 2]);

impl WriteCount {
    /// Returns `None` if the server does not tell.
    pub(super) fn of(server: &mut Server) -> io::Result<Option<WriteCount>> {
        Ok(Info::of(server, "persistence")?.and_then(|info| {
            let names = ["rdb_changes_since_last_save", "rdb_last_save_time"];
            let [writes, time] = names.map(|name| info.get(name).map(str::to_owned));
            Some(WriteCount([writes?, time?]))
        }))
    }

    /// Whether there have certainly been writes since `before`. Saving alone sets the number to 0.
    pub(super) fn shows_writes_since(&self, before: &WriteCount) -> bool {
        self != before && self.0[0] != "0"
    }
}

/// Stands for all keys and values of one reading.
pub(super) struct Fingerprint {
    digester: Digester,
    soon_ms: u64,
    /// The sum of the digests of the keys and fields that expire in each second. The last has all
    /// later ones.
    sums: BTreeMap<u64, u64>,
}

impl Fingerprint {
    /// Both readings need the same `began_ms`.
    pub(super) fn new(began_ms: u64) -> Fingerprint {
        let soon_ms = began_ms + SOON_MS;
        Fingerprint { digester: Digester::new(soon_ms), soon_ms, sums: BTreeMap::new() }
    }

    /// Whether two readings have found the same, apart from what has expired by now.
    pub(super) fn matches(&self, other: &Fingerprint) -> bool {
        let first = (now_ms() + SKEW_MS).min(self.soon_ms) / 1_000;
        let sum = |reading: &Fingerprint| reading.sums.range(first..).fold(0, |all, (_, sum)| sum.wrapping_add(all));
        sum(self) == sum(other)
    }

    fn add(&mut self, database: Option<u8>, expires_ms: u64, hash: u64) {
        let sum = self.sums.entry(expires_ms.clamp(self.soon_ms - SOON_MS, self.soon_ms) / 1_000).or_default();
        *sum = sum.wrapping_add(hash.rotate_left(database.unwrap_or(0).into()));
    }
}

impl Observer for Fingerprint {
    fn on_piece(&mut self, piece: &Piece) {
        let key_ms = piece.expires_ms.unwrap_or(u64::MAX);
        if let Some(digest) = self.digester.add(piece) {
            self.add(piece.database, key_ms, digest.hash);
        }
        if piece.kind != EXPIRING_HASH {
            return;
        }
        // A digest lacks the fields that expire soon, so each one with an expiry counts by itself.
        for words in &piece.elements {
            if let Some(field_ms) = words.last().and_then(|word| parse::<u64>(word)) {
                let hash = words.iter().chain([&piece.key]).fold(0, |hash, word| xxh3_64_with_seed(word, hash));
                self.add(piece.database, field_ms.min(key_ms), hash);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::collector::word;

    #[test]
    fn a_change_of_a_field_is_noticed_unless_it_has_expired() {
        let began_ms = now_ms();
        let reading = |value: u32, expires_ms: u64| {
            let elements = vec![vec![word("field"), word(value), word(expires_ms)]];
            let mut reading = Fingerprint::new(began_ms);
            reading.on_piece(&Piece { elements, ..Piece::new(word("key"), EXPIRING_HASH, None) });
            reading
        };
        let later_ms = began_ms + SOON_MS / 2;
        assert!(reading(1, later_ms).matches(&reading(1, later_ms)));
        assert!(!reading(1, later_ms).matches(&reading(2, later_ms)));
        assert!(!reading(1, later_ms).matches(&Fingerprint::new(began_ms)));
        assert!(reading(1, began_ms).matches(&Fingerprint::new(began_ms)));
    }
}
