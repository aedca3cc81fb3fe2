//! `engine upgrade`: finds the engine, pushes it if it is a file, checks it, switches the cluster to
//! it, and waits until the nodes have compared their states.

use super::checks::Findings;
use super::removed::CommandChanges;
use super::tables::TableChanges;
use super::target::{Target, find};
use super::{changes, detour, push};
use crate::commands::status;
use crate::error::{CliError, Code};
use crate::hint::{self, hint};
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::units;
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use outboard_client::{Client, ClientError};
use outboard_wire::client::Upgraded;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_change::{ConversionProgress, EngineChange};
use outboard_wire::status::{ClusterStatus, StateComparison};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Maximum time to wait until all nodes have applied the upgrade and compared their states.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
const SETTLE_EVERY: Duration = Duration::from_millis(50);
pub(super) const ONLY_STRINGS: &str = "this change works only if all keys are strings in database 0";

/// How an engine is checked before the switch. By default there is no trial.
#[derive(Args, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) struct Options {
    /// Before the switch, run commands of clients on the new engine too, for this long; 0 for none
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = units::parse_duration)]
    pub(super) trial: Duration,
    /// Don't switch if the new engine answers a command differently, or writes something else
    #[arg(long)]
    pub(super) strict: bool,
    /// Switch without a question although the engines differ
    #[arg(short, long, conflicts_with = "strict")]
    pub(super) yes: bool,
    /// Give up what the upgrade loses of these tables, fields (ORDERS.note) or pending-timers,
    /// separated by commas
    #[arg(long, value_name = "TABLE", value_delimiter = ',', value_parser = crate::input::words::item::<String>)]
    pub(crate) allow_loss: Vec<String>,
    /// Give up these commands although clients use them, separated by commas
    #[arg(long, value_name = "COMMAND", value_delimiter = ',', value_parser = crate::input::words::item::<String>)]
    pub(crate) allow_removed: Vec<String>,
    /// Whether to print each step.
    #[arg(skip = true)]
    pub(super) shows_steps: bool,
}

pub(super) async fn run(
    client: &Client,
    global: &Global,
    target: &str,
    options: &Options,
    out: &mut Output,
) -> Result<(), CliError> {
    let switch = switch(client, global, target, options).await?;
    if out.format().is_json() {
        out.document(&switch.document())?
    } else {
        out.line(switch.text())?
    }
    switch.check()?;
    if let Some(change) = client.engine_changes().await?.last() {
        out.flush()?;
        hint!("{}", changes::way_back(change));
        if switch.via.is_some() {
            let old = &switch.upgraded.from;
            hint!("from {}, `outboard engine upgrade {}` returns to {}", detour::VIA, old.digest.short(), old.title());
        }
    }
    Ok(())
}

/// A completed upgrade, and the status of the cluster after it.
pub(crate) struct Switch {
    upgraded: Upgraded,
    /// The engine that ran in between, if the upgrade took two changes.
    via: Option<EngineRecord>,
    status: Option<ClusterStatus>,
    commands: Option<CommandChanges>,
    findings: Findings,
    /// What is only worth a warning, even with `--strict`.
    warnings: Vec<String>,
}

/// Pushes the engine if necessary, checks it, switches to it and waits for the nodes. Also used by
/// the shell.
pub(crate) async fn switch(
    client: &Client,
    global: &Global,
    target: &str,
    options: &Options,
) -> Result<Switch, CliError> {
    super::removed::await_replay(client).await?;
    let new = match find(target, &client.engines().await?)? {
        Target::File(component) => push::push(client, global, component).await?.engine,
        Target::Staged(engine) => engine,
    };
    let old = &running(client, global).await?;
    super::versions::compare(old, &new);
    let switched = match detour::is_needed(old, &new) {
        true => detour::switch(client, global, (old, &new), options).await,
        false => switch_to(client, global, (old, &new), options).await,
    };
    switched.map_err(|error| error.outcome_shown_by("engine status"))
}

/// The engine of the cluster. A node that has just started knows it only when it has applied its log.
pub(super) async fn running(client: &Client, global: &Global) -> Result<EngineRecord, CliError> {
    let deadline = Instant::now() + global.timeout;
    loop {
        if let Some(active) = client.engines().await?.into_iter().find(|info| info.active) {
            return Ok(active.engine);
        }
        if Instant::now() >= deadline {
            return Err(CliError::new(Code::UpgradeRefused, "the cluster has no engine yet").help("outboard status"));
        }
        sleep(SETTLE_EVERY).await;
    }
}

