//! Recognizes compressed files and archives by their first bytes, and words the errors of gzip.

use std::io::{self, ErrorKind, Read};

/// The first bytes of a file in the format of gzip.
pub const GZIP: &[u8] = b"\x1f\x8b";
/// Number of bytes from which [`recognize`] tells every format.
pub const HEAD_BYTES: u64 = 512;

/// A format that has another file inside.
#[derive(Copy, Clone, Debug)]
pub struct Packing {
    /// What such a file is, such as `a tar archive`.
    pub name: &'static str,
    /// The command that writes the content of a file to stdout. An archive has none, because it may
    /// hold several files.
    pub unpack: Option<&'static str>,
}

/// The bytes at an offset by which a format is known, its name, and its command.
const FORMATS: [(usize, &[u8], &str, Option<&str>); 11] = [
    (0, GZIP, "compressed with gzip twice", Some("gunzip -c")),
    (0, b"\x28\xb5\x2f\xfd", "compressed with zstd", Some("zstd -dc")),
    (0, b"\xfd7zXZ\0", "compressed with xz", Some("xz -dc")),
    (0, b"\x04\x22\x4d\x18", "compressed with lz4", Some("lz4 -dc")),
    (4, b"1AY&SY", "compressed with bzip2", Some("bzip2 -dc")),
    (0, b"PK\x03\x04", "a zip archive", None),
    (0, b"PK\x05\x06", "an empty zip archive", None),
    (0, b"7z\xbc\xaf\x27\x1c", "a 7z archive", None),
    (0, b"Rar!\x1a\x07", "a RAR archive", None),
    (257, b"ustar\0", "a tar archive", None),
    (257, b"ustar  \0", "a tar archive", None),
];

/// Returns the format of a file that begins with these bytes. The caller has unpacked gzip once.
pub fn recognize(head: &[u8]) -> Option<Packing> {
    let found = FORMATS.iter().find(|(offset, magic, ..)| has_at(head, *offset, magic));
    found.map(|&(_, _, name, unpack)| Packing { name, unpack })
}

pub(crate) fn has_at(head: &[u8], offset: usize, magic: &[u8]) -> bool {
    head.get(offset..).is_some_and(|rest| rest.starts_with(magic))
}

/// Says of a gzip decoder's own errors that the file is damaged, with the kind `InvalidData`.
pub struct Gunzip<R>(pub R);

impl<R: Read> Read for Gunzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.raw_os_error() {
            Some(_) => error,
            None => io::Error::new(ErrorKind::InvalidData, format!("the gzip file is cut short or damaged: {error}")),
        })
    }
}
