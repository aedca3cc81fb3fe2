//! Reads that the program chooses by itself, such as SCAN for `outboard scan` and DBSIZE for INFO.
//! No application depends on them, so they do not stop an upgrade to an engine that lacks them.
//!
//! Such a read has a name that begins with one small letter and continues in capitals: `sCAN`.
//! Commands can be written in any case, so nodes and engines of every release run it as usual.

use bytes::Bytes;

/// Spells the name of a command for an incidental read.
pub fn incidental(name: &str) -> Bytes {
    let mut name = name.to_ascii_uppercase().into_bytes();
    name.iter_mut().take(1).for_each(u8::make_ascii_lowercase);
    name.into()
}

/// Whether [`incidental`] has spelled this name.
pub fn is_incidental(name: &[u8]) -> bool {
    matches!(name, [b'a'..=b'z', b'A'..=b'Z', rest @ ..] if !rest.iter().any(u8::is_ascii_lowercase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_usual_spelling_is_incidental() {
        assert!(is_incidental(&incidental("SCAN")) && incidental("SCAN").eq_ignore_ascii_case(b"SCAN"));
        for name in ["SCAN", "scan", "Scan", "hGet", "hGetAll", "dbSize", "s", ""] {
            assert!(!is_incidental(name.as_bytes()), "{name}");
        }
    }
}
