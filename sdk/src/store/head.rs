//! The head of a value: its length and its first bytes.

use std::fmt;

/// The length of a value and its first bytes, from [`View::head`](super::View::head).
#[derive(Copy, Clone)]
pub struct Head {
    value_len: usize,
    /// The bytes behind the end of a shorter value are arbitrary.
    first: [u8; Head::BYTES_MAX],
}

impl Head {
    /// How many bytes of a value a head has at most.
    pub const BYTES_MAX: usize = 24;

    /// Returns the head of a value.
    pub fn of(value: &[u8]) -> Head {
        Head::new(value.len(), &value[..value.len().min(Head::BYTES_MAX)])
    }

    pub(crate) fn new(value_len: usize, bytes: &[u8]) -> Head {
        let mut first = [0; Head::BYTES_MAX];
        first[..bytes.len()].copy_from_slice(bytes);
        Head::padded(value_len, first)
    }

    #[inline(always)]
    pub(crate) fn padded(value_len: usize, first: [u8; Head::BYTES_MAX]) -> Head {
        Head { value_len, first }
    }

    /// The length of the whole value, in bytes.
    #[inline(always)]
    pub fn value_len(&self) -> usize {
        self.value_len
    }

    /// The first [`Head::BYTES_MAX`] bytes of the value, or all bytes of a shorter value.
    #[inline(always)]
    pub fn bytes(&self) -> &[u8] {
        &self.first[..self.value_len.min(Head::BYTES_MAX)]
    }
}

impl fmt::Debug for Head {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Head").field("value_len", &self.value_len).field("bytes", &self.bytes()).finish()
    }
}
