//! The head of a value: its length and its first bytes.

use std::ops::Deref;

/// The number of first bytes. The contract fixes it, and the store must provide as many.
const HEAD_BYTES: usize = 24;
const _: () = assert!(HEAD_BYTES <= outboard_store::HEAD_BYTES);

/// What `tables.head` returns. It dereferences to the first bytes.
pub(super) struct Head {
    /// The length of the whole value, in bytes.
    pub(super) length: usize,
    bytes: [u8; HEAD_BYTES],
}

impl Head {
    /// Takes what [`outboard_store::View::read_head`] has passed.
    #[inline(always)]
    pub(super) fn new(length: usize, first: &[u8]) -> Head {
        let mut bytes = [0; HEAD_BYTES];
        let count = length.min(HEAD_BYTES);
        bytes[..count].copy_from_slice(&first[..count]);
        Head { length, bytes }
    }
}

impl Deref for Head {
    type Target = [u8];

    #[inline(always)]
    fn deref(&self) -> &[u8] {
        &self.bytes[..self.length.min(HEAD_BYTES)]
    }
}
