//! A snapshot on the disk of the receiver. Each frame is a chunk: a file that is named by the
//! BLAKE3 hash of its content. A manifest lists the chunks of a snapshot in order.
//!
//! ```text
//! incoming/<hash>.chunk      a frame of records
//! incoming/<n>.part          a file that is being written
//! incoming/<i>-<t>.snapshot  the manifest of a complete snapshot that can be installed: OUTBSNAP,
//!                            number of chunks (4 bytes, little-endian), their hashes, last frame
//! ```
//!
//! Chunks are kept after an interrupted transfer and after a crash, and also if their snapshot is
//! outdated: the next transfer requests only the missing chunks. The content of every chunk is
//! hashed before it is used, and all frames are hashed together when the snapshot is installed,
//! which succeeds completely or not at all. Files are therefore never synced, and a crash at any
//! point leaves the node in its previous state.

use bytes::Bytes;
use outboard_raft::Position;
use outboard_state::snapshot::{END, FRAME_BYTES_MAX, StagedFrames, unusable};
use outboard_store::RecordIter;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

/// Maximum number of chunks of a snapshot, which is enough for several hundred GB.
pub(crate) const CHUNKS_MAX: usize = 1 << 22;
/// At startup, chunks that are older than this are deleted.
const CHUNK_AGE_MAX: Duration = Duration::from_secs(24 * 3600);
const MAGIC: &[u8; 8] = b"OUTBSNAP";
const HASH_BYTES: usize = 32;
/// The first byte of a frame of hashes.
pub(crate) const LIST: u8 = 3;
/// Maximum number of hashes in such a frame.
pub(crate) const HASHES_MAX: usize = 8_192;

/// The hash of a chunk, which is also its file name.
pub(crate) type Hash = [u8; HASH_BYTES];

/// The list of the chunks of a snapshot.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub(crate) struct Manifest {
    pub(crate) chunks: Vec<Hash>,
    /// The last frame, with the hash of all others.
    pub(crate) end: Bytes,
}

impl Manifest {
    /// Adds the next received frame of a manifest. Returns true if it was the last one.
    pub(crate) fn take(&mut self, frame: Bytes) -> Result<bool, &'static str> {
        match frame.split_first() {
            Some((&END, _)) => {
                self.end = frame;
                return Ok(true);
            }
            Some((&LIST, hashes)) if hashes.len() % HASH_BYTES == 0 => {
                let hashes = hashes.chunks_exact(HASH_BYTES);
                self.chunks.extend(
                    hashes.map(|hash| Hash::try_from(hash).expect("chunks_exact returns chunks of this length")),
                );
            }
            Some(_) | None => return Err("the list of chunks is invalid"),
        }
        if self.chunks.len() > CHUNKS_MAX { Err("the snapshot has too many chunks") } else { Ok(false) }
    }

    fn encode(&self) -> Vec<u8> {
        let count = u32::try_from(self.chunks.len()).expect("a snapshot has at most CHUNKS_MAX chunks");
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&count.to_le_bytes());
        self.chunks.iter().for_each(|chunk| bytes.extend_from_slice(chunk));
        bytes.extend_from_slice(&self.end);
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Manifest> {
        let (count, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk::<4>()?;
        let (chunks, end) = rest.split_at_checked((u32::from_le_bytes(*count) as usize).checked_mul(HASH_BYTES)?)?;
        let chunks = chunks
            .chunks_exact(HASH_BYTES)
            .map(|hash| hash.try_into().expect("chunks_exact returns chunks of this length"))
            .collect();
        (end.first() == Some(&END)).then(|| Manifest { chunks, end: Bytes::copy_from_slice(end) })
    }
}

/// Path of the manifest of a snapshot that is ready to be installed.
pub(crate) fn staged_path(incoming: &Path, at: Position) -> PathBuf {
    incoming.join(format!("{}-{}.snapshot", at.index, at.term))
}

/// A snapshot that is being received. There is only one at a time, because
/// [`IncomingSnapshot::begin`] deletes all other chunks.
pub(crate) struct IncomingSnapshot {
    incoming: PathBuf,
    manifest: Manifest,
    /// Indexes of the missing chunks in ascending order, beginning with the one that is received
    /// next.
    missing: std::vec::IntoIter<u32>,
}

