//! Notices when the sources of a project change.
//!
//! It compares the files several times a second. A project has few, and unlike the notifications of
//! the operating system, this also works in folders that a container or a virtual machine shares.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::time::sleep;

const CHECK_EVERY: Duration = Duration::from_millis(150);
/// Folders that tools fill. Hidden ones are skipped too.
const GENERATED: [&str; 4] = ["target", "node_modules", "__pycache__", "venv"];
/// Outside of `src`, only these files count: others may be logs of the cluster itself.
const EXTENSIONS: [&str; 7] = ["rs", "toml", "js", "mjs", "ts", "py", "lua"];
const NAMES: [&str; 2] = ["package.json", "requirements.txt"];

/// The sources of a project at one moment.
pub(crate) struct Sources {
    folder: PathBuf,
    /// The time of the last change and the length of each file.
    files: BTreeMap<PathBuf, (Option<SystemTime>, u64)>,
}

impl Sources {
    pub(crate) fn read(folder: &Path) -> Sources {
        let mut files = BTreeMap::new();
        let mut pending = vec![folder.to_owned()];
        // A file that cannot be read counts as removed; the build reports it.
        while let Some(next) = pending.pop() {
            for entry in std::fs::read_dir(next).into_iter().flatten().flatten() {
                let (path, name) = (entry.path(), entry.file_name());
                let name = name.to_string_lossy();
                if name.starts_with(['.', '#']) || name.ends_with('~') {
                    continue;
                }
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    pending.extend((!GENERATED.contains(&&*name)).then_some(path));
                    continue;
                }
                let is_source = path.starts_with(folder.join("src"))
                    || NAMES.contains(&&*name)
                    || name.rsplit_once('.').is_some_and(|(_, extension)| EXTENSIONS.contains(&extension));
                if is_source && let Ok(file) = path.metadata() {
                    files.insert(path, (file.modified().ok(), file.len()));
                }
            }
        }
        Sources { folder: folder.to_owned(), files }
    }

    pub(crate) fn into_files(self) -> impl Iterator<Item = PathBuf> {
        self.files.into_keys()
    }

    /// Waits until the files have changed and then stayed the same for a moment, because an editor
    /// may save in several steps.
    pub(crate) async fn changed(&mut self) {
        let mut has_changed = false;
        loop {
            sleep(CHECK_EVERY).await;
            let now = Sources::read(&self.folder);
            match now.files == self.files {
                true if has_changed => return,
                true => {}
                false => (*self, has_changed) = (now, true),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_tools_and_editors_write_is_not_a_source() {
        let project = tempfile::tempdir().expect("a folder");
        let sources = ["Cargo.toml", "engine.py", "lib/more.js", "package.json", "src/words.txt"];
        let others =
            ["Cargo.lock", "dev.log", "src/lib.rs~", "src/.lib.rs.swp", "target/out.rs", ".outboard/dev/admin.toml"];
        for path in sources.iter().chain(&others) {
            crate::commands::engine_authoring::sdk::write(&project.path().join(path), "").expect("written");
        }
        let found: Vec<PathBuf> = Sources::read(project.path()).into_files().collect();
        assert_eq!(found, sources.map(|path| project.path().join(path)));
    }
}
