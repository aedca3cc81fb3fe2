//! The checks before a switch: when the trial and the leader's check of all records have ended, and
//! whether their results permit the switch.

use super::tables::TableChanges;
use super::{cluster, route};
use crate::error::{CliError, Code};
use crate::units;
use clap::Args;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::ConversionChecks;
use outboard_wire::level::Feature;
use outboard_wire::report::{NodeReport, TrialCounts};
use outboard_wire::status::{ClusterStatus, TrialReport};
use std::collections::BTreeMap;
use std::time::Duration;

/// A trial ends after this time if no client sends commands.
const IDLE_TRIAL: Duration = Duration::from_secs(1);

/// How an engine is checked before the switch. By default there is no trial.
#[derive(Args, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) struct Options {
    /// Before the switch, run commands of clients on the new engine too, for this long; 0 for none
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = units::parse_duration)]
    pub(crate) trial: Duration,
    /// Don't switch if the new engine answers a command differently, or writes something else
    #[arg(long)]
    pub(crate) strict: bool,
    /// Switch although the engines differ; without this or a terminal, such a switch is refused
    #[arg(short, long, conflicts_with = "strict")]
    pub(crate) yes: bool,
    /// Accept data loss in these tables, fields (ORDERS.note), key types (type:bloom), their
    /// fields (type:bloom.seed) or pending-timers, separated by commas
    #[arg(long, value_name = "TABLE", value_delimiter = ',', value_parser = crate::input::words::item::<String>)]
    pub(crate) allow_loss: Vec<String>,
    /// Remove these commands although clients use them, separated by commas
    #[arg(long, value_name = "COMMAND", value_delimiter = ',', value_parser = crate::input::words::item::<String>)]
    pub(crate) allow_removed: Vec<String>,
    /// Whether to print each step.
    #[arg(skip = true)]
    pub(crate) shows_steps: bool,
}

/// The results of the checks of one change.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) tables: TableChanges,
    /// Whether the tables were converted.
    pub(crate) is_converted: bool,
    /// `None` until all records are checked, and if the cluster is too old for that.
    pub(crate) checks: Option<ConversionChecks>,
    /// The time from the end of the conversion to the end of its check.
    pub(crate) check_time: Duration,
    /// `None` if there was no trial.
    pub(crate) trial: Option<TrialFindings>,
}

/// The latest results of each node. They outlast the node.
#[derive(Default)]
pub(crate) struct TrialFindings {
    reports: BTreeMap<u64, TrialReport>,
    counts: BTreeMap<u64, TrialCounts>,
    /// How many commands each node had begun when the time was over.
    begun: Option<BTreeMap<u64, u64>>,
}

/// What the checks are waiting for.
pub(crate) enum Pending {
    /// With the number of records that were read so far.
    Records(u64),
    Trial,
    /// The time of the trial is over, and these nodes still run one of its commands.
    Nodes(Vec<u64>),
}

impl Findings {
    pub(crate) fn new(tables: TableChanges, options: &Options) -> Findings {
        Findings { tables, trial: (!options.trial.is_zero()).then(TrialFindings::default), ..Findings::default() }
    }

    /// Whether there is anything to check before the switch.
    pub(crate) fn are_needed(&self, old: &EngineRecord, new: &EngineRecord) -> bool {
        let TableChanges { plan, allowed, .. } = &self.tables;
        // An earlier version of an extension may have left tables, whichever engine runs now.
        let converts_extension = new.layout != new.layout.base()
            && (!new.converts.is_empty() || old.converts.iter().any(|it| it.extension().is_some()));
        let converts = route::converts(old, new) || converts_extension || plan.tables.is_automatic;
        self.trial.is_some() || converts || !allowed.is_empty() || !plan.doubts.is_empty()
    }

    /// Whether the leader checks all records.
    pub(crate) fn has_census(&self, status: &ClusterStatus) -> bool {
        self.is_converted && cluster::nodes(status).any(|node| Feature::ConversionCheck.is_in(node.format_level))
    }

    /// Takes in what the nodes report, `elapsed` after the end of the conversion. Returns `None`
    /// once all checks have ended, or one has failed.
    pub(crate) fn observe(
        &mut self,
        change: u64,
        (status, reports): (&ClusterStatus, &[NodeReport]),
        elapsed: Duration,
        options: &Options,
    ) -> Option<Pending> {
        if self.checks.is_none() {
            self.check_time = elapsed;
        }
        if let Some(checks) = latest(reports, change).filter(|checks| checks.census.is_some() && self.is_converted) {
            self.checks.insert(checks.clone()).switch.allowed = self.tables.allowed.iter().copied().collect();
        }
        let mut pending = None;
        if let Some(trial) = &mut self.trial {
            let tried = cluster::nodes(status).filter_map(|node| Some((node.node, node.trial.clone()?)));
            keep_latest(&mut trial.reports, tried, |report| report.commands);
            let counted = reports.iter().filter_map(|report| Some((report.node, report.trial?)));
            keep_latest(&mut trial.counts, counted, |counts| counts.commands);
            let TrialReport { commands, failed: 0, different, .. } = trial.total() else { return None };
            // Without any client, there is nothing to try.
            let time = if commands == 0 { options.trial.min(IDLE_TRIAL) } else { options.trial };
            pending = match elapsed >= time {
                _ if options.strict && different > 0 => None,
                true => Some(trial.running(status, reports)).filter(|nodes| !nodes.is_empty()).map(Pending::Nodes),
                false => Some(Pending::Trial),
            };
        }
        if self.has_census(status) && self.checks.is_none() {
            pending = Some(Pending::Records(reports.iter().map(|report| report.checked_records).max().unwrap_or(0)));
        }
        pending.filter(|_| self.loss().is_none())
    }

