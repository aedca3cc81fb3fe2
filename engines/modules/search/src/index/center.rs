//! The center to which the codes in a field's column are relative. It is 0 at first. Codes say little
//! about vectors that lie far from it, and a search then has to read those.
//!
//! An *adaptive* field compares its center with a sample of its vectors now and then. If it takes a
//! new one, each following write computes a few codes again, in the order of the ids.
//!
//! Any other field computes its center once, when it has [`FIRST_SAMPLE`] documents. Until then, the
//! record of the center is one byte with their number.

use std::collections::BTreeSet;

use outboard_sdk::{ReadAccess, Store, View};

use super::layout::CENTERS;
use super::vectors::{Tally, Vectors};

const FIRST_SAMPLE: u8 = 128;
/// The size of the sample of an adaptive field. A field with fewer documents keeps its center.
const SAMPLE: u64 = 64;
/// A new center has to bring the typical squared residual down by this factor.
const GAIN_MIN: f64 = 1.25;
/// How often the center is checked while there are as many writes as documents.
const CHECKS_PER_TURNOVER: u64 = 16;
/// How often it can change in that time. Each change computes all codes again.
const CHANGES_PER_TURNOVER: u64 = 4;
/// The codes that one write computes again.
const CODES_PER_WRITE: usize = 8;
/// The end of the key of the previous center.
const PREVIOUS: &[u8] = &[1];

pub(crate) struct Centers {
    /// It stands for 0 if it has no whole number.
    pub(crate) current: Vec<u8>,
    /// The first id whose code is still relative to the previous center, and that center.
    pub(crate) previous: Option<(u64, Vec<u8>)>,
}

impl Centers {
    pub(super) fn of(&self, id: u64) -> &[u8] {
        self.previous.as_ref().filter(|(first, _)| id >= *first).map_or(&self.current, |(_, center)| center)
    }
}

impl Vectors {
    pub(crate) fn centers(self, view: &View<'_>, tally: &Tally) -> Centers {
        let read = |which| view.get(self.table, &self.key(CENTERS, which)).unwrap_or_else(|| vec![0]);
        Centers { current: read(b""), previous: tally.outdated_from.map(|first| (first, read(PREVIOUS))) }
    }

    /// Follows a write to a field that is not adaptive.
    pub(super) fn fix_center(self, store: &mut Store<'_>, centers: &Centers, growth: i8) {
        let [count] = centers.current[..] else { return };
        let mut record = vec![count.strict_add_signed(growth)];
        if record == [FIRST_SAMPLE] {
            let ids: Vec<u64> = self.codes().ids(store.view(), 0).collect();
            record = self.space.center(&self.first_vectors(store.view(), ids.iter().copied()));
            self.code_again(store, &ids, &record);
        }
        store.put(self.table, &self.key(CENTERS, b""), &record);
    }

    /// Follows a write to an adaptive field.
    pub(super) fn adapt_center(self, store: &mut Store<'_>, centers: &Centers, tally: &mut Tally) {
        tally.countdown = tally.countdown.saturating_sub(1).min(tally.documents);
        if let Some(first) = tally.outdated_from {
            let ids;
            (ids, tally.outdated_from) = self.codes().some_ids(store.view(), first, CODES_PER_WRITE);
            self.code_again(store, &ids, &centers.current);
            if tally.outdated_from.is_none() {
                store.remove(self.table, &self.key(CENTERS, PREVIOUS));
            }
        } else if tally.countdown == 0 && tally.documents >= SAMPLE {
            self.check_center(store, &centers.current, tally);
        }
        if tally.documents == 0 {
            store.delete(self.table, &self.key(CENTERS, b""));
        }
    }

    fn check_center(self, store: &mut Store<'_>, current: &[u8], tally: &mut Tally) {
        let sample = self.first_vectors(store.view(), self.sample(store.view()).into_iter());
        let better = self.space.center(&sample);
        let [before, after] = [current, &better].map(|center| self.space.typical_square(&sample, center));
        let mut divisor = CHECKS_PER_TURNOVER;
        if before > GAIN_MIN * after {
            store.put(self.table, &self.key(CENTERS, PREVIOUS), current);
            store.put(self.table, &self.key(CENTERS, b""), &better);
            (tally.outdated_from, divisor) = (Some(0), CHANGES_PER_TURNOVER);
        }
        tally.countdown = (tally.documents / divisor).max(2 * SAMPLE);
    }

    /// Returns ids from all over the column.
    fn sample(self, view: View<'_>) -> BTreeSet<u64> {
        let (codes, mut sample) = (self.codes(), BTreeSet::new());
        let Some((first, last)) = codes.ids(view, 0).next().zip(codes.last_id(view)) else { return sample };
        for start in (0..SAMPLE).map(|step| first + (last - first) * step / SAMPLE) {
            let unused = sample.last().map_or(0, |id| id + 1);
            sample.extend(codes.ids(view, start.max(unused)).next());
        }
        // Most ids can lie before a wide gap.
        let mut lowest = codes.ids(view, 0);
        while sample.len() < SAMPLE as usize
            && let Some(id) = lowest.next()
        {
            sample.insert(id);
        }
        sample
    }

    /// Each vector is read by its id, because a scan of them would also pass all that were deleted.
    fn first_vectors(self, view: View<'_>, ids: impl Iterator<Item = u64>) -> Vec<Vec<u8>> {
        ids.map(|id| self.first_part(&view, id)[..self.space.vector_bytes()].to_vec()).collect()
    }

    fn code_again(self, store: &mut Store<'_>, ids: &[u64], center: &[u8]) {
        for id in ids {
            let vectors = self.first_part(&store.view(), *id);
            self.put_codes(store, *id, Some(&vectors), center);
        }
    }
}
