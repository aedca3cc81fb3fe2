//! Says what a write does to the expiries of its keys and fields.

use super::effect::Write;
use crate::import::digest::parse;
use bytes::Bytes;

/// What becomes of an expiry.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Lifetime {
    Kept,
    Forever,
    /// The last millisecond, since 1970.
    Until(u64),
}

impl Lifetime {
    /// The expiry after one that was `old_ms`.
    pub(super) fn after(self, old_ms: Option<u64>) -> Option<u64> {
        match self {
            Lifetime::Kept => old_ms,
            Lifetime::Forever => None,
            Lifetime::Until(expires_ms) => Some(expires_ms),
        }
    }
}

#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) enum Action<'a> {
    /// Its keys get a new value, or none.
    Replace(Lifetime),
    /// Its key keeps the value, and gets another expiry.
    Retime(Lifetime),
    /// Its second key gets the value and the expiries of the first.
    Copy,
    /// The same, and the first key is deleted.
    Move,
    /// These fields get a new value, or none.
    SetFields(Lifetime, Vec<&'a Bytes>),
    /// These fields keep their values, and may get another expiry.
    RetimeFields(Lifetime, Vec<&'a Bytes>),
    /// It changes no expiry.
    Edit,
}

impl Write {
    /// `now_ms` is for the times that Redis 6.2 sends as durations.
    pub(super) fn action(&self, now_ms: u64) -> Action<'_> {
        let words = self.words.as_deref().unwrap_or_default();
        let from = |at: usize| words.get(at..).unwrap_or_default();
        let time = |unit: &str| until(unit.as_bytes(), words.get(2), now_ms).unwrap_or(Lifetime::Forever);
        let options = |options: &[Bytes]| lifetime(options, now_ms);
        match self.name.as_str() {
            "SET" => Action::Replace(options(from(3))),
            "SETEX" => Action::Replace(time("EX")),
            "PSETEX" => Action::Replace(time("PX")),
            "MSETEX" => Action::Replace(options(from(2 + 2 * self.keys().len()))),
            "RESTORE" | "RESTORE-ASKING" if words.get(2).is_some_and(|time| time != "0") => {
                let is_absolute = from(4).iter().any(|word| word.eq_ignore_ascii_case(b"ABSTTL"));
                Action::Replace(time(if is_absolute { "PXAT" } else { "PX" }))
            }
            "DEL" | "UNLINK" | "GETDEL" | "GETSET" | "SETNX" | "MSET" | "MSETNX" | "RESTORE" | "RESTORE-ASKING"
            | "BITOP" | "SORT" | "GEORADIUS" | "GEORADIUSBYMEMBER" => Action::Replace(Lifetime::Forever),
            name if name.ends_with("STORE") => Action::Replace(Lifetime::Forever),
            "PEXPIREAT" => Action::Retime(time("PXAT")),
            "EXPIREAT" => Action::Retime(time("EXAT")),
            "PEXPIRE" => Action::Retime(time("PX")),
            "EXPIRE" => Action::Retime(time("EX")),
            "PERSIST" => Action::Retime(Lifetime::Forever),
            "COPY" => Action::Copy,
            "RENAME" | "RENAMENX" | "MOVE" => Action::Move,
            "HSET" | "HMSET" | "HSETNX" => Action::SetFields(Lifetime::Forever, from(2).iter().step_by(2).collect()),
            "HINCRBY" | "HINCRBYFLOAT" => Action::SetFields(Lifetime::Kept, from(2).iter().take(1).collect()),
            "HDEL" => Action::SetFields(Lifetime::Forever, from(2).iter().collect()),
            "HGETDEL" => Action::SetFields(Lifetime::Forever, split_fields(words, 1).0),
            "HSETEX" => {
                let (fields, rest) = split_fields(words, 2);
                Action::SetFields(options(&rest), fields)
            }
            "HPEXPIREAT" => Action::RetimeFields(time("PXAT"), split_fields(words, 1).0),
            "HPERSIST" => Action::RetimeFields(Lifetime::Forever, split_fields(words, 1).0),
            _ => Action::Edit,
        }
    }
}

/// The indexes of `FIELDS`, its number and the fields, each of which takes `width` words.
pub(super) fn fields_clause(words: &[Bytes], width: usize) -> std::ops::Range<usize> {
    let start = (2..words.len()).find(|at| words[*at].eq_ignore_ascii_case(b"FIELDS")).unwrap_or(words.len());
    let count = words.get(start + 1).and_then(|count| parse::<u32>(count)).unwrap_or(0);
    start..words.len().min(start + 2 + width * count as usize)
}

/// Returns the names of the fields, and the options before and after them.
fn split_fields(words: &[Bytes], width: usize) -> (Vec<&Bytes>, Vec<Bytes>) {
    let clause = fields_clause(words, width);
    let options = words[..clause.start].iter().skip(2).chain(&words[clause.end..]);
    (words[clause].iter().skip(2).step_by(width).collect(), options.cloned().collect())
}

/// Reads options like those of SET, without conditions.
fn lifetime(options: &[Bytes], now_ms: u64) -> Lifetime {
    let named = options.iter().enumerate().find_map(|(at, word)| match &word.to_ascii_uppercase()[..] {
        b"KEEPTTL" => Some(Lifetime::Kept),
        unit => until(unit, options.get(at + 1), now_ms),
    });
    named.unwrap_or(Lifetime::Forever)
}

fn until(unit: &[u8], number: Option<&Bytes>, now_ms: u64) -> Option<Lifetime> {
    let (unit_ms, start_ms) = match unit {
        b"EX" => (1_000, now_ms),
        b"PX" => (1, now_ms),
        b"EXAT" => (1_000, 0),
        b"PXAT" => (1, 0),
        _ => return None,
    };
    Some(Lifetime::Until(start_ms.saturating_add_signed(parse::<i64>(number?)?.saturating_mul(unit_ms))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_is_found_wherever_its_command_has_it() {
        let (field, until) = (Bytes::from("PXAT"), Lifetime::Until);
        for (line, expected) in [
            ("SET PXAT PXAT pxat 7", Action::Replace(until(7))),
            ("SET a 1 IFEQ KEEPTTL", Action::Replace(Lifetime::Forever)),
            ("SET a 1 KEEPTTL", Action::Replace(Lifetime::Kept)),
            ("MSETEX 2 a EX 5 1 NX EXAT 7", Action::Replace(until(7_000))),
            ("RESTORE a 7 payload REPLACE ABSTTL", Action::Replace(until(7))),
            ("RESTORE a 0 payload ABSTTL", Action::Replace(Lifetime::Forever)),
            ("EXPIRE a 7", Action::Retime(until(7_100))),
            ("HSETEX h FIELDS 1 PXAT 5 PXAT 7", Action::SetFields(until(7), vec![&field])),
            ("HSETEX FIELDS FXX KEEPTTL FIELDS 1 PXAT 5", Action::SetFields(Lifetime::Kept, vec![&field])),
            ("HPEXPIREAT h 7 GT FIELDS 1 PXAT", Action::RetimeFields(until(7), vec![&field])),
            ("HPERSIST h FIELDS 9", Action::RetimeFields(Lifetime::Forever, vec![])),
        ] {
            assert_eq!(Write::parse(line).action(100), expected, "{line}");
        }
    }
}
