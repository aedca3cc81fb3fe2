//! Checks the conversion of all records that one view has.
//!
//! The records of the new engine are converted back into temporary tables, which must equal those
//! of the old engine. This finds the mistakes of both directions. If there is no conversion back,
//! each record must at least produce something, and each field have an effect on that. The new
//! engine must also be able to run every timer.

use super::fields::IgnoredFields;
use super::records::{self, Records};
use super::round_trip::{RoundTrip, empty_tables, produces_nothing};
use super::scratch::Scratch;
use super::{Direction, Exceptions, Unconverted, size};
use crate::component_store::ComponentStore;
use crate::control::{AppliedState, EngineChanges};
use crate::described;
use crate::halt::Halt;
use crate::stranded::{TimerCheck, TimerRunner};
use outboard_store::{Change, Store, Transaction, View};
use outboard_wire::conversion_check::{Census, Loss, LossKind, Losses, TableName};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;
use outboard_wire::limits::{CONVERT_BYTES_MAX, CONVERT_RECORDS_MAX};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The progress is reported after this many records.
const REPORT_RECORDS: u64 = 1_024;
/// Size of one commit to the temporary tables, in bytes.
const COMMIT_BYTES: usize = 256 << 10;
/// After this many records of a table for which the conversion back fails, the rest of that table
/// is left out. Each failure costs a new instance.
const FAILURES_MAX: u32 = 1_000;
/// Number of differences in one table that are converted again to find out what they mean.
const SECOND_TRIPS_MAX: u32 = 1_000;

/// Why a check has no result.
#[derive(Clone, Debug)]
pub enum Unchecked {
    /// It is no longer wanted.
    Abandoned,
    /// This node could not make it, for this reason.
    Failed(String),
}

impl From<String> for Unchecked {
    fn from(reason: String) -> Unchecked {
        Unchecked::Failed(reason)
    }
}

impl From<Halt> for Unchecked {
    fn from(halt: Halt) -> Unchecked {
        Unchecked::Failed(halt.reason)
    }
}

/// The records that were checked, and those that the switch would lose.
pub type Checked = Result<(Census, Losses), Unchecked>;

/// Checks a change whose copy is complete in `view`. `is_wanted` gets the number of records that
/// were read so far.
pub fn check(
    components: &ComponentStore,
    scratch: &Scratch,
    change: &EngineChange,
    view: &Arc<dyn View>,
    is_wanted: &mut dyn FnMut(u64) -> bool,
) -> Checked {
    let state = AppliedState::load(&**view).map_err(|error| error.to_string())?;
    let names_all = state.is_some_and(|state| state.has(Feature::NamedLoss));
    let losses = if names_all { stranded_timers(components, change, view, is_wanted)? } else { Losses::default() };
    if change.shares_tables() {
        return Ok((Census::default(), losses));
    }
    let EngineChange { from, to, .. } = change;
    let described = EngineChanges::tables_in(&**view, change.id).map_err(|error| error.to_string())?;
    let described = described.as_ref();
    let range = described.and_then(|tables| tables.range);
    let forward =
        Direction::load(components, change, described, from, to).ok_or("this node lacks an engine".to_owned())?;
    let exceptions = forward.exceptions.clone();
    let mut run = Run { forward, exceptions, census: Census::default(), losses, names_all, read: 0, is_wanted };
    let old = || records::of(components, from, range, view.clone());
    let new = || records::of(components, to, range, view.clone());
    let is_automatic = described.is_some_and(|tables| tables.is_automatic);
    if from.engine.published_layout() == to.engine.published_layout() && !is_automatic {
        run.compare(old()?, new()?, None, None)?;
    } else if let Some(mut back) = Direction::load(components, change, described, to, from) {
        scratch.with_tables(|tables| {
            let error = run.convert_back(records::by_key(components, to, range, view.clone())?, &mut back, tables)?;
            run.compare(old()?, records::of(components, from, range, tables.view())?, Some(&mut back), error.as_deref())
        })??;
    } else {
        run.check_one_way(old()?, new()?)?;
    }
    let Run { mut census, losses, exceptions, .. } = run;
    census.given_up = census.old.keys().copied().filter(|table| exceptions.gives_up(table.0)).collect();
    Ok((census, losses))
}

fn stranded_timers(
    components: &ComponentStore,
    EngineChange { from, to, .. }: &EngineChange,
    view: &Arc<dyn View>,
    is_wanted: &mut dyn FnMut(u64) -> bool,
) -> Result<Losses, Unchecked> {
    let engines = components.load(&from.engine.digest).zip(components.load(&to.engine.digest));
    let (old, new) = engines.ok_or("this node lacks an engine".to_owned())?;
    let (mut read, mut is_abandoned) = (0_u64, false);
    let goes_on = || {
        read += 1;
        is_abandoned |= read.is_multiple_of(REPORT_RECORDS) && !is_wanted(read);
        !is_abandoned
    };
    let losses = described::kept(&Transaction::new(view.clone()), from.generation, old.tables())
        .and_then(|kept| {
            TimerCheck::new(&old, TimerRunner::of(&new), &kept, false).only_stranded().scan(
                view,
                from.generation,
                goes_on,
            )
        })
        .map_err(|error| error.to_string())?;
    if is_abandoned { Err(Unchecked::Abandoned) } else { Ok(losses) }
}

struct Run<'a> {
    forward: Direction,
    exceptions: Exceptions,
    census: Census,
    losses: Losses,
    /// Whether all nodes know the losses of fields.
    names_all: bool,
    read: u64,
    is_wanted: &'a mut dyn FnMut(u64) -> bool,
}