/// Makes one change, to an engine that the cluster has.
pub(super) async fn switch_to(
    client: &Client,
    global: &Global,
    (old, new): (&EngineRecord, &EngineRecord),
    options: &Options,
) -> Result<Switch, CliError> {
    // A change that begins ends the way back of the one before it, so this comes first.
    let commands = CommandChanges::of_staged(client, new).await?;
    let tables = TableChanges::of(client, (new, None), &options.allow_loss).await?;
    if options.shows_steps && old.digest != new.digest {
        hint!("{}", heading([old, new]));
        hint!(
            "{}",
            step("commands", &commands.as_ref().map_or("not compared".to_owned(), |changes| changes.text(false)))
        );
        tables.lines().iter().for_each(|line| hint!("{line}"));
    }
    let warnings = commands.iter().flat_map(CommandChanges::warn).collect();
    tables.check(options.strict).map_err(|error| keeps_running(error, old))?;
    commands.as_ref().map_or(Ok(()), |commands| commands.check(new, &options.allow_removed))?;
    tables.unchecked().iter().for_each(|text| hint::say(&format!("WARNING: {text}")));
    // An earlier version of an extension may have left tables, whichever engine runs now.
    let converts_extension = new.layout != new.layout.base() && !new.converts.is_empty();
    let converts = super::plan::converts(old, new) || converts_extension || tables.is_automatic();
    let has_questions = !tables.allowed.is_empty() || !tables.doubts().is_empty();
    let (mut change, mut findings) = (None, Findings::of(tables));
    if !options.trial.is_zero() || converts || has_questions {
        change = Some(convert_and_check(client, global, (old, new), options, &mut findings).await?);
    }
    let upgraded = explained(client, new, client.upgrade(&new.digest.to_string(), change, |_| {}).await).await?;
    let status = settle(client, &upgraded).await;
    // The new engine may have failed already.
    let changes = client.engine_changes().await.unwrap_or_default();
    if let Some(EngineChange { from, switched: Some(switched), ended: Some(ended), .. }) = changes.last()
        && switched.index == upgraded.index
        && !ended.keeps_new
    {
        let message = format!("the cluster has returned to {}: {}", from.engine.title(), ended.reason);
        return Err(CliError::new(Code::EngineFailed, message).help("outboard engine history"));
    }
    Ok(Switch { upgraded, via: None, status, commands, findings, warnings })
}

/// Begins a change and waits for its checks. Returns its number, or cancels it if they fail.
async fn convert_and_check(
    client: &Client,
    global: &Global,
    (old, new): (&EngineRecord, &EngineRecord),
    options: &Options,
    findings: &mut Findings,
) -> Result<u64, CliError> {
    let began = Instant::now();
    let bar = if global.quiet { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
    let set_style = |template| bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
    set_style("converted {msg}   {per_sec}   {elapsed}");
    let on_progress = |progress: ConversionProgress| {
        if let Some(total) = progress.total.filter(|_| bar.length().is_none()) {
            set_style("{bar:20} {msg}   {elapsed}");
            bar.set_length(total);
        }
        bar.set_message(changes::amount(&progress));
        bar.set_position(progress.records);
    };
    let checked = async {
        let id = client.try_engine(&new.digest.to_string(), on_progress).await?;
        let conversion_time = began.elapsed();
        set_style("{msg}   {elapsed}");
        findings.wait(client, (new, id), options, &bar).await?;
        Ok((id, conversion_time))
    };
    let checked = checked.await;
    bar.finish_and_clear();
    let (id, conversion_time) = explained(client, new, checked).await?;
    if options.shows_steps {
        findings.lines(conversion_time).iter().for_each(|(word, text)| hint!("{}", step(word, text)));
    }
    let mut decided = findings.decide(options).await;
    // A client may have begun to use a command meanwhile.
    if let (Ok(()), Some(commands)) = (&decided, CommandChanges::of_staged(client, new).await?) {
        decided = commands.check(new, &options.allow_removed);
    }
    let Err(error) = decided else { return Ok(id) };
    changes::cancel(client, Some(id), &error.message).await?;
    Err(keeps_running(error, old))
}

fn keeps_running(mut error: CliError, old: &EngineRecord) -> CliError {
    error.message = format!("{}; {} keeps running", error.message, old.title());
    error
}

/// The engines of an upgrade and their layouts.
pub(super) fn heading<'a>(engines: impl IntoIterator<Item = &'a EngineRecord>) -> String {
    engines.into_iter().map(|engine| format!("{} ({})", engine.title(), engine.layout)).collect::<Vec<_>>().join(" -> ")
}

/// A line below the heading.
pub(super) fn step(word: &str, text: &str) -> String {
    format!("  {word:<10} {text}")
}

/// Adds the rule to a refusal if the cluster has cancelled a conversion that keeps only strings.
async fn explained<T>(client: &Client, new: &EngineRecord, result: Result<T, ClientError>) -> Result<T, CliError> {
    let Err(refusal @ ClientError::Refused(_)) = result else { return Ok(result?) };
    let changes = client.engine_changes().await.unwrap_or_default();
    let cancelled = changes.last().filter(|change| change.ended.is_some() && !change.is_copied());
    Err(match cancelled.map(|change| (&change.from.engine, &change.to.engine)) {
        Some((old, to)) if to.digest == new.digest && detour::keeps_only_strings(old, new) => {
            CliError::from(refusal).help(format!("{ONLY_STRINGS}; {} keeps running with all data", old.title()))
        }
        Some(_) | None => refusal.into(),
    })
}

