//! Finds the documents that an earlier version of the module has left out.
//!
//! Up to version 0.3, a document beyond a limit counted as one that does not fit the schema. So an
//! index with failures that such a version has counted needs a *review*, and searches wait for it.
//! The review reads only the keys whose entries have no terms. If one of them belongs in the index,
//! the index catches up with all keys.

use outboard_sdk::{Field, ReadAccess, Store, View, Wait, triggers};

use super::entry::Derived;
use super::layout::{self, COMPLETE, REVIEW};
use super::{Entry, Index, State};
use crate::term::EVERY_DOCUMENT;

/// The work of a step, in ids of the list of all documents.
const STEP_WORK: u32 = 1 << 16;
/// The work of a search for an entry between two of those ids.
const GAP_WORK: u32 = STEP_WORK / 256;
/// The work of reading a key, which can be large.
const KEY_WORK: u32 = STEP_WORK / 16;

/// An index without failures has no record of this.
#[derive(Field, Default)]
struct Review {
    /// The failures of the index when this was written. An earlier version raises only the count in
    /// the state, so the review starts over after a rollback and another upgrade.
    failures: u64,
    /// The entries from this id on are not reviewed yet.
    unreviewed_from: Option<u64>,
}

/// What a step has found out.
enum Finding {
    ContinuesAt(u64),
    NothingIsMissing,
    DocumentIsMissing,
}

impl Index {
    pub(crate) fn needs_review(&self, view: &View<'_>) -> bool {
        self.unreviewed_from(view, &self.state(view)).is_some()
    }

    /// Lets a client wait until the review ends.
    pub(crate) fn wait_for_review(&self, timeout_ms: u64) -> Wait {
        Wait::on([&self.review_signal()], timeout_ms)
    }

    /// Takes a step of the review, if the index with this name needs one.
    pub(crate) fn review(&self, store: &mut Store<'_>, name: &[u8]) {
        let state = self.state(store);
        let Some(first) = self.unreviewed_from(&store.view(), &state) else { return };

        match self.examine(store.view(), first, state.last_id) {
            Finding::ContinuesAt(next) => return self.put_review(store, &state, Some(next)),
            Finding::NothingIsMissing => {}
            Finding::DocumentIsMissing => {
                // Unlike after FT.ALTER, no attribute is complete during this scan.
                store.delete(self.table, &[COMPLETE]);
                triggers::rescan(store, name);
            }
        }
        self.put_review(store, &state, None);
        store.wake(&self.review_signal(), u64::MAX);
    }

    fn examine(&self, view: View<'_>, mut next: u64, last_id: u64) -> Finding {
        let mut documents = self.list(view, EVERY_DOCUMENT);
        let mut work = 0;
        while next <= last_id {
            if work >= STEP_WORK {
                return Finding::ContinuesAt(next);
            }

            let document = documents.seek(next).unwrap_or(last_id + 1);
            if document == next {
                work += 1;
                next += 1;
                continue;
            }

            // The ids before that document belong to deleted keys, or to keys that were left out.
            work += GAP_WORK;
            let Some((id, entry)) = self.documents().first_entry(&view, next..document) else {
                next = document;
                continue;
            };
            match Entry::of(&view, &self.schema, &entry.key) {
                Ok(None | Some(Derived { values: Err(_), .. })) => {}
                Ok(Some(Derived { values: Ok(_), .. })) | Err(_) => return Finding::DocumentIsMissing,
            }
            work += KEY_WORK;
            next = id + 1;
        }
        Finding::NothingIsMissing
    }

    pub(super) fn unreviewed_from(&self, view: &View<'_>, state: &State) -> Option<u64> {
        if state.failures == 0 {
            return None;
        }
        let review: Review = view.get(self.table, &[REVIEW]).map(layout::decode).unwrap_or_default();
        if review.failures == state.failures { review.unreviewed_from } else { Some(1) }
    }

    pub(super) fn put_review(&self, store: &mut Store<'_>, state: &State, unreviewed_from: Option<u64>) {
        let review = Review { failures: state.failures, unreviewed_from };
        store.put(self.table, &[REVIEW], &layout::encode_whole(&review));
    }

    fn review_signal(&self) -> Vec<u8> {
        [b"\0review\0", &self.table.to_be_bytes()[..]].concat()
    }
}
