//! The files that a package has installed in `lib/outboard` beside the program's directory: engines
//! that the program does not contain, and compiled engines in the format of the [`Cache`], so that
//! a new node need not compile them.
//!
//! Security: anybody may be able to create that directory, for example if the program is in
//! `/tmp/bin`. So a file counts only if nobody can change it but root and the owner of the program.

use crate::cache::{self, Cache};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use wasmtime::Engine;

const FOLDER: &str = "lib/outboard";

/// The place of the running program.
#[derive(Clone, Debug)]
pub struct Installation {
    /// The parent of the program's directory, such as `/usr`.
    pub prefix: PathBuf,
    owner: u32,
}

impl Installation {
    /// Returns `None` if the file of the program cannot be found.
    pub fn current() -> Option<Installation> {
        let program = std::env::current_exe().ok()?.canonicalize().ok()?;
        Some(Installation { prefix: program.ancestors().nth(2)?.to_owned(), owner: program.metadata().ok()?.uid() })
    }

    /// The directory of the installed files, which may not exist.
    pub fn folder(&self) -> PathBuf {
        self.prefix.join(FOLDER)
    }

    /// Reads an installed file. Returns `Ok(None)` if it does not exist, and the reason if it cannot
    /// be read or trusted.
    pub fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
        cache::read_of(&self.folder().join(name), Some(self.owner))
    }
}

/// Returns the installed compiled engines, if this program has any.
pub(crate) fn find(engine: &Engine) -> Option<Cache> {
    let installation = Installation::current()?;
    let folder = installation.folder();
    folder.is_dir().then(|| Cache::new(folder, engine).only_of(installation.owner))
}
