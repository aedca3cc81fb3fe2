//! Removes the oldest entries of a stream, for XTRIM and XADD.

use std::ops::Range;

use outboard_sdk::{Args, Command, Error, Key, Result, Store, command, commands};

use super::delete::{Needs, References};
use super::group::Group;
use super::id::Id;
use super::producers::Producers;
use super::{RUN_ENTRIES, Stream};
use crate::keyspace::{Database, Parts, PartsMut};
use crate::rest::Rest;
use crate::tree::{CopyBudget, DequeFinder, End};

pub(super) const COMMANDS: &[Command] = commands![xtrim];

/// A trim that looks at pending entries holds up to this many ids in memory.
const BATCH_IDS: u64 = 4096;
/// With ACKED, a trim reads at least this many ids at a time.
const BATCH_IDS_MIN: u64 = 64;
/// Copying a part costs as much as this many of its bytes.
const PART_COST_BYTES: usize = 1 << 10;
/// The number of entries that approximate trimming removes at most, unless LIMIT says otherwise.
const DEFAULT_LIMIT: u64 = 100 * RUN_ENTRIES;

#[derive(Copy, Clone)]
enum Threshold {
    Length(u64),
    Id(Id),
}

/// `[MAXLEN|MINID [=|~] threshold] [LIMIT count] [KEEPREF|DELREF|ACKED]`
#[derive(Default)]
pub(super) struct Trim {
    threshold: Option<Threshold>,
    is_approximate: bool,
    limit: Option<u64>,
    references: Option<References>,
}

impl Trim {
    /// Takes the values of an option. Returns false if the word is no such option.
    pub(super) fn parse_option(&mut self, word: &[u8], args: &mut Args) -> Result<bool> {
        if let (None, named @ Some(_)) = (self.references, References::named(word)) {
            self.references = named;
            return Ok(true);
        }
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        let count = |args: &mut Args, error| u64::try_from(args.option::<i64>()?).map_err(|_| Error::constant(error));
        if args.is_empty() || !(is("MAXLEN") || is("MINID") || is("LIMIT")) {
            return Ok(false);
        }
        if is("LIMIT") {
            self.limit = Some(count(args, "ERR The LIMIT argument must be >= 0.")?);
            return Ok(true);
        }
        if self.threshold.is_some() {
            return Err("ERR syntax error, MAXLEN and MINID options at the same time are not compatible".into());
        }
        if args.len() > 1 && matches!(args.peek(), Some(b"~" | b"=")) {
            self.is_approximate = args.take()? == b"~";
        }
        self.threshold = Some(match is("MINID") {
            true => Threshold::Id(args.option()?),
            false => Threshold::Length(count(args, "ERR The MAXLEN argument must be >= 0.")?),
        });
        Ok(true)
    }

    pub(super) fn check(&self) -> Result<()> {
        match self.limit {
            Some(1..) if self.threshold.is_none() => {
                Err("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy".into())
            }
            Some(_) if !self.is_approximate => {
                Err("ERR syntax error, LIMIT cannot be used without the special ~ option".into())
            }
            _ => Ok(()),
        }
    }

    /// Trims a stream, and returns the number of removed entries.
    pub(super) fn apply(&self, stream: &mut Stream, parts: &mut PartsMut<'_, '_>) -> u64 {
        let (excess, end) = match self.threshold {
            None => return 0,
            Some(Threshold::Length(length)) => (stream.len().saturating_sub(length), stream.len()),
            Some(Threshold::Id(id)) => [stream.rank(parts.read(), id); 2].into(),
        };
        let limit = self.limit.or(self.is_approximate.then_some(DEFAULT_LIMIT)).filter(|limit| *limit > 0);
        let count = excess.min(stream.whole_runs(limit.unwrap_or(u64::MAX)));
        let count = match self.references.unwrap_or_default() {
            _ if count == 0 => return 0,
            References::Keep if self.is_approximate => stream.whole_runs(count),
            References::Keep => count,
            References::Delete => {
                stream.acknowledge_first(parts, count);
                count
            }
            References::Respect => return stream.remove_acknowledged(parts, end, count),
        };
        stream.remove_first(parts, count);
        count
    }
}

impl Stream {
    /// The number of entries in the first runs that together have up to `count`.
    fn whole_runs(&self, count: u64) -> u64 {
        // The last run may be short.
        if count >= self.len() { self.len() } else { count.saturating_sub((count + self.run_gone) % RUN_ENTRIES) }
    }

    fn remove_first(&mut self, parts: &mut PartsMut<'_, '_>, count: u64) {
        if count == 0 {
            return;
        }
        let kept = count..self.len();
        let other_parts = CopyBudget::new(self.len() - count, count).and_then(|mut budget| {
            let fits = self.entries.fits(parts.read(), kept.clone(), &mut budget);
            fits.then(|| self.other_parts(parts.read(), &mut budget))?
        });
        if let Some(other_parts) = other_parts {
            let old = parts.abandon();
            if !other_parts.is_empty() {
                parts.adopt(old, &other_parts);
            }
            self.adopt_groups(parts, old);
            Producers::adopt(parts, old);
            self.entries.keep_copy(parts, old, kept);
        } else {
            self.entries.pop(parts, End::Front, count, None);
        }
        self.on_first_removed(parts.read(), count);
    }

