//! The file `sightings`, which has the [`Sightings`] in the lines `INCARNATION SAFE_INDEX` and
//! `INCARNATION NODE INDEX TERM`. Those of another incarnation do not count, because a recovery or a promotion
//! gives up entries on purpose.
//!
//! The file matters only if an old copy returns, so no failure stops the node.

use crate::files;
use crate::threads::blocking;
use outboard_raft::Index;
use outboard_wire::lineage::{EntryId, Sightings};
use std::io;
use std::path::{Path, PathBuf};
use tokio::sync::watch;

pub(crate) const FILE: &str = "sightings";

pub(crate) fn load(dir: &Path, incarnation: u64) -> Sightings {
    let text = std::fs::read_to_string(dir.join(FILE)).unwrap_or_default();
    let mut sightings = Sightings::default();
    for line in text.split_inclusive('\n').filter_map(numbers) {
        match line[..] {
            [of, index] if of == incarnation => sightings.safe = Some(Index(index)),
            [of, node, index, term] if of == incarnation => _ = sightings.applied.insert(node, EntryId { index, term }),
            _ => {}
        }
    }
    sightings
}

fn numbers(line: &str) -> Option<Vec<u64>> {
    line.strip_suffix('\n')?.split(' ').map(|number| number.parse().ok()).collect()
}

/// Keeps the file up to date until the node ends.
pub(crate) async fn maintain(dir: PathBuf, incarnation: u64, mut sightings: watch::Receiver<Sightings>) {
    let mut has_failed = false;
    while sightings.changed().await.is_ok() {
        let (dir, current) = (dir.clone(), sightings.borrow_and_update().clone());
        let result = blocking(move || save(&dir, incarnation, &current)).await;
        if let Err(error) = &result
            && !has_failed
        {
            tracing::warn!(%error, "cannot record in the data directory how far the peers are");
        }
        has_failed = result.is_err();
    }
}

fn save(dir: &Path, incarnation: u64, sightings: &Sightings) -> io::Result<()> {
    let line = |(node, entry): (&u64, &EntryId)| format!("{incarnation} {node} {} {}\n", entry.index, entry.term);
    let mut text = sightings.safe.map_or_default(|safe| format!("{incarnation} {}\n", safe.0));
    text.extend(sightings.applied.iter().map(line));
    files::replace(&dir.join(FILE), &dir.join(FILE).with_extension("new"), &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXTURE: &str = include_str!("../../../../tests/fixtures/level-9-sightings.txt");

    #[test]
    fn the_stored_format_is_read_and_written_and_other_lines_are_skipped() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(load(dir.path(), 1), Sightings::default());

        let applied = [(2, EntryId { index: 17, term: 3 }), (10, EntryId { index: 9, term: 1 })].into();
        let sightings = Sightings { applied, safe: Some(Index(8)) };
        save(dir.path(), 1, &sightings).expect("writable");
        assert_eq!(std::fs::read_to_string(dir.path().join(FILE)).expect("written"), FIXTURE);
        for damage in
            ["", "\n", "0 3 4 5\n", "0 9\n", "1 3 4\n", "1 3 4 5 6\n", "1 3 # 5\n", "1 3 -4 5\n", "\0\0\0", "1 3 4 5"]
        {
            std::fs::write(dir.path().join(FILE), [FIXTURE, damage].concat()).expect("writable");
            assert_eq!(load(dir.path(), 1), sightings, "{damage:?}");
        }
    }
}
