//! The engine components of a node: stored on disk by digest, and compiled in memory.
//!
//! Invariants: a file is used only if it is complete and matches the digest in its name. A
//! component is written and synced to disk before this node reports that it has it. This module
//! does not decide which engine is active.

use outboard_sandbox::{AdmissionError, Component, Sandbox};
use outboard_wire::command::Digest;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// Extension of a file with the index of the entry that has removed a component.
const REMOVED: &str = "removed";

/// The components of one node. Clones share them.
#[derive(Clone)]
pub struct ComponentStore {
    /// `None` if the components are kept in memory only.
    folder: Option<Arc<Path>>,
    sandbox: Sandbox,
    loaded: Arc<Mutex<BTreeMap<Digest, Arc<Component>>>>,
}

/// The reason why a component could not be added.
#[derive(Debug, thiserror::Error)]
pub enum InsertError {
    /// The component is no engine that this node can run.
    #[error("{0}")]
    Refused(#[from] AdmissionError),
    /// The component could not be saved.
    #[error("cannot save the component in {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl ComponentStore {
    /// Opens the store in this directory, which is created if necessary.
    pub fn open(folder: PathBuf, sandbox: Sandbox) -> io::Result<ComponentStore> {
        std::fs::create_dir_all(&folder)?;
        Ok(ComponentStore { folder: Some(folder.into()), ..ComponentStore::in_memory(sandbox) })
    }

    /// Creates a store in memory. It contains only the components that are added with
    /// [`ComponentStore::insert_admitted`].
    pub fn in_memory(sandbox: Sandbox) -> ComponentStore {
        ComponentStore { folder: None, sandbox, loaded: Arc::default() }
    }

    /// Adds a component that was admitted by this store's sandbox.
    pub fn insert_admitted(&self, component: &Arc<Component>) {
        self.cache(Digest(component.digest().0), component);
    }

    /// The sandbox that has admitted the components.
    pub fn sandbox(&self) -> &Sandbox {
        &self.sandbox
    }

    /// Checks, compiles and saves a component. Compiling takes long, so don't call this on a thread
    /// that others wait for.
    pub fn insert(&self, bytes: &[u8]) -> Result<Arc<Component>, InsertError> {
        let component = self.sandbox.admit(bytes)?;
        let digest = Digest(component.digest().0);
        if let Some(folder) = &self.folder
            && self.bytes(&digest).is_none()
        {
            let path = path(folder, &digest);
            write_durably(folder, &path, bytes).map_err(|source| InsertError::Io { path, source })?;
        }
        self.cache(digest, &component);
        Ok(component)
    }

    /// A component that is in memory.
    pub fn loaded(&self, digest: &Digest) -> Option<Arc<Component>> {
        self.lock().get(digest).cloned()
    }

    /// Loads a component, and compiles it if necessary. Returns `None` if its file is missing or
    /// damaged.
    pub fn load(&self, digest: &Digest) -> Option<Arc<Component>> {
        if let Some(component) = self.loaded(digest) {
            return Some(component);
        }
        let component = self.sandbox.admit(&self.bytes(digest)?).ok()?;
        self.cache(*digest, &component);
        Some(component)
    }

    /// Loads the component with this title, which ends with the beginning of its digest.
    pub fn load_titled(&self, title: &str) -> Option<Arc<Component>> {
        let files = std::fs::read_dir(self.folder.as_ref()?).ok()?.flatten();
        let hashes = files.filter_map(|file| blake3::Hash::from_hex(file.path().file_stem()?.as_encoded_bytes()).ok());
        let mut digests = hashes.map(|hash| Digest(hash.into()));
        self.load(&digests.find(|digest| title.ends_with(&format!("({})", digest.short())))?)
    }

    /// Frees the memory and the compiled form of an engine that the entry `index` has removed. Its
    /// file stays for now, because other nodes may still have to apply earlier entries with it.
    pub(crate) fn on_removed(&self, digest: &Digest, index: u64) {
        let Some(folder) = &self.folder else { return };
        self.lock().remove(digest);
        self.sandbox.delete_compiled(outboard_sandbox::Digest(digest.0));
        if let Err(error) = std::fs::write(path(folder, digest).with_extension(REMOVED), index.to_string()) {
            tracing::warn!(%digest, %error, "cannot record the removal of an engine");
        }
    }

    /// Deletes the files of all other components, unless they were removed after the entry
    /// `log_base`. Called when a node starts.
    pub fn retain(&self, digests: &[Digest], log_base: u64) {
        let Some(folder) = &self.folder else { return };
        let kept: Vec<PathBuf> = digests.iter().map(|digest| path(folder, digest)).collect();
        let is_in_log = |path: &Path| {
            let removed_at = std::fs::read_to_string(path.with_extension(REMOVED));
            removed_at.is_ok_and(|index| index.parse().is_ok_and(|index: u64| index > log_base))
        };
        // A file that remains only takes up space.
        let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
        for path in files.map(|file| file.path()).filter(|path| !kept.contains(path) && !is_in_log(path)) {
            std::fs::remove_file(path).ok();
        }
        let digests: Vec<_> = digests.iter().map(|digest| outboard_sandbox::Digest(digest.0)).collect();
        self.sandbox.retain_compiled(&digests);
    }

    /// The bytes of a component, if they match its digest.
    pub fn bytes(&self, digest: &Digest) -> Option<Vec<u8>> {
        let bytes = std::fs::read(path(self.folder.as_ref()?, digest)).ok()?;
        (*blake3::hash(&bytes).as_bytes() == digest.0).then_some(bytes)
    }

    /// The file of a component. Its content may be damaged.
    pub fn file(&self, digest: &Digest) -> Option<std::fs::File> {
        std::fs::File::open(path(self.folder.as_ref()?, digest)).ok()
    }

    fn cache(&self, digest: Digest, component: &Arc<Component>) {
        self.lock().insert(digest, component.clone());
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<Digest, Arc<Component>>> {
        // Every call leaves the map in a valid state, so it can be used after a panic.
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Saves a component in the directory of a node that is being created. It is checked when the node
/// starts.
pub fn save(folder: &Path, digest: &Digest, bytes: &[u8]) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    write_durably(folder, &path(folder, digest), bytes)
}

fn path(folder: &Path, digest: &Digest) -> PathBuf {
    folder.join(format!("{digest}.wasm"))
}

/// Writes to a temporary file and renames it, so that a crash leaves either the whole file or none.
fn write_durably(folder: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temp_path = path.with_extension(format!("{:?}.part", std::thread::current().id()));
    let mut file = std::fs::File::create(&temp_path)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&temp_path, path)?;
    std::fs::File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_sandbox::Limits;
    use outboard_test_support::{read_bytes, temp_dir, write_file};

    fn library(folder: &Path) -> ComponentStore {
        let sandbox = Sandbox::new(Limits::default(), None).expect("a sandbox");
        ComponentStore::open(folder.join("engines"), sandbox).expect("a directory")
    }

    #[test]
    fn a_component_is_still_there_after_a_restart_and_a_damaged_one_is_not() {
        let folder = temp_dir();
        let component = library(folder.path()).insert(outboard_embedded::KV_BASIC).expect("an engine");
        let digest = Digest(component.digest().0);
        let again = library(folder.path());
        assert!(again.load(&digest).is_some());

        let file = folder.path().join("engines").join(format!("{digest}.wasm"));
        let mut bytes = read_bytes(&file);
        bytes[100] ^= 1;
        write_file(&file, bytes);
        let damaged = library(folder.path());
        assert!(damaged.load(&digest).is_none());
        damaged.insert(outboard_embedded::KV_BASIC).expect("fetched again");
        assert!(damaged.load(&digest).is_some(), "a damaged file is replaced");
    }

    #[test]
    fn an_invalid_component_is_rejected_and_no_file_is_left() {
        let folder = temp_dir();
        assert!(matches!(library(folder.path()).insert(b"not wasm"), Err(InsertError::Refused(_))));
        assert_eq!(std::fs::read_dir(folder.path().join("engines")).expect("the directory").count(), 0);
    }
}
