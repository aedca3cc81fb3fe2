//! Reads the most frequent entry, a [`Command::Engine`], without an allocation.

use crate::codec::{Blob, CodecError};
use crate::command::{Command, TimestampedCommand, last_fields, number};
use crate::context::Context;
use crate::level::Feature;

impl<'a> TimestampedCommand<'a> {
    /// Works like [`TimestampedCommand::decode`]. A [`Command::Engine`] takes the memory of `spare`
    /// for its arguments.
    pub fn decode_reusing(payload: &'a [u8], mut spare: Vec<Blob<'a>>) -> Result<Self, CodecError> {
        if let Some(mut arguments) = Arguments::of(payload) {
            spare.clear();
            spare.extend(&mut arguments);
            let end = if Feature::Pipelines.is_in(payload[0]) {
                postcard::take_from_bytes(arguments.rest)
            } else {
                postcard::take_from_bytes(arguments.rest).map(|(times, rest)| ((times, None), rest))
            };
            if let (0, Ok((((time_ms, behind_ms), order), rest))) = (arguments.left, end) {
                let (expected_kilofuel, claim) = last_fields(payload[0], rest)?;
                let command = Command::Engine(spare);
                return Ok(TimestampedCommand { command, time_ms, behind_ms, order, expected_kilofuel, claim });
            }
        }
        TimestampedCommand::decode(payload)
    }

    /// The word after the name in an entry with a [`Command::Engine`], which is usually a key.
    #[inline]
    pub fn first_argument(payload: &'a [u8]) -> Option<&'a [u8]> {
        let mut words = TimestampedCommand::engine_arguments(payload);
        let has_context = Context::is_word(words.next()?.0);
        words.nth(usize::from(has_context)).map(|word| word.0)
    }

    /// The arguments of an entry with a [`Command::Engine`], as far as they are intact. Other
    /// entries have none.
    pub fn engine_arguments(payload: &'a [u8]) -> impl Iterator<Item = Blob<'a>> {
        Arguments::of(payload).unwrap_or(Arguments { left: 0, rest: &[] })
    }
}

/// The arguments that have not been read yet, and all bytes from the first of them on.
struct Arguments<'a> {
    left: usize,
    rest: &'a [u8],
}

impl Arguments<'_> {
    fn of(payload: &[u8]) -> Option<Arguments<'_>> {
        let [_level, number::ENGINE, body @ ..] = payload else { return None };
        let (left, rest) = postcard::take_from_bytes(body).ok()?;
        Some(Arguments { left, rest })
    }
}

impl<'a> Iterator for Arguments<'a> {
    type Item = Blob<'a>;

    #[inline]
    fn next(&mut self) -> Option<Blob<'a>> {
        let left = self.left.checked_sub(1)?;
        let (argument, rest) = postcard::take_from_bytes(self.rest).ok()?;
        *self = Arguments { left, rest };
        Some(argument)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pipeline::WriteOrder;

    #[test]
    fn both_decoders_agree_on_intact_shortened_extended_and_altered_entries() {
        let long = [7; 200];
        let commands = [vec![], vec![Blob(b"SET"), Blob(b""), Blob(&long)], vec![Blob(b"x"); 130]];
        let levels = [(4, None), (6, None), (6, Some(WriteOrder { pipeline: 1 << 40, number: 300, distance: 1 }))];
        for (command, (level, order)) in commands.iter().flat_map(|it| levels.map(|level| (it.clone(), level))) {
            let stamped = TimestampedCommand {
                command: Command::Engine(command.clone()),
                time_ms: 1 << 40,
                behind_ms: 5,
                order,
                expected_kilofuel: 0,
                claim: &[],
            };
            let entry = stamped.to_payload(level).to_vec();
            assert!(TimestampedCommand::engine_arguments(&entry).eq(command));
            let mut variants = vec![entry.clone(), [&entry[..], &[0]].concat()];
            for at in 0..entry.len() {
                variants.push(entry[..at].to_vec());
                variants.extend([0, 1, 0x80, 0xff].map(|byte| [&entry[..at], &[byte], &entry[at + 1..]].concat()));
            }
            for variant in &variants {
                let reusing = TimestampedCommand::decode_reusing(variant, vec![Blob(b"left over")]);
                assert_eq!(reusing.ok(), TimestampedCommand::decode(variant).ok(), "{variant:?}");
            }
        }
    }
}
