//! `status`: shows the health of the cluster, the state of each node, and whether the replicas have
//! diverged.

use crate::commands::engine::versions::Update;
use crate::commands::engine::{changes, opening};
use crate::commands::faults::Faults;
use crate::commands::housekeeping;
use crate::commands::leader::name_of;
use crate::commands::repairs::{self, Repairs, Repeated};
use crate::commands::time;
use crate::commands::{limits, mixed_versions};
use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::output::table::{Align, columns};
use crate::remote::session;
use crate::units;
use outboard_client::{Client, HousekeepingFault};
use outboard_wire::command::EngineRecord;
use outboard_wire::entry_limits::LimitsReport;
use outboard_wire::status::{
    ClusterStatus, DiskSpace, Divergence, DivergenceStage, LogTime, MemberStatus, NodeStatus, StateComparison,
};
use serde_json::{Value, json};
use std::time::Duration;

/// Maximum time to wait for further details if a member has a fault.
const SICK_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn run(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let status = client.status_with_reasons().await?;
    let details = Details::of(&client, &status).await;
    if out.format().is_json() {
        out.document(&document(&status, &details))?;
    } else {
        text(&status, &details).iter().try_for_each(|line| out.line(line))?;
    }
    out.flush()?;
    exit_status(&status, &details)
}

/// What `status` shows besides the status of the nodes. It takes further requests.
#[derive(Default)]
pub(crate) struct Details {
    faults: Faults,
    housekeeping: Option<Vec<HousekeepingFault>>,
    time: Option<LogTime>,
    /// That the engine cannot open its tables.
    unopened: Option<String>,
    repairs: Repairs,
    limits: Option<LimitsReport>,
}

impl Details {
    pub(crate) async fn of(client: &Client, status: &ClusterStatus) -> Details {
        let faults = Faults::of(client).await;
        let details = Details::besides_faults(client, status);
        // A sick node redirects these requests, and a client may be unable to follow.
        let patience = if faults.is_empty() { Duration::MAX } else { SICK_TIMEOUT };
        Details { faults, ..tokio::time::timeout(patience, details).await.unwrap_or_default() }
    }

    async fn besides_faults(client: &Client, status: &ClusterStatus) -> Details {
        let (housekeeping, time, unopened, repairs, limits) = tokio::join!(
            housekeeping::of(client, status),
            time::of(client, status),
            opening::alarm(client, status),
            Repairs::of(client, status),
            limits::of(client, status)
        );
        Details { faults: Faults::default(), housekeeping, time, unopened, repairs, limits }
    }

    /// The findings that leave a cluster healthy.
    fn warnings(&self, status: &ClusterStatus) -> impl Iterator<Item = String> {
        let housekeeping = self.housekeeping.iter().flatten().map(housekeeping::warning);
        warnings(status).into_iter().chain(housekeeping).chain(self.limits.iter().flat_map(limits::warnings))
    }

    fn repeated_repairs<'a>(&'a self, status: &'a ClusterStatus) -> Option<Repeated<'a>> {
        self.repairs.repeated(status, engine(status)?)
    }

    /// The findings that make a cluster unhealthy and that the status of its nodes lacks.
    fn alarms(&self, status: &ClusterStatus) -> Vec<String> {
        let repairs = self.repeated_repairs(status).map(|repeated| repeated.warning());
        self.faults.alarms(status).chain(self.unopened.clone()).chain(time::warning(self.time)).chain(repairs).collect()
    }

    /// The health of a cluster with these details.
    fn health(&self, status: &ClusterStatus) -> Health {
        let health = Health::of(status);
        if health == Health::Healthy && !self.alarms(status).is_empty() { Health::Degraded } else { health }
    }
}

