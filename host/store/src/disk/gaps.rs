//! Remembers key ranges without records, so that scans can skip the deletions in them.
//!
//! Deleted keys stay until a merge removes them (`compaction.rs`), and every scan has to walk over
//! them: 300,000 of them take 0.1 s each time. Therefore, when a scan skips many of them before the
//! next record, it remembers the gap, and later scans jump over it.
//!
//! Only a view of the newest commit may add a gap, and only views of that commit or a later one may
//! use it, because the range can have contained records before. A write into a gap splits it.
//!
//! Invariant: known gaps make a scan faster, but never change its result.

use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use bytes::Bytes;

use crate::{
    key::{self, Span},
    writes::{Layer, Writes},
};

/// Maximum size of all gaps, in bytes: about 15,000 of them. At this size all are discarded, because
/// writes have probably split them into pieces too small to be useful.
const BYTES_MAX: usize = 2 << 20;
/// Number of bytes that count for a gap in addition to its keys.
const GAP_BYTES: usize = 96;

/// The known gaps, shared by the store and all its views.
#[derive(Default)]
pub(crate) struct Gaps {
    /// Whether there are any gaps. Scans check it to avoid the lock.
    any: AtomicBool,
    /// Number of commits so far.
    commits: AtomicU64,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// Number of commits so far.
    commits: u64,
    /// The gaps by their first encoded key. They do not overlap.
    gaps: BTreeMap<Bytes, Gap>,
    /// Accounting size of the gaps, in bytes.
    bytes: usize,
}

struct Gap {
    /// The first key after the gap.
    end: Bytes,
    /// Number of commits before the view that found the gap.
    since: u64,
}

impl Gaps {
    /// Returns the number of commits so far, with which a new view has to be created.
    pub(crate) fn commits(&self) -> u64 {
        self.commits.load(Ordering::Acquire)
    }

    /// Processes the writes of a commit, before any view shows them. The caller runs one commit at
    /// a time.
    pub(crate) fn on_commit(&self, writes: &Writes) {
        let mut known = self.lock();
        known.commits += 1;
        self.commits.store(known.commits, Ordering::Release);
        if known.gaps.is_empty() {
            return;
        }
        let kept = (0..writes.len(Layer::Kept)).map(|number| writes.at(Layer::Kept, number));
        for (encoded, _) in kept.filter(|(_, write)| write.is_some()) {
            known.cut(&encoded);
        }
        self.any.store(!known.gaps.is_empty(), Ordering::Release);
    }

    /// Discards all gaps, so that commits no longer have to check them.
    pub(crate) fn clear(&self) {
        self.lock().clear();
    }

    /// Adds a gap: a view that was created after `commits` commits has found no record from `start`
    /// to before `end`.
    pub(crate) fn note(&self, start: Bytes, end: Bytes, commits: u64) {
        let mut known = self.lock();
        if known.commits == commits && start < end {
            known.add(start, end);
            self.any.store(true, Ordering::Release);
        }
    }

    /// Returns the part of a range that is left after skipping a gap at its beginning, or at its
    /// end in reverse. Returns `None` if there is no gap that a view created after `commits`
    /// commits may use.
    pub(crate) fn shorten(&self, span: &Span, reverse: bool, commits: u64) -> Option<Span> {
        if !self.any.load(Ordering::Acquire) {
            return None;
        }
        let known = self.lock();
        let visible = |gap: &Gap| gap.since <= commits;
        if reverse {
            let end = span.end()?;
            let (start, gap) = known.gaps.range::<Bytes, _>(..&end).next_back()?;
            (gap.end >= end && visible(gap)).then(|| span.clone().until(start))
        } else {
            let start = span.start();
            let (_, gap) = known.gaps.range::<Bytes, _>(..=&start).next_back()?;
            (gap.end > start && visible(gap)).then(|| span.clone().from(&gap.end))
        }
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("no holder of this lock panics")
    }
}

impl Known {
    /// Splits the gap that contains this key, because there is a record now.
    fn cut(&mut self, key: &[u8]) {
        let until = (Bound::Unbounded, Bound::Included(key));
        let Some((start, gap)) = self.gaps.range::<[u8], _>(until).next_back() else { return };
        if gap.end[..] <= *key {
            return;
        }
        let start = start.clone();
        let Gap { end, since } = self.remove(&start);
        self.insert(&start, key, since);
        self.insert(&key::successor(key), &end, since);
    }