impl Run<'_> {
    fn next(&mut self, records: &mut Records) -> Result<Option<Change>, Unchecked> {
        self.read += 1;
        if self.read.is_multiple_of(REPORT_RECORDS) && !(self.is_wanted)(self.read) {
            return Err(Unchecked::Abandoned);
        }
        Ok(records.next().transpose()?)
    }

    /// Converts all records into `tables`, except those for which that fails. Returns the first
    /// error.
    fn convert_back(
        &mut self,
        mut new: Records,
        back: &mut Direction,
        tables: &dyn Store,
    ) -> Result<Option<String>, Unchecked> {
        let mut txn = Transaction::new(tables.view());
        let mut first_error = None;
        let mut failures = BTreeMap::<u32, u32>::new();
        let mut is_at_end = false;
        while !is_at_end {
            let (mut part, mut bytes) = (Vec::new(), 0);
            while part.len() < CONVERT_RECORDS_MAX as usize && bytes < CONVERT_BYTES_MAX {
                let Some(record) = self.next(&mut new)? else {
                    is_at_end = true;
                    break;
                };
                count(&mut self.census.new, &record);
                if failures.get(&record.table.number()).is_none_or(|failures| *failures < FAILURES_MAX) {
                    bytes += size(&record);
                    part.push(record);
                }
            }
            let mut rest = &part[..];
            while let Err(Unconverted::Change(at, error)) = back.convert_all(&mut txn, rest, usize::MAX, |_| Ok(()))? {
                let table = rest[at].table.number();
                if back.take_stuck() {
                    let record = back.name_record(table, &rest[at].key);
                    return Err(format!("the conversion back of {record} does not end: {error}").into());
                }
                if !(self.is_wanted)(self.read) {
                    return Err(Unchecked::Abandoned);
                }
                *failures.entry(table).or_default() += 1;
                first_error.get_or_insert(error);
                rest = &rest[at + 1..];
            }
            if is_at_end || txn.batch_bytes() >= COMMIT_BYTES {
                tables.commit(txn.into_batch(0)).map_err(|error| error.to_string())?;
                txn = Transaction::new(tables.view());
            }
        }
        Ok(first_error)
    }

    /// Compares the old records with those that `back` has produced or, without it, with the new
    /// ones. `error` is the reason why some may be missing.
    fn compare(
        &mut self,
        mut old: Records,
        mut came_back: Records,
        mut back: Option<&mut Direction>,
        error: Option<&str>,
    ) -> Result<(), Unchecked> {
        self.census.is_round_trip = true;
        // The table of the last second trip, and how many it had.
        let mut second_trips = (0, 0);
        let (mut next_old, mut next_back) = (self.next(&mut old)?, self.next(&mut came_back)?);
        loop {
            let order = match (&next_old, &next_back) {
                (Some(one), Some(other)) => (one.table.number(), &one.key).cmp(&(other.table.number(), &other.key)),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => return Ok(()),
            };
            let (mut record, mut returned) = (None, None);
            if order.is_le() {
                record = std::mem::replace(&mut next_old, self.next(&mut old)?);
                record.iter().for_each(|record| count(&mut self.census.old, record));
            }
            if order.is_ge() {
                returned = std::mem::replace(&mut next_back, self.next(&mut came_back)?);
                returned.iter().filter(|_| back.is_none()).for_each(|record| count(&mut self.census.new, record));
            }
            let Change { table, key, .. } = record.as_ref().or(returned.as_ref()).expect("one of them was next");
            let (table, value, returned) = (table.number(), value(&record), value(&returned));
            if value == returned {
                continue;
            }
            let trips = if second_trips.0 == table { second_trips.1 } else { 0 };
            let trip = back.as_deref_mut().map(|back| RoundTrip { there: &mut self.forward, back });
            let loss = match trip.filter(|trip| trips < SECOND_TRIPS_MAX && !trip.is_stuck()) {
                Some(mut trip) if trip.needs_conversion(table, value, returned) => {
                    second_trips = (table, trips + 1);
                    trip.judge((table, key), value, returned)?
                }
                Some(_) | None => self.exceptions.judge(table, value, returned).map(|kind| Loss::of(kind, key, error)),
            };
            if let Some(loss) = loss {
                self.losses.add(TableName(table), loss);
                let fields = self.forward.lost_fields(table, key, [value, returned]).filter(|_| self.names_all);
                fields.for_each(|(field, loss)| self.losses.add(field, loss));
            }
        }
    }

    fn check_one_way(&mut self, mut old: Records, mut new: Records) -> Result<(), Unchecked> {
        let (mut txn, mut ignored) = (empty_tables(), IgnoredFields::default());
        while let Some(record) = self.next(&mut old)? {
            count(&mut self.census.old, &record);
            let is_ignored = produces_nothing(&mut self.forward, &mut txn, &record)?;
            if self.forward.take_stuck() {
                return Err(format!(
                    "converting {} alone does not end",
                    self.forward.name_record(record.table.number(), &record.key)
                )
                .into());
            }
            if is_ignored {
                self.losses.add(TableName(record.table.number()), Loss::of(LossKind::NotConverted, &record.key, None));
            } else if self.names_all {
                ignored.probe(&mut self.forward, &record)?;
            }
        }
        ignored.into_losses().for_each(|(field, loss)| self.losses.add(field, loss));
        while let Some(record) = self.next(&mut new)? {
            count(&mut self.census.new, &record);
        }
        Ok(())
    }
}

fn value(record: &Option<Change>) -> Option<&[u8]> {
    record.as_ref()?.after.as_deref()
}

fn count(tables: &mut BTreeMap<TableName, u64>, record: &Change) {
    *tables.entry(TableName(record.table.number()).within(tables)).or_default() += 1;
}