/// The health of the cluster.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Health {
    Healthy,
    /// The cluster serves requests, but a node does not respond, lacks its engine, or is restoring
    /// data that its disk has lost; or a disk is so full that the cluster refuses writes that add
    /// data; or the log's time is ahead of the voters' clocks; or nodes diverge again and again; or
    /// the engine cannot open its tables; or a member has a sick disk or does not keep up.
    Degraded,
    /// There is no leader, so the cluster does not accept writes.
    NoLeader,
    /// Two nodes have different states.
    Diverged,
}

impl Health {
    pub(crate) fn of(status: &ClusterStatus) -> Health {
        let answered: Vec<_> = status.members.iter().filter_map(|member| member.status.as_ref()).collect();
        let is_wrong = |node: &&NodeStatus| {
            let stage = node.diverged.as_ref().map(|found| found.stage);
            matches!(stage, Some(DivergenceStage::Undecided | DivergenceStage::Isolated))
        };
        let differs = matches!(status.comparison(), StateComparison::Differs(_)) || answered.iter().any(is_wrong);
        let is_well = |node: &&NodeStatus| {
            let has_all = node.missing_engine.is_none() && !node.suspended && node.damage.is_none();
            has_all && node.full_disks.is_empty()
        };
        let all_well = answered.len() == status.members.len() && answered.iter().all(is_well);
        match (differs, status.leader().is_some(), all_well) {
            (true, _, _) => Health::Diverged,
            (false, false, _) => Health::NoLeader,
            (false, true, false) => Health::Degraded,
            (false, true, true) => Health::Healthy,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Health::Healthy => "healthy",
            Health::Degraded => "degraded",
            Health::NoLeader => "no leader",
            Health::Diverged => "DIVERGED",
        }
    }
}

/// Returns an error that determines the exit code, unless the cluster is healthy.
fn exit_status(status: &ClusterStatus, details: &Details) -> Result<(), CliError> {
    let missing: Vec<&str> =
        status.members.iter().filter(|member| member.status.is_none()).map(|member| member.name.as_str()).collect();
    let unhealthy = |what: Vec<String>| {
        let all: Vec<String> = what.into_iter().chain(details.alarms(status)).collect();
        let help = details.repeated_repairs(status).map(|_| "outboard explain OB8002".to_owned());
        Err(CliError { help, ..CliError::new(Code::Unhealthy, all.join("; ")) })
    };
    match details.health(status) {
        Health::Healthy => Ok(()),
        Health::Diverged => {
            let found = problems(status, &details.repairs);
            let what = if found.is_empty() { comparison(status) } else { found.join("; ") };
            let repeated = details.repeated_repairs(status).map(|repeated| repeated.warning());
            let what = [Some(what), repeated, mixed_versions::note(status)].into_iter().flatten();
            let what = what.collect::<Vec<_>>().join("; ");
            Err(CliError::new(Code::Diverged, format!("the replicas have diverged: {what}"))
                .help("outboard explain OB8002"))
        }
        Health::NoLeader => Err(CliError::new(Code::Unhealthy, "there is no leader")),
        Health::Degraded if missing.is_empty() => unhealthy(problems(status, &details.repairs)),
        Health::Degraded => unhealthy(vec![format!("no response from {}", missing.join(", "))]).map_err(|error| {
            let replace = || format!("start the node; if it is lost for good: outboard member replace {}", missing[0]);
            CliError { help: error.help.or_else(|| Some(replace())), ..error }
        }),
    }
}

/// Returns the output of `status` as lines of text.
pub(crate) fn text(status: &ClusterStatus, details: &Details) -> Vec<String> {
    let voters = status.members.iter().filter(|member| member.voter).count();
    let mut lines = vec![format!(
        "cluster {}   {}   {voters} {}   term {}   commit {}   format {}",
        status.cluster,
        details.health(status).name(),
        if voters == 1 { "voter" } else { "voters" },
        term(status),
        commit(status),
        format_level(status),
    )];
    lines.push(match engine(status) {
        Some(engine) => format!(
            "engine  {}  {}  on {}   {}",
            engine.title(),
            engine.digest.short(),
            spread(status, engine),
            comparison(status)
        ),
        None => "engine  none yet".to_owned(),
    });
    if let Some(change) = engine_change(status) {
        let progress = changes::progress(status).filter(|progress| !progress.is_complete);
        let amount = progress.map(|progress| format!("; converted {}", changes::amount(&progress)));
        lines.push(format!("change  {change}{}", amount.unwrap_or_default()));
    }
    lines.extend(Update::of(status).map(|update| update.text()));
    lines.extend(problems(status, &details.repairs));
    lines.extend(details.alarms(status));
    lines.extend(details.repeated_repairs(status).map(|_| repairs::ADVICE.to_owned()));
    lines.extend(details.warnings(status));
    lines.extend(table(status));
    lines
}

