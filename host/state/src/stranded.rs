//! Finds the timers that the other engine of a change would not run. Their records come back from
//! any conversion, so only the commands of both engines can tell.
//!
//! A timer is *stranded* if the other engine would fail to run it, or if it has renamed the timer's
//! extension. That stops the step. A timer *rests* if the other engine lacks its extension, or
//! timers at all. It runs when its engine is back, so that may be intended.

use crate::control::FirstTimers;
use outboard_sandbox::{CommandSpec, Component, TableMap};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_tables::{Description, first_of, range_of};
use outboard_wire::command::Layout;
use outboard_wire::conversion_check::{Loss, LossKind, Losses, TableName};
use outboard_wire::hooks::Hook;
use outboard_wire::level::Feature;
use outboard_wire::manifest::runs_script;
use outboard_wire::table_change::TimerCommands;
use outboard_wire::timers::{self, Limits, Timer};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The commands that an engine can run as timers.
pub fn timer_commands(engine: &Component) -> TimerCommands {
    let has_timers = engine.hook(Hook::RunTimers).is_some();
    let writes = || engine.manifest().listed_commands().filter(|spec| has_timers && spec.writes);
    let takes_limits = engine.runs_timer_within(Limits { patterns: Some(b"*"), rules: Some(b"+@all") });
    // Before contract 0.5, it takes them only for what the user could send.
    let is_limited = |spec: &CommandSpec| {
        takes_limits
            && (Feature::Hooks.is_in(engine.format_level()) || spec.keys.first > 0 || runs_script(spec.name.as_bytes()))
    };
    TimerCommands {
        arguments: writes()
            .map(|spec| (spec.name.clone(), spec.arguments_min..=spec.arguments_max.unwrap_or(u32::MAX)))
            .collect(),
        only_unlimited: writes().filter(|spec| !is_limited(spec)).map(|spec| spec.name.clone()).collect(),
    }
}

/// Which timers an engine runs.
pub struct TimerRunner {
    /// The first table number of its base and of each extension.
    parts: Vec<u32>,
    tables: Description,
    commands: TimerCommands,
}

impl TimerRunner {
    /// Describes an engine whose component this node may lack.
    pub fn new(layout: &Layout, tables: Description, commands: TimerCommands) -> TimerRunner {
        let extensions = layout.parts().skip(1).map(|extension| range_of(&extension.name));
        TimerRunner { parts: extensions.chain([0]).collect(), tables, commands }
    }

    pub(crate) fn of(engine: &Component) -> TimerRunner {
        TimerRunner::new(&engine.manifest().layout, engine.tables().clone(), timer_commands(engine))
    }

    fn runs(&self, first: u32) -> bool {
        !self.commands.arguments.is_empty() && self.parts.contains(&first)
    }

    /// The command or subcommand that these words call.
    fn find(&self, words: &[Vec<u8>]) -> Option<(&String, &RangeInclusive<u32>)> {
        (1..=2).find_map(|length| {
            let name = words.get(..length)?.join(&b'|').to_ascii_uppercase();
            self.commands.arguments.get_key_value(str::from_utf8(&name).ok()?)
        })
    }

    /// Why it cannot run a timer, as the end of a sentence about it.
    fn fault(&self, timer: &Timer) -> Option<&'static str> {
        let words = timer.command();
        let Some((name, counts)) = self.find(words) else { return Some("has no such command that writes") };
        if timer.limits() != Limits::default() && self.commands.only_unlimited.contains(name) {
            return Some("does not run it for limited users");
        }
        (!counts.contains(&(words.len() as u32 - 1))).then_some("takes another number of arguments")
    }
}

/// Judges the timers of one engine for another one.
pub(crate) struct TimerCheck {
    source: TimerRunner,
    target: TimerRunner,
    /// How messages call the target.
    whose: &'static str,
    /// The tables of timers that need a look.
    risks: BTreeMap<u32, Risk>,
}

enum Risk {
    /// The target runs these timers, but not every command.
    Commands,
    /// It runs none of them, for this reason.
    All(LossKind, String),
}

impl TimerCheck {
    /// `kept` describes the extensions of the source, and may describe earlier ones.
    pub(crate) fn new(source: &Component, target: TimerRunner, kept: &Description, is_back: bool) -> TimerCheck {
        let whose = if is_back { "the old engine" } else { "the new engine" };
        let source = TimerRunner::of(source);
        let has_all_commands = target.commands.only_unlimited.is_subset(&source.commands.only_unlimited)
            && source.commands.arguments.iter().all(|(name, counts)| {
                target
                    .commands
                    .arguments
                    .get(name)
                    .is_some_and(|own| own.contains(counts.start()) && own.contains(counts.end()))
            });
        let renamed = |first: u32| {
            let old = kept.part(first).filter(|_| !target.parts.contains(&first))?;
            let mut added = target.tables.parts.iter().filter(|new| !source.parts.contains(&new.first));
            let new = added.find(|new| new.commands.iter().any(|command| old.commands.contains(command)))?;
            let remedy = if is_back { "" } else { "; if it is the same, keep its `layout`" };
            Some(Risk::All(
                LossKind::Missing,
                format!("{whose} has the extension {} in place of {}{remedy}", new.name, old.name),
            ))
        };
        let rests = |first: u32| {
            let extension =
                kept.part(first).map_or("their extension".to_owned(), |part| format!("the extension {}", part.name));
            let lacked = if target.parts.contains(&first) { "support for timers" } else { &extension };
            Risk::All(LossKind::Unexplained, format!("{whose} lacks {lacked}, so they rest until another one has it"))
        };
        let risk = |first: u32| match (source.runs(first), target.runs(first)) {
            (true, true) if has_all_commands => None,
            (_, true) => Some(Risk::Commands),
            (is_running, false) => renamed(first).or_else(|| is_running.then(|| rests(first))),
        };
        let all = source.parts.iter().chain(&target.parts).copied().chain(kept.parts.iter().map(|part| part.first));
        let risks = all.filter_map(|first| Some((timers::table_of(first), risk(first)?))).collect();
        TimerCheck { source, target, whose, risks }
    }

