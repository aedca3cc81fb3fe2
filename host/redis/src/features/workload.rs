//! Turns the totals of commands and errors into the short lists of the status page.

use super::command_stats::Totals;
use super::slow_log::SlowCalls;
use outboard_wire::workload::{CommandTime, SlowCommand, Workload};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// Number of intervals between reports that make up the recent period.
const INTERVALS_MAX: usize = 60;
/// Maximum length of each list.
const LISTED_MAX: usize = 8;

/// The error codes that the page may name. A script can put a key or a value in the place of a code.
const PUBLIC_CODES: &str = "ERR BUSYGROUP BUSYKEY CLUSTERDOWN DISKFULL ENGINE EXECABORT IDONTKNOW INVALIDOBJ \
    LOADING NOAUTH NOGROUP NOPERM NOPROTO NOQUORUM NOREPLICAS NOSCRIPT NOTBUSY OOM TRYAGAIN UNBLOCKED UNKNOWN \
    WRONGPASS WRONGTYPE";

/// What happened between the latest reports.
pub(crate) struct Recent {
    reported: Instant,
    /// The totals at the last report.
    commands: BTreeMap<String, Totals>,
    errors: u64,
    intervals: VecDeque<Interval>,
}

struct Interval {
    began: Instant,
    commands: Vec<CommandTime>,
    errors: u64,
}

impl Recent {
    pub(crate) fn new(now: Instant) -> Recent {
        Recent { reported: now, commands: BTreeMap::new(), errors: 0, intervals: VecDeque::new() }
    }

    /// Ends an interval with these totals. A total that has fallen was reset in the meantime.
    pub(crate) fn add(&mut self, commands: BTreeMap<String, Totals>, errors: u64, now: Instant) {
        let increase = |(name, totals): (&String, &Totals)| {
            let (calls, time) = (totals.timed_calls(), totals.time);
            let since = |last: &Totals| calls.checked_sub(last.timed_calls()).zip(time.checked_sub(last.time));
            let (calls, time) = self.commands.get(name).and_then(since).unwrap_or((calls, time));
            (calls > 0).then(|| CommandTime { name: shown(name), calls, time })
        };
        self.intervals.push_front(Interval {
            began: self.reported,
            commands: commands.iter().filter_map(increase).collect(),
            errors: errors.checked_sub(self.errors).unwrap_or(errors),
        });
        self.intervals.truncate(INTERVALS_MAX);
        (self.reported, self.commands, self.errors) = (now, commands, errors);
    }

    /// Returns the report without the listener's settings.
    pub(crate) fn workload(
        &self,
        errors_by_code: &BTreeMap<String, u64>,
        slow: &BTreeMap<String, SlowCalls>,
    ) -> Workload {
        let mut sums: BTreeMap<&str, (u64, Duration)> = BTreeMap::new();
        for command in self.intervals.iter().flat_map(|interval| &interval.commands) {
            let (calls, time) = sums.entry(&command.name).or_default();
            (*calls, *time) = (*calls + command.calls, *time + command.time);
        }
        let commands = sums.iter().map(|(name, &(calls, time))| CommandTime { name: (*name).to_owned(), calls, time });
        let slow = slow.iter().map(|(name, slow)| {
            let age = self.reported.saturating_duration_since(slow.last);
            SlowCommand { name: shown(name), calls: slow.count, longest: slow.longest, age }
        });
        let public = PUBLIC_CODES.split(' ').filter_map(|code| Some((code, *errors_by_code.get(code)?)));
        let others = self.errors.saturating_sub(public.clone().map(|(_, count)| count).sum());
        Workload {
            period: self.intervals.back().map_or(Duration::ZERO, |oldest| self.reported - oldest.began),
            time: sums.values().map(|(_, time)| time).sum(),
            commands: first(commands, |command| Reverse(command.time)),
            // Whole minutes keep the rows in their places under a steady load.
            slow: first(slow, |command| (command.age.as_secs() / 60, Reverse(command.longest))),
            recent_errors: self.intervals.iter().map(|interval| interval.errors).sum(),
            errors: first(public.chain((others > 0).then_some(("other", others))), |(_, count)| Reverse(*count)),
            ..Workload::default()
        }
    }
}

fn shown(name: &str) -> String {
    name.to_ascii_uppercase().replace('|', " ")
}

fn first<T, K: Ord>(items: impl Iterator<Item = T>, order: impl FnMut(&T) -> K) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort_by_key(order);
    items.truncate(LISTED_MAX);
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::features::command_stats::{CommandName, CommandStats};

    #[test]
    fn the_recent_period_forgets_old_calls_and_outlasts_a_reset() {
        let (stats, mut recent) = (CommandStats::default(), Recent::new(Instant::now()));
        let mut second = |name, time_ms, errors| {
            let mut totals = BTreeMap::new();
            stats.add_time(CommandName::Builtin(name), Duration::from_millis(time_ms));
            stats.add_to(&mut totals);
            recent.add(totals, errors, recent.reported + Duration::from_secs(1));
            let workload = recent.workload(&BTreeMap::new(), &BTreeMap::new());
            let commands = workload.commands.iter().map(|it| format!("{} {} {:?}", it.name, it.calls, it.time));
            (Vec::from_iter(commands).join(", "), workload.recent_errors, workload.period.as_secs())
        };
        second("watch", 500, 7);
        assert_eq!(second("config|get", 1, 7), ("WATCH 1 500ms, CONFIG GET 1 1ms".into(), 7, 2));
        (0..60).for_each(|_| drop(second("exec", 1, 7)));
        stats.reset();
        assert_eq!(second("exec", 1, 2), ("EXEC 60 60ms".into(), 2, 60));
    }
}
