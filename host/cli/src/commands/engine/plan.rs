//! `engine upgrade --dry-run`: what an upgrade would do.

use super::removed::CommandChanges;
use super::tables::TableChanges;
use super::target::{Target, find};
use super::upgrade::{ONLY_STRINGS, Options, heading, step};
use super::{detour, inspect};
use crate::error::{CliError, Code};
use crate::hint::{self, hint};
use crate::output::Output;
use crate::output::json;
use crate::units;
use outboard_client::Client;
use outboard_wire::bulk::Readiness;
use outboard_wire::client::{AdminRequest, RequestBody};
use outboard_wire::command::{Conversion, EngineRecord, Layout};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::report::{NodeReport, ReportRequest};
use outboard_wire::status::ClusterStatus;
use serde_json::json;
use std::collections::BTreeSet;

/// Prints what an upgrade would do, or returns the reason for which the cluster would refuse it.
pub(super) async fn run(client: &Client, target: &str, options: &Options, out: &mut Output) -> Result<(), CliError> {
    let request = AdminRequest::EngineUpgrade { digest: String::new(), change: None, switches: true };
    client.check_permission(RequestBody::Admin(request)).await?;
    super::removed::await_replay(client).await?;
    let engines = client.engines().await?;
    let node_reports = client.reports(ReportRequest::default()).await?;
    let (commands, new, unstaged) = match find(target, &engines)? {
        Target::File(_) => {
            let engine = inspect::admit(target)?;
            let inspection = engine.inspection();
            let names: Vec<String> = inspection.commands.into_iter().map(|(name, ..)| name).collect();
            (CommandChanges::of(&node_reports, &names), inspection.record, Some(engine))
        }
        Target::Staged(engine) => (CommandChanges::of_staged(client, &engine).await?, engine, None),
    };
    let refused = |reason: String| {
        CliError::new(Code::UpgradeRefused, format!("the upgrade would be refused: {reason}")).help("outboard status")
    };
    let active = engines.iter().find(|info| info.active);
    let old = &active.ok_or_else(|| refused("the cluster has no engine yet".to_owned()))?.engine;
    let older = super::versions::compare(old, &new);
    let changes = client.engine_changes().await?;
    // The tables can still have records in the layouts of earlier engines.
    let last_switch = changes.iter().rfind(|change| change.switched.is_some());
    let sides = last_switch.into_iter().flat_map(|change| [&change.from, &change.to]);
    let layouts = sides.filter(|side| side.engine.digest == old.digest).flat_map(|side| &side.layouts);
    let layouts = layouts.chain([&old.layout]).cloned().collect();
    let via = detour::is_needed(old, &new).then(|| inspect::inspect(detour::VIA)).transpose()?.map(|via| via.record);
    let last = match &via {
        Some(via) => effect(via, &new, &[via.layout.clone()].into()),
        None => effect(old, &new, &layouts),
    };
    let mut last = last.map_err(|reason| refused(reason).help("outboard engine list"))?;
    let tables = TableChanges::of(client, (&new, unstaged.as_ref()), &options.allow_loss).await?;
    tables.check(options.strict).map_err(|error| error.with_context("the upgrade would be refused"))?;
    let warnings = [tables.doubts(), tables.unchecked()].concat();
    warnings.iter().for_each(|warning| hint::say(&format!("WARNING: {warning}")));
    last.converts |= tables.is_automatic();
    let converts = last.converts || via.is_some();
    let effect = match &via {
        Some(via) => format!("the tables would be converted for {}; from there, {}", via.title(), last.text()),
        None if tables.is_only_extension() => format!("{}; those of the base stay in place", last.text()),
        None => last.text().to_owned(),
    };
    let current = changes.iter().find(|change| change.ended.is_none() && change.switched.is_none());
    if let Some(other) = current.filter(|change| change.to.engine.digest != via.as_ref().unwrap_or(&new).digest) {
        let reason = format!("a change to {} is in progress", other.to.engine.title());
        return Err(refused(reason).help("outboard engine status"));
    }
    let reports = engines.iter().find(|info| info.engine.digest == new.digest).map_or(&[][..], |info| &info.nodes);
    let status = client.status().await?;
    check_voters(&status, reports, converts && !current.is_some_and(EngineChange::is_copied)).map_err(refused)?;
    if detour::keeps_only_strings(old, &new) {
        hint!("{ONLY_STRINGS}; a dry run does not check that");
    }
    // The size of an extension's tables is not known.
    let disk = Disk::of(&status, &node_reports, converts).filter(|_| !tables.is_only_extension());
    let before = via.as_ref().unwrap_or(old).title();
    let way_back = match last.has_way_back {
        true => format!("for ten minutes, `outboard engine rollback` would return to {before}"),
        false => format!("none: the records could not be converted for {before}"),
    };
    let mut lines =
        vec![format!("{}   {effect}", heading([Some(old), via.as_ref(), Some(&new)].into_iter().flatten()))];
    lines.extend(commands.as_ref().map(|commands| step("commands", &commands.text(true))));
    lines.extend(tables.lines());
    lines.extend(disk.as_ref().map(|disk| step("disk", &disk.text())));
    lines.push(step("way back", &way_back));
    let shadowed = commands.iter().flat_map(CommandChanges::warn);
    let document = json!({
        "$type": "upgraded",
        "from": json::engine(old),
        "via": via.as_ref().map(json::engine),
        "to": json::engine(&new),
        "plan": effect,
        "commands": commands.as_ref().map(CommandChanges::document),
        "disk": disk.map(|disk| json!({ "copy_bytes": disk.copy_bytes, "free_bytes": disk.free_bytes })),
        "tables": tables.document(),
        "warnings": older.iter().chain(&warnings).cloned().chain(shadowed).collect::<Vec<_>>(),
        "has_way_back": last.has_way_back,
    });
    let checked = commands.map_or(Ok(()), |commands| commands.check(&new, &options.allow_removed));
    // With JSON, an error is the only document.
    if checked.is_ok() || !out.format().is_json() {
        out.plan_lines(&lines, document)?;
        out.flush()?;
    }
    checked.map_err(|error| error.with_context("the upgrade would be refused"))
}