    /// The error for records that the switch would lose.
    fn loss(&self) -> Option<CliError> {
        let losses = &self.checks.as_ref()?.switch;
        let names = &self.tables.names[0];
        let error =
            CliError::new(Code::UpgradeRefused, format!("the switch would lose data: {}", names.0.refusal(losses)?));
        if losses.forbidden().all(|(name, _)| name.is_timers()) {
            return Some(error.help(names.give_up(losses)));
        }
        let declare = "correct the conversion, or declare in it what is dropped, altered or rebuilt \
                       (host/docs/engines/conversions.md)";
        Some(error.help(format!("{declare}; {}", names.give_up(losses))))
    }

    /// Returns the warnings to confirm before the switch, or the reason for cancelling the change.
    pub(crate) fn check(&self, options: &Options) -> Result<Vec<String>, CliError> {
        let trial = self.trial.as_ref().map(TrialFindings::total).unwrap_or_default();
        let failed = |help| {
            let message = format!("the trial of the new engine failed: {}", trial.samples.join("; "));
            CliError::new(Code::EngineFailed, message).help(help)
        };
        if let Some(loss) = self.loss() {
            return Err(loss);
        }
        if trial.failed > 0 {
            return Err(failed("correct the engine, or skip the trial with --trial 0s"));
        }
        if options.strict && trial.different > 0 {
            return Err(failed("correct the engine, or leave out --strict if the differences are intended"));
        }
        if let (true, Some(first), Some(checks)) = (options.strict, self.warnings().first(), &self.checks) {
            let help = format!("correct the conversion; {}", self.tables.names[0].give_up(&checks.switch));
            return Err(CliError::new(Code::UpgradeRefused, format!("the check failed: {first}")).help(help));
        }
        Ok(self.warnings())
    }

    /// Says how to accept the warnings without a question.
    pub(crate) fn way_out(&self) -> String {
        match &self.checks {
            Some(checks) if !self.unnamed_losses().is_empty() => {
                format!("{}; or accept all warnings with --yes", self.tables.names[0].give_up(&checks.switch))
            }
            Some(_) | None => "if that is intended, repeat the command with --yes".to_owned(),
        }
    }

    fn unnamed_losses(&self) -> Vec<String> {
        let unnamed =
            |checks: &ConversionChecks| self.tables.names[0].describe(&checks.switch, |_, is_given_up| !is_given_up);
        self.checks.iter().flat_map(unnamed).collect()
    }

    /// Differences that may be intended.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.unnamed_losses();
        warnings.extend_from_slice(&self.tables.plan.doubts);
        if let Some(TrialReport { commands, different: different @ 1.., samples, .. }) =
            self.trial.as_ref().map(TrialFindings::total)
        {
            let [commands, different] = [commands, different].map(units::thousands);
            warnings
                .push(format!("the engines disagree on {different} of {commands} commands: {}", samples.join("; ")));
        }
        warnings
    }
}

impl TrialFindings {
    /// The nodes that still run a command that they had begun at the first call.
    fn running(&mut self, status: &ClusterStatus, reports: &[NodeReport]) -> Vec<u64> {
        let now = || reports.iter().filter_map(|report| Some((report.node, report.trial?.commands)));
        let begun = self.begun.get_or_insert_with(|| now().collect());
        let running = cluster::nodes(status).filter(|node| {
            let ended = node.trial.as_ref().map_or(0, |report| report.commands);
            // A command that ends without a result is no longer counted.
            now().any(|(id, now)| id == node.node && ended < begun.get(&id).map_or(0, |begun| now.min(*begun)))
        });
        running.map(|node| node.node).collect()
    }

    pub(crate) fn total(&self) -> TrialReport {
        let mut total = TrialReport::default();
        for report in self.reports.values() {
            total.commands += report.commands;
            total.failed += report.failed;
            total.different += report.different;
            for sample in &report.samples {
                // The details after the colon differ between nodes.
                if !total.samples.iter().any(|known| known.split(':').next() == sample.split(':').next()) {
                    total.samples.push(sample.clone());
                }
            }
        }
        // The nodes have reported their counts a moment later.
        total.commands = total.commands.max(self.sum(|counts| counts.commands).unwrap_or(0));
        total
    }

    /// The sum of one number over all nodes; `None` if they run an earlier release.
    pub(crate) fn sum(&self, number: fn(&TrialCounts) -> u64) -> Option<u64> {
        (!self.counts.is_empty()).then(|| self.counts.values().map(number).sum())
    }
}

/// Updates the results of the nodes, except of one that has lost its own in a restart.
fn keep_latest<T>(known: &mut BTreeMap<u64, T>, new: impl Iterator<Item = (u64, T)>, commands: fn(&T) -> u64) {
    for (node, result) in new {
        if known.get(&node).is_none_or(|known| commands(known) <= commands(&result)) {
            known.insert(node, result);
        }
    }
}

/// The checks of a change, as the node with the latest state has them.
pub(crate) fn latest(reports: &[NodeReport], change: u64) -> Option<&ConversionChecks> {
    reports.iter().max_by_key(|report| report.applied)?.checks.as_ref().filter(|checks| checks.change == change)
}