/// Waits until every node has switched and the nodes have compared their states at or after the
/// index of the upgrade. Meanwhile the new engine may have failed and the old one be back.
async fn settle(client: &Client, upgraded: &Upgraded) -> Option<ClusterStatus> {
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    let mut last = None;
    while Instant::now() < deadline {
        if let Ok(status) = client.status_within(deadline - Instant::now()).await {
            let is_settled = is_settled(&status, upgraded);
            last = Some(status);
            if is_settled {
                break;
            }
        }
        sleep(SETTLE_EVERY).await;
    }
    last
}

fn is_settled(status: &ClusterStatus, upgraded: &Upgraded) -> bool {
    let arrived = status
        .members
        .iter()
        .all(|member| member.status.as_ref().is_some_and(|node| node.engine_since >= upgraded.index));
    match status.comparison() {
        StateComparison::Equal(index) => arrived && index >= upgraded.index,
        StateComparison::Differs(_) => true,
        StateComparison::NoCommonIndex => false,
    }
}

impl Switch {
    /// Combines this switch with the one before it.
    pub(super) fn after(self, first: Switch) -> Switch {
        let Upgraded { from, to: via, pause_us, .. } = first.upgraded;
        let upgraded = Upgraded { from, pause_us: pause_us.max(self.upgraded.pause_us), ..self.upgraded };
        Switch { upgraded, via: Some(via), ..self }
    }

    pub(crate) fn text(&self) -> String {
        let Upgraded { from, to, index, pause_us } = &self.upgraded;
        let path: Vec<String> =
            [Some(from), self.via.as_ref(), Some(to)].into_iter().flatten().map(EngineRecord::title).collect();
        format!("{} at index {index}{}   {}", path.join(" -> "), changes::pause(*pause_us), self.state())
    }

    fn state(&self) -> String {
        let Some(status) = &self.status else { return "state not compared yet".to_owned() };
        if is_settled(status, &self.upgraded) && matches!(status.comparison(), StateComparison::Equal(_)) {
            return format!("state equal on {}", status::spread(status, &self.upgraded.to));
        }
        let answered = status.members.iter().filter(|member| member.status.is_some()).count();
        match status.comparison() {
            StateComparison::Differs(_) => status::comparison(status),
            StateComparison::Equal(_) | StateComparison::NoCommonIndex => {
                format!(
                    "on {}, state not compared yet ({answered} responded)",
                    status::spread(status, &self.upgraded.to)
                )
            }
        }
    }

    pub(crate) fn document(&self) -> Value {
        let Upgraded { from, to, index, pause_us } = &self.upgraded;
        let state = match self.status.as_ref().map(ClusterStatus::comparison) {
            Some(StateComparison::Equal(at)) if at >= *index => "equal",
            Some(StateComparison::Differs(_)) => "differs",
            Some(StateComparison::Equal(_) | StateComparison::NoCommonIndex) | None => "not_compared",
        };
        let mut document = json!({
            "$type": "upgraded",
            "from": json::engine(from),
            "via": self.via.as_ref().map(json::engine),
            "to": json::engine(to),
            "index": json::id(*index),
            "pause_us": (*pause_us > 0).then_some(pause_us),
            "state": state,
            "on": self.status.as_ref().map(|status| status::spread(status, to)),
            "commands": self.commands.as_ref().map(CommandChanges::document),
        });
        self.findings.add_to(&mut document);
        if let Some(warnings) = document["warnings"].as_array_mut() {
            warnings.extend(self.warnings.iter().cloned().map(Value::from));
        }
        document
    }

    /// Returns an error if the replicas have diverged.
    pub(crate) fn check(&self) -> Result<(), CliError> {
        match self.status.as_ref().map(ClusterStatus::comparison) {
            Some(StateComparison::Differs(index)) => {
                Err(CliError::new(Code::Diverged, format!("the replicas have diverged at {index}"))
                    .help("outboard status"))
            }
            Some(StateComparison::Equal(_) | StateComparison::NoCommonIndex) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::engine::target::tests::engine;

    #[test]
    fn the_line_of_a_switch() {
        let from = engine("kv-basic", "0.1.0", 1);
        let to = engine("kv", "0.1.0", 2);
        let upgraded = Upgraded { from, to, index: 1_386_671, pause_us: 41 };
        let switch = Switch {
            upgraded,
            via: None,
            status: None,
            commands: None,
            findings: Findings::default(),
            warnings: Vec::new(),
        };
        assert_eq!(switch.text(), "kv-basic 0.1.0 -> kv 0.1.0 at index 1386671   pause 41 µs   state not compared yet");
    }
}
