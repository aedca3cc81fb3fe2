//! The file `client-numbers`, which keeps a restarted node from giving a connection the ID of an earlier one. Clients
//! of other nodes may still use that ID.
//!
//! The file has a number that no connection has got, as 20 decimal digits. It is overwritten in place, so a full disk
//! has room for it, and long before that number is reached, so no connection waits for the disk. Without a sound
//! file, the numbers begin at the milliseconds since 2026, as those of releases up to 0.6.0 did.

use outboard_store::Activity;
use outboard_wire::limits::NODE_NUMBERS_MAX;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

const FILE: &str = "client-numbers";
/// The beginning of 2026, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_767_225_600_000;
/// The file is renewed after this many numbers, and then is twice as many ahead.
const STEP: u64 = 1 << 19;
/// With a higher number, an ID would not fit into a number of JavaScript or Lua.
const NUMBER_MAX: u64 = (1 << 53) / NODE_NUMBERS_MAX;

/// Numbers the connections of this node's listener.
pub(crate) struct ClientNumbers {
    dir: PathBuf,
    first: u64,
    count: u64,
}

impl ClientNumbers {
    /// Reserves the first numbers of this run. `now_ms` is the wall clock, in milliseconds since 1970.
    pub(crate) fn open(dir: &Path, now_ms: u64) -> ClientNumbers {
        let stored = std::fs::read_to_string(dir.join(FILE)).ok().and_then(|text| text.parse().ok());
        let first = stored.filter(|number| *number < NUMBER_MAX).unwrap_or(0).max(now_ms.saturating_sub(EPOCH_MS));
        reserve(dir, first);
        ClientNumbers { dir: dir.to_owned(), first, count: 0 }
    }

    /// Returns a number that is greater than all earlier ones of this node. It does not wait for the disk.
    pub(crate) fn take(&mut self) -> u64 {
        self.count += 1;
        let number = self.first + self.count;
        if self.count.is_multiple_of(STEP) {
            let dir = self.dir.clone();
            if let Err(error) = std::thread::Builder::new().spawn(move || reserve(&dir, number)) {
                warn(&error);
            }
        }
        number
    }
}

/// Records that the numbers which follow this one are in use.
fn reserve(dir: &Path, number: u64) {
    let write = || {
        let _writing = Activity::OtherFile.begin();
        let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(dir.join(FILE))?;
        let text = format!("{:020}", number + 2 * STEP);
        file.write_all_at(text.as_bytes(), 0)?;
        file.set_len(text.len() as u64)?;
        file.sync_data()
    };
    write().unwrap_or_else(|error| warn(&error));
}

fn warn(error: &io::Error) {
    tracing::warn!(%error, "cannot record in the data directory which client IDs are in use");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_rise_across_restarts_whatever_the_clock_and_the_rate() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut last = 0;
        for (elapsed_ms, connections) in [(9_000, 50_000), (9_001, 1), (0, STEP - 1), (5, 3)] {
            let mut numbers = ClientNumbers::open(dir.path(), EPOCH_MS + elapsed_ms);
            for number in (0..connections).map(|_| numbers.take()) {
                assert!(number > std::mem::replace(&mut last, number));
            }
        }
    }

    #[test]
    fn after_a_damaged_file_the_clock_decides() {
        let dir = tempfile::tempdir().expect("a directory");
        for damaged in ["", "x", "09999999999999999999", "00000000000000000001 and more"] {
            std::fs::write(dir.path().join(FILE), damaged).expect("writable");
            assert_eq!(ClientNumbers::open(dir.path(), EPOCH_MS + 7).take(), 8);
            assert!(ClientNumbers::open(dir.path(), EPOCH_MS).take() > STEP);
        }
    }
}
