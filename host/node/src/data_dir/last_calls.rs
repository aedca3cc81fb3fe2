//! The file `last-calls`: when this node last ran each command (`state/src/usage.rs`).
//!
//! It has a record of 24 bytes for each place: the hash of a name, a time, and a checksum of both,
//! all little-endian. A record is overwritten in place. Only a check before an upgrade depends on
//! the file, so it is not synced, a damaged record is skipped, and a failure is only logged.

use outboard_raft::SplitMix64;
use outboard_state::usage::{LastCall, PLACES, Usage};
use outboard_store::Activity;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Once;

const FILE: &str = "last-calls";
const RECORD_BYTES: usize = 24;

/// Gives `usage` the calls before this start, and lets it save further ones. `now_ms` is the wall
/// clock, in milliseconds since 1970.
pub(crate) fn keep(dir: &Path, usage: &Usage, now_ms: u64) {
    let warn =
        |error: io::Error| tracing::warn!(%error, "cannot record in the data directory which commands are in use");
    let (file, saved) = match open(dir) {
        Ok(opened) => opened,
        Err(error) => return warn(error),
    };
    // After a step back of the log's time, a call must not count as recent for longer than others.
    let saved = saved.into_iter().map(|call| LastCall { time_ms: call.time_ms.min(now_ms), ..call });
    let warning = Once::new();
    let save = move |place: usize, call| {
        let _writing = Activity::OtherFile.begin();
        if let Err(error) = file.write_all_at(encode(call).as_flattened(), (place * RECORD_BYTES) as u64) {
            warning.call_once(|| warn(error));
        }
    };
    usage.restore(saved, Box::new(save));
}

fn open(dir: &Path) -> io::Result<(File, Vec<LastCall>)> {
    let file = File::options().read(true).write(true).create(true).truncate(false).mode(0o600).open(dir.join(FILE))?;
    let mut bytes = Vec::new();
    (&file).take((PLACES * RECORD_BYTES) as u64).read_to_end(&mut bytes)?;
    let records = bytes.as_chunks::<8>().0.as_chunks::<3>().0;
    Ok((file, records.iter().filter_map(decode).collect()))
}

fn encode(LastCall { name, time_ms }: LastCall) -> [[u8; 8]; 3] {
    [name, time_ms, SplitMix64::mix(name ^ SplitMix64::mix(time_ms))].map(u64::to_le_bytes)
}

fn decode(record: &[[u8; 8]; 3]) -> Option<LastCall> {
    let [name, time_ms, _] = record.map(u64::from_le_bytes);
    Some(LastCall { name, time_ms }).filter(|call| name != 0 && encode(*call) == *record)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_records_are_skipped_and_none_stays_in_the_future() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut records = [(1, 10), (2, 20), (3, 9_000)].map(|(name, time_ms)| encode(LastCall { name, time_ms }));
        records[1][1][5] ^= 1;
        // Each name has the place of its number.
        let bytes = [&[0; RECORD_BYTES], records.as_flattened().as_flattened(), b"cut"].concat();
        std::fs::write(dir.path().join(FILE), bytes).expect("writable");
        keep(dir.path(), &Usage::default(), 500);
        let (_, saved) = open(dir.path()).expect("readable");
        assert_eq!(saved, [LastCall { name: 1, time_ms: 10 }, LastCall { name: 3, time_ms: 500 }]);
    }
}
