//! Compiled engines that a package has installed with the program, so that a new node need not
//! compile them. They have the format of the [`Cache`], and are in `lib/outboard` beside the
//! program's directory.
//!
//! Security: anybody may be able to create that directory, for example if the program is in
//! `/tmp/bin`. So a file counts only if nobody can change it but root and the owner of the program.

use crate::cache::Cache;
use std::os::unix::fs::MetadataExt;
use wasmtime::Engine;

const FOLDER: &str = "lib/outboard";

/// Returns the installed files, if this program has any.
pub(crate) fn find(engine: &Engine) -> Option<Cache> {
    let program = std::env::current_exe().ok()?.canonicalize().ok()?;
    let folder = program.ancestors().nth(2)?.join(FOLDER);
    let owner = program.metadata().ok()?.uid();
    folder.is_dir().then(|| Cache::new(folder, engine).only_of(owner))
}
