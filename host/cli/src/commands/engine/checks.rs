//! The checks before a switch: waits for the trial and for the leader's check of all records, and
//! decides whether their results permit the switch.

use super::names::Names;
use super::tables::TableChanges;
use super::upgrade::Options;
use crate::error::{CliError, Code};
use crate::hint;
use crate::input::confirm;
use crate::units;
use indicatif::ProgressBar;
use outboard_client::{Client, ClientError};
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{
    CONVERSION_CHECK_LEVEL, Census, ConversionChecks, Loss, LossKind, Losses, TableName,
};
use outboard_wire::report::{NodeReport, ReportRequest, TrialCounts};
use outboard_wire::status::{ClusterStatus, TrialReport};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A trial ends after this time if no client sends commands.
const IDLE_TRIAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The results of the checks of one change.
#[derive(Default)]
pub(super) struct Findings {
    tables: TableChanges,
    /// Whether the tables were converted.
    is_converted: bool,
    /// `None` until all records are checked, and if the cluster is too old for that.
    checks: Option<ConversionChecks>,
    /// The time from the end of the conversion to the end of its check.
    check_time: Duration,
    /// `None` if there was no trial.
    trial: Option<TrialFindings>,
}

/// The latest results of each node. They outlast the node.
#[derive(Default)]
struct TrialFindings {
    reports: BTreeMap<u64, TrialReport>,
    counts: BTreeMap<u64, TrialCounts>,
    /// How many commands each node had begun when the time was over.
    begun: Option<BTreeMap<u64, u64>>,
}

impl Findings {
    pub(super) fn of(tables: TableChanges) -> Findings {
        Findings { tables, ..Findings::default() }
    }

    /// Waits until the checks of a change whose copy is complete have ended, or one has failed.
    pub(super) async fn wait(
        &mut self,
        client: &Client,
        (new, change): (&EngineRecord, u64),
        options: &Options,
        bar: &ProgressBar,
    ) -> Result<(), ClientError> {
        let began = Instant::now();
        self.trial = (!options.trial.is_zero()).then(TrialFindings::default);
        let mut has_allowed = false;
        loop {
            // This fails if the change was cancelled, or if the cluster has no leader for too long.
            client.prepare_engine(&new.digest.to_string(), Some(change)).await?;
            let status = client.status_with_reasons().await?;
            let nodes = || status.members.iter().filter_map(|member| member.status.as_ref());
            // The node that is asked may not have applied the beginning of the change yet.
            let Some(own) = client.engine_changes().await?.into_iter().find(|known| known.id == change) else {
                sleep(POLL_INTERVAL).await;
                continue;
            };
            self.is_converted = !own.shares_tables();
            let is_checked = self.is_converted && nodes().any(|node| node.format_level >= CONVERSION_CHECK_LEVEL);
            if (is_checked || !self.tables.allowed.is_empty()) && !has_allowed {
                // This also withdraws what an interrupted command has allowed.
                match client.allow_loss(change, false, &self.tables.allowed).await {
                    // The change has just ended. The next round finds out why.
                    Err(ClientError::Refused(_)) => continue,
                    allowed => allowed?,
                }
                has_allowed = true;
            }
            let reports = client.reports(ReportRequest { with_keys: true, engine: None }).await?;
            if self.checks.is_none() {
                self.check_time = began.elapsed();
            }
            let latest = latest(&reports, change).filter(|checks| checks.census.is_some() && self.is_converted);
            if let Some(checks) = latest {
                self.checks.insert(checks.clone()).switch.allowed = self.tables.allowed.iter().copied().collect();
            }
            let is_checking = is_checked && self.checks.is_none();
            let mut is_trying = false;
            if let Some(trial) = &mut self.trial {
                let tried = nodes().filter_map(|node| Some((node.node, node.trial.clone()?)));
                keep_latest(&mut trial.reports, tried, |report| report.commands);
                let counted = reports.iter().filter_map(|report| Some((report.node, report.trial?)));
                keep_latest(&mut trial.counts, counted, |counts| counts.commands);
                let TrialReport { commands, failed, different, .. } = trial.total();
                if failed > 0 {
                    return Ok(());
                }
                // Without any client, there is nothing to try.
                let time = if commands == 0 { options.trial.min(IDLE_TRIAL) } else { options.trial };
                let is_over = began.elapsed() >= time && !trial.is_running(&status, &reports);
                is_trying = !(is_over || options.strict && different > 0);
            }
            if self.loss().is_some() || !is_checking && !is_trying {
                return Ok(());
            }
            let read = units::thousands(reports.iter().map(|report| report.checked_records).max().unwrap_or(0));
            bar.set_message(if is_checking { format!("checking: {read} records read") } else { "trial".to_owned() });
            sleep(POLL_INTERVAL).await;
        }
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
        let declare = "correct the conversion, or declare in it what is dropped, altered or rebuilt (host/docs/engines/conversions.md)";
        Some(error.help(format!("{declare}; {}", names.give_up(losses))))
    }

