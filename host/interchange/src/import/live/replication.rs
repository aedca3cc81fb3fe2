//! Asks a server for its data as a replica does, with PSYNC.
//!
//! A server numbers the bytes of the commands that it sends to its replicas. A replica that names
//! the next byte gets the commands from there on, if the server still has them. Otherwise it first
//! gets a snapshot. That goes to a temporary file at the speed of the network, because the server
//! holds memory for as long as it sends one.

use std::fs::File;
use std::io::{self, BufRead, Seek, Write};

use super::server::{Server, Value, unexpected};
use crate::import::collector::Scope;
use crate::import::modules::TypeNames;
use crate::import::rdb;
use crate::import::sink::Sink;

/// Valkey sends only what a replica of the stated version can read.
const VALKEY_VERSION: &str = "9.0.0";

/// A point in the history of a server.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) struct Position {
    /// The replication id, which names the history.
    pub(super) id: String,
    /// The number of bytes of commands until this point.
    pub(super) offset: u64,
}

/// What a server answers to PSYNC.
pub(super) enum Answer {
    /// Its data at a position. The commands after that follow.
    Snapshot(Position, Snapshot),
    /// The commands follow from the position that was asked for. The history now has this id.
    Continued(Position),
    /// It does not replicate, with this error.
    Refused(String),
}

/// The temporary file for a server's data cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to {}: {}", tempfile::env::temp_dir().display(), .0)]
pub(super) struct NoSpace(pub(super) io::Error);

pub(super) fn no_space(error: io::Error) -> io::Error {
    io::Error::other(NoSpace(error))
}

/// An RDB file without a name, which disappears with the process.
pub(super) struct Snapshot(File);

impl Snapshot {
    /// Returns the types of modules that its keys have.
    pub(super) fn read(&mut self, scope: Scope, sink: &Sink) -> io::Result<TypeNames> {
        self.0.rewind()?;
        rdb::read(&mut self.0, scope, sink)
    }
}

/// Asks for a snapshot without the commands after it. The connection is of no further use.
pub(super) fn snapshot(mut server: Server) -> io::Result<Snapshot> {
    // Servers before version 6.2 lack this option.
    server.ask(["REPLCONF", "rdb-only", "1"])?;
    match synchronize(&mut server, None)? {
        Answer::Snapshot(_, snapshot) => Ok(snapshot),
        Answer::Continued(_) => Err(unexpected("PSYNC")),
        Answer::Refused(why) => Err(io::Error::other(why)),
    }
}

/// Turns a connection into that of a replica, which has the commands until `known`.
pub(super) fn synchronize(server: &mut Server, known: Option<&Position>) -> io::Result<Answer> {
    // With `eof`, the server need not write the snapshot to its own disk.
    server.ask(["REPLCONF", "capa", "eof", "capa", "psync2"])?;
    server.ask(["REPLCONF", "version", VALKEY_VERSION])?;
    match known {
        Some(Position { id, offset }) => server.send(["PSYNC", id, &(offset + 1).to_string()]),
        None => server.send(["PSYNC", "?", "-1"]),
    }
    skip_heartbeats(server)?;
    let reply = server.receive()?;
    if let Value::Error(why) = reply {
        return Ok(Answer::Refused(why));
    }
    let reply = reply.into_bytes().unwrap_or_default();
    match (&String::from_utf8_lossy(&reply).split(' ').collect::<Vec<_>>()[..], known) {
        (["FULLRESYNC", id, offset], _) => {
            let position = Position { id: (*id).to_owned(), offset: offset.parse().map_err(|_| unexpected("PSYNC"))? };
            Ok(Answer::Snapshot(position, download(server)?))
        }
        (["CONTINUE", id], Some(known)) => Ok(Answer::Continued(Position { id: (*id).to_owned(), ..*known })),
        (["CONTINUE"], Some(known)) => Ok(Answer::Continued(known.clone())),
        _ => Err(unexpected("PSYNC")),
    }
}

/// A server sends empty lines while it prepares a snapshot.
fn skip_heartbeats(server: &mut Server) -> io::Result<()> {
    server.flush()?;
    while server.input().fill_buf()?.first() == Some(&b'\n') {
        server.input().consume(1);
    }
    Ok(())
}

/// Receives a snapshot. It begins with its length, or with a random mark that also follows it.
fn download(server: &mut Server) -> io::Result<Snapshot> {
    skip_heartbeats(server)?;
    let line = server.line()?;
    let (mark, length) = match line.strip_prefix(b"$EOF:") {
        Some(mark) if !mark.is_empty() => (Some(mark), Some(u64::MAX)),
        Some(_) | None => (None, line.strip_prefix(b"$").and_then(|digits| str::from_utf8(digits).ok()?.parse().ok())),
    };
    let mut left = length.ok_or_else(|| unexpected("PSYNC"))?;
    let mut file = tempfile::tempfile().map_err(no_space)?;
    // The last bytes are held back, because they may be the mark.
    let (mut held, held_bytes) = (Vec::new(), mark.map_or(0, <[u8]>::len));
    while left > 0 && mark != Some(&held[..]) {
        let chunk = server.input().fill_buf()?;
        let count = (chunk.len() as u64).min(left) as usize;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        held.extend_from_slice(&chunk[..count]);
        server.input().consume(count);
        left -= count as u64;
        let ready = held.len().saturating_sub(held_bytes);
        file.write_all(&held[..ready]).map_err(no_space)?;
        held.drain(..ready);
    }
    Ok(Snapshot(file))
}
