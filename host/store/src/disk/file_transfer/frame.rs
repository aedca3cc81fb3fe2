//! The frames of a transfer of sorted files. `FORMAT.md` describes them.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::disk::file_list::{ListedFile, take};

/// The first bytes of the frames. The other numbers below 4 belong to snapshots of records.
pub(super) const END: u8 = 2;
const FILE: u8 = 4;
pub(super) const DATA: u8 = 5;

/// How much of a transfer the receiver has.
#[derive(Copy, Clone, Default, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub struct FilePosition {
    /// The number of complete files.
    pub files: u64,
    /// The size of the beginning of the next file, in bytes.
    pub bytes: u64,
}

/// A decoded frame.
pub(super) enum Frame {
    File(FileHeader),
    /// The next bytes of the file.
    Data(Bytes),
    /// The end of a part, after this many files of the whole transfer.
    End {
        files: u64,
        is_last: bool,
    },
}

/// Announces a file.
pub(super) struct FileHeader {
    /// Where the following bytes belong.
    pub(super) position: FilePosition,
    /// Whether the file is the first of a run, which is older than the runs before it.
    pub(super) starts_run: bool,
    pub(super) listed: ListedFile,
    /// The size of the whole file, in bytes.
    pub(super) bytes: u64,
}

impl FileHeader {
    pub(super) fn encode(&self) -> Bytes {
        let FileHeader { position, starts_run, listed, bytes } = self;
        let mut frame = vec![FILE, u8::from(*starts_run)];
        for number in [position.files, position.bytes, *bytes, listed.number, listed.added_seqno] {
            frame.extend(number.to_le_bytes());
        }
        frame.extend(listed.checksum.to_le_bytes());
        with_hash(frame)
    }
}

/// Encodes [`Frame::End`].
pub(super) fn end(files: u64, is_last: bool) -> Bytes {
    with_hash([&[END, u8::from(is_last)][..], &files.to_le_bytes()].concat())
}

fn with_hash(mut frame: Vec<u8>) -> Bytes {
    frame.extend(xxh3_64(&frame).to_le_bytes());
    frame.into()
}

impl Frame {
    /// Returns `None` if the frame is invalid.
    pub(super) fn decode(frame: &Bytes) -> Option<Frame> {
        if frame.first() == Some(&DATA) {
            return Some(Frame::Data(frame.slice(1..)));
        }
        let (mut rest, hash) = frame.split_last_chunk()?;
        if xxh3_64(rest) != u64::from_le_bytes(*hash) {
            return None;
        }
        let [kind, flag @ (0 | 1)] = take(&mut rest)? else { return None };
        let mut next = || take(&mut rest).map(u64::from_le_bytes);
        let decoded = match kind {
            END => Frame::End { files: next()?, is_last: flag == 1 },
            FILE => {
                let position = FilePosition { files: next()?, bytes: next()? };
                let bytes = next()?;
                let number = next()?;
                let added_seqno = next()?;
                let listed = ListedFile { number, added_seqno, checksum: u128::from_le_bytes(take(&mut rest)?) };
                Frame::File(FileHeader { position, starts_run: flag == 1, listed, bytes })
            }
            _ => return None,
        };
        rest.is_empty().then_some(decoded)
    }
}