    /// Decides whether to switch. The message of an error is the reason for cancelling the change.
    pub(super) async fn decide(&self, options: &Options) -> Result<(), CliError> {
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
        let warnings = self.warnings();
        if let (true, Some(first), Some(checks)) = (options.strict, warnings.first(), &self.checks) {
            let help = format!("correct the conversion; {}", self.tables.names[0].give_up(&checks.switch));
            return Err(CliError::new(Code::UpgradeRefused, format!("the check failed: {first}")).help(help));
        }
        confirm(&warnings, options.yes, "switch", "Switch to the new engine anyway?").await
    }

    /// Differences that may be intended.
    fn warnings(&self) -> Vec<String> {
        let unexplained =
            |checks: &ConversionChecks| self.tables.names[0].describe(&checks.switch, |_, is_given_up| !is_given_up);
        let mut warnings: Vec<String> = self.checks.iter().flat_map(unexplained).collect();
        warnings.extend_from_slice(self.tables.doubts());
        if let Some(TrialReport { commands, different: different @ 1.., samples, .. }) =
            self.trial.as_ref().map(TrialFindings::total)
        {
            let [commands, different] = [commands, different].map(units::thousands);
            warnings
                .push(format!("the engines disagree on {different} of {commands} commands: {}", samples.join("; ")));
        }
        warnings
    }

    /// The steps for the operator, each as a word and a text.
    pub(super) fn lines(&self, conversion_time: Duration) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        let [old_names, new_names] = &self.tables.names;
        let census = self.checks.as_ref().and_then(|checks| Some((checks.census.as_ref()?, &checks.switch)));
        match census {
            Some((census, losses)) => {
                let [old, new] = [&census.old, &census.new].map(|tables| units::thousands(tables.values().sum()));
                lines.push(("converted", format!("{old} records -> {new}   {}", units::short(conversion_time))));
                if !census.is_round_trip {
                    lines.push(("before", per_table(&census.old, old_names)));
                    lines.push(("after", per_table(&census.new, new_names)));
                }
                lines.push((
                    "checked",
                    format!("{}   {}", summary(census, losses, old_names), units::short(self.check_time)),
                ));
                let given_up = old_names.describe(losses, |_, is_given_up| is_given_up);
                lines.extend(given_up.into_iter().map(|text| ("given up", text)));
            }
            None if self.is_converted && self.trial.as_ref().is_none_or(|trial| trial.total().failed == 0) => {
                lines.push(("checked", "nothing: that needs this version on all nodes".to_owned()));
            }
            None => {}
        }
        lines.push(("trial", self.trial.as_ref().map_or("skipped".to_owned(), TrialFindings::text)));
        lines
    }

    /// Adds the results to the document of an upgrade.
    pub(super) fn add_to(&self, document: &mut Value) {
        document["checks"] = self.checks.as_ref().map(|checks| self::document(checks, &self.tables.names)).into();
        document["tables"] = self.tables.document();
        document["trial"] = self.trial.as_ref().map(TrialFindings::document).into();
        document["warnings"] = [&self.warnings(), self.tables.unchecked()].concat().into();
    }
}

impl TrialFindings {
    /// Whether a node still runs a command that it had begun at the first call.
    fn is_running(&mut self, status: &ClusterStatus, reports: &[NodeReport]) -> bool {
        let now = || reports.iter().filter_map(|report| Some((report.node, report.trial?.commands)));
        let begun = self.begun.get_or_insert_with(|| now().collect());
        let mut nodes = status.members.iter().filter_map(|member| member.status.as_ref());
        nodes.any(|node| {
            let ended = node.trial.as_ref().map_or(0, |report| report.commands);
            // A command that ends without a result is no longer counted.
            now().any(|(id, now)| id == node.node && ended < begun.get(&id).map_or(0, |begun| now.min(*begun)))
        })
    }

