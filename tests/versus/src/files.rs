//! The files of a server: their sizes, and what the page cache holds of them.

use anyhow::{Context, Result};
use rustix::fs::{Advice, fadvise};
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A list of files. Compactions remove files at any time, so a missing file counts as empty.
pub(crate) struct Files(Vec<PathBuf>);

impl Files {
    /// Lists the files below a directory: first the sorted files of the tables, then all others.
    pub(crate) fn tables_and_others(folder: &Path) -> (Files, Files) {
        let (mut folders, mut tables, mut others) = (vec![folder.to_owned()], Vec::new(), Vec::new());
        while let Some(folder) = folders.pop() {
            for path in std::fs::read_dir(&folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
                if path.is_dir() {
                    folders.push(path);
                } else if folder.ends_with("tables") || path.extension().is_some_and(|extension| extension == "sst") {
                    tables.push(path);
                } else {
                    others.push(path);
                }
            }
        }
        (Files(tables), Files(others))
    }

    /// Lists all files below a directory.
    pub(crate) fn below(folder: &Path) -> Files {
        let (tables, others) = Files::tables_and_others(folder);
        Files([tables.0, others.0].concat())
    }

    /// Returns the sum of the lengths of the files.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.iter().filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum()
    }

    pub(crate) fn disk_bytes(&self) -> u64 {
        /// The unit of `st_blocks` on every file system.
        const BLOCK_BYTES: u64 = 512;
        self.0.iter().filter_map(|path| path.metadata().ok()).map(|file| file.blocks() * BLOCK_BYTES).sum()
    }

    /// Returns how many bytes of the files are in the page cache.
    pub(crate) fn cached_bytes(&self) -> Result<u64> {
        let mut fincore = Command::new("fincore");
        fincore.args(["--bytes", "--noheadings", "--raw", "--output", "RES"]).args(&self.0);
        // After a missing file, it reports the other files and then fails.
        let output = fincore.output().context("fincore is missing: apt-get install util-linux-extra")?;
        str::from_utf8(&output.stdout)?.lines().map(|bytes| Ok(bytes.parse::<u64>()?)).sum()
    }

    /// Reads the files into the page cache.
    pub(crate) fn prefetch(&self) -> Result<()> {
        // Between two files, the kernel passes on pages without copying them.
        let mut null = File::options().write(true).open("/dev/null")?;
        Ok(self.open().try_for_each(|mut file| std::io::copy(&mut file, &mut null).map(drop))?)
    }

    /// Removes the files from the page cache, except for pages that are not yet written.
    pub(crate) fn evict(&self) -> Result<()> {
        Ok(self.open().try_for_each(|file| fadvise(file, 0, None, Advice::DontNeed))?)
    }

    fn open(&self) -> impl Iterator<Item = File> {
        self.0.iter().filter_map(|path| File::open(path).ok())
    }
}
