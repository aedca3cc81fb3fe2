//! Compiled components on disk, so that a node can start without compiling them. If a file is
//! missing or invalid, the component is simply compiled again.
//!
//! A file is valid for one component and one compiler configuration. Its name and the key of its
//! checksum are derived from the digest of the component and from wasmtime's compatibility hash,
//! which covers version, target, processor features and settings. The file format is `OBCW` 0x01 0
//! 0 0, then 32 bytes of keyed BLAKE3 hash over the rest, then the serialized form of wasmtime.
//!
//! Security: loading a file executes its machine code, so only this node may have write access to
//! the directory. The same holds for the log next to it: anybody who can write there can also
//! replace the identity of the node. The checksum protects against accidents such as an incomplete
//! write, a disk error or a file of another build, but not against an attacker, because a secret
//! key would have to be stored in the same directory. No node sends a file to another one.
//!
//! A directory without write access causes only a warning. The tests are in
//! `tests/sandbox/cache.rs`.

use std::fs;
use std::hash::{Hash, Hasher};
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::OFlags;
use wasmtime::Engine;
use wasmtime::component::Component;

use crate::compile::compile_here;
use crate::component::Digest;

const HEAD: [u8; 8] = *b"OBCW\x01\0\0\0";
const CHECKSUM_BYTES: usize = 32;

pub(crate) struct Cache {
    folder: PathBuf,
    /// Hash of the compiler configuration. It determines whether a file of an earlier start can be
    /// used.
    settings: [u8; 32],
    /// If set, only this user and root may be able to change a file.
    owner: Option<u32>,
}

impl Cache {
    pub(crate) fn new(folder: PathBuf, engine: &Engine) -> Cache {
        Cache { folder, settings: settings(engine), owner: None }
    }

    /// Ignores the files that anybody but this user and root can change.
    pub(crate) fn only_of(self, owner: u32) -> Cache {
        Cache { owner: Some(owner), ..self }
    }

    /// The directory of the files.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Size of the file of a component, in bytes; 0 if it is missing.
    pub(crate) fn file_bytes(&self, digest: Digest) -> u64 {
        fs::metadata(self.path(digest)).map_or(0, |metadata| metadata.len())
    }

    /// Deletes the file of a component.
    pub(crate) fn remove(&self, digest: Digest) {
        // Best effort: a file that remains only takes up space.
        let _ = fs::remove_file(self.path(digest));
    }

    /// Loads a compiled component, if there is a valid file.
    pub(crate) fn load(&self, engine: &Engine, digest: Digest) -> Option<Component> {
        let path = self.path(digest);
        let compiled = match read(&path, &self.key(digest), self.owner) {
            Ok(compiled) => compiled?,
            Err(reason) => {
                tracing::warn!(file = %path.display(), reason, "ignoring a compiled component");
                return None;
            }
        };
        match deserialize(engine, &compiled) {
            Ok(component) => Some(component),
            Err(error) => {
                tracing::warn!(file = %path.display(), %error, "ignoring a compiled component");
                None
            }
        }
    }

    /// Saves a compiled component. Returns the reason if that fails.
    pub(crate) fn store(&self, component: &Component, digest: Digest) -> Result<(), String> {
        let compiled = component.serialize().map_err(|error| error.to_string())?;
        let path = self.path(digest);
        let written = write(&path, &self.key(digest), &compiled);
        written.map_err(|error| format!("{} could not be written: {error}", path.display()))
    }

    /// Deletes the files of all other components, and those of other compiler configurations.
    pub(crate) fn retain(&self, digests: &[Digest]) {
        let kept: Vec<PathBuf> = digests.iter().map(|digest| self.path(*digest)).collect();
        // Best effort: a file that remains only takes up space.
        let files = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        for path in files.map(|file| file.path()).filter(|path| !kept.contains(path)) {
            let _ = fs::remove_file(path);
        }
    }

    pub(crate) fn path(&self, digest: Digest) -> PathBuf {
        let settings = blake3::Hash::from_bytes(self.settings).to_hex();
        self.folder.join(format!("{digest}-{}.compiled", &settings[..16]))
    }

    pub(crate) fn key(&self, digest: Digest) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new_derive_key("outboard compiled component 1");
        hasher.update(&digest.0).update(&self.settings);
        hasher.finalize().into()
    }
}

fn settings(engine: &Engine) -> [u8; 32] {
    let mut hasher = Blake(blake3::Hasher::new());
    engine.precompile_compatibility_hash().hash(&mut hasher);
    hasher.0.finalize().into()
}

