//! Computes the *print* of a job, a hash that its retry has too, and that other jobs do not have.
//!
//! It covers the first two words that look like ids, because some libraries write the arguments first. Later
//! ids may be new in each message. Celery is an exception: it names the id of a job, which can be any text.
//!
//! Every pop pays for the search, so it covers only the start and the end of a long job. The prints are
//! stored, so a change of these rules needs a new format level.

use memchr::memmem::Finder;
use std::sync::LazyLock;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// An id has at least this many hexadecimal digits and dashes, which is more than a time in nanoseconds.
const ID_BYTES_MIN: usize = 20;
/// A longer run of such bytes counts as several ids.
const ID_BYTES_MAX: usize = 64;
/// Ids are searched in this many bytes at the start of a job.
const START_BYTES: usize = 256;
/// Celery's id is searched in this many bytes at the end of a job.
const END_BYTES: usize = 1 << 10;
/// What precedes the id in both protocols of Celery.
const CELERY_LABEL: &[u8] = br#""properties": {"correlation_id": ""#;

/// Whether each byte can be part of an id. A lookup is cheaper than the comparisons.
const IS_OF_ID: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0_u8);
    while byte.is_ascii() {
        table[byte as usize] = byte.is_ascii_hexdigit() || byte == b'-';
        byte += 1;
    }
    table
};

static CELERY_FINDER: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(CELERY_LABEL));

/// The hash of the first id in a text, and then that of the first two. The last of them is its print.
pub(super) fn prints_of(text: &[u8]) -> impl Iterator<Item = u64> {
    let ids = if text.len() < ID_BYTES_MIN {
        [None, None]
    } else if let Some(id) = celery_id(&text[text.len().saturating_sub(END_BYTES)..]) {
        [Some(id), None]
    } else {
        let mut start = &text[..text.len().min(START_BYTES)];
        [next_id(&mut start), next_id(&mut start)]
    };

    ids.into_iter().flatten().scan(0, |print, id| {
        *print = xxh3_64_with_seed(id, *print);
        Some(*print)
    })
}

fn celery_id(text: &[u8]) -> Option<&[u8]> {
    let start = CELERY_FINDER.find(text)? + CELERY_LABEL.len();
    text[start..].split(|byte| *byte == b'"').next()
}

/// Returns the next id, and advances the text behind it.
fn next_id<'a>(text: &mut &'a [u8]) -> Option<&'a [u8]> {
    let is_other = |byte: &u8| !IS_OF_ID[usize::from(*byte)];

    // Going backwards from where the shortest id would end skips most of the text.
    while let Some(other) = text.get(..ID_BYTES_MIN)?.iter().rposition(is_other) {
        *text = &text[other + 1..];
    }
    let rest = &text[ID_BYTES_MIN..text.len().min(ID_BYTES_MAX)];
    text.split_off(..ID_BYTES_MIN + rest.iter().position(is_other).unwrap_or(rest.len()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::SplitMix64;

    #[test]
    fn the_search_finds_the_same_ids_as_splitting_the_text() {
        let mut random = SplitMix64::new(1);
        for _ in 0..2_000 {
            let word =
                |_| String::from_iter((0..random.below(90)).map(|_| b"09afAF-"[random.below(7) as usize] as char));
            let words = Vec::from_iter((0..4).map(word));
            let text = words.join(["g", "\"", "é", ", "][random.below(4) as usize]);

            let pieces = words.iter().flat_map(|word| word.as_bytes().chunks(64));
            let mut rest = text.as_bytes();
            assert!(std::iter::from_fn(|| next_id(&mut rest)).eq(pieces.filter(|piece| piece.len() >= 20)), "{text}");
        }
    }
}
