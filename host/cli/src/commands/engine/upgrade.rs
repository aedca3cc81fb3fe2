//! `engine upgrade`: finds the engine, pushes it if it is a file, switches the cluster to it, and
//! waits until the nodes have compared their states.

use std::time::Duration;

use crate::code::Code;
use crate::commands::engine::component::{self, Component, EMBEDDED};
use crate::commands::engine::{changes, detour, push};
use crate::commands::status;
use crate::error::CliError;
use crate::global::Global;
use crate::hint::hint;
use crate::output::Output;
use crate::{json, units};
use indicatif::{ProgressBar, ProgressStyle};
use outboard_client::{Client, ClientError};
use outboard_wire::bulk::Readiness;
use outboard_wire::client::{AdminRequest, EngineInfo, RequestBody, Upgraded, engine_title};
use outboard_wire::command::{Conversion, Digest, EngineRecord, Layout};
use outboard_wire::engine_change::{ConversionProgress, EngineChange};
use outboard_wire::status::{ClusterStatus, StateComparison, TrialReport};
use serde_json::{Value, json};
use std::path::Path;
use tokio::time::{Instant, sleep};

/// Maximum time to wait until all nodes have applied the upgrade and compared their states.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
const SETTLE_EVERY: Duration = Duration::from_millis(50);
/// A trial ends after this time if no client sends commands.
const IDLE_TRIAL: Duration = Duration::from_secs(1);
const TRIAL_POLL_INTERVAL: Duration = Duration::from_millis(250);
const ONLY_STRINGS: &str = "this change works only if all keys are strings in database 0";

