//! Finds out whether an argument names one backup or an archive, and opens that.

use super::keys::IdentityArgs;
use super::{archive, bucket, file};
use crate::error::{CliError, unreadable};
use indicatif::ProgressBar;
use outboard_node::backup::archive::Archive;
use outboard_objects::{ErrorKind, Store};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

pub(super) enum Stored {
    Backup(file::Source),
    /// One for each cluster that has kept the archive, oldest first.
    Archive(Vec<Archive>),
}

impl Stored {
    pub(super) fn open(
        path: &Path,
        keys: &IdentityArgs,
        bar: &ProgressBar,
        interrupted: &Arc<AtomicBool>,
    ) -> Result<Stored, CliError> {
        let identities = keys.read()?;
        match open_single(path)? {
            Some(opened) => file::unpack(path, bar.wrap_read(opened), &identities, interrupted).map(Stored::Backup),
            None => archive::open(path, &identities, bar).map(Stored::Archive),
        }
    }
}

/// Opens stdin, a file or an object. `None` if the argument names a directory or a prefix.
fn open_single(path: &Path) -> Result<Option<Box<dyn Read + Send>>, CliError> {
    let address = match bucket::address(path)? {
        Some(address) => address,
        None if path.is_dir() => return Ok(None),
        None if path.as_os_str() == "-" => return Ok(Some(Box::new(io::stdin()))),
        None => return Ok(Some(Box::new(File::open(path).map_err(|error| unreadable(path, &error))?))),
    };
    let Some((store, name)) = bucket::object(path, &address)? else { return Ok(None) };
    if archive::exists(path)? {
        // A policy may allow only the names below the prefix.
        if store.list(&name, None).is_ok_and(|all| all.iter().any(|object| object.name == name && object.bytes > 0)) {
            crate::hint::warn(&[format!("{address} is both an archive and an object; the archive is used")]);
        }
        return Ok(None);
    }
    match store.read(&name, 0) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => Ok(Some(read?)),
    }
}