/// About as many bytes of the tables may be only in memory and in the log.
const UNWRITTEN_BYTES: u64 = 16 << 20;

/// The disk space for an upgrade, in bytes.
struct Disk {
    /// Estimated size of the converted tables: that of the present ones.
    copy_bytes: u64,
    /// The least space that a node has above its reserve, if that is known.
    free_bytes: Option<u64>,
}

impl Disk {
    fn of(status: &ClusterStatus, reports: &[NodeReport], converts: bool) -> Option<Disk> {
        let nodes = || status.members.iter().filter_map(|member| member.status.as_ref());
        let free_bytes = nodes().filter_map(|node| node.disk).map(|disk| disk.free.saturating_sub(disk.reserve)).min();
        // Earlier releases report only the size of the tables together with the log.
        let reported = reports.iter().map(|report| report.tables_bytes).max();
        let tables_bytes = reported.or(nodes().map(|node| node.disk_bytes).max())?;
        Some(Disk { copy_bytes: if converts { tables_bytes.max(UNWRITTEN_BYTES) } else { 0 }, free_bytes })
    }

    fn text(&self) -> String {
        if self.copy_bytes == 0 {
            return "needs no more space".to_owned();
        }
        let size = units::size(self.copy_bytes);
        let needed = format!("about {size} more on each node, and as much again on the leader during the check");
        match self.free_bytes {
            Some(free) if free < 2 * self.copy_bytes => {
                format!("{needed}; only {} are free, so the change may be cancelled", units::size(free))
            }
            Some(free) => format!("{needed}; {} are free", units::size(free)),
            None => needed,
        }
    }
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

/// What one change would do with the tables.
struct Effect {
    converts: bool,
    has_way_back: bool,
}

impl Effect {
    fn text(&self) -> &'static str {
        match (self.converts, self.has_way_back) {
            (false, true) => "both engines use the same tables",
            (true, true) => "the tables would be converted",
            (true, false) => "the tables would be converted; no rollback would be possible",
            (false, false) => "the new engine would take over the tables; no rollback would be possible",
        }
    }
}

/// `layouts` are those of which the tables may have records.
fn effect(old: &EngineRecord, new: &EngineRecord, layouts: &BTreeSet<Layout>) -> Result<Effect, String> {
    let left = Some(old.layout_for(layouts, new)).filter(|layout| *layout != old.published_layout());
    let old = &EngineRecord { layout: left.unwrap_or(&old.layout).clone(), ..old.clone() };
    match (layouts.iter().find(|layout| !new.can_use(layout)), old.can_use(&new.layout)) {
        _ if old.digest == new.digest => Err(format!("{} is already running", new.title())),
        (None, true) => Ok(Effect { converts: false, has_way_back: true }),
        (_, _) if converts(old, new) => Ok(Effect { converts: true, has_way_back: converts(new, old) }),
        (None, false) => Ok(Effect { converts: false, has_way_back: false }),
        (Some(layout), _) => Err(format!("{} can neither read nor convert the layout {layout}", new.title())),
    }
}
