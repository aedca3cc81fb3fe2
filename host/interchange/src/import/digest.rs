//! Condenses a value into a number that is the same for a Redis server and for a cluster, however
//! they divide the value into pieces.
//!
//! A digest leaves out the times at which a stream's consumers were seen and got their entries,
//! which a server tells only as durations, the messages of `XADD IDMP`, which each side forgets by
//! its own clock, and the cached result of a HyperLogLog.

use std::collections::HashMap;

use crate::piece::{
    BITMAP, EXPIRING_HASH, HASH, Kind, LIST, Piece, RDB_VALUE, SORTED_SET, STREAM, STREAM_GROUP, STREAM_PENDING,
    STREAM_PRODUCERS, STRING,
};
use bytes::Bytes;
use redis_rdb::{FIELD_EXPIRES_MS_MAX, Producers};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

/// Where a HyperLogLog caches its result.
const CACHED_COUNT: std::ops::Range<usize> = 8..16;
static ZEROS: [u8; 4096] = [0; 4096];

/// A key and its value, condensed.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct Digest {
    /// Stands for the key, the type and the content.
    pub(super) hash: u64,
    pub(super) expires_ms: Option<u64>,
    /// The size of the value, in bytes.
    pub(super) bytes: usize,
    /// The number of its elements; in a long string, of its bytes.
    pub(super) length: u64,
    /// The kind of its last piece.
    pub(super) kind: &'static Kind,
    /// Whether it is a stream with groups.
    pub(super) has_groups: bool,
}

/// Computes the digests of keys whose pieces may be interleaved.
pub(super) struct Digester {
    open: HashMap<Bytes, Open>,
    horizon_ms: u64,
}

impl Digester {
    /// Fields of hashes that expire until `horizon_ms` count as absent.
    pub(super) fn new(horizon_ms: u64) -> Digester {
        Digester { open: HashMap::new(), horizon_ms }
    }

    /// Adds a piece. Returns the digest if this was the last piece of a value that has content.
    pub(super) fn add(&mut self, piece: &Piece) -> Option<Digest> {
        let mut open = self.open.remove(&piece.key).filter(|_| piece.part > 0).unwrap_or_default();
        open.add(piece, self.horizon_ms);
        if piece.more {
            self.open.insert(piece.key.clone(), open);
            return None;
        }
        open.finish(piece)
    }
}

/// A value of which some pieces are known.
#[derive(Default)]
struct Open {
    /// The sum of the hashes of the elements, so their order does not matter. Where it must, an
    /// element includes its position.
    sum: u64,
    /// The number of elements; in a long string, of bytes.
    position: u64,
    bytes: usize,
    /// The bytes of a long string, or the fields that a module of Redis has saved.
    long_string: Option<Box<Xxh3>>,
    /// The counters of a stream, the length of a long string, or the type and version of the fields.
    header: Vec<Bytes>,
    /// The group of the latest piece.
    group: Option<Bytes>,
}

