//! Builds a listpack: its size, its number of items, the items, and an end. Each item is followed
//! by its own size.

use std::io::{self, Write};

const HEADER_BYTES: usize = 6;
const END: u8 = 0xff;

/// Items in their encoding.
#[derive(Default)]
pub(super) struct Items {
    bytes: Vec<u8>,
    count: usize,
}

impl Items {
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
        // Seven bits in each byte. A server derives the number of bytes from these limits.
        let further = [128, 16_383, 2_097_151, 268_435_455].into_iter().filter(|limit| size >= *limit).count();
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
