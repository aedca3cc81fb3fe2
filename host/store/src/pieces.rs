//! The memory for the keys and values of a list of writes. Short ones are packed into one block.
//!
//! Tests: `writes.rs`, `tests/store/transaction.rs`.

use std::ops::Deref;

use bytes::Bytes;

use crate::key::{self, Hashed, PREFIX_BYTES};

/// A value of at least this size has its own allocation, which the write buffer and readers share
/// instead of copying it, in bytes.
pub(crate) const SHARED_BYTES: usize = 2 << 10;

/// Maximum size of the block for short keys and values, in bytes. Replaced values stay in it, so
/// further ones get their own allocations.
pub(crate) const PACKED_BYTES_MAX: usize = 128 << 10;

/// A borrowed key or value.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Lent<'a> {
    Slice(&'a [u8]),
    Shared(&'a Bytes),
}

impl<'a> Lent<'a> {
    #[inline]
    pub(crate) fn slice(self) -> &'a [u8] {
        match self {
            Lent::Slice(slice) => slice,
            Lent::Shared(bytes) => bytes,
        }
    }

    pub(crate) fn to_bytes(self) -> Bytes {
        match self {
            Lent::Slice(slice) => Bytes::copy_from_slice(slice),
            Lent::Shared(bytes) => bytes.clone(),
        }
    }
}

impl Deref for Lent<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.slice()
    }
}

/// Refers to an encoded key or a value in [`Pieces`], until it is released.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Piece {
    /// An offset in [`Pieces::packed`], or [`FIRST_OWN`] plus an index in [`Pieces::own`].
    start: u32,
    length: u32,
}

const FIRST_OWN: usize = PACKED_BYTES_MAX + 1;

impl Piece {
    /// The value of a deletion.
    pub(crate) const NONE: Piece = Piece { start: u32::MAX, length: 0 };

    /// Returns its length in bytes.
    pub(crate) fn len(self) -> usize {
        self.length as usize
    }

    /// Returns its index in [`Pieces::own`], which is out of range for other pieces.
    #[inline]
    fn own_index(self) -> usize {
        (self.start as usize).wrapping_sub(FIRST_OWN)
    }
}

/// Keys and values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pieces {
    packed: Vec<u8>,
    own: Vec<Bytes>,
    /// The indexes in `own` that were released.
    free: Vec<usize>,
}

impl Pieces {
    /// Whether the next short value might not fit into the block.
    pub(crate) fn is_full(&self) -> bool {
        self.packed.len() + SHARED_BYTES > PACKED_BYTES_MAX
    }

    /// Stores the encoding of a key.
    #[inline]
    pub(crate) fn add_key(&mut self, key: Hashed<'_>) -> Piece {
        let Some(piece) = self.next_packed(PREFIX_BYTES + key.key.len()) else {
            return self.add_own(Lent::Shared(&key::encode(key.table, key.key)));
        };
        self.packed.extend_from_slice(&key.prefix());
        self.packed.extend_from_slice(key.key);
        piece
    }

    #[inline]
    pub(crate) fn add_value(&mut self, value: Option<Lent<'_>>) -> Piece {
        let Some(value) = value else { return Piece::NONE };
        let Some(piece) = self.next_packed(value.len()) else { return self.add_own(value) };
        self.packed.extend_from_slice(&value);
        piece
    }

    #[inline]
    fn next_packed(&self, length: usize) -> Option<Piece> {
        let start = self.packed.len();
        let fits = length < SHARED_BYTES && start + length <= PACKED_BYTES_MAX;
        fits.then_some(Piece { start: start as u32, length: length as u32 })
    }

    #[inline(never)]
    fn add_own(&mut self, bytes: Lent<'_>) -> Piece {
        let index = self.free.pop().unwrap_or_else(|| {
            self.own.push(Bytes::new());
            self.own.len() - 1
        });
        self.own[index] = bytes.to_bytes();
        Piece {
            start: (FIRST_OWN + index).try_into().expect("a batch has fewer than 2^30 keys"),
            length: bytes.len().try_into().expect("a value is shorter than 4 GiB"),
        }
    }

    /// Frees the allocation of a piece, if it has its own.
    #[inline]
    pub(crate) fn release(&mut self, piece: Piece) {
        if let Some(own) = self.own.get_mut(piece.own_index()) {
            *own = Bytes::new();
            self.free.push(piece.own_index());
        }
    }

    /// Releases all pieces, and keeps the block.
    pub(crate) fn clear(&mut self) {
        self.packed.clear();
        self.own.clear();
        self.free.clear();
    }

    #[inline]
    pub(crate) fn key(&self, piece: Piece) -> Lent<'_> {
        self.value(piece).expect("a key is never absent")
    }

    #[inline]
    pub(crate) fn value(&self, piece: Piece) -> Option<Lent<'_>> {
        match self.packed.get(piece.start as usize..piece.start as usize + piece.length as usize) {
            Some(packed) => Some(Lent::Slice(packed)),
            None => self.own.get(piece.own_index()).map(Lent::Shared),
        }
    }

    /// Returns the memory in use, in bytes.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.packed.len() + self.own.iter().map(|own| size_of::<Bytes>() + own.len()).sum::<usize>()
    }
}
