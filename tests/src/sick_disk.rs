//! Slow, hung and failing disks for running nodes, through a library that they preload.

use std::path::{Path, PathBuf};
use std::process::Command;

/// What happens to a call.
#[derive(Copy, Clone, Debug)]
pub enum Sickness {
    /// It takes this many milliseconds longer.
    Slow(u16),
    /// It returns when the disk is cured.
    Hung,
    /// It fails with `EIO`.
    Failing,
}

/// The disks of the nodes of one cluster.
#[derive(Debug)]
pub struct SickDisks(PathBuf);

impl SickDisks {
    /// Compiles the library in this directory.
    pub fn create(folder: &Path) -> SickDisks {
        std::fs::write(folder.join("sick.c"), include_str!("sick_disk.c")).expect("the directory is writable");
        let compiled =
            Command::new("cc").args(["-shared", "-fPIC", "-o", "sick.so", "sick.c"]).current_dir(folder).status();
        assert!(compiled.is_ok_and(|status| status.success()), "cc compiles the library");
        SickDisks(folder.to_owned())
    }

    /// Returns the environment with which node `n` has to start.
    pub fn environment(&self, n: usize) -> Vec<(String, String)> {
        let paths = [("LD_PRELOAD", self.0.join("sick.so")), ("SICK_DISK", self.rule(n))];
        paths.map(|(name, path)| (name.to_owned(), path.display().to_string())).into()
    }

    /// Affects the `calls` of a node (`r`ead, `w`rite, `s`ync) on the files whose paths have this part.
    pub fn sicken(&self, n: usize, sickness: Sickness, calls: &str, part: &str) {
        let ms = match sickness {
            Sickness::Slow(ms) => i32::from(ms),
            Sickness::Hung => -1,
            Sickness::Failing => -2,
        };
        std::os::unix::fs::symlink(format!("{calls} {ms} {part}"), self.rule(n)).expect("the disk was healthy");
    }

    /// Ends the sickness of a node's disk.
    pub fn cure(&self, n: usize) {
        std::fs::remove_file(self.rule(n)).expect("the disk was sick");
    }

    fn rule(&self, n: usize) -> PathBuf {
        self.0.join(format!("sick-{n}"))
    }
}
