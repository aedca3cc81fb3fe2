//! The setting `notify-keyspace-events`: which messages about keys the clients of this node get.

use std::fmt;

/// The letters of the setting, in the order in which Redis shows them. Each stands for one bit.
const LETTERS: &[u8] = b"g$lshzxetdnKEm";
/// The classes that `A` stands for: all up to `d`.
const ALL: u16 = (1 << 10) - 1;

/// A set of the letters of `notify-keyspace-events`.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct EventMask(u16);

impl EventMask {
    /// Parses the setting. Returns `None` for an unknown letter.
    pub(crate) fn parse(text: &[u8]) -> Option<EventMask> {
        let bits = |letter: &u8| if *letter == b'A' { Some(ALL) } else { bit(*letter) };
        text.iter().try_fold(0, |mask, letter| Some(mask | bits(letter)?)).map(EventMask)
    }

    /// Whether it asks for events, but only for those that are never sent.
    pub(crate) fn is_in_vain(self) -> bool {
        (self.has(b'n') || self.has(b'm')) && self.0 & ALL == 0
    }

    /// Whether it selects an event on the channels of this kind: `K` or `E`.
    pub(crate) fn selects(self, kind: u8, event: &[u8]) -> bool {
        self.has(kind) && self.has(class(event))
    }

    fn has(self, letter: u8) -> bool {
        bit(letter).is_some_and(|bit| self.0 & bit != 0)
    }
}

impl fmt::Display for EventMask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (all, rest) = if self.0 & ALL == ALL { ("A", EventMask(self.0 & !ALL)) } else { ("", *self) };
        f.write_str(all)?;
        LETTERS.iter().filter(|letter| rest.has(**letter)).try_for_each(|letter| write!(f, "{}", char::from(*letter)))
    }
}

fn bit(letter: u8) -> Option<u16> {
    LETTERS.iter().position(|known| *known == letter).map(|place| 1 << place)
}

/// Returns the letter of an event's class. Events that Redis does not have are in that of modules.
fn class(event: &[u8]) -> u8 {
    match event {
        b"del" | b"expire" | b"persist" | b"rename_from" | b"rename_to" | b"move_from" | b"move_to" | b"copy_to"
        | b"restore" => b'g',
        b"set" | b"setrange" | b"setbit" | b"append" | b"incrby" | b"incrbyfloat" | b"pfadd" => b'$',
        b"lpush" | b"rpush" | b"lpop" | b"rpop" | b"linsert" | b"lset" | b"lrem" | b"ltrim" | b"sortstore" => b'l',
        b"sadd" | b"srem" | b"spop" | b"sinterstore" | b"sunionstore" | b"sdiffstore" => b's',
        b"hset" | b"hdel" | b"hincrby" | b"hincrbyfloat" | b"hexpire" | b"hpersist" | b"hexpired" => b'h',
        // Modules name their events after their commands, such as `xor.add`.
        _ if event.contains(&b'.') => b'd',
        [b'z', ..] | b"georadiusstore" | b"geosearchstore" => b'z',
        [b'x', ..] => b't',
        b"expired" => b'x',
        _ => b'd',
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(text: &str) -> EventMask {
        EventMask::parse(text.as_bytes()).expect("the letters are known")
    }

    #[test]
    fn a_mask_is_shown_in_one_order() {
        for (given, shown) in [("", ""), ("Ex", "xE"), ("KEA", "AKE"), ("mEzzl", "lzEm"), ("dtexzhsl$gn", "An")] {
            assert_eq!(mask(given).to_string(), shown);
        }
        assert_eq!(EventMask::parse(b"KQ"), None);
    }

    #[test]
    fn an_event_needs_its_class_and_the_kind_of_its_channel() {
        assert!(mask("Ex").selects(b'E', b"expired") && mask("KA").selects(b'K', b"visit"));
        assert!(!mask("Ex").selects(b'K', b"expired") && !mask("Ex").selects(b'E', b"expire"));
        assert!(!mask("A").selects(b'E', b"set"));
        assert!(mask("Ed").selects(b'E', b"xor.add") && !mask("Et").selects(b'E', b"xor.add"));
    }
}
