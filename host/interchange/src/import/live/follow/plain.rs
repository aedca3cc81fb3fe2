//! Removes from a command what only the source had to decide.
//!
//! A source sends a conditional write only if the condition has held. In the cluster it need not
//! hold, because a key can have expired there already.

use super::action::fields_clause;
use super::indexes;
use crate::import::digest::parse;
use bytes::Bytes;

/// The options of the commands that set keys or fields, with the number of their words.
const CONDITIONS: [(&str, usize); 11] = [
    ("NX", 1),
    ("XX", 1),
    ("FNX", 1),
    ("FXX", 1),
    ("GT", 1),
    ("LT", 1),
    ("GET", 1),
    ("IFEQ", 2),
    ("IFNE", 2),
    ("IFDEQ", 2),
    ("IFDNE", 2),
];

/// Simplifies a command whose name is in uppercase. Returns false if it has changed nothing at the
/// source.
pub(super) fn simplify(name: &mut String, words: &mut Vec<Bytes>) -> bool {
    match name.as_str() {
        "SET" | "PEXPIREAT" => drop_conditions(words, 3..words.len()),
        "MSETEX" => {
            let count = words.get(1).and_then(|count| parse::<u32>(count)).unwrap_or(0);
            drop_conditions(words, 2 + 2 * count as usize..words.len());
        }
        "HSETEX" => {
            let clause = fields_clause(words, 2);
            drop_conditions(words, clause.end..words.len());
            drop_conditions(words, 2..clause.start);
        }
        "DELEX" | "DELIFEQ" => {
            words.truncate(2);
            (*name, words[0]) = ("DEL".to_owned(), "DEL".into());
        }
        "TS.INCRBY" | "TS.DECRBY" => advance_timestamp(words),
        "XTRIM" => _ = drop_idle_options(words),
        // Redis 8 also sends an entry that it has recognized as a repetition, but without an id.
        "XADD" => return drop_idle_options(words).is_none_or(|id| !id.ends_with(b"*")),
        _ => indexes::translate(name, words),
    }
    true
}

fn drop_conditions(words: &mut Vec<Bytes>, mut options: std::ops::Range<usize>) {
    while options.start < options.end {
        let at = options.start;
        match CONDITIONS.iter().find(|(name, _)| words[at].eq_ignore_ascii_case(name.as_bytes())) {
            Some((_, count)) => options.end -= words.drain(at..options.end.min(at + count)).len(),
            None => options.start += 1,
        }
    }
}

/// The source appends the time that it has chosen, also after LABELS, where it would be a label.
fn advance_timestamp(words: &mut [Bytes]) {
    let Some(options) = words.get_mut(3..) else { return };
    let first = options.iter().position(|word| word.eq_ignore_ascii_case(b"TIMESTAMP"));
    if first.is_some_and(|at| at + 2 == options.len()) {
        options.rotate_right(2);
    }
}

/// Removes the options of XADD and XTRIM that have no effect here, and returns the word after the
/// options. The source has made the threshold exact but has kept `LIMIT`, and `KEEPREF` is the
/// default. The engine combines `IDMP` with the source's id only after `REPLICATED`.
fn drop_idle_options(words: &mut Vec<Bytes>) -> Option<&Bytes> {
    let mut at = 2;
    while let Some(word) = words.get(at) {
        let has_sign = words.get(at + 1).is_some_and(|next| next == "=" || next == "~");
        let (kept, dropped) = match &word.to_ascii_uppercase()[..] {
            b"NOMKSTREAM" | b"ACKED" | b"DELREF" => (1, 0),
            b"MAXLEN" | b"MINID" => (2 + usize::from(has_sign), 0),
            b"KEEPREF" => (0, 1),
            b"LIMIT" => (0, 2),
            b"REPLICATED" => (0, 1),
            option @ (b"IDMP" | b"IDMPAUTO") => {
                words.insert(at, "REPLICATED".into());
                (if option == b"IDMP" { 4 } else { 3 }, 0)
            }
            _ => break,
        };
        words.drain(at..words.len().min(at + dropped));
        at += kept;
    }
    words.get(at)
}

/// The id of the entry that a simplified XADD adds.
pub(super) fn added_id(words: &[Bytes]) -> Option<Bytes> {
    drop_idle_options(&mut words[..words.len().min(14)].to_vec()).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_and_idle_options_go_and_data_stays() {
        let split = |line: &'static str| line.split(' ').map(Bytes::from).collect::<Vec<_>>();
        for (line, expected) in [
            ("SET NX XX IFEQ NX KEEPTTL GET", Some("SET NX XX KEEPTTL")),
            ("SET a 1 IFDNE", Some("SET a 1")),
            ("MSETEX 1 NX XX nx PXAT 5", Some("MSETEX 1 NX XX PXAT 5")),
            ("HSETEX NX FXX FIELDS 1 XX NX PXAT 5 XX", Some("HSETEX NX FIELDS 1 XX NX PXAT 5")),
            ("PEXPIREAT a 5 GT", Some("PEXPIREAT a 5")),
            ("TS.INCRBY a 1 LABELS b c TIMESTAMP 7", Some("TS.INCRBY a 1 TIMESTAMP 7 LABELS b c")),
            ("TS.DECRBY a 1 timestamp 7 LABELS TIMESTAMP 8", Some("TS.DECRBY a 1 timestamp 7 LABELS TIMESTAMP 8")),
            ("DELEX a IFEQ 1", Some("DEL a")),
            ("XADD s MAXLEN = 5 LIMIT 9 1-1 LIMIT 3", Some("XADD s MAXLEN = 5 1-1 LIMIT 3")),
            (
                "XADD s ACKED IDMP p i MAXLEN = 5 LIMIT 9 1-1 a *",
                Some("XADD s ACKED REPLICATED IDMP p i MAXLEN = 5 1-1 a *"),
            ),
            ("FT._CREATEIFNX i SCHEMA a TAG", Some("FT.CREATE i SCHEMA a TAG")),
            ("_FT._DROPINDEXIFX i _FORCEKEEPDOCS", Some("FT.DROPINDEX i")),
            ("XADD s IDMPAUTO p * a b", None),
            ("XTRIM s limit 9 MINID = 1-1 KEEPREF", Some("XTRIM s MINID = 1-1")),
            ("XTRIM s DELREF MINID = 1-1 LIMIT 9", Some("XTRIM s DELREF MINID = 1-1")),
        ] {
            let (mut name, mut words) = (line.split(' ').take(1).collect(), split(line));
            assert_eq!(simplify(&mut name, &mut words).then_some(words), expected.map(split), "{line}");
        }
    }
}