impl IncomingSnapshot {
    /// Finds the chunks that are already stored, and deletes those that are not part of this
    /// snapshot. Fails while another snapshot is ready to be installed.
    pub(crate) fn begin(incoming: &Path, manifest: Manifest) -> io::Result<IncomingSnapshot> {
        let wanted: BTreeSet<&Hash> = manifest.chunks.iter().collect();
        let mut here = BTreeSet::new();
        for entry in fs::read_dir(incoming)? {
            let path = entry?.path();
            if has_ending(&path, "snapshot") {
                return Err(io::Error::other("another snapshot is being installed"));
            }
            match hash_of(&path).filter(|hash| wanted.contains(hash)) {
                Some(hash) if read_chunk(incoming, &hash).is_ok() => drop(here.insert(hash)),
                Some(_) | None => fs::remove_file(&path)?,
            }
        }
        let missing = (0..).zip(&manifest.chunks).filter(|(_, hash)| !here.contains(*hash)).map(|(number, _)| number);
        let missing: Vec<u32> = missing.collect();
        Ok(IncomingSnapshot { incoming: incoming.to_owned(), manifest, missing: missing.into_iter() })
    }

    /// The missing chunks as a bit set, beginning with the lowest bit.
    pub(crate) fn wanted(&self) -> Vec<u8> {
        let mut bits = vec![0; self.manifest.chunks.len().div_ceil(8)];
        for number in self.missing.as_slice() {
            bits[*number as usize / 8] |= 1 << (number % 8);
        }
        bits
    }

    pub(crate) fn missing(&self) -> usize {
        self.missing.len()
    }

    /// Stores the next missing chunk.
    pub(crate) fn take(&mut self, chunk: &[u8]) -> io::Result<()> {
        let number =
            self.missing.next().ok_or_else(|| io::Error::other("the sender sent more chunks than requested"))?;
        let hash = self.manifest.chunks[number as usize];
        if *blake3::hash(chunk).as_bytes() != hash {
            return Err(io::Error::other("a chunk does not match its hash in the manifest"));
        }
        let part = temp_path(&self.incoming);
        fs::write(&part, chunk)?;
        fs::rename(part, chunk_path(&self.incoming, &hash))
    }

    /// Marks the snapshot as ready to be installed. Fails if chunks are missing.
    pub(crate) fn stage(self, at: Position) -> io::Result<()> {
        if self.missing.len() > 0 {
            return Err(io::Error::other("the transfer ended early"));
        }
        let part = temp_path(&self.incoming);
        fs::write(&part, self.manifest.encode())?;
        fs::rename(part, staged_path(&self.incoming, at))
    }
}

/// The records of a complete snapshot. If it is damaged, the last item is an error, and the tables
/// must stay unchanged.
pub(crate) fn read(staged: &Path) -> RecordIter {
    let incoming = staged.parent().unwrap_or(Path::new(".")).to_owned();
    let manifest = fs::read(staged)
        .and_then(|bytes| Manifest::decode(&bytes).ok_or_else(|| io::Error::other("the manifest is damaged")));
    match manifest {
        Ok(Manifest { chunks, end }) => {
            let chunks = chunks.into_iter().map(move |hash| read_chunk(&incoming, &hash));
            StagedFrames::records(chunks.chain(std::iter::once(Ok(end))))
        }
        Err(error) => Box::new(std::iter::once(Err(unusable(error.to_string())))),
    }
}

/// Deletes an installed snapshot and all its chunks.
pub(crate) fn remove(staged: &Path) {
    let Some(incoming) = staged.parent() else { return };
    let files = fs::read_dir(incoming).into_iter().flatten().flatten().map(|entry| entry.path());
    files.filter(|path| hash_of(path).is_some()).for_each(|path| fs::remove_file(path).unwrap_or_default());
    fs::remove_file(staged).unwrap_or_default();
}

/// Deletes the manifest of a snapshot that is not needed. Its chunks are kept for the next one.
pub(crate) fn release(staged: &Path) {
    fs::remove_file(staged).unwrap_or_default();
}

