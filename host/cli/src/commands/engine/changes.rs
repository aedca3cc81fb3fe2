//! `engine status`, `history`, `abort`, `finalize` and `remove`: changes of the engine
//! after they have begun.

use super::checks;
use super::names::Names;
use super::target::find_staged;
use super::versions::Update;
use crate::commands::status;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::json;
use crate::remote::session;
use crate::units;
use outboard_client::{Client, ClientError};
use outboard_wire::client::Upgraded;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{ConversionChecks, LossKind, NAMED_LOSS_LEVEL};
use outboard_wire::engine_change::{ChangeEnd, ConversionProgress, EngineChange};
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The reason of a change's end that an operator has requested.
pub(crate) const BY_OPERATOR: &str = "requested by an operator";

/// Shows the change that is in progress or, if there is none, the last one.
pub(crate) async fn status(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let changes = client.engine_changes().await?;
    let status = client.status().await?;
    let update = Update::of(&status);
    let progress = match changes.last() {
        Some(change) if !change.is_copied() => progress(&status).filter(|now| now.change == change.id),
        Some(_) | None => None,
    };
    let checks = match changes.last() {
        Some(change) => checks::of(&client, change.id).await?,
        None => None,
    };
    let names = match &checks {
        Some(checks) => Names::of_change(&client, checks.change).await?,
        None => Default::default(),
    };
    if out.format().is_json() {
        let mut change = changes.last().map(document);
        if let Some(change) = &mut change {
            change["checks"] = checks.as_ref().map(|checks| checks::document(checks, &names)).into();
        }
        if let (Some(change), Some(progress)) = (&mut change, progress) {
            change["conversion"] = conversion(&progress);
        }
        let update = update.map(|update| update.document());
        return out.document(&json!({ "$type": "engine_change", "change": change, "engine_update": update }));
    }
    match changes.last() {
        Some(change) => lines(change, progress, checks.as_ref(), &names).iter().try_for_each(|line| out.line(line)),
        None => out.line("the cluster has never changed its engine"),
    }?;
    update.map_or(Ok(()), |update| out.line(update.text()))
}

/// The progress of the conversion, as the node with the latest state reports it.
pub(crate) fn progress(status: &ClusterStatus) -> Option<ConversionProgress> {
    let nodes = status.members.iter().filter_map(|member| member.status.as_ref());
    nodes.max_by_key(|node| node.applied)?.conversion
}

/// How much has been converted.
pub(crate) fn amount(progress: &ConversionProgress) -> String {
    let records = units::thousands(progress.records);
    match (progress.total, progress.percent()) {
        (Some(total), Some(percent)) if !progress.is_complete => {
            format!("{records} of about {} records, {percent} %", units::thousands(total.max(progress.records)))
        }
        _ => format!("{records} records"),
    }
}

pub(crate) fn conversion(progress: &ConversionProgress) -> Value {
    json!({
        "converted_records": progress.records,
        "records_estimate": progress.total,
        "percent": progress.percent(),
    })
}

/// Lists all changes that the cluster remembers.
pub(crate) async fn history(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let changes = session::connect(global).await?.engine_changes().await?;
    if out.format().is_json() {
        let changes: Vec<Value> = changes.iter().map(document).collect();
        return out.document(&json!({ "$type": "engine_changes", "changes": changes }));
    }
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
    changes.iter().try_for_each(|change| {
        let age = units::age(now_ms.saturating_sub(change.began_ms));
        out.line(format!("{age} ago   {}   {}", sides(change), state(change)))
    })
}

/// Cancels the change that is in progress, unless the cluster has switched already.
pub(crate) async fn abort(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let changes = client.engine_changes().await?;
    if let Some(change) = changes.last().filter(|change| change.ended.is_none() && change.switched.is_some()) {
        let message = format!("the cluster has already switched to {}", change.to.engine.title());
        return Err(CliError::new(Code::UpgradeRefused, message).help(way_back(change)));
    }
    show_end(cancel(&client, None, BY_OPERATOR).await.map_err(not_ended)?.as_ref(), false, out)
}

/// Cancels a change, or else the current one. If the cluster has switched, it returns to the old
/// engine unless that would lose anything.
pub(super) async fn cancel(
    client: &Client,
    change: Option<u64>,
    reason: &str,
) -> Result<Option<Upgraded>, ClientError> {
    match names_every_loss(client).await? {
        true => client.roll_back(change.unwrap_or(0), &[], reason).await,
        false => client.end_engine_change(false, reason).await,
    }
}

/// Whether the cluster also knows which fields and timers a return would lose.
pub(super) async fn names_every_loss(client: &Client) -> Result<bool, ClientError> {
    Ok(status::format_level(&client.status().await?) >= NAMED_LOSS_LEVEL)
}

/// Keeps the new engine for good.
pub(crate) async fn finalize(global: &Global, out: &mut Output) -> Result<(), CliError> {
    session::connect(global).await?.end_engine_change(true, BY_OPERATOR).await.map_err(not_ended)?;
    show_end(None, true, out)
}

pub(super) fn not_ended(error: ClientError) -> CliError {
    CliError::from(error).help("outboard engine history")
}

pub(super) fn show_end(switched: Option<&Upgraded>, keeps_new: bool, out: &mut Output) -> Result<(), CliError> {
    if out.format().is_json() {
        return out.document(&end_document(switched.map(|switched| [&switched.from, &switched.to]), keeps_new));
    }
    out.line(ended(switched, keeps_new))
}