impl Open {
    fn add(&mut self, piece: &Piece, horizon_ms: u64) {
        let Piece { kind, header, elements, .. } = piece;
        self.bytes += piece.words().map(Bytes::len).sum::<usize>();
        let first = header.first().cloned().unwrap_or_default();
        if *kind == STREAM_PRODUCERS {
            let usual = [Producers::DEFAULT.duration_s, Producers::DEFAULT.size_max].map(Some);
            if !piece.more && !header.iter().take(2).map(|word| parse(word)).eq(usual) {
                self.put(kind.name, header.iter().take(2).map(AsRef::as_ref));
            }
            return;
        } else if *kind == STRING && first.starts_with(b"HYLL") && first.len() >= CACHED_COUNT.end {
            self.put("hyperloglog", [&first[..CACHED_COUNT.start], &first[CACHED_COUNT.end..]]);
        } else if *kind == STRING {
            self.put(kind.name, [&first[..]]);
        } else if *kind == RDB_VALUE {
            let (fields, form) = header.split_last().expect("its kind has a header");
            self.header = form.to_vec();
            self.put_range(self.position, fields);
        } else if *kind == STREAM || *kind == BITMAP {
            self.header.clone_from(header);
        } else if *kind == STREAM_GROUP && self.group.replace(first.clone()).as_ref() != Some(&first) {
            self.put(kind.name, header.iter().map(AsRef::as_ref));
        }
        for element in elements {
            let words = element.iter().map(AsRef::as_ref);
            match &element[..] {
                [offset, bytes] if *kind == BITMAP => self.put_range(parse(offset).unwrap_or(0), bytes),
                [score, member] if *kind == SORTED_SET => {
                    // The addition turns -0 into 0, as the engine does.
                    let score = parse::<f64>(score).unwrap_or(f64::NAN) + 0.0;
                    self.put(kind.name, [&score.to_le_bytes()[..], member]);
                }
                [_, _, expiry] if *kind == EXPIRING_HASH => match parse::<u64>(expiry) {
                    None => self.put(HASH.name, words.take(2)),
                    Some(expires_ms) if expires_ms > horizon_ms => {
                        // An import makes a later time of Valkey this one.
                        let expiry = expires_ms.min(FIELD_EXPIRES_MS_MAX).to_le_bytes();
                        self.put(HASH.name, words.take(2).chain([&expiry[..]]));
                    }
                    Some(_) => {}
                },
                // The entries that XNACK has released are pending under the empty name.
                [consumer, ..] if *kind == STREAM_GROUP && consumer.is_empty() => {}
                [consumer, ..] if *kind == STREAM_GROUP => self.put("consumer", [&first[..], consumer]),
                [id, consumer, _, deliveries] if *kind == STREAM_PENDING => {
                    self.put(kind.name, [&first[..], id, consumer, deliveries]);
                }
                [element] if *kind == LIST => self.put(kind.name, [&self.position.to_le_bytes()[..], element]),
                _ => self.put(kind.name, words),
            }
        }
    }

    fn put<'a>(&mut self, kind: &str, words: impl IntoIterator<Item = &'a [u8]>) {
        let seed = xxh3_64_with_seed(kind.as_bytes(), 0);
        self.sum = self.sum.wrapping_add(words.into_iter().fold(seed, |hash, word| xxh3_64_with_seed(word, hash)));
        self.position += 1;
    }

    /// Adds bytes of a long string, and the zeros before them.
    fn put_range(&mut self, offset: u64, bytes: &[u8]) {
        let hasher = self.long_string.get_or_insert_default();
        while self.position < offset {
            let zeros = (offset - self.position).min(ZEROS.len() as u64);
            hasher.update(&ZEROS[..zeros as usize]);
            self.position += zeros;
        }
        hasher.update(bytes);
        self.position += bytes.len() as u64;
    }

    fn finish(mut self, last: &Piece) -> Option<Digest> {
        if last.kind == BITMAP {
            self.put_range(self.header.first().and_then(|length| parse(length)).unwrap_or(0), &[]);
        }
        if let Some(hasher) = self.long_string.take() {
            self.sum = hasher.digest();
        }
        let hash = self.header.iter().chain([&last.key]).fold(self.sum, |hash, word| xxh3_64_with_seed(word, hash));
        let (length, bytes) = (self.position, self.bytes);
        let has_content = length > 0 || !self.header.is_empty();
        has_content.then_some(Digest {
            hash,
            expires_ms: last.expires_ms,
            bytes,
            length,
            kind: last.kind,
            has_groups: self.group.is_some(),
        })
    }
}