/// The change of the engine that is in progress or has just failed, as the node with the latest
/// state reports it.
fn engine_change(status: &ClusterStatus) -> Option<&str> {
    let nodes = status.members.iter().filter_map(|member| member.status.as_ref());
    nodes.max_by_key(|node| node.applied)?.engine_change.as_deref()
}

/// Describes the problems that the nodes report.
fn problems(status: &ClusterStatus, repairs: &Repairs) -> Vec<String> {
    let mut lines = Vec::from_iter(refused_writes(status));
    for member in &status.members {
        let (name, Some(node)) = (&member.name, &member.status) else { continue };
        if let Some(digest) = &node.missing_engine {
            lines.push(format!("{name} cannot apply entries: it is still fetching engine {digest}"));
        }
        if let Some(found) = &node.diverged {
            lines.push(divergence(name, &name_of(status, found.with), found, repairs.cause(member.node, found)));
        } else if node.suspended {
            lines.push(format!("{name} lost data; its acknowledgements do not count until peers restore it"));
        }
        if let Some(damage) = &node.damage {
            lines.push(format!("{name} is repairing its data: {damage}"));
        }
    }
    lines
}

/// Describes the disks that are so full that the cluster refuses writes. Uses the information of
/// the node that has applied the most entries.
fn refused_writes(status: &ClusterStatus) -> Option<String> {
    let nodes = status.members.iter().filter_map(|member| member.status.as_ref());
    let full = nodes.max_by_key(|node| node.applied).map(|node| &node.full_disks).filter(|full| !full.is_empty())?;
    let names = full.iter().map(|node| name_of(status, *node)).collect::<Vec<_>>().join(", ");
    Some(format!(
        "the disk of {names} is almost full, so writes that add data are refused; delete data or free up disk space"
    ))
}

/// Warns about disks that will soon be full.
fn low_disks(status: &ClusterStatus) -> Vec<String> {
    let disk = |member: &MemberStatus| member.status.as_ref().and_then(|node| node.disk).filter(DiskSpace::is_low);
    let line = |member: &MemberStatus| {
        let DiskSpace { free, reserve, .. } = disk(member)?;
        let name = &member.name;
        let free = units::size(free);
        let reserve = units::size(reserve);
        Some(format!("{name} has {free} of free disk space; below {reserve}, its disk counts as full"))
    };
    status.members.iter().filter_map(line).collect()
}

fn divergence(name: &str, with: &str, found: &Divergence, cause: Option<String>) -> String {
    let first = found.first_entry() + &cause.map(|cause| format!(", {cause}")).unwrap_or_default();
    let engine = &found.engine;
    match found.stage {
        DivergenceStage::Undecided => format!(
            "{name} and {with} have diverged since {first} (engine {engine}), and no majority agrees on a state; \
             see outboard explain OB8002"
        ),
        DivergenceStage::Isolated => {
            format!("{name} has diverged from the majority since {first} (engine {engine}); it will discard its tables")
        }
        DivergenceStage::Restoring => {
            format!("{name} diverged from the majority at {first} (engine {engine}); it is waiting for a snapshot")
        }
        DivergenceStage::Restored => {
            format!("{name} diverged from the majority at {first} (engine {engine}); a snapshot has repaired it")
        }
    }
}

