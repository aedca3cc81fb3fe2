//! Finds the files of an append-only file of Redis 7 or later, which is a directory with a manifest.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::text::{self, has_extension};

/// Whether a path is such a directory, or its manifest.
pub(super) fn is_multi_part(path: &Path) -> bool {
    path.is_dir() || has_extension(path, "manifest")
}

/// Opens the base and the files with later commands, and joins them in their order.
pub(super) fn open(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    let manifest = if path.is_dir() { find(path)? } else { path.to_owned() };
    let mut parts = Vec::new();
    for line in text::read_file(&manifest)?.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        parts.extend(parse(line).ok_or_else(|| invalid(format!("{} is no manifest of Redis", manifest.display())))?);
    }
    parts.sort();

    let mut joined: Box<dyn Read + Send> = Box::new(io::empty());
    for (_, name) in parts {
        let part = manifest.with_file_name(name);
        let file = File::open(&part).map_err(|error| invalid(format!("{}: {error}", part.display())))?;
        joined = Box::new(joined.chain(file));
    }
    Ok(joined)
}

fn find(directory: &Path) -> io::Result<PathBuf> {
    let mut paths = std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| has_extension(path, "manifest"));
    match <[PathBuf; 1]>::try_from(paths) {
        Ok([manifest]) => Ok(manifest),
        Err(_) => {
            Err(invalid("it is a directory, but not one with the one manifest of an append-only file".to_owned()))
        }
    }
}

/// Where a file stands among the others: whether it follows the base, and its sequence number.
type Order = (bool, u64);

/// Reads a line such as `file appendonly.aof.1.base.rdb seq 1 type b`. It has no part if it names a
/// file that a rewrite has replaced.
fn parse(line: &str) -> Option<Option<(Order, String)>> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let field = |name: &str| words.as_chunks().0.iter().find(|[own, _]| *own == name).map(|[_, value]| *value);
    let name = field("file").filter(|name| !name.contains('/'))?.to_owned();
    let sequence = field("seq")?.parse().ok()?;
    match field("type")? {
        "b" => Some(Some(((false, sequence), name))),
        "i" => Some(Some(((true, sequence), name))),
        "h" => Some(None),
        _ => None,
    }
}

fn invalid(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}