    /// Returns the numbers of the parts of groups and producers, if the budget pays for them.
    fn other_parts(&self, parts: Parts<'_>, budget: &mut CopyBudget) -> Option<Vec<u64>> {
        let mut numbers = Vec::new();
        let add: &mut dyn FnMut(u64, usize) -> bool = &mut |number, bytes| {
            numbers.push(number);
            budget.spend(bytes + PART_COST_BYTES)
        };
        (self.visit_group_parts(parts, add) && Producers::visit_parts(parts, add)).then_some(numbers)
    }

    /// Acknowledges the first entries in all groups. The ids of missing entries stay pending.
    fn acknowledge_first(&self, parts: &mut PartsMut<'_, '_>, count: u64) {
        let last = self.id_at(parts.read(), count - 1).expect("the stream has these entries");
        for mut group in self.groups(parts.read()) {
            // Without a gap, every pending id in this range has its entry.
            if !self.has_gap_from(Id::MIN) && group.is_cheap_to_cut(parts.read(), &(self.first_id..=last)) {
                group.cut(parts, &(self.first_id..=last));
                continue;
            }
            let mut start = Some(self.first_id);
            while let Some(first) = start {
                let pending = group.pending_in(parts.read(), None, first..=last).take(BATCH_IDS as usize);
                let mut ids: Vec<Id> = pending.map(|(id, _)| id).collect();
                start = ids.get(BATCH_IDS as usize - 1).and_then(|id| id.next());
                let (part, mut entries) = (group.part, DequeFinder::new(&self.entries, parts.read()));
                ids.retain(|id| entries.rank(&id.key()).is_some());
                group.acknowledge(parts, &ids);
                group = Group::load(parts.read(), part);
            }
        }
    }

    /// Removes up to `count` entries before the rank `end` that no group needs. Returns their number.
    fn remove_acknowledged(&mut self, parts: &mut PartsMut<'_, '_>, end: u64, count: u64) -> u64 {
        let groups = self.groups(parts.read());
        let end = end.min(self.rank_after(parts.read(), Needs::of(&groups, parts.read()).read_until));
        let pending =
            groups.iter().filter_map(|group| group.pending_in(parts.read(), None, self.first_id..=Id::MAX).next());
        let first_pending = pending.map(|(id, _)| id).min();
        let leading = first_pending.map_or(end, |id| self.rank(parts.read(), id)).min(end).min(count);
        self.remove_first(parts, leading);

        let (mut removed, mut ranks) = (leading, 0..end - leading);
        while removed < count {
            ranks.start = groups
                .iter()
                .fold(ranks.start, |start, group| self.skip_pending(parts.read(), group, start..ranks.end));
            let batch = ranks.start..ranks.end.min(ranks.start + (count - removed).clamp(BATCH_IDS_MIN, BATCH_IDS));
            if batch.is_empty() {
                break;
            }
            let mut needs = Needs::of(&groups, parts.read());
            let ids = batch.clone().zip(self.entries.keys(parts.read(), batch.clone()));
            let free = ids.filter(|(_, key)| !needs.includes(Id::from_key(key))).map(|(rank, _)| rank);
            let free: Vec<u64> = free.take((count - removed).min(BATCH_IDS) as usize).collect();
            self.remove_ranks(parts, &free);
            removed += free.len() as u64;
            ranks = batch.end - free.len() as u64..ranks.end - free.len() as u64;
        }
        removed
    }

    /// Returns a rank before which all of these entries are pending in a group, without reading
    /// them. After the last id that XDEL has removed, every pending id has its entry, so equal
    /// counts prove that all are pending.
    fn skip_pending(&self, parts: Parts<'_>, group: &Group, ranks: Range<u64>) -> u64 {
        let is_long = ranks.end - ranks.start > BATCH_IDS_MIN && group.pending.len() > BATCH_IDS_MIN;
        let first = is_long.then(|| self.id_at(parts, ranks.start)).flatten().filter(|id| *id > self.max_deleted_id);
        let Some(Ok(first_rank)) = first.map(|id| group.pending.search(&parts, &id.key())) else { return ranks.start };
        let is_in_step = |rank: u64| {
            let id = self.id_at(parts, rank).expect("the stream has these entries");
            group.pending.search(&parts, &id.key()) == Ok(first_rank + rank - ranks.start)
        };
        let (mut pending, mut beyond, mut probe) = (ranks.start, ranks.end, ranks.end - 1);
        while probe > pending {
            *(if is_in_step(probe) { &mut pending } else { &mut beyond }) = probe;
            probe = pending.midpoint(beyond);
        }
        pending + 1
    }
}

/// XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count] [KEEPREF|DELREF|ACKED] -- removes the oldest
/// entries, down to a length or up to an id, and returns their number. With ~, it removes at most
/// 10,000 or count, in runs of 100. DELREF and ACKED have the same meaning as in XDELEX.
#[command(write, frees)]
fn xtrim(store: &mut Store, key: Key, rest: Rest<2>) -> Result<u64> {
    let (mut args, mut trim) = (rest.0, Trim::default());
    while let Some(word) = args.keyword() {
        if !trim.parse_option(&word, &mut args)? {
            return Err(Error::SYNTAX);
        }
    }
    if trim.threshold.is_none() && trim.limit.unwrap_or(0) == 0 {
        return Err("ERR syntax error, XTRIM must be called with a trimming strategy".into());
    }
    trim.check()?;
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    let (stream, mut parts) = open.edit(&mut database);
    let count = trim.apply(stream, &mut parts);
    if count > 0 {
        database.save(&mut open, "xtrim");
    }
    Ok(count)
}