/// Returns the warnings, which do not affect the health of the cluster.
fn warnings(status: &ClusterStatus) -> Vec<String> {
    let wrong = status.members.iter().filter(|member| member.has_wrong_clock());
    let text = |member: &MemberStatus| {
        let off = units::signed(member.clock_ahead_ms.unwrap_or(0));
        format!("the clock of {} is off by {off}: check its time synchronization", member.name)
    };
    wrong.map(text).chain(low_disks(status)).chain(mixed_versions::note(status)).collect()
}

fn table(status: &ClusterStatus) -> Vec<String> {
    let head = ["NODE", "ROLE", "ADDRESS", "RTT", "APPLIED", "LAG", "DISK", "FREE", "CLOCK", "VERSION", "UP"]
        .map(str::to_owned)
        .to_vec();
    let rows = status.members.iter().map(|member| row(member, commit(status)));
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(rows).collect();
    use Align::{Left, Right};
    columns(&[Left, Left, Left, Left, Right, Right, Right, Right, Right, Left, Left], &rows)
}

fn row(member: &MemberStatus, commit: u64) -> Vec<String> {
    let rtt = member.rtt_us.map_or_else(|| "-".to_owned(), |us| units::short(Duration::from_micros(us)));
    let clock = member.clock_ahead_ms.map_or_else(|| "-".to_owned(), units::signed);
    let name = member.name.clone();
    let address = member.address.clone();
    match &member.status {
        Some(node) => {
            let lag = commit.saturating_sub(node.applied).to_string();
            let disk = units::size(node.disk_bytes);
            let free = node.disk.map_or_else(|| "-".to_owned(), |disk| units::size(disk.free));
            let role = node.role.clone();
            let up = units::age(node.uptime_ms);
            vec![name, role, address, rtt, node.applied.to_string(), lag, disk, free, clock, node.version.clone(), up]
        }
        None => {
            let dash = || "-".to_owned();
            vec![name, "no response".to_owned(), address, rtt, dash(), dash(), dash(), dash(), clock, dash(), dash()]
        }
    }
}

/// Returns the engine of the leader or, if there is no leader, of any node.
pub(crate) fn engine(status: &ClusterStatus) -> Option<&EngineRecord> {
    let leader = status.leader().and_then(|leader| leader.status.as_ref());
    let anyone = status.members.iter().filter_map(|member| member.status.as_ref());
    leader.into_iter().chain(anyone).find_map(|node| node.engine.as_ref())
}

/// Returns on how many nodes an engine runs, such as `3/3`.
pub(crate) fn spread(status: &ClusterStatus, engine: &EngineRecord) -> String {
    let runs = |member: &&MemberStatus| {
        member.status.as_ref().and_then(|node| node.engine.as_ref()).is_some_and(|own| own.digest == engine.digest)
    };
    format!("{}/{}", status.members.iter().filter(runs).count(), status.members.len())
}

/// Describes the result of comparing the state hashes of the nodes.
pub(crate) fn comparison(status: &ClusterStatus) -> String {
    match status.comparison() {
        StateComparison::Equal(index) => format!("state equal at {index}"),
        StateComparison::Differs(index) => format!("state differs at {index}"),
        StateComparison::NoCommonIndex => "state not compared yet".to_owned(),
    }
}

fn term(status: &ClusterStatus) -> u64 {
    status.members.iter().filter_map(|member| member.status.as_ref()).map(|node| node.term).max().unwrap_or(0)
}

fn commit(status: &ClusterStatus) -> u64 {
    status.members.iter().filter_map(|member| member.status.as_ref()).map(|node| node.commit).max().unwrap_or(0)
}

/// Returns the storage format level of the cluster, according to the node that has applied the most
/// entries.
pub(crate) fn format_level(status: &ClusterStatus) -> u8 {
    let nodes = status.members.iter().filter_map(|member| member.status.as_ref());
    nodes.max_by_key(|node| node.applied).map_or(0, |node| node.format_level)
}