pub(crate) async fn run(
    client: &Client,
    global: &Global,
    target: &str,
    trial: Trial,
    dry_run: bool,
    out: &mut Output,
) -> Result<(), CliError> {
    if dry_run {
        return plan(client, target, out).await;
    }
    let switch = switch(client, global, target, trial).await?;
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

/// Prints what an upgrade would do, or returns the reason for which the cluster would refuse it.
async fn plan(client: &Client, target: &str, out: &mut Output) -> Result<(), CliError> {
    let request = AdminRequest::EngineUpgrade { digest: String::new(), change: None, switches: true };
    client.check_permission(RequestBody::Admin(request)).await?;
    let engines = client.engines().await?;
    let new = match find(target, &engines)? {
        Target::File(_) => super::inspect::inspect(target)?.record,
        Target::Staged(engine) => engine,
    };
    let refused = |reason: String| {
        CliError::new(Code::UpgradeRefused, format!("the upgrade would be refused: {reason}")).help("outboard status")
    };
    let active = engines.iter().find(|info| info.active);
    let old = &active.ok_or_else(|| refused("the cluster has no engine yet".to_owned()))?.engine;
    let changes = client.engine_changes().await?;
    // The tables can still have records in the layouts of earlier engines.
    let last_switch = changes.iter().rfind(|change| change.switched.is_some());
    let sides = last_switch.into_iter().flat_map(|change| [&change.from, &change.to]);
    let mut layouts =
        sides.filter(|side| side.engine.digest == old.digest).flat_map(|side| &side.layouts).chain([&old.layout]);
    let unreadable = layouts.find(|layout| !new.can_use(layout));
    let via =
        detour::is_needed(old, &new).then(|| super::inspect::inspect(detour::VIA)).transpose()?.map(|via| via.record);
    let (effect, converts) = match &via {
        Some(via) => effect(via, &new, Some(&via.layout).filter(|layout| !new.can_use(layout))).map(|(effect, _)| {
            (format!("the tables would be converted for {}; from there, {effect}", via.title()), true)
        }),
        None => effect(old, &new, unreadable).map(|(effect, converts)| (effect.to_owned(), converts)),
    }
    .map_err(|reason| refused(reason).help("outboard engine list"))?;
    let current = changes.iter().find(|change| change.ended.is_none() && change.switched.is_none());
    if let Some(other) = current.filter(|change| change.to.engine.digest != via.as_ref().unwrap_or(&new).digest) {
        let reason = format!("a change to {} is in progress", other.to.engine.title());
        return Err(refused(reason).help("outboard engine status"));
    }
    let reports = engines.iter().find(|info| info.engine.digest == new.digest).map_or(&[][..], |info| &info.nodes);
    check_voters(&client.status().await?, reports, converts && !current.is_some_and(EngineChange::is_copied))
        .map_err(refused)?;
    if detour::keeps_only_strings(old, &new) {
        hint!("{ONLY_STRINGS}; a dry run does not check that");
    }
    let engines = [Some(old), via.as_ref(), Some(&new)].into_iter().flatten();
    let path: Vec<String> = engines.map(|engine| format!("{} ({})", engine.title(), engine.layout)).collect();
    let (from, via, to) = (json::engine(old), via.as_ref().map(json::engine), json::engine(&new));
    let document = json!({ "$type": "upgraded", "from": from, "via": via, "to": to, "plan": effect });
    out.plan(format!("{}   {effect}", path.join(" -> ")), document)
}

/// Checks that every voter is ready for an engine or can become so, and that a majority responds.
fn check_voters(status: &ClusterStatus, reports: &[(u64, Readiness)], converts: bool) -> Result<(), String> {
    let voters = || status.members.iter().filter(|member| member.voter);
    for voter in voters() {
        let name = &voter.name;
        match (reports.iter().find(|(node, _)| *node == voter.node), &voter.status) {
            (Some((_, Readiness::Refused(why))), _) => return Err(format!("{name} cannot run the engine: {why}")),
            (Some((_, Readiness::Waiting)) | None, None) => {
                return Err(format!("{name} does not respond, and every voter must check the engine"));
            }
            (_, Some(own)) if converts && own.full_disks.contains(&voter.node) => {
                return Err(format!("the disk of {name} is almost full, and converted records need space"));
            }
            _ => {}
        }
    }
    let responding = voters().filter(|voter| voter.status.is_some()).count();
    if 2 * responding > voters().count() { Ok(()) } else { Err("no majority of the voters is reachable".to_owned()) }
}

/// Whether one of two engines can convert the tables of the first for the second.
pub(super) fn converts(source: &EngineRecord, target: &EngineRecord) -> bool {
    let conversion = Conversion { source: source.published_layout().clone(), target: target.layout.clone() };
    source.publishes_as(&target.layout) || [source, target].iter().any(|engine| engine.converts.contains(&conversion))
}

/// What an upgrade would do with the tables, and whether it converts them. `unreadable` is a layout
/// in the tables that the new engine cannot use.
fn effect(old: &EngineRecord, new: &EngineRecord, unreadable: Option<&Layout>) -> Result<(&'static str, bool), String> {
    match (unreadable, old.can_use(&new.layout)) {
        _ if old.digest == new.digest => Err(format!("{} is already running", new.title())),
        (None, true) => Ok(("both engines use the same tables", false)),
        (_, _) if converts(old, new) && converts(new, old) => Ok(("the tables would be converted", true)),
        (_, _) if converts(old, new) => Ok(("the tables would be converted; no rollback would be possible", true)),
        (None, false) => Ok(("the new engine would take over the tables; no rollback would be possible", false)),
        (Some(layout), _) => Err(format!("{} can neither read nor convert the layout {layout}", new.title())),
    }
}

/// A completed upgrade, and the status of the cluster after it.
pub(crate) struct Switch {
    upgraded: Upgraded,
    /// The engine that ran in between, if the upgrade took two changes.
    via: Option<EngineRecord>,
    status: Option<ClusterStatus>,
}

/// How an engine is tried before the switch.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Trial {
    pub(crate) time: Duration,
    /// Whether a different reply prevents the switch.
    pub(crate) strict: bool,
}

impl Trial {
    pub(crate) const NONE: Trial = Trial { time: Duration::ZERO, strict: false };

    /// Waits while the nodes try the engine. Cancels the change and returns an error if the engine
    /// fails.
    async fn run(self, client: &Client) -> Result<(), CliError> {
        let began = Instant::now();
        let mut report = TrialReport::default();
        // Without any client, there is nothing to try.
        while began.elapsed() < self.time && (report.commands > 0 || began.elapsed() < IDLE_TRIAL) {
            sleep(TRIAL_POLL_INTERVAL.min(self.time)).await;
            report = total(&client.status_with_reasons().await?);
            if report.failed > 0 || self.strict && report.different > 0 {
                break;
            }
        }
        let TrialReport { commands, failed, different, samples } = &report;
        let result =
            format!("{} commands: {failed} failed, {different} answered differently", units::thousands(*commands));
        hint!("trial {}, {result}", units::short(began.elapsed()));
        if *failed == 0 && (*different == 0 || !self.strict) {
            if !samples.is_empty() {
                hint!("{}", samples.join("; "));
            }
            return Ok(());
        }
        let found = samples.join("; ");
        client.end_engine_change(false, &format!("the trial failed: {found}")).await?;
        let message = format!("the trial of the new engine failed, and the old one keeps running: {found}");
        Err(CliError::new(Code::EngineFailed, message).help("correct the engine, or skip the trial with --trial 0s"))
    }
}