    /// Leaves out the timers that would only rest.
    pub(crate) fn only_stranded(mut self) -> TimerCheck {
        self.risks.retain(|_, risk| !matches!(risk, Risk::All(LossKind::Unexplained, _)));
        self
    }

    /// The tables that need a look: where they are stored, and their numbers.
    fn tables(&self, txn: &Transaction, generation: u32) -> Result<BTreeMap<Table, u32>, StoreError> {
        let map = TableMap::load(generation, |table, key| txn.get(table, key))?;
        Ok(self.risks.keys().map(|number| (map.table_of(*number), *number)).collect())
    }

    /// Whether there are timers to look at.
    pub(crate) fn is_needed(&self, txn: &Transaction, generation: u32) -> Result<bool, StoreError> {
        for table in self.tables(txn, generation)?.into_keys() {
            // Each queue has a head unless it is empty.
            if txn.get(table, b"p")?.or(txn.get(table, b"f")?).is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Judges all timers of a view, for as long as `goes_on` returns true.
    pub(crate) fn scan(
        &self,
        view: &Arc<dyn View>,
        generation: u32,
        mut goes_on: impl FnMut() -> bool,
    ) -> Result<Losses, StoreError> {
        let mut losses = Losses::default();
        for (table, number) in self.tables(&Transaction::new(view.clone()), generation)? {
            for record in view.clone().range(table, b"", None, false).take_while(|_| goes_on()) {
                let (key, value) = record?;
                let judged = Timer::decode(&key, &value).and_then(|timer| self.judge(number, &timer));
                judged.into_iter().for_each(|(name, loss)| losses.add(name, loss));
            }
        }
        Ok(losses)
    }

    /// Judges the timers that the current command has added, and those that it has removed among
    /// the ones scheduled after the entry `since`.
    pub(crate) fn of_command(
        &self,
        txn: &Transaction,
        generation: u32,
        since: u64,
        firsts: Option<&FirstTimers>,
    ) -> Result<Judged, StoreError> {
        let mut judged = Judged::default();
        // This spares most commands a look at the map.
        let may_be_timer = |key: &[u8]| matches!(key, [b'p' | b'f', place @ ..] if place.len() == 16);
        if self.risks.is_empty() || !txn.command_writes().any(|(_, key, _)| may_be_timer(key)) {
            return Ok(judged);
        }
        let tables = self.tables(txn, generation)?;
        for (table, key, after) in txn.command_writes() {
            let Some(number) = tables.get(&table).filter(|_| may_be_timer(key)) else { continue };
            let removed = txn.before_command(table, key)?.and_then(|before| Timer::decode(key, &before));
            // The numbers of a queue rise for as long as it has a timer from before the switch.
            let queue = (*number, key[0]);
            let is_new = |timer: &Timer| {
                timer.sequence / timers::SEQUENCES_PER_ENTRY > since
                    || firsts.and_then(|firsts| firsts.get(&queue)).is_some_and(|first| timer.sequence >= *first)
            };
            let removed = removed.filter(is_new).and_then(|timer| self.judge(*number, &timer));
            judged.removed.extend(removed.map(|(name, _)| name));
            if let Some(timer) = after.and_then(|after| Timer::decode(key, after))
                && let Some(loss) = self.judge(*number, &timer)
            {
                judged.added.push(loss);
                if !is_new(&timer) {
                    let first = judged.firsts.entry(queue).or_insert(u64::MAX);
                    *first = timer.sequence.min(*first);
                }
            }
        }
        Ok(judged)
    }

    fn judge(&self, table: u32, timer: &Timer) -> Option<(TableName, Loss)> {
        let words = timer.command();
        let (kind, why) = match self.risks.get(&table)? {
            Risk::All(kind, why) => (*kind, why.clone()),
            // The other engine derives its own timers from the keys. The rest have no effect in it.
            Risk::Commands if timer.is_bound() => return None,
            // The change does not harm a timer that cannot run now.
            Risk::Commands if self.source.runs(first_of(table)) && self.source.fault(timer).is_some() => {
                return None;
            }
            Risk::Commands => (LossKind::Missing, format!("{} {}", self.whose, self.target.fault(timer)?)),
        };
        let command = match self.source.find(words) {
            Some((name, _)) => name.replace('|', " "),
            None => String::from_utf8_lossy(words.first()?).to_ascii_uppercase(),
        };
        Some((TableName::of_timers(table, &command), Loss::of(kind, command.as_bytes(), Some(&why))))
    }
}

/// How one entry has changed the timers that the other engine would not run.
#[derive(Default)]
pub(crate) struct Judged {
    pub(crate) added: Vec<(TableName, Loss)>,
    pub(crate) removed: Vec<TableName>,
    /// Those that are lower than the known ones.
    pub(crate) firsts: FirstTimers,
}
