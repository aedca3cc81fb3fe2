//! Runs a target on the corpus and then on random modifications of it. Every run uses the same
//! modifications.

use crate::Target;
use outboard_raft::SplitMix64;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Maximum size of a modified input, in bytes.
const BYTES_MAX: usize = 1 << 16;

/// Result of a short run.
#[derive(Debug)]
pub struct Statistics {
    /// Number of files in the corpus.
    pub files: u32,
    /// Number of these files that were valid.
    pub files_read: u32,
    /// Number of modifications.
    pub tries: u32,
    /// Number of these modifications that were valid.
    pub read: u32,
}

/// Returns the corpus of a target, ordered by file name.
pub fn corpus(target: &Target) -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
    let folder = folder().join(target.name);
    let mut paths: Vec<PathBuf> = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
    paths.sort();
    paths.into_iter().map(|path| Ok((path.clone(), fs::read(path)?))).collect()
}

/// Returns the directory of all corpora.
pub fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus")
}

/// Runs a target. Panics if the target does.
pub fn run(target: &Target) -> io::Result<Statistics> {
    let corpus = corpus(target)?;
    let mut statistics = Statistics { files: 0, files_read: 0, tries: 0, read: 0 };
    for (_, bytes) in &corpus {
        statistics.files += 1;
        statistics.files_read += u32::from((target.read)(bytes));
    }
    let mut random = Random(SplitMix64::new(0x5eed ^ u64::from(target.tries)));
    for _ in 0..target.tries {
        let bytes = modified(&corpus, &mut random);
        statistics.tries += 1;
        statistics.read += u32::from((target.read)(&bytes));
    }
    Ok(statistics)
}

fn modified(corpus: &[(PathBuf, Vec<u8>)], random: &mut Random) -> Vec<u8> {
    let Some((_, first)) = corpus.get(random.below(corpus.len())) else { return random.bytes(64) };
    let mut bytes = first.clone();
    for _ in 0..=random.below(4) {
        modify(&mut bytes, &corpus[random.below(corpus.len())].1, random);
    }
    bytes.truncate(BYTES_MAX);
    bytes
}

fn modify(bytes: &mut Vec<u8>, other: &[u8], random: &mut Random) {
    let at = random.below(bytes.len() + 1);
    let end = (at + random.below(16)).min(bytes.len());
    match random.below(8) {
        0 => bytes.truncate(at),
        1 if at < bytes.len() => bytes[at] ^= 1 << random.below(8),
        2 if at < bytes.len() => bytes[at] = *random.pick(&[0, 1, 0x7f, 0x80, 0xff]),
        3 => drop(bytes.splice(at..at, random.bytes(8))),
        4 => drop(bytes.drain(at..end)),
        5 => {
            let piece = bytes[at..end].to_vec();
            bytes.splice(at..at, piece);
        }
        6 if !other.is_empty() => {
            let from = random.below(other.len());
            bytes.truncate(at);
            bytes.extend_from_slice(&other[from..]);
        }
        // Inserts a length that is too large, in the encoding of the messages.
        _ => drop(bytes.splice(at..end, [0xff, 0xff, 0xff, 0xff, 0x0f])),
    }
}

struct Random(SplitMix64);

impl Random {
    /// Returns a number below `end`, or 0 if `end` is 0.
    fn below(&mut self, end: usize) -> usize {
        self.0.below(end as u64) as usize
    }

    fn bytes(&mut self, max: usize) -> Vec<u8> {
        (0..self.below(max + 1)).map(|_| self.below(256) as u8).collect()
    }

    fn pick<'a, T>(&mut self, from: &'a [T]) -> &'a T {
        &from[self.below(from.len())]
    }
}
