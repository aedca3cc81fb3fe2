//! The labels of a series.

use outboard_sdk::Field;
use outboard_sdk::rows::{Encoding, Field as _};

/// Names and values in the order in which the client gave them. They form one string, so a command
/// that does not need them reads them with one copy.
#[derive(Field, Clone, Default)]
pub(crate) struct Labels {
    /// Each name and each value follows its length, which has four bytes.
    bytes: Vec<u8>,
}

impl Labels {
    pub(crate) fn push(&mut self, name: &[u8], value: &[u8]) {
        for text in [name, value] {
            (text.len() as u32).write(&mut self.bytes, Encoding::Compact);
            self.bytes.extend_from_slice(text);
        }
    }

    /// Iterates over the names and values.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = self.bytes.as_slice();
        std::iter::from_fn(move || Some((take_text(&mut rest)?, take_text(&mut rest)?)))
    }

    /// The value of the first label with this name.
    pub(crate) fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }
}

fn take_text<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::read(rest, Encoding::Compact)?;
    rest.split_off(..length as usize)
}
