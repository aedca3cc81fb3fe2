//! The files of `backup follow`. The first byte selects the meaning of the others:
//!
//! - 0: a whole file.
//! - 1: the content of a piece of entries.
//! - Any other: pieces, each as its kind, its length (1 byte) and its content. They get their
//!   hashes, so that the content is parsed and not only hashed.

use outboard_node::backup::archive::{Entries, check_file};

/// The magic and the version.
pub const BEGINNING: &[u8] = b"OUTBOARD-ARCHIVE\x01";

/// Reads a file, or a part of one.
pub fn read(bytes: &[u8]) -> bool {
    match bytes {
        [] => false,
        [0, file @ ..] => check_file(file),
        [1, content @ ..] => Entries::decode(content).inspect(check_encoding).is_some(),
        [_, pieces @ ..] => check_file(&file_of(pieces)),
    }
}

fn check_encoding(entries: &Entries) {
    assert_eq!(Entries::decode(&content_of(entries)).as_ref(), Some(entries));
}

/// The piece of these entries, without its header and its hash.
pub fn content_of(entries: &Entries) -> Vec<u8> {
    let piece = entries.to_piece();
    piece[5..piece.len() - 32].to_vec()
}

/// Makes a file of pieces that have no hashes yet.
pub fn file_of(mut pieces: &[u8]) -> Vec<u8> {
    let mut file = BEGINNING.to_vec();
    while let [kind, length, rest @ ..] = pieces {
        let content;
        (content, pieces) = rest.split_at(rest.len().min(usize::from(*length)));
        let piece = [&[*kind][..], &(content.len() as u32).to_le_bytes(), content].concat();
        file.extend_from_slice(&piece);
        file.extend_from_slice(blake3::hash(&piece).as_bytes());
    }
    file
}