/// `switch` has the engines before and after the end, if they differ.
pub(super) fn end_document(switch: Option<[&EngineRecord; 2]>, keeps_new: bool) -> Value {
    let [from, to] = [0, 1].map(|side| switch.map(|engines| json::engine(engines[side])));
    json!({ "$type": "engine_change_ended", "keeps_new": keeps_new, "from": from, "to": to })
}

/// How a change has ended.
pub(crate) fn ended(switched: Option<&Upgraded>, keeps_new: bool) -> String {
    match switched {
        Some(Upgraded { from, to, index, pause_us }) => {
            format!("{} -> {} at index {index}{}", from.title(), to.title(), pause(*pause_us))
        }
        None if keeps_new => "the cluster keeps the new engine".to_owned(),
        None => "the change was cancelled; the old engine keeps running".to_owned(),
    }
}

/// The pause of a switch, as the end of a line. It is unknown if the leader was lost.
pub(super) fn pause(pause_us: u64) -> String {
    if pause_us == 0 { String::new() } else { format!("   pause {}", units::short(Duration::from_micros(pause_us))) }
}

/// Removes an engine from the cluster.
pub(crate) async fn remove(global: &Global, target: &str, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let Some(engine) = find_staged(target, &client.engines().await?)? else {
        let message = format!("the cluster has no engine named {target}");
        return Err(CliError::new(Code::EngineNotFound, message).help("outboard engine list"));
    };
    let digest = engine.digest.to_string();
    client.remove_engine(&digest).await?;
    hint!("removed; the nodes delete its file at a later start");
    if out.format().is_json() { out.document(&json!({ "$type": "engine_removed", "digest": digest })) } else { Ok(()) }
}

/// How the cluster can return to the old engine, if it can. Shown after an upgrade.
pub(crate) fn way_back(change: &EngineChange) -> String {
    let old = change.from.engine.title();
    match &change.no_way_back {
        None => format!("for ten minutes, `outboard engine rollback` returns to {old}"),
        Some(reason) => format!("the cluster cannot return to {old}: {reason}"),
    }
}

fn lines(
    change: &EngineChange,
    progress: Option<ConversionProgress>,
    checks: Option<&ConversionChecks>,
    [old, new]: &[Names; 2],
) -> Vec<String> {
    let mut lines = vec![sides(change)];
    if change.copy.is_some() {
        lines.push(format!("  converted   {}", amount(&progress.unwrap_or_else(|| change.progress(None)))));
    }
    if let Some((census, checks)) =
        checks.filter(|_| !change.shares_tables()).and_then(|checks| Some((checks.census.as_ref()?, checks)))
    {
        lines.push(format!("  checked     {}", checks::summary(census, &checks.switch, old)));
    }
    if let Some(switched) = &change.switched {
        lines.push(format!("  switched    at index {}", switched.index));
    }
    let is_waiting = change.switched.is_none() && change.ended.is_none();
    lines.push(match checks.and_then(|checks| new.0.refusal(&checks.rollback)).filter(|_| change.is_reversible()) {
        Some(losses) => format!("  a return to {} would lose data: {losses}", change.from.engine.title()),
        None if checks.is_some_and(|checks| checks.census.is_none()) && change.is_copied() && is_waiting => {
            "  checking the converted records; clients keep using the old engine".to_owned()
        }
        None => format!("  {}", state(change)),
    });
    if let Some(checks) = checks.filter(|checks| change.is_reversible() && !checks.rollback.tables.is_empty()) {
        lines.push(
            "  if a command fails, the cluster does not return by itself, because that would lose data".to_owned(),
        );
        let intended = new.describe(&checks.rollback, |loss, _| loss.kind == LossKind::Unexplained);
        lines.extend(intended.iter().map(|text| format!("  at a return, {text}")));
    }
    lines
}

fn sides(change: &EngineChange) -> String {
    let side = |engine: &EngineRecord| format!("{} ({})", engine.title(), engine.layout);
    format!("{} -> {}", side(&change.from.engine), side(&change.to.engine))
}

/// The state of a change, as a sentence.
fn state(change: &EngineChange) -> String {
    match &change.ended {
        Some(ChangeEnd { keeps_new: true, reason, .. }) => format!("completed: {reason}"),
        Some(ChangeEnd { keeps_new: false, reason, .. }) if change.switched.is_some() => {
            format!("returned to {}: {reason}", change.from.engine.title())
        }
        Some(ChangeEnd { reason, .. }) => format!("cancelled: {reason}"),
        None if change.switched.is_some() => way_back(change),
        None if change.is_copied() => {
            let new = &change.to.engine;
            format!("ready; to switch, run `outboard engine upgrade {}`", new.digest.short())
        }
        None => "converting the tables; clients keep using the old engine".to_owned(),
    }
}

fn document(change: &EngineChange) -> Value {
    let moment = |index: u64, time_ms: u64| json!({ "index": json::id(index), "time_ms": time_ms });
    json!({
        "from": json::engine(&change.from.engine),
        "to": json::engine(&change.to.engine),
        "began": moment(change.id, change.began_ms),
        "converted_records": change.copy.as_ref().map(|copy| copy.records),
        "is_converted": change.is_copied(),
        "switched": change.switched.map(|switched| moment(switched.index, switched.time_ms)),
        "no_way_back": change.no_way_back,
        "ended": change.ended.as_ref().map(|ended| json!({
            "at": moment(ended.at.index, ended.at.time_ms),
            "keeps_new": ended.keeps_new,
            "reason": ended.reason,
        })),
    })
}