pub(super) fn parse<T: std::str::FromStr>(word: &[u8]) -> Option<T> {
    std::str::from_utf8(word).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::piece::SET;

    /// Pieces are separated by `|`, elements by `,`, and words by spaces.
    fn hash(kind: &'static Kind, header: &'static str, pieces: &'static str) -> Option<u64> {
        let words = |text: &'static str| text.split(' ').map(Bytes::from).collect();
        let (mut digester, count) = (Digester::new(100), pieces.split('|').count() as u64);
        let digests = (0..).zip(pieces.split('|')).map(|(part, elements)| {
            let (header, elements) = (words(header), elements.split(',').map(words).collect());
            digester.add(&Piece {
                part,
                more: part + 1 < count,
                header,
                elements,
                ..Piece::new("k".into(), kind, None)
            })
        });
        digests.fold(None, |_, digest| digest).map(|digest| digest.hash)
    }

    #[test]
    fn only_the_content_counts() {
        assert_eq!(hash(LIST, "", "a,b|c"), hash(LIST, "", "a|b,c"));
        assert_ne!(hash(LIST, "", "a,b"), hash(LIST, "", "b,a"));
        assert_eq!(hash(SET, "", "a,b"), hash(SET, "", "b|a"));
        assert_ne!(hash(SET, "", "a"), hash(LIST, "", "a"));
        assert_ne!(hash(HASH, "", "a 1,b 2"), hash(HASH, "", "a 2,b 1"));
        assert_eq!(hash(SORTED_SET, "", "-0 a,1e1 b"), hash(SORTED_SET, "", "10 b,0 a"));
        assert_ne!(hash(SORTED_SET, "", "1 a"), hash(SORTED_SET, "", "1.0000000000000002 a"));
        assert_eq!(hash(BITMAP, "9000", "0 a\0,2 \0b"), hash(BITMAP, "9000", "0 a|3 b\0"));
        assert_ne!(hash(BITMAP, "9000", "0 a"), hash(BITMAP, "9000", "1 a"));
        assert_ne!(hash(STREAM, "2-0", "1-0 2 a b"), hash(STREAM, "3-0", "1-0 2 a b"));
    }

    #[test]
    fn the_counters_and_consumers_of_a_stream_count_and_their_times_do_not() {
        assert_ne!(hash(STREAM, "2-0 0-0 2", "1-0 2 a b"), hash(STREAM, "2-0 0-0 3", "1-0 2 a b"));
        assert_ne!(hash(STREAM_GROUP, "g 1-0 1", "c 5 5"), hash(STREAM_GROUP, "g 1-0 2", "c 5 5"));
        assert_ne!(hash(STREAM_GROUP, "g 1-0 1", "c 5 5"), hash(STREAM_GROUP, "g 1-0 1", "d 5 5"));
        assert_eq!(hash(STREAM_GROUP, "g 1-0 1", "c 5 5"), hash(STREAM_GROUP, "g 1-0 1", "c 6 7"));
        assert_ne!(hash(STREAM_PENDING, "g 1-0 1", "1-0 c 5 1"), hash(STREAM_PENDING, "g 1-0 1", "1-0 c 5 2"));
        assert_eq!(hash(STREAM_PENDING, "g 1-0 1", "1-0 c 5 1"), hash(STREAM_PENDING, "g 1-0 1", "1-0 c 6 1"));
    }

    #[test]
    fn of_the_producers_of_a_stream_only_the_settings_count() {
        assert_eq!(hash(STREAM_PRODUCERS, "100 100 7 1", "p a 1-0"), None);
        assert_eq!(
            hash(STREAM_PRODUCERS, "5 100 7 1", "p a 1-0"),
            hash(STREAM_PRODUCERS, "5 100 8 0", "p b 1-0|p c 2-0")
        );
        assert_ne!(hash(STREAM_PRODUCERS, "5 100 7 1", "p a 1-0"), hash(STREAM_PRODUCERS, "6 100 7 1", "p a 1-0"));
    }

    #[test]
    fn a_field_that_expires_until_the_horizon_is_absent() {
        assert_eq!(hash(EXPIRING_HASH, "", "a 1 ,b 2 100"), hash(HASH, "", "a 1"));
        assert_ne!(hash(EXPIRING_HASH, "", "a 1 101"), hash(HASH, "", "a 1"));
        assert_eq!(hash(EXPIRING_HASH, "", "a 1 100"), None);
    }

    #[test]
    fn an_expiry_of_a_field_counts_up_to_the_latest_that_the_cluster_stores() {
        let latest = hash(EXPIRING_HASH, "", "a 1 70368744177663");
        assert_eq!(hash(EXPIRING_HASH, "", "a 1 9223372036854775807"), latest);
        assert_ne!(hash(EXPIRING_HASH, "", "a 1 70368744177662"), latest);
    }
}
