//! One cache of compiled engines for all tests, in the target directory. A debug build needs one
//! second to compile `kv` and five for `redis`, which hundreds of nodes would otherwise repeat.
//!
//! The sandbox names and checks each file by its engine and by the compiler's settings, so a file of
//! an earlier build is either right or ignored. The cache is where `target/debug/outboard` looks for
//! the compiled engines of a package, so the commands and demos that tests start use it too.

use outboard_sandbox::{AdmissionError, Component, Digest, Limits, Sandbox};
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The directory of the shared cache.
pub const CACHE: &str = env!("COMPILED_DIR");

/// Returns a sandbox with the default limits that uses the shared cache.
pub fn sandbox() -> Sandbox {
    sandbox_with(Limits::default())
}

/// Returns a sandbox that uses the shared cache.
pub fn sandbox_with(limits: Limits) -> Sandbox {
    Sandbox::new(limits, Some(CACHE.into())).expect("a sandbox can be created")
}

/// Admits an engine. If another test is compiling it, waits for the result instead.
pub fn admit(sandbox: &Sandbox, engine: &[u8]) -> Result<Arc<Component>, AdmissionError> {
    let locks = Path::new(CACHE).with_extension("locks");
    let file = fs::create_dir_all(&locks).and_then(|()| File::create(locks.join(Digest::of(engine).to_string())));
    let lock = file.expect("the target directory is writable");
    lock.lock().expect("the file can be locked");
    sandbox.admit(engine)
}

/// Puts the compiled form of an engine into the cache of a data directory, unless it is there. If
/// that fails, for example on a full disk, the node compiles the engine itself.
pub fn add_compiled(data_dir: &Path, engine: &[u8]) {
    let folder = data_dir.join("compiled");
    // The folder may exist. After any other error here, the node compiles the engine itself.
    DirBuilder::new().mode(0o700).create(&folder).ok();
    for file in compiled_files(engine) {
        let target = folder.join(file.file_name().expect("a file has a name"));
        // A running node must not see half a file.
        let partial = target.with_extension("partial");
        if !target.exists() && fs::copy(file, &partial).and_then(|_| fs::rename(&partial, target)).is_err() {
            fs::remove_file(partial).ok();
        }
    }
}

/// Returns the files of an engine in the shared cache. Compiles the engine if it has none.
fn compiled_files(engine: &[u8]) -> Vec<PathBuf> {
    let (sandbox, digest) = (sandbox(), Digest::of(engine));
    if !sandbox.has_compiled(digest) {
        // It is for the node to report an engine that is refused.
        drop(admit(&sandbox, engine));
    }
    let prefix = digest.to_string();
    let is_of_engine = |name: &str| name.starts_with(&prefix) && name.ends_with(".compiled");
    let files = fs::read_dir(CACHE).into_iter().flatten().flatten();
    files.filter(|file| file.file_name().to_str().is_some_and(is_of_engine)).map(|file| file.path()).collect()
}
