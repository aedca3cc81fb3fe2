//! Writes and reads the file of a base.

use super::ArchiveError;
use super::format::{self, BASE, BASE_END, BASE_LABEL, BaseHeader, BaseReader, CHUNK, OTHER_CONTENT, reason};
use super::location::{File, Location, Source};
use super::name::{BaseName, FORMAT_1};
use super::packing::{Packer, concatenate, unpack};
use crate::backup::age::{Identity, Recipient};
use outboard_objects::Upload;
use outboard_state::backup::piece::{Piece, Pieces};
use outboard_wire::bulk::LogPoint;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::{self, Cursor, Read, Write};

/// What can be read of a base without a key.
#[derive(Copy, Clone, Debug, Serialize, Deserialize)]
pub(super) struct BaseLabel {
    cluster: u128,
    pub(super) at: LogPoint,
    /// The [`fingerprint`] of the recipients.
    pub(super) recipients: Option<[u8; 32]>,
}

/// Tells sets of recipients apart, and does not reveal them. `None` for the empty set.
pub(super) fn fingerprint(recipients: &[Recipient]) -> Option<[u8; 32]> {
    let keys: Vec<u8> = BTreeSet::from_iter(recipients).into_iter().flat_map(|recipient| recipient.0).collect();
    (!keys.is_empty()).then(|| blake3::derive_key("outboard archive recipients", &keys))
}

/// A base whose label was read.
pub(super) struct Base {
    pub(super) file: File,
    pub(super) label: BaseLabel,
    content: Source,
    is_packed: bool,
}

impl Base {
    pub(super) fn open(location: &Location, name: BaseName, cluster: Option<u128>) -> Result<Base, ArchiveError> {
        let file = location.file(name);
        let mut source = match file.open() {
            // Other bases can stand in for one that the disk does not deliver.
            Err(ArchiveError::Io { source, .. }) => return Err(file.damaged(source.to_string())),
            opened => opened?,
        };
        let is_packed = name.epoch != FORMAT_1;
        let (label, content): (BaseLabel, Source) = if is_packed {
            let (label, pieces) = format::open(source, BASE_LABEL).map_err(|error| file.unreadable(error))?;
            (label, read_chunks(pieces))
        } else {
            let (header, _): (BaseHeader, _) =
                format::open(&mut source, BASE).map_err(|error| file.unreadable(error))?;
            let label = BaseLabel { cluster: header.cluster, at: header.at, recipients: None };
            (label, Box::new(Cursor::new(format::begin(BASE, &header)).chain(source)))
        };
        format::check_label(cluster, label.cluster, label.at.index == name.index).map_err(|why| file.damaged(why))?;
        Ok(Base { file, label, content, is_packed })
    }

    pub(super) fn cluster(&self) -> u128 {
        self.label.cluster
    }

    /// Begins to read the content.
    pub(super) fn unpack(self, identities: &[Identity]) -> Result<(File, BaseReader<Source>), ArchiveError> {
        let Base { file, label, mut content, is_packed } = self;
        if is_packed {
            content =
                unpack(content, label.recipients.is_some(), identities).map_err(|error| file.unreadable(error))?;
        }
        let reader = BaseReader::open(content).map_err(|error| file.unreadable(error))?;
        let fits = (reader.header.cluster, reader.header.at) == (label.cluster, label.at);
        if fits { Ok((file, reader)) } else { Err(file.damaged(OTHER_CONTENT)) }
    }

    /// Reads every byte. With `None`, encrypted content is only compared with its hashes.
    pub(super) fn verify(mut self, identities: Option<&[Identity]>) -> Result<LogPoint, ArchiveError> {
        if identities.is_none() && self.label.recipients.is_some() {
            io::copy(&mut self.content, &mut io::sink()).map_err(|error| self.file.unreadable(error))?;
            return Ok(self.label.at);
        }
        let (file, reader) = self.unpack(identities.unwrap_or(&[]))?;
        reader.verify().map_err(|why| file.damaged(why))
    }
}

fn read_chunks(mut pieces: Pieces<Source>) -> Source {
    let mut hash = blake3::Hasher::new();
    let mut next = move || match pieces.require()? {
        (CHUNK, chunk) => {
            hash.update(&chunk);
            Ok(Some(chunk))
        }
        (BASE_END, end) if end == hash.finalize().as_bytes()[..] && pieces.read()?.is_none() => Ok(None),
        _ => Err(pieces.damaged("pieces are missing, added or out of order")),
    };
    concatenate(move || next().map_err(|error| io::Error::other(reason(&error))))
}

/// Checks, packs and uploads a base while it arrives. Returns its label and its stored size in bytes.
pub(super) fn store(
    file: &File,
    header: &BaseHeader,
    rest: impl Read,
    recipients: &[Recipient],
    may_finish: impl FnOnce() -> Result<(), ArchiveError>,
) -> Result<(BaseLabel, u64), ArchiveError> {
    let failed = |error: io::Error| file.failed(error);
    let label = BaseLabel { cluster: header.cluster, at: header.at, recipients: fingerprint(recipients) };
    let mut chunks = Chunks { upload: file.upload()?, hash: blake3::Hasher::new(), bytes: 0 };
    chunks.send(&format::begin(BASE_LABEL, &label)).map_err(failed)?;
    let source = Cursor::new(format::begin(BASE, header)).chain(rest);
    let mut tee = Tee { source, target: Packer::new(chunks, recipients).map_err(failed)?, written: Ok(()) };
    let verified = BaseReader::open(&mut tee).map_err(|error| reason(&error)).and_then(BaseReader::verify);
    tee.written.map_err(failed)?;
    verified.map_err(ArchiveError::Received)?;
    let mut chunks = tee.target.finish().map_err(failed)?;
    chunks.send(&Piece::of(BASE_END, chunks.hash.finalize().as_bytes())).map_err(failed)?;
    may_finish()?;
    chunks.upload.finish().map_err(|error| file.failed(error))?;
    Ok((label, chunks.bytes))
}

/// Makes a piece of each write.
struct Chunks {
    upload: Box<dyn Upload>,
    hash: blake3::Hasher,
    bytes: u64,
}

impl Chunks {
    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len() as u64;
        self.upload.write_all(bytes)
    }
}

impl Write for Chunks {
    fn write(&mut self, chunk: &[u8]) -> io::Result<usize> {
        self.hash.update(chunk);
        self.send(&Piece::of(CHUNK, chunk)).map(|()| chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.upload.flush()
    }
}

/// Writes everything that is read from a source to a target as well. It ends at a failed write.
pub struct Tee<R, W> {
    /// What is read.
    pub source: R,
    /// What gets the copy.
    pub target: W,
    /// The first error of the target.
    pub written: io::Result<()>,
}

impl<R: Read, W: Write> Read for Tee<R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.written.is_err() {
            return Ok(0);
        }
        let length = self.source.read(buffer)?;
        self.written = self.target.write_all(&buffer[..length]);
        Ok(length)
    }
}