/// The trials of all nodes together.
fn total(status: &ClusterStatus) -> TrialReport {
    let mut total = TrialReport::default();
    let nodes = status.members.iter().filter_map(|member| member.status.as_ref());
    for report in nodes.filter_map(|node| node.trial.as_ref()) {
        total.commands += report.commands;
        total.failed += report.failed;
        total.different += report.different;
        total.samples.extend(
            report.samples.iter().filter(|sample| !total.samples.contains(sample)).cloned().collect::<Vec<_>>(),
        );
    }
    total
}

/// Pushes the engine if necessary, tries it, switches to it and waits for the nodes. Also used by
/// the shell.
pub(crate) async fn switch(client: &Client, global: &Global, target: &str, trial: Trial) -> Result<Switch, CliError> {
    let engines = client.engines().await?;
    let new = match find(target, &engines)? {
        Target::File(component) => push::push(client, global, component).await?.engine,
        Target::Staged(engine) => engine,
    };
    match engines.iter().find(|info| info.active).map(|info| &info.engine) {
        Some(old) if detour::is_needed(old, &new) => detour::switch(client, global, (old, &new), trial).await,
        Some(_) | None => switch_to(client, global, &new, trial).await,
    }
}

/// Makes one change, to an engine that the cluster has.
pub(super) async fn switch_to(
    client: &Client,
    global: &Global,
    new: &EngineRecord,
    trial: Trial,
) -> Result<Switch, CliError> {
    let bar = if global.quiet { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
    let style = ProgressStyle::with_template("converted {msg}   {per_sec}   {elapsed}");
    bar.set_style(style.expect("the template is valid"));
    let on_progress = |progress: ConversionProgress| {
        if let Some(total) = progress.total.filter(|_| bar.length().is_none()) {
            let style = ProgressStyle::with_template("{bar:20} {msg}   {elapsed}");
            bar.set_style(style.expect("the template is valid"));
            bar.set_length(total);
        }
        bar.set_message(changes::amount(&progress));
        bar.set_position(progress.records);
    };
    let digest = new.digest.to_string();
    let mut change = None;
    if !trial.time.is_zero() {
        let tried = client.try_engine(&digest, on_progress).await;
        bar.finish_and_clear();
        change = Some(explained(client, new, tried).await?);
        trial.run(client).await?;
    }
    let upgraded = client.upgrade(&digest, change, on_progress).await;
    bar.finish_and_clear();
    let upgraded = explained(client, new, upgraded).await?;
    let status = settle(client, &upgraded).await;
    // The new engine may have failed already.
    let changes = client.engine_changes().await.unwrap_or_default();
    if let Some(EngineChange { from, ended: Some(ended), .. }) = changes.last()
        && !ended.keeps_new
    {
        let message = format!("the cluster has returned to {}: {}", from.engine.title(), ended.reason);
        return Err(CliError::new(Code::EngineFailed, message).help("outboard engine history"));
    }
    Ok(Switch { upgraded, via: None, status })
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

/// An engine that `FILE|DIGEST|NAME` refers to.
enum Target {
    File(Component),
    Staged(EngineRecord),
}

/// Finds an engine: first among the embedded engines, then as a file, then among the staged engines
/// by digest or name.
fn find(text: &str, staged: &[EngineInfo]) -> Result<Target, CliError> {
    if let Some(component) = component::embedded(text) {
        return Ok(Target::File(component));
    }
    if Path::new(text).is_file() {
        return component::from_file(Path::new(text)).map(Target::File);
    }
    let names = EMBEDDED.into_iter().chain(staged.iter().map(|info| info.engine.name.as_str()));
    find_staged(text, staged)?.map(Target::Staged).ok_or_else(|| component::no_such_engine(text, names))
}

/// Finds an engine of the cluster by its digest, name or title. Returns `None` for an unknown name.
pub(super) fn find_staged(text: &str, staged: &[EngineInfo]) -> Result<Option<EngineRecord>, CliError> {
    let is_digest = text.len() >= 4 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let fits = |info: &&EngineInfo| {
        let engine = &info.engine;
        (is_digest && Digest::starts_with(&engine.digest, text)) || engine.name == text || engine.title() == text
    };
    let found: Vec<&EngineInfo> = staged.iter().filter(fits).collect();
    match found.as_slice() {
        [one] => Ok(Some(one.engine.clone())),
        [] if is_digest => {
            Err(CliError::new(Code::EngineNotFound, format!("no engine has a digest that begins with {text}"))
                .help("outboard engine list"))
        }
        [] => Ok(None),
        several => {
            let titles: Vec<String> = several.iter().map(|info| engine_title(&info.engine)).collect();
            let message = format!("more than one engine matches {text}: {}", titles.join(", "));
            Err(CliError::new(Code::UnknownEngine, message).help("use the digest; see outboard engine list"))
        }
    }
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
        Switch { upgraded, via: Some(via), status: self.status }
    }

    pub(crate) fn text(&self) -> String {
        let Upgraded { from, to, index, pause_us } = &self.upgraded;
        let pause = units::short(Duration::from_micros(*pause_us));
        let path: Vec<String> =
            [Some(from), self.via.as_ref(), Some(to)].into_iter().flatten().map(EngineRecord::title).collect();
        format!("{} at index {index}   pause {pause}   {}", path.join(" -> "), self.state())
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
        json!({
            "$type": "upgraded",
            "from": json::engine(from),
            "via": self.via.as_ref().map(json::engine),
            "to": json::engine(to),
            "index": json::id(*index),
            "pause_us": pause_us,
            "state": state,
            "on": self.status.as_ref().map(|status| status::spread(status, to)),
        })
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
    use outboard_wire::command::Layout;

    fn engine(name: &str, version: &str, digest: u8) -> EngineRecord {
        EngineRecord {
            digest: Digest([digest; 32]),
            name: name.to_owned(),
            version: version.to_owned(),
            layout: Layout::new(name, 1),
            reads: vec![],
            converts: vec![],
            publishes: None,
            bytes: 1,
        }
    }

    fn staged() -> Vec<EngineInfo> {
        [("my-kv", "0.1.0", 0xaa), ("my-kv", "0.2.0", 0xbb), ("visits", "1.0.0", 0xcc)]
            .map(|(name, version, digest)| EngineInfo {
                engine: engine(name, version, digest),
                active: false,
                nodes: vec![],
            })
            .to_vec()
    }

    fn found(text: &str) -> Result<String, CliError> {
        find(text, &staged()).map(|target| match target {
            Target::File(component) => component.source,
            Target::Staged(engine) => engine.title(),
        })
    }

    #[test]
    fn an_engine_is_named_by_digest_name_or_title() {
        assert_eq!(found("BBBB").expect("staged"), "my-kv 0.2.0");
        assert_eq!(found("visits").expect("staged"), "visits 1.0.0");
        assert_eq!(found("my-kv 0.1.0").expect("staged"), "my-kv 0.1.0");
        assert_eq!(found("kv").expect("embedded"), "embedded");
    }

    #[test]
    fn a_name_that_matches_no_engine_or_several_is_rejected() {
        assert_eq!(found("dddd").expect_err("none").code, Code::EngineNotFound);
        assert_eq!(found("my-kv").expect_err("two").code, Code::UnknownEngine);
        assert_eq!(found("visist").expect_err("none").help.as_deref(), Some("did you mean visits?"));
    }

    #[test]
    fn the_line_of_a_switch() {
        let from = engine("kv-basic", "0.1.0", 1);
        let to = engine("kv", "0.1.0", 2);
        let switch =
            Switch { upgraded: Upgraded { from, to, index: 1_386_671, pause_us: 41 }, via: None, status: None };
        assert_eq!(switch.text(), "kv-basic 0.1.0 -> kv 0.1.0 at index 1386671   pause 41 µs   state not compared yet");
    }
}
