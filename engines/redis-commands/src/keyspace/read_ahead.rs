//! Reads many numbered parts with few calls.
//!
//! The long elements of a queue get their numbers in the order of their arrival, so a walk over it
//! asks for numbers that ascend or descend in small steps. A record costs several times less in a
//! scan than in a lookup.

use super::parts::{Parts, is_split};

/// A scan begins after this many numbers that were close to each other.
const RUN_MIN: u64 = 8;
/// Maximum distance of such numbers. Pages have numbers between those of elements.
const STEP_MAX: u64 = 8;
/// Maximum count of numbers that one scan covers.
const WINDOW_MAX: u64 = 128;
/// A scan copies each byte once more than a lookup, so it saves nothing for longer parts, in bytes.
const PART_BYTES_MAX: usize = 4 << 10;

/// Remembers the parts that follow the last one. None of the parts that it is asked for may have
/// changed since its first use.
#[derive(Default)]
pub(crate) struct ReadAhead {
    last: u64,
    /// How many numbers in a row were close to the one before, in the same direction. A scan covers
    /// no more, so at most half of what is read goes unused.
    run: u64,
    descends: bool,
    ahead: std::vec::IntoIter<(u64, Vec<u8>)>,
}

impl ReadAhead {
    /// Returns a numbered part.
    fn numbered(&mut self, parts: &Parts<'_>, number: u64) -> Vec<u8> {
        let bytes = self.read(parts, number);
        if bytes.len() > PART_BYTES_MAX {
            self.run = 0;
        }
        bytes
    }

    fn read(&mut self, parts: &Parts<'_>, number: u64) -> Vec<u8> {
        let (step, descends) = (number.abs_diff(self.last), number < self.last);
        let continues = step <= STEP_MAX && descends == self.descends && !is_split(number);
        (self.last, self.descends, self.run) = (number, descends, if continues { self.run + 1 } else { 0 });
        if self.run < RUN_MIN {
            self.ahead = Vec::new().into_iter();
            return parts.numbered(number);
        }
        if let Some((_, bytes)) = self.ahead.find(|(found, _)| *found == number) {
            return bytes;
        }
        let window = self.run.min(WINDOW_MAX);
        let numbers = if descends { number.saturating_sub(window) + 1..number + 1 } else { number..number + window };
        self.ahead = parts.scan_numbered(numbers, descends).into_iter();
        self.ahead.next().filter(|(found, _)| *found == number).expect("a numbered part exists while it is used").1
    }

    /// Returns a prefix, followed by a numbered part.
    pub(crate) fn numbered_after(&mut self, parts: &Parts<'_>, prefix: &[u8], number: u64) -> Vec<u8> {
        match prefix {
            [] => self.numbered(parts, number),
            _ if is_split(number) => parts.numbered_after(prefix, number),
            _ => [prefix, &self.numbered(parts, number)].concat(),
        }
    }
}
