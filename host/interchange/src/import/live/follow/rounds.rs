//! Compares keys while the source writes them, in rounds that get shorter.
//!
//! A key is first compared whole. A small one is compared whole again after each write. Of a large
//! one, only the written parts are. A large key that differs, or that does not hold still, is
//! *swept*: `check` compares it page by page.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use super::compare::{Compared, Outcome, compare};
use super::marks::Written;
use super::parts::{Large, Part, Shape};
use super::repair::{Repairs, by_database};
use super::state::{CLOCK_SLACK, Following, Setback};
use crate::encoding::show;
use crate::import::error::Obstacle;
use crate::import::pipeline::Place;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// How often a key that differs is copied before the switch fails.
const COPIES_MAX: usize = 2;
/// How often a key is swept. One that keeps getting a new value is compared whole in the pause.
const SWEEPS_MAX: u8 = 3;
/// Maximum number of keys that are swept.
const SWEPT_MAX: usize = 100_000;
/// The time that a round spends on sweeps.
const PATIENCE: Duration = Duration::from_secs(1);
/// Number of different keys that an error names.
const NAMED_KEYS: usize = 5;

/// What a round has done.
pub(super) struct Round {
    /// The number of keys and parts that it has compared.
    pub(super) count: usize,
    /// Whether a sweep is under way.
    pub(super) is_sweeping: bool,
}

pub(super) struct Rounds<'a, 's> {
    state: &'a Following<'a>,
    pub(super) repairs: &'s mut Repairs<'a>,
    /// The number of sweeps, by the hash of the key.
    sweeps: HashMap<u64, u8>,
    /// The streams that may have groups. Those can change without a write that the source
    /// replicates, so the pause compares them all again.
    streams: HashSet<Place>,
    has_begun_sweep: bool,
    is_paused: bool,
}

impl<'a, 's> Rounds<'a, 's> {
    pub(super) fn new(state: &'a Following<'a>, repairs: &'s mut Repairs<'a>) -> Self {
        Rounds {
            state,
            repairs,
            sweeps: HashMap::new(),
            streams: HashSet::new(),
            has_begun_sweep: false,
            is_paused: false,
        }
    }

    /// Compares keys for the first time, and keeps the memory for written ones from running out.
    pub(super) async fn add(&mut self, database: u8, keys: Vec<Bytes>) -> Result<(), Setback> {
        self.settle(database, keys).await?;
        if self.state.marks.borrow().is_crowded() {
            self.round().await?;
        }
        Ok(())
    }

    /// Compares the parts that are due, copies the stale keys, and compares the written ones.
    pub(super) async fn round(&mut self) -> Result<Round, Setback> {
        self.has_begun_sweep = false;
        let checked = self.repairs.check(PATIENCE).await?;
        self.repairs.copy_stale().await?;
        let written = self.state.marks.borrow_mut().written.as_mut().filter(|it| !it.is_incomplete).map(Written::take);
        let why = "the source has changed whole databases, or more keys than could be compared";
        let written = written.ok_or_else(|| Setback::Passing(why.to_owned()))?;
        let count = checked.parts + written.len();
        for (database, keys) in by_database(written) {
            self.settle(database, keys).await?;
        }
        Ok(Round { count, is_sweeping: checked.is_unfinished || self.has_begun_sweep })
    }

    /// Compares all that is left, while the source takes no writes.
    pub(super) async fn finish(&mut self) -> Result<(), Setback> {
        let (state, writes) = (self.state, self.state.writes.get());
        self.is_paused = true;
        self.streams.drain().for_each(|place| state.marks.borrow_mut().due.insert(&place, Part::WholeGroups));
        while !state.marks.borrow().is_settled() && state.writes.get() == writes {
            self.round().await?;
        }
        Ok(())
    }

    /// Makes keys equal, unless they are due for a later round.
    async fn settle(&mut self, database: u8, mut keys: Vec<Bytes>) -> Result<(), Setback> {
        let (state, place) = (self.state, |key: &Bytes| (database, key.clone()));
        let is_settled = |key: &Bytes| !state.marks.borrow().is_unsettled(&place(key));
        let refusals = self.repairs.refusals();
        for copies in 0.. {
            keys.retain(|key| state.marks.borrow_mut().begin_comparison(&place(key)));
            if keys.is_empty() {
                break;
            }
            let slack = if copies == 0 { Duration::ZERO } else { CLOCK_SLACK };
            let mut compared = compare(state, database, keys, slack).await?;
            for compared in compared.iter_mut().filter(|compared| compared.outcome == Outcome::Undecided) {
                // A copy is equal if the cluster has taken it, and the source has not written it since.
                if copies > 0 && self.repairs.refusals() == refusals {
                    compared.outcome = Outcome::Equal;
                    let key = show(&compared.key);
                    state.progress.on_note(&format!("{key} was copied again, because it is too large to be compared"));
                }
            }
            keys = compared.into_iter().filter_map(|compared| self.on_compared(database, compared)).collect();
            if keys.iter().any(is_settled) {
                // The difference may be a write that is on its way.
                state.catch_up().await?;
            }
            if state.marks.borrow().written.as_ref().is_some_and(|written| written.is_incomplete) {
                // The next round ends the attempt.
                break;
            }
            keys.retain(is_settled);
            if !keys.is_empty() && copies == COPIES_MAX {
                let names = keys.iter().take(NAMED_KEYS).map(|key| show(key)).collect::<Vec<_>>().join(", ");
                let more = if keys.len() > NAMED_KEYS { " and others" } else { "" };
                let obstacle = Obstacle::Unequal(format!("{names}{more} in database {database}"));
                return Err(Setback::Final(state.source.access.obstacle(obstacle)));
            } else if !keys.is_empty() {
                keys = self.repairs.copy(database, keys).await?;
            }
        }
        Ok(())
    }

    /// Returns the key if it differs, and nothing else will set it right.
    fn on_compared(&mut self, database: u8, Compared { key, outcome, theirs }: Compared) -> Option<Bytes> {
        let is_equal = outcome == Outcome::Equal;
        let (mut marks, place) = (self.state.marks.borrow_mut(), (database, key));
        let (is_settled, has_groups) = (!marks.is_unsettled(&place), theirs.is_some_and(|it| it.has_groups));
        let large = theirs.as_ref().and_then(Large::of);
        // A large stream is not compared whole again when it gets its first group.
        if has_groups || large.as_ref().is_some_and(|large| large.shape == Shape::Stream) {
            self.streams.insert(place.clone());
        }
        if let Some(large) = large.filter(|_| !self.is_paused) {
            if is_equal && is_settled {
                marks.follow_parts(&place, large);
                return None;
            } else if self.count_sweep(&place) && marks.sweep(&place, large) {
                self.has_begun_sweep = true;
                return None;
            }
        } else if !is_equal && is_settled && has_groups && self.count_sweep(&place) {
            // Most likely, only what a source does not replicate differs.
            marks.due.insert(&place, Part::WholeGroups);
        }
        if !is_equal && marks.due.contains(&place) {
            // The next round sets that part right first.
            marks.compare_whole(&place);
        }
        (!is_equal).then_some(place.1)
    }

    /// Returns whether a key may be swept once more.
    fn count_sweep(&mut self, (database, key): &Place) -> bool {
        if self.sweeps.len() >= SWEPT_MAX {
            return false;
        }
        let sweeps = self.sweeps.entry(xxh3_64_with_seed(key, (*database).into())).or_default();
        *sweeps = sweeps.saturating_add(1);
        *sweeps <= SWEEPS_MAX
    }
}
