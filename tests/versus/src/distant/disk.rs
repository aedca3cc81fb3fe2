//! Slows down and counts the syncs of a group of servers, with `preload/slow_sync.rs`.

use anyhow::Result;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libslow_sync.so"));
const LIBRARY_FILE: &str = "libslow_sync.so";
const CONTROL_FILE: &str = "syncs";

// The layout of the library's `Control`, in bytes.
const MINIMUM_AT: u64 = 0;
const SYNCS_AT: u64 = 8;
const TOTAL_AT: u64 = 16;
const CONTROL_BYTES: u64 = 24;

pub(super) struct SlowDisk {
    folder: PathBuf,
    control: File,
}

/// The syncs of all servers of the group so far.
pub(super) struct Syncs {
    pub(super) count: u64,
    pub(super) total: Duration,
}

impl SlowDisk {
    pub(super) fn create(folder: &Path) -> Result<SlowDisk> {
        std::fs::create_dir_all(folder)?;
        std::fs::write(folder.join(LIBRARY_FILE), LIBRARY)?;
        let control = File::create_new(folder.join(CONTROL_FILE))?;
        control.set_len(CONTROL_BYTES)?;
        Ok(SlowDisk { folder: folder.to_owned(), control })
    }

    /// The command that runs a program with the library.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env("LD_PRELOAD", self.folder.join(LIBRARY_FILE));
        command.env("VERSUS_SYNC_FILE", self.folder.join(CONTROL_FILE));
        command
    }

    pub(super) fn set_minimum(&self, sync: Duration) -> Result<()> {
        Ok(self.control.write_all_at(&(sync.as_nanos() as u64).to_ne_bytes(), MINIMUM_AT)?)
    }

    pub(super) fn syncs(&self) -> Result<Syncs> {
        let read = |offset| {
            let mut bytes = [0; 8];
            self.control.read_exact_at(&mut bytes, offset).map(|()| u64::from_ne_bytes(bytes))
        };
        Ok(Syncs { count: read(SYNCS_AT)?, total: Duration::from_nanos(read(TOTAL_AT)?) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_of_another_program_is_prolonged_and_counted() -> Result<()> {
        let folder = crate::process::folder()?;
        let (disk, minimum) = (SlowDisk::create(folder.path())?, Duration::from_millis(50));
        disk.set_minimum(minimum)?;
        let arguments = ["if=/dev/null", "of=file", "conv=fdatasync"];
        crate::process::output(disk.command("dd".as_ref()).args(arguments).current_dir(&folder))?;
        assert_eq!(disk.syncs()?.count, 1);
        assert!(disk.syncs()?.total >= minimum);
        Ok(())
    }
}
