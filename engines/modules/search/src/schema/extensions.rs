//! The options of an index that the layout `search/3` adds.
//!
//! They end a stored definition. Each is a tag and a value, in the order of the fields of
//! [`Extensions`]. An option with its default value is left out, so a definition that has none of
//! them keeps the bytes of the earlier layouts.

use outboard_sdk::Field;
use outboard_sdk::rows::{Encoding, type_hash};

use crate::language::Language;

// No tag is 0 or 1, with which an `Option` after the definition begins. Never change one.
const LANGUAGE: u8 = b'L';

#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Extensions {
    /// The language of all documents, and the default of queries.
    pub(crate) language: Language,
}

impl Field for Extensions {
    const HASH: u64 = type_hash("search extensions", &[]);

    fn write(&self, out: &mut Vec<u8>, encoding: Encoding) {
        write_option(LANGUAGE, &self.language, out, encoding);
    }

    fn read(input: &mut &[u8], encoding: Encoding) -> Option<Extensions> {
        Some(Extensions { language: read_option(LANGUAGE, input, encoding)? })
    }
}

fn write_option<T: Field + Default + PartialEq>(tag: u8, value: &T, out: &mut Vec<u8>, encoding: Encoding) {
    if *value != T::default() {
        out.push(tag);
        value.write(out, encoding);
    }
}

fn read_option<T: Field + Default>(tag: u8, input: &mut &[u8], encoding: Encoding) -> Option<T> {
    let Some(rest) = input.strip_prefix(&[tag]) else { return Some(T::default()) };
    *input = rest;
    T::read(input, encoding)
}
