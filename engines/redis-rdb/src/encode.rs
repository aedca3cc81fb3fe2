//! Writes the two basic encodings of the format: lengths and strings.

use std::io::{self, Write};

/// Writes a length, a count or another number in that encoding.
pub(crate) fn length(out: &mut dyn Write, length: u64) -> io::Result<()> {
    match length {
        ..0x40 => out.write_all(&[length as u8]),
        0x40..0x4000 => out.write_all(&(length as u16 | 0x4000).to_be_bytes()),
        0x4000..=0xffff_ffff => out.write_all(&(length | 0x80 << 32).to_be_bytes()[3..]),
        _ => out.write_all(&[0x81]).and_then(|()| out.write_all(&length.to_be_bytes())),
    }
}

/// Writes a string.
pub fn string(out: &mut dyn Write, bytes: &[u8]) -> io::Result<()> {
    length(out, bytes.len() as u64)?;
    out.write_all(bytes)
}
