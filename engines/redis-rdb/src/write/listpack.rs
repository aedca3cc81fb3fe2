//! Builds a listpack: its size, its number of items, the items, and an end. Each item is followed
//! by its own size.

use std::io::{self, Write};

use crate::Version;

const HEADER_BYTES: usize = 6;
const END: u8 = 0xff;
/// The lengths of the strings whose items, with their five first bytes, have a size about which
/// servers disagree.
pub(super) const DISPUTED_LENGTHS: [usize; 3] = [(1 << 14) - 6, (1 << 21) - 6, (1 << 28) - 6];

/// Items in their encoding.
pub(super) struct Items {
    /// The sizes from which the size after an item takes one more byte.
    size_limits: [usize; 4],
    bytes: Vec<u8>,
    count: usize,
}

impl Items {
    /// A server derives the number of the bytes after an item from its size. Earlier and later
    /// servers disagree about three sizes, and misread what the others write.
    pub(super) fn new(version: Version) -> Items {
        let early = usize::from(version.number <= Version::REDIS_7_4.number);
        Items {
            size_limits: [1 << 7, (1 << 14) - early, (1 << 21) - early, (1 << 28) - early],
            bytes: Vec::new(),
            count: 0,
        }
    }

    /// The size of the items, in bytes.
    pub(super) fn size(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn number(&mut self, number: i64) {
        let bytes = number.to_le_bytes();
        match number {
            0..0x80 => self.item(&bytes[..1], b""),
            -0x1000..0x1000 => self.item(&[0xc0 | (bytes[1] & 0x1f), bytes[0]], b""),
            -0x8000_0000..0x8000_0000 => self.item(&[0xf3], &bytes[..4]),
            _ => self.item(&[0xf4], &bytes),
        }
    }

    pub(super) fn string(&mut self, bytes: &[u8]) {
        let [a, b, c, d] = (bytes.len() as u32).to_le_bytes();
        match bytes.len() {
            ..0x40 => self.item(&[0x80 | a], bytes),
            0x40..0x1000 => self.item(&[0xe0 | b, a], bytes),
            _ => self.item(&[0xf0, a, b, c, d], bytes),
        }
    }

    fn item(&mut self, start: &[u8], rest: &[u8]) {
        let size = start.len() + rest.len();
        self.bytes.reserve(size + 5);
        self.bytes.extend_from_slice(start);
        self.bytes.extend_from_slice(rest);
        // Seven bits in each byte.
        let further = self.size_limits.into_iter().filter(|limit| size >= *limit).count();
        self.bytes.push((size >> (7 * further)) as u8);
        self.bytes.extend((0..further).rev().map(|place| (size >> (7 * place)) as u8 | 0x80));
        self.count += 1;
    }
}

/// Writes the string that holds a listpack with the items of both parts.
pub(super) fn write(out: &mut dyn Write, first: &Items, second: &Items) -> io::Result<()> {
    let size = HEADER_BYTES + first.size() + second.size() + 1;
    // The greatest count means that it is unknown.
    let count = u16::try_from(first.count + second.count).unwrap_or(u16::MAX);
    super::length(out, size as u64)?;
    [&(size as u32).to_le_bytes()[..], &count.to_le_bytes(), &first.bytes, &second.bytes, &[END]]
        .into_iter()
        .try_for_each(|bytes| out.write_all(bytes))
}
