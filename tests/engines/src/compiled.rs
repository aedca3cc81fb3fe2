//! One cache of compiled engines for all tests, in the target directory. A debug build needs one
//! second to compile `kv` and five for `redis`, which hundreds of nodes would otherwise repeat.
//!
//! The sandbox names and checks each file by its engine and by the compiler's settings, so a file of
//! an earlier build is either right or ignored. The cache is where `target/debug/outboard` looks for
//! the compiled engines of a package, so the commands and demos that tests start use it too.

use outboard_sandbox::{AdmissionError, Component, Digest, Limits, Sandbox};
use std::fs::{self, DirBuilder, File, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

/// The directory of the shared cache.
pub const CACHE: &str = env!("COMPILED_DIR");

static SHARED: LazyLock<Sandbox> = LazyLock::new(sandbox);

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
    let _lock = lock(engine);
    sandbox.admit(engine)
}

fn lock(engine: &[u8]) -> File {
    let locks = Path::new(CACHE).with_extension("locks");
    let file = fs::create_dir_all(&locks).and_then(|()| File::create(locks.join(Digest::of(engine).to_string())));
    let lock = file.expect("the target directory is writable");
    lock.lock().expect("the file can be locked");
    lock
}

/// Puts the compiled form of an engine into the cache of a data directory, unless it is there. If
/// that fails, for example on a full disk, the node compiles the engine itself.
pub fn add_compiled(data_dir: &Path, engine: &[u8]) {
    let folder = data_dir.join("compiled");
    // The folder may exist. After any other error here, the node compiles the engine itself.
    DirBuilder::new().mode(0o700).create(&folder).ok();
    let file = compiled_file(engine);
    let target = folder.join(file.file_name().expect("a file has a name"));
    // A running node must not see half a file.
    let partial = target.with_extension("partial");
    if !target.exists() && fs::copy(file, &partial).and_then(|_| fs::rename(&partial, target)).is_err() {
        fs::remove_file(partial).ok();
    }
}

/// Returns the file of an engine in the shared cache. Compiles the engine if it has none.
pub fn compiled_file(engine: &[u8]) -> PathBuf {
    let (file, _) = file_and_key(engine);
    if !SHARED.has_compiled(Digest::of(engine)) {
        // It is for the node to report an engine that is refused.
        drop(admit(&SHARED, engine));
    }
    file
}

fn file_and_key(engine: &[u8]) -> (PathBuf, [u8; 32]) {
    SHARED.compiled_file(Digest::of(engine)).expect("the sandbox has a cache")
}

/// Returns an engine with other bytes after a marker in its data.
///
/// The compiler copies data unchanged. So the same replacement in the compiled engine gives the
/// compiled variant, and hundreds of variants need only one compilation.
pub(crate) fn variant(engine: &[u8], marker: &str, text: &[u8]) -> Vec<u8> {
    let replace = |bytes: &mut [u8]| {
        let at = memchr::memmem::find(bytes, marker.as_bytes()).expect("the engine has the marker");
        bytes[at + marker.len()..][..text.len()].copy_from_slice(text);
    };
    let mut variant = engine.to_vec();
    replace(&mut variant);
    let _lock = lock(engine);
    if !SHARED.has_compiled(Digest::of(&variant)) {
        // This also replaces a damaged file.
        SHARED.admit(engine).expect("the engine is valid without a replacement");
        let [(original, _), (file, key)] = [engine, &variant].map(file_and_key);
        let mut bytes = fs::read(original).expect("the sandbox has saved it");
        // `host/sandbox/src/cache.rs` describes the format.
        let (checksum, compiled) = bytes[8..].split_at_mut(blake3::OUT_LEN);
        replace(compiled);
        checksum.copy_from_slice(blake3::keyed_hash(&key, compiled).as_bytes());
        let partial = file.with_extension("partial");
        let written =
            fs::write(&partial, bytes).and_then(|()| fs::set_permissions(&partial, Permissions::from_mode(0o644)));
        written.and_then(|()| fs::rename(partial, file)).expect("the target directory is writable");
    }
    variant
}