/// Returns the output of `status` as a JSON document.
pub(crate) fn document(status: &ClusterStatus, details: &Details) -> Value {
    let (state, index) = match (Health::of(status), status.comparison()) {
        (_, StateComparison::Differs(index)) => ("differs", Some(index)),
        (Health::Diverged, StateComparison::Equal(_) | StateComparison::NoCommonIndex) => ("differs", None),
        (Health::Healthy | Health::Degraded | Health::NoLeader, StateComparison::Equal(index)) => {
            ("equal", Some(index))
        }
        (Health::Healthy | Health::Degraded | Health::NoLeader, StateComparison::NoCommonIndex) => {
            ("not_compared", None)
        }
    };
    json!({
        "$type": "cluster_status",
        "cluster": status.cluster,
        "health": details.health(status).name().to_lowercase().replace(' ', "_"),
        "term": json::id(term(status)),
        "commit": json::id(commit(status)),
        "format_level": format_level(status),
        "leader": status.leader().map(|leader| &leader.name),
        "engine": engine(status).map(json::engine),
        "engine_change": engine_change(status),
        "engine_update": Update::of(status).map(|update| update.document()),
        "conversion": changes::progress(status).as_ref().map(changes::conversion),
        "state": { "comparison": state, "index": index.map(json::id) },
        "refuses_writes_that_add_data": refused_writes(status).is_some(),
        "housekeeping_faults": details.housekeeping.as_deref().map(housekeeping::document),
        "log_time_ahead_ms": details.time.map(|time| time.ahead_ms()),
        "repeated_repairs": details.repeated_repairs(status).map(|repeated| repeated.document()),
        "warnings": details.alarms(status).into_iter().chain(details.warnings(status)).collect::<Vec<_>>(),
        "limits": details.limits.as_ref().map(|report| limits::document(report)["limits"].take()),
        "nodes": status.members.iter().map(|member| node(member, details)).collect::<Vec<_>>(),
    })
}

fn node(member: &MemberStatus, details: &Details) -> Value {
    let status = member.status.as_ref().map(|node| {
        json!({
            "role": node.role,
            "term": json::id(node.term),
            "commit": json::id(node.commit),
            "applied": json::id(node.applied),
            "applied_durable": json::id(node.applied_durable),
            "log_first": json::id(node.log_first),
            "log_last": json::id(node.log_last),
            "disk_bytes": node.disk_bytes,
            "disk_free_bytes": node.disk.map(|disk| disk.free),
            "disk_total_bytes": node.disk.map(|disk| disk.total),
            "disk_reserve_bytes": node.disk.map(|disk| disk.reserve),
            "version": node.version,
            "uptime_ms": node.uptime_ms,
            "engine": node.engine.as_ref().map(json::engine),
            "engine_since": json::id(node.engine_since),
            "stalled_for": node.missing_engine,
            "durability": node.durability,
            "refused": node.refused,
            "suspended": node.suspended,
            "damage": node.damage,
            "diverged": node.diverged.as_ref().map(diverged),
            "repairs": details.repairs.document(member.node),
        })
    });
    json!({
        "node": json::id(member.node),
        "name": member.name,
        "address": member.address,
        "voter": member.voter,
        "rtt_us": member.rtt_us,
        "clock_ahead_ms": member.clock_ahead_ms,
        "catch_up": details.faults.catch_up(member.node),
        "faults": details.faults.document(member.node),
        "status": status,
    })
}

fn diverged(found: &Divergence) -> Value {
    let stage = match found.stage {
        DivergenceStage::Undecided => "undecided",
        DivergenceStage::Isolated => "isolated",
        DivergenceStage::Restoring => "restoring",
        DivergenceStage::Restored => "restored",
    };
    json!({
        "stage": stage,
        "with": json::id(found.with),
        "equal_at": json::id(found.equal_at),
        "differs_at": json::id(found.differs_at),
        "engine": found.engine,
    })
}

#[cfg(test)]
#[path = "status_tests.rs"]
pub(crate) mod tests;