    fn total(&self) -> TrialReport {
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
    fn sum(&self, number: fn(&TrialCounts) -> u64) -> Option<u64> {
        (!self.counts.is_empty()).then(|| self.counts.values().map(number).sum())
    }

    fn text(&self) -> String {
        let TrialReport { commands, failed, different, .. } = self.total();
        if commands == 0 {
            return "ran no command, because no client sent one: the new engine is untested".to_owned();
        }
        let replies = units::thousands(self.sum(|counts| counts.different_replies).unwrap_or(different));
        let differ = match self.sum(|counts| counts.compared_writes).zip(self.sum(|counts| counts.different_writes)) {
            Some((1.., writes)) => format!("{replies} replies and {} writes differ", units::thousands(writes)),
            Some(_) | None => format!("{replies} replies differ, no writes were compared"),
        };
        format!("{} commands: {failed} failed, {differ}", units::thousands(commands))
    }

    fn document(&self) -> Value {
        let TrialReport { commands, failed, different, samples } = self.total();
        json!({
            "commands": commands,
            "failed": failed,
            "different": different,
            "different_replies": self.sum(|counts| counts.different_replies),
            "different_writes": self.sum(|counts| counts.different_writes),
            "compared_writes": self.sum(|counts| counts.compared_writes),
            "samples": samples,
        })
    }
}

/// Shows the warnings before a step, and asks at a terminal unless the answer is known to be `yes`.
pub(super) async fn confirm(
    warnings: &[String],
    yes: bool,
    step: &str,
    question: &'static str,
) -> Result<(), CliError> {
    warnings.iter().for_each(|warning| hint::say(&format!("WARNING: {warning}")));
    if warnings.is_empty() || yes {
        return Ok(());
    }
    if !confirm::is_possible() {
        hint::say(&format!("WARNING: {step}ing anyway, because nobody can be asked; --strict refuses such a {step}"));
        return Ok(());
    }
    // The connection must stay alive meanwhile.
    match tokio::task::spawn_blocking(move || confirm::ask(question)).await {
        Ok(true) => Ok(()),
        Ok(false) | Err(_) => Err(CliError::new(Code::NotConfirmed, format!("the {step} was not confirmed"))),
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
fn latest(reports: &[NodeReport], change: u64) -> Option<&ConversionChecks> {
    reports.iter().max_by_key(|report| report.applied)?.checks.as_ref().filter(|checks| checks.change == change)
}

/// Asks the nodes for the checks of a change.
pub(super) async fn of(client: &Client, change: u64) -> Result<Option<ConversionChecks>, CliError> {
    Ok(latest(&client.reports(ReportRequest { with_keys: true, engine: None }).await?, change).cloned())
}

/// What the check of all records has shown.
pub(super) fn summary(census: &Census, losses: &Losses, names: &Names) -> String {
    let what = if census.is_round_trip { "comes back unchanged" } else { "is converted, without a way back" };
    let declared = census.given_up.iter().filter(|table| !losses.tables.contains_key(table));
    let table =
        |name: &TableName| names.0.owner(*name).filter(|_| name.is_field()).map_or(*name, |it| TableName(it.number));
    let lost: BTreeSet<TableName> = losses.tables.keys().filter(|name| !name.is_timers()).map(table).collect();
    match (names.list(lost.iter()), names.list(declared)) {
        (Some(tables), _) => format!("records of {tables} would be lost or changed"),
        (None, Some(tables)) => format!("every record {what}, except as the engine declares for {tables}"),
        (None, None) if census.old.is_empty() => {
            "nothing, because there are no records: the conversion is untested".into()
        }
        (None, None) => format!("every record {what}"),
    }
}

fn per_table(tables: &BTreeMap<TableName, u64>, names: &Names) -> String {
    let parts: Vec<_> =
        tables.iter().map(|(table, count)| format!("{}: {}", names.table(*table), units::thousands(*count))).collect();
    if parts.is_empty() { "no records".to_owned() } else { parts.join("   ") }
}

/// The names are those of the old and of the new engine.
pub(super) fn document(checks: &ConversionChecks, [old, new]: &[Names; 2]) -> Value {
    let counts = |tables: &BTreeMap<TableName, u64>, names: &Names| -> Vec<Value> {
        let count = |(table, records): (&TableName, &u64)| json!({ "table": table.to_string(), "name": names.name(*table), "records": records });
        tables.iter().map(count).collect()
    };
    let census = checks.census.as_ref();
    json!({
        "is_complete": census.is_some(),
        "is_round_trip": census.map(|census| census.is_round_trip),
        "old_tables": census.map(|census| counts(&census.old, old)),
        "new_tables": census.map(|census| counts(&census.new, new)),
        "lost_by_switch": losses_document(&checks.switch, old),
        "lost_by_rollback": losses_document(&checks.rollback, new),
    })
}

pub(super) fn losses_document(losses: &Losses, names: &Names) -> Value {
    let Losses { tables, allowed } = names.0.covered(losses);
    let document = |(name, loss): (&TableName, &Loss)| {
        let table = names.0.owner(*name).filter(|_| name.is_field()).map_or(*name, |table| TableName(table.number));
        json!({
            "table": table.to_string(),
            "name": names.name(table),
            "field": name.is_field().then(|| names.0.word(*name)),
            "records": loss.records,
            "description": names.0.describe(*name, loss),
            "is_allowed": allowed.contains(name),
            "needs_allowance": loss.kind != LossKind::Unexplained,
        })
    };
    tables.iter().map(document).collect()
}