/// The key for the checksum of a file with compiled functions: see `recompile.rs`.
pub(crate) fn functions_key(engine: &Engine) -> [u8; 32] {
    blake3::derive_key("outboard compiled functions 1", &settings(engine))
}

/// Compiles a component with `compiler`, and loads it into an `engine` with compatible settings.
pub(crate) fn compile_for(engine: &Engine, compiler: &Engine, bytes: &[u8]) -> Result<Component, String> {
    let serialized = compile_here(compiler, bytes)?.serialize().map_err(|error| error.to_string())?;
    deserialize(engine, &serialized).map_err(|error| error.to_string())
}

/// Reads a file that only root and `owner`, if there is one, can change. Returns `Ok(None)` if the
/// file does not exist.
pub(crate) fn read_of(path: &Path, owner: Option<u32>) -> Result<Option<Vec<u8>>, String> {
    // Without this flag, a pipe of that name would stop the node.
    let mut file = match fs::File::options().read(true).custom_flags(OFlags::NONBLOCK.bits() as i32).open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.to_string()),
    };
    let metadata = file.metadata().map_err(|error| error.to_string())?;
    if owner.is_some_and(|owner| ![0, owner].contains(&metadata.uid()) || metadata.mode() & 0o022 != 0) {
        return Err("it must belong to root or to the owner of the program, and be writable by nobody else".into());
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    Ok(Some(bytes))
}

/// Returns the serialized form in a file, or `Ok(None)` if the file does not exist.
pub(crate) fn read(path: &Path, key: &[u8; 32], owner: Option<u32>) -> Result<Option<Vec<u8>>, String> {
    let Some(mut bytes) = read_of(path, owner)? else { return Ok(None) };
    let after_head = bytes.strip_prefix(&HEAD).ok_or("the file has an unknown format")?;
    let (checksum, compiled) = after_head.split_first_chunk::<CHECKSUM_BYTES>().ok_or("the file is incomplete")?;
    // `blake3::Hash` compares in constant time, although this is not necessary here.
    if blake3::keyed_hash(key, compiled) != blake3::Hash::from_bytes(*checksum) {
        return Err("the checksum is wrong".into());
    }
    bytes.drain(..HEAD.len() + CHECKSUM_BYTES);
    Ok(Some(bytes))
}

/// Writes to a temporary file and renames it, so that a reader sees the whole file or none. The
/// file is not synced: if a crash damages it, the checksum detects that.
pub(crate) fn write(path: &Path, key: &[u8; 32], compiled: &[u8]) -> std::io::Result<()> {
    // Two sandboxes of one process can use the same directory.
    static UNIQUE: AtomicU64 = AtomicU64::new(0);
    let folder = path.parent().expect("a path in the cache has a parent directory");
    fs::create_dir_all(folder)?;
    let unique = UNIQUE.fetch_add(1, Ordering::Relaxed);
    let aside = path.with_extension(format!("{}-{unique}.tmp", std::process::id()));
    let written = (|| {
        let mut file = fs::File::options().write(true).create(true).truncate(true).mode(0o644).open(&aside)?;
        file.write_all(&HEAD)?;
        file.write_all(blake3::keyed_hash(key, compiled).as_bytes())?;
        file.write_all(compiled)?;
        drop(file);
        fs::rename(&aside, path)
    })();
    if written.is_err() {
        // Best effort: temporary files are never read.
        let _ = fs::remove_file(&aside);
    }
    written
}

#[expect(unsafe_code, reason = "compiled code can only be loaded this way; see the safety comment")]
fn deserialize(engine: &Engine, compiled: &[u8]) -> wasmtime::Result<Component> {
    // SAFETY: `deserialize` requires unmodified bytes that `serialize` has returned. `read`
    // returned these only after their keyed checksum matched. The key contains the digest of the
    // component and wasmtime's compatibility hash of this engine. Only `Cache::store` creates such
    // files, from the result of `serialize`, in a directory that only this node can write to (see
    // the module documentation) or for a package (see `installed`). The bytes are checked and used
    // in the same buffer in memory, so a change of the file has no effect. Wasmtime also compares
    // its version, target, features and settings again. (Tests also write files, which equal those
    // of `serialize`: see `tests/engines`.) `compile_for` passes the result of `serialize` itself.
    unsafe { Component::deserialize(engine, compiled) }
}

/// Passes the input of a `std` hash to BLAKE3, because the file names must not depend on a hasher
/// that `std` may change.
struct Blake(blake3::Hasher);

impl Hasher for Blake {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }
    fn finish(&self) -> u64 {
        0 // Not used: `Cache::new` uses the whole hash.
    }
}
