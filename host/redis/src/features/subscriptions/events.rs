//! The names of events for engines that report none.

use outboard_wire::hooks::Hook;

/// Guesses the event for an engine that reports none: the name that Redis gives to the change of a
/// command's key, by the place of the key among those of the command. `None` if the command only
/// reads this key.
pub(crate) fn event(command: &[u8], place: usize) -> Option<String> {
    Some(match (command, place) {
        (b"SETNX" | b"SETEX" | b"PSETEX" | b"MSET" | b"MSETNX" | b"GETSET" | b"CAS", _) => "set".to_owned(),
        (b"UNLINK" | b"GETDEL" | b"FLUSHALL" | b"FLUSHDB", _) => "del".to_owned(),
        (b"INCR" | b"DECR" | b"DECRBY", _) => "incrby".to_owned(),
        (b"PEXPIRE" | b"EXPIREAT" | b"PEXPIREAT" | b"GETEX", _) => "expire".to_owned(),
        (name, _) if Hook::Run.is_called_by(name) => "expired".to_owned(),
        (b"RENAME" | b"RENAMENX", 0) => "rename_from".to_owned(),
        (b"RENAME" | b"RENAMENX", _) => "rename_to".to_owned(),
        (b"COPY", 0) => return None,
        (b"COPY", _) => "copy_to".to_owned(),
        (other, _) => String::from_utf8_lossy(other).to_ascii_lowercase(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_of_keys_have_the_names_of_redis() {
        for (command, place, name) in [
            ("SET", 0, "set"),
            ("MSET", 1, "set"),
            ("DECR", 0, "incrby"),
            ("RENAME", 0, "rename_from"),
            ("RENAME", 1, "rename_to"),
            (Hook::Run.command(), 7, "expired"),
            ("VISIT", 0, "visit"),
        ] {
            assert_eq!(event(command.as_bytes(), place).as_deref(), Some(name), "{command}");
        }
        assert_eq!(event(b"COPY", 0), None);
    }
}
