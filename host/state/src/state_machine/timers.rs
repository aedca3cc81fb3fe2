//! The entry with which an operator cancels or adds timers. It leaves their tables as the engine
//! would, without running it, so it also works for an extension that is not installed.
//!
//! Its writes are mirrored like those of any entry. The leader notices them when it next asks the
//! engine what is due.

use super::batch::{Decided, Executed, outcome};
use super::commands::CommandEntry;
use super::full_disks::refuse_growth;
use crate::halt::Halt;
use outboard_sandbox::TableMap;
use outboard_store::{StoreError, Transaction};
use outboard_tables::range_of;
use outboard_wire::client::Response;
use outboard_wire::command::Layout;
use outboard_wire::timers::{self, Head, NewTimer, SEQUENCES_PER_ENTRY, Timer, TimerEdit, TimerId};
use std::collections::{BTreeMap, BTreeSet};

/// The tables of timers that belong to the base and the extensions of these layouts.
pub fn timer_tables<'a>(layouts: impl IntoIterator<Item = &'a Layout>) -> BTreeSet<u32> {
    let extensions = layouts.into_iter().flat_map(|layout| layout.parts().skip(1));
    extensions.map(|extension| range_of(&extension.name)).chain([0]).map(timers::table_of).collect()
}

pub(super) fn edit(entry: &mut CommandEntry<'_>, edit: &TimerEdit) -> Result<Decided, Halt> {
    let CommandEntry { state, engines, batch, .. } = entry;
    let invalid = |why: &str| Ok((outcome::REJECTED, Response::Rejected(format!("ERR {why}"))));
    let Some(active) = state.applied.active.as_ref().filter(|active| active.engine.publishes.is_none()) else {
        return invalid("the engine does not keep timers in the tables of the host");
    };
    let map = TableMap::load(state.applied.generation, |table, key| batch.txn.get(table, key))?;
    let next_sequence = state.index().wrapping_mul(SEQUENCES_PER_ENTRY);
    let mut queues = Queues { txn: &mut batch.txn, map, next_sequence, shortened: BTreeMap::new() };
    let mut count = 0;
    match edit {
        TimerEdit::Cancel(ids) => {
            let tables = timer_tables(&active.layouts);
            for id in ids.iter().filter(|id| tables.contains(&id.table)) {
                count += u64::from(queues.remove(*id)?);
            }
        }
        TimerEdit::Add { engine, .. } if *engine != active.engine.digest => {
            return invalid("the cluster has changed its engine since the timers were checked");
        }
        TimerEdit::Add { timers, .. } => {
            let tables = timer_tables([&active.engine.layout]);
            let decode = |NewTimer { table, at_ms, value }: &NewTimer| {
                let timer = Timer::from_value(*at_ms, value).filter(|timer| timer.check_size().is_ok())?;
                tables.contains(table).then_some((*table, timer))
            };
            let Some(timers) = timers.iter().map(decode).collect::<Option<Vec<_>>>() else {
                return invalid("a timer is malformed, or belongs to no part of the engine");
            };
            for (table, timer) in timers {
                count += u64::from(queues.add(table, timer)?);
            }
        }
    }
    queues.skip_removed()?;
    let refused = refuse_growth(state, engines, batch, Executed::default())?;
    Ok(refused.unwrap_or((outcome::REPLY, Response::Reply(format!(":{count}\r\n").into()))))
}

/// The queues of all parts during one entry.
struct Queues<'a> {
    txn: &'a mut Transaction,
    map: TableMap,
    /// Counts across the queues, so that the timers of different parts keep their order too.
    next_sequence: u64,
    /// A removed timer of each queue that has lost any.
    shortened: BTreeMap<(u32, bool), TimerId>,
}

impl Queues<'_> {
    fn get(&self, id: TimerId) -> Result<Option<Timer>, StoreError> {
        let key = id.key();
        Ok(self.txn.get(self.map.table_of(id.table), &key)?.and_then(|value| Timer::decode(&key, &value)))
    }

    fn head(&self, id: TimerId) -> Result<Option<Head>, StoreError> {
        Ok(self.txn.get(self.map.table_of(id.table), &id.head_key())?.and_then(|value| Head::decode(&value)))
    }

    fn save_head(&mut self, id: TimerId, head: Head) -> Result<(), StoreError> {
        let (table, key) = (self.map.table_of(id.table), id.head_key());
        if head.count == 0 { self.txn.remove(table, &key) } else { self.txn.put(table, &key, head.encode()) }
    }

    /// Returns whether the timer has existed.
    fn remove(&mut self, id: TimerId) -> Result<bool, StoreError> {
        let Some((timer, head)) = self.get(id)?.zip(self.head(id)?) else { return Ok(false) };
        self.save_head(id, Head { count: head.count.saturating_sub(1), ..head })?;
        for key in timer.name_key().into_iter().chain([id.key()]) {
            self.txn.remove(self.map.table_of(id.table), &key)?;
        }
        self.shortened.insert((id.table, id.is_failed), id);
        Ok(true)
    }

    /// Returns false if an equal timer already has its name.
    fn add(&mut self, number: u32, timer: Timer) -> Result<bool, StoreError> {
        let (table, name) = (self.map.table_of(number), timer.name_key());
        if let Some(name) = &name
            && let Some(old) = self.txn.get(table, name)?.and_then(|key| TimerId::of(number, &key))
        {
            if self.get(old)?.is_some_and(|old| Timer { sequence: timer.sequence, ..old } == timer) {
                return Ok(false);
            }
            self.remove(old)?;
        }
        let mut id = TimerId { at_ms: timer.at_ms, sequence: 0, table: number, is_failed: timer.failures > 0 };
        let head = self.head(id)?;
        id.sequence = head.map_or(0, |head| head.last_sequence.saturating_add(1)).max(self.next_sequence);
        self.next_sequence = id.sequence.saturating_add(1);
        let place = (id.at_ms, id.sequence);
        let (count, from) = head.map_or((1, place), |head| (head.count.saturating_add(1), head.from.min(place)));
        self.save_head(id, Head { count, last_sequence: id.sequence, from })?;
        self.txn.put(table, &id.key(), timer.encode())?;
        name.map_or(Ok(()), |name| self.txn.put(table, &name, id.key())).map(|()| true)
    }

    /// Lets the engine's searches begin at the first timer, because a store on disk is slow to skip
    /// removed records.
    fn skip_removed(mut self) -> Result<(), StoreError> {
        for id in std::mem::take(&mut self.shortened).into_values() {
            let Some(head @ Head { from: (at_ms, sequence), .. }) = self.head(id)? else { continue };
            let start = TimerId { at_ms, sequence, ..id }.key();
            let (page, _) = self.txn.scan(self.map.table_of(id.table), &start, Some(&id.queue_end()), 1, false)?;
            if let Some(first) = page.first().and_then(|(key, _)| TimerId::of(id.table, key)) {
                self.save_head(id, Head { from: (first.at_ms, first.sequence), ..head })?;
            }
        }
        Ok(())
    }
}