/// Cleans up at startup: deletes manifests, unfinished files and old chunks. Recent chunks are
/// kept.
pub(crate) fn clean_up(incoming: &Path) -> io::Result<()> {
    fs::create_dir_all(incoming)?;
    for entry in fs::read_dir(incoming)? {
        let entry = entry?;
        let age = |modified| SystemTime::now().duration_since(modified).unwrap_or_default();
        let fresh =
            entry.metadata().and_then(|data| data.modified()).is_ok_and(|modified| age(modified) < CHUNK_AGE_MAX);
        if hash_of(&entry.path()).is_none() || !fresh {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn read_chunk(incoming: &Path, hash: &Hash) -> io::Result<Bytes> {
    let path = chunk_path(incoming, hash);
    if fs::metadata(&path)?.len() > FRAME_BYTES_MAX as u64 {
        return Err(io::Error::other("a chunk is too long"));
    }
    let bytes = fs::read(path)?;
    if blake3::hash(&bytes).as_bytes() != hash {
        return Err(io::Error::other("a chunk is damaged"));
    }
    Ok(bytes.into())
}

fn chunk_path(incoming: &Path, hash: &Hash) -> PathBuf {
    incoming.join(format!("{}.chunk", blake3::Hash::from_bytes(*hash).to_hex()))
}

fn hash_of(path: &Path) -> Option<Hash> {
    let name = path.file_stem().filter(|_| has_ending(path, "chunk"))?.to_str()?;
    blake3::Hash::from_hex(name).ok().map(|hash| *hash.as_bytes())
}

fn has_ending(path: &Path, ending: &str) -> bool {
    path.extension().is_some_and(|found| found == ending)
}

/// A temporary path that nothing else uses.
fn temp_path(incoming: &Path) -> PathBuf {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    incoming.join(format!("{}.part", NEXT.fetch_add(1, Ordering::Relaxed)))
}

/// A complete snapshot that is ready to be installed.
pub(crate) enum Staged {
    /// On this node's disk; the path is that of the manifest.
    File(PathBuf),
    /// In memory, for the simulator.
    Frames(Vec<Bytes>),
}

impl Staged {
    /// The records of the snapshot. If it is damaged, the last item is an error, and the tables
    /// must stay unchanged.
    pub(crate) fn records(&self) -> RecordIter {
        match self {
            Staged::File(path) => read(path),
            Staged::Frames(frames) => StagedFrames::records(frames.clone().into_iter().map(Ok)),
        }
    }

    /// Deletes the snapshot after it has been installed.
    pub(crate) fn remove(self) {
        if let Staged::File(path) = self {
            remove(&path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_state::snapshot::read_out;
    use outboard_store::{Batch, MemoryStore, Store, Table};

    fn store(changed: u32) -> MemoryStore {
        let store = MemoryStore::new();
        let mut batch = Batch::new(7);
        for number in 0u32..20_000 {
            let fill = u8::from(number == changed) + 7;
            batch.put(Table::engine(1, number % 3), &number.to_be_bytes(), vec![fill; 200]).expect("short keys");
        }
        store.commit(batch).expect("memory");
        store
    }

    /// The manifest and the frames that a sender would send.
    fn outgoing(store: &MemoryStore) -> (Manifest, Vec<Bytes>) {
        let mut frames = Vec::new();
        let take = |frame: Bytes| {
            frames.push(frame);
            true
        };
        read_out(store.view().records(), take).expect("memory");
        let end = frames.pop().expect("the last frame");
        (Manifest { chunks: frames.iter().map(|frame| *blake3::hash(frame).as_bytes()).collect(), end }, frames)
    }

    const AT: Position = Position { index: outboard_raft::Index(7), term: outboard_raft::Term(1) };

    fn send(snapshot: &mut IncomingSnapshot, frames: &[Bytes], at_most: usize) -> usize {
        let wanted = snapshot.wanted();
        let is_wanted = |number: usize| wanted[number / 8] & 1 << (number % 8) != 0;
        let sent = frames.iter().enumerate().filter(|(number, _)| is_wanted(*number)).take(at_most);
        sent.map(|(_, frame)| snapshot.take(frame).expect("the chunk matches the manifest")).count()
    }

    fn all(store: &MemoryStore) -> Vec<(Table, Bytes, Bytes)> {
        store.view().records().map(|record| record.expect("memory")).collect()
    }

    #[test]
    fn a_transfer_that_is_cut_again_and_again_goes_on_where_it_was_and_arrives_as_it_was_sent() {
        let folder = tempfile::tempdir().expect("a directory");
        let source = store(0);
        let (manifest, frames) = outgoing(&source);
        assert!(frames.len() > 12, "{} chunks", frames.len());
        let mut sent = 0;
        loop {
            // Each interruption is also a crash of the process.
            clean_up(folder.path()).expect("writable");
            let mut snapshot = IncomingSnapshot::begin(folder.path(), manifest.clone()).expect("nothing waits");
            assert_eq!(snapshot.missing(), frames.len() - sent, "stored chunks are not requested again");
            sent += send(&mut snapshot, &frames, 5);
            if snapshot.missing() > 0 {
                assert!(snapshot.stage(AT).is_err(), "an incomplete snapshot is not staged");
                continue;
            }
            snapshot.stage(AT).expect("staged");
            break;
        }
        let staged = staged_path(folder.path(), AT);
        assert!(IncomingSnapshot::begin(folder.path(), manifest).is_err(), "only one snapshot at a time");
        let other = MemoryStore::new();
        other.install(7, &mut read(&staged)).expect("installed");
        assert!(all(&other) == all(&source));
        remove(&staged);
        assert_eq!(fs::read_dir(folder.path()).expect("it is there").count(), 0);
    }

    #[test]
    fn a_newer_snapshot_asks_only_for_what_has_changed_and_the_rest_of_the_older_one_is_swept_away() {
        let folder = tempfile::tempdir().expect("a directory");
        let (older, frames) = outgoing(&store(0));
        let mut snapshot = IncomingSnapshot::begin(folder.path(), older).expect("nothing waits");
        send(&mut snapshot, &frames, usize::MAX);
        let newer_store = store(9_999);
        let (newer, frames) = outgoing(&newer_store);
        let mut snapshot = IncomingSnapshot::begin(folder.path(), newer).expect("nothing waits");
        assert!((1..=2).contains(&snapshot.missing()), "{} of {} chunks", snapshot.missing(), frames.len());
        send(&mut snapshot, &frames, usize::MAX);
        snapshot.stage(AT).expect("staged");
        let other = MemoryStore::new();
        other.install(7, &mut read(&staged_path(folder.path(), AT))).expect("installed");
        assert!(all(&other) == all(&newer_store));
        assert_eq!(fs::read_dir(folder.path()).expect("it is there").count(), frames.len() + 1);
    }

    #[test]
    fn a_chunk_that_is_damaged_on_the_disk_is_asked_for_again() {
        let folder = tempfile::tempdir().expect("a directory");
        let (manifest, frames) = outgoing(&store(0));
        let mut snapshot = IncomingSnapshot::begin(folder.path(), manifest.clone()).expect("nothing waits");
        send(&mut snapshot, &frames, usize::MAX);
        let damage = |number: usize, to: &dyn Fn(Vec<u8>) -> Vec<u8>| {
            let path = chunk_path(folder.path(), &manifest.chunks[number]);
            fs::write(&path, to(fs::read(&path).expect("it is there"))).expect("writable");
        };
        damage(0, &|_| Vec::new());
        damage(3, &|mut bytes| {
            bytes[100] ^= 1;
            bytes
        });
        let mut snapshot = IncomingSnapshot::begin(folder.path(), manifest.clone()).expect("nothing waits");
        assert_eq!((snapshot.missing(), snapshot.wanted()[0]), (2, 0b1001));
        assert!(snapshot.take(&frames[1]).is_err(), "another chunk than the next one");
        // The snapshot is damaged after staging and before its installation: the tables stay
        // unchanged, and the next transfer repairs it.
        let mut snapshot = IncomingSnapshot::begin(folder.path(), manifest.clone()).expect("nothing waits");
        send(&mut snapshot, &frames, usize::MAX);
        snapshot.stage(AT).expect("staged");
        damage(2, &|mut bytes| {
            bytes[200] ^= 1;
            bytes
        });
        let staged = staged_path(folder.path(), AT);
        let other = MemoryStore::new();
        assert!(other.install(7, &mut read(&staged)).is_err());
        assert_eq!(other.applied(), 0);
        release(&staged);
        assert_eq!(IncomingSnapshot::begin(folder.path(), manifest).expect("nothing waits").missing(), 1);
    }

    #[test]
    fn a_manifest_with_any_byte_changed_or_cut_installs_nothing() {
        let folder = tempfile::tempdir().expect("a directory");
        let (manifest, frames) = outgoing(&store(0));
        let mut snapshot = IncomingSnapshot::begin(folder.path(), manifest).expect("nothing waits");
        send(&mut snapshot, &frames, usize::MAX);
        snapshot.stage(AT).expect("staged");
        let staged = staged_path(folder.path(), AT);
        let bytes = fs::read(&staged).expect("it is there");
        let places = [0, 8, 9, 11, 12, 40, bytes.len() - 1];
        let flipped = places.map(|at| {
            let mut bytes = bytes.clone();
            bytes[at] ^= 1;
            bytes
        });
        let cuts = [0, 7, 12, 50, bytes.len() - 1].map(|at| bytes[..at].to_vec());
        for damaged in flipped.into_iter().chain(cuts) {
            fs::write(&staged, damaged).expect("writable");
            assert!(MemoryStore::new().install(7, &mut read(&staged)).is_err());
        }
    }
}