    /// Adds a gap, and merges it with all gaps that it touches.
    fn add(&mut self, mut start: Bytes, mut end: Bytes) {
        while let Some((first, gap)) = self.gaps.range::<Bytes, _>(..=&end).next_back()
            && gap.end >= start
        {
            let first = first.clone();
            let gap = self.remove(&first);
            start = start.min(first);
            end = end.max(gap.end);
        }
        self.insert(&start, &end, self.commits);
    }

    /// Copies the keys, because each would keep a whole block in memory.
    fn insert(&mut self, start: &[u8], end: &[u8], since: u64) {
        if self.bytes >= BYTES_MAX {
            self.clear();
        }
        if start < end {
            self.bytes += GAP_BYTES + start.len() + end.len();
            self.gaps.insert(Bytes::copy_from_slice(start), Gap { end: Bytes::copy_from_slice(end), since });
        }
    }

    fn remove(&mut self, start: &Bytes) -> Gap {
        let gap = self.gaps.remove(start).expect("the gap was just found");
        self.bytes -= GAP_BYTES + start.len() + gap.end.len();
        gap
    }

    fn clear(&mut self) {
        self.gaps.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, Table, key::encode as encoded};

    const TABLE: Table = Table::engine(1, 0);

    fn key(text: &str) -> Bytes {
        encoded(TABLE, text.as_bytes())
    }

    fn put(gaps: &Gaps, keys: &[&str]) {
        let mut batch = Batch::new(1);
        keys.iter().for_each(|text| batch.put(TABLE, text.as_bytes(), "").expect("a short key"));
        gaps.on_commit(&batch.writes);
    }

    /// Returns where a forward scan from this key begins, if it skips a gap.
    fn jump(gaps: &Gaps, from: &str, commits: u64) -> Option<Bytes> {
        let span = Span::of(TABLE, from.as_bytes(), None).expect("not empty");
        gaps.shorten(&span, false, commits).map(|rest| rest.start())
    }

    fn jump_back(gaps: &Gaps, from: &str, commits: u64) -> Option<Bytes> {
        let span = Span::of(TABLE, b"", Some(from.as_bytes())).expect("not empty");
        gaps.shorten(&span, true, commits).and_then(|rest| rest.end())
    }

    #[test]
    fn a_gap_is_skipped_in_both_directions_by_views_that_are_new_enough() {
        let gaps = Gaps::default();
        put(&gaps, &["a"]);
        put(&gaps, &["a"]);
        gaps.note(key("c"), key("m"), 1);
        assert_eq!(jump(&gaps, "d", 2), None, "an old view may not know of later records");
        gaps.note(key("c"), key("m"), 2);
        assert_eq!((jump(&gaps, "c", 2), jump(&gaps, "d", 3)), (Some(key("m")), Some(key("m"))));
        assert_eq!((jump(&gaps, "b", 2), jump(&gaps, "m", 2), jump(&gaps, "d", 1)), (None, None, None));
        assert_eq!((jump_back(&gaps, "m", 2), jump_back(&gaps, "d", 2)), (Some(key("c")), Some(key("c"))));
        assert_eq!((jump_back(&gaps, "c", 2), jump_back(&gaps, "n", 2), jump_back(&gaps, "d", 1)), (None, None, None));
    }

    #[test]
    fn a_record_that_is_written_into_a_gap_is_never_skipped() {
        let gaps = Gaps::default();
        put(&gaps, &["a"]);
        gaps.note(key("c"), key("m"), 1);
        put(&gaps, &["c", "f", "m"]);
        let behind = |text: &str| Some(key(&format!("{text}\0")));
        assert_eq!((jump(&gaps, "c", 2), jump(&gaps, "d", 2), jump(&gaps, "f", 2)), (None, Some(key("f")), None));
        assert_eq!((jump(&gaps, "g", 2), jump_back(&gaps, "g", 2)), (Some(key("m")), behind("f")));
        gaps.note(key("e"), key("h"), 2);
        assert_eq!((jump(&gaps, "d", 2), jump_back(&gaps, "l", 2)), (Some(key("m")), behind("c")), "joined");
    }

    #[test]
    fn the_number_of_gaps_is_limited() {
        let gaps = Gaps::default();
        gaps.note(key("0"), key("z"), 0);
        for n in 0..2 * BYTES_MAX / GAP_BYTES {
            put(&gaps, &[&format!("k{n:06}")]);
        }
        assert!(gaps.lock().gaps.len() <= BYTES_MAX / GAP_BYTES);
    }
}
