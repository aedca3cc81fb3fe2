//! A change of the engine: its progress, its end, and what a rollback loses.

use super::{checks, engines, modules};
use crate::commands::decide::cluster;
use crate::commands::decide::names::Names;
use crate::commands::decide::rollback::{Price, way_back};
use crate::error::CliError;
use crate::hint::hint;
use crate::output::{Output, json};
use crate::units;
use outboard_wire::client::Upgraded;
use outboard_wire::command::EngineRecord;
use outboard_wire::conversion_check::{ConversionChecks, LossKind};
use outboard_wire::engine_change::{ChangeEnd, ConversionProgress, EngineChange};
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};
use std::time::Duration;

/// The output of `engine status`. The names are those of the old and of the new engine.
pub(crate) fn status(
    change: Option<&EngineChange>,
    status: &ClusterStatus,
    (checks, names): (Option<&ConversionChecks>, &[Names; 2]),
    out: &mut Output,
) -> Result<(), CliError> {
    let (mut text, mut shown) = (vec!["the cluster has never changed its engine".to_owned()], Value::Null);
    if let Some(change) = change {
        let progress = cluster::latest(status).and_then(|node| node.conversion);
        let progress = progress.filter(|now| now.change == change.id && !change.is_copied());
        (text, shown) = (lines(change, progress, checks, names), document(change));
        shown["checks"] = checks.map(|checks| checks::document(checks, names)).into();
        if let Some(progress) = progress {
            shown["conversion"] = conversion(progress);
        }
    }
    let (offer, update) = engines::update(status).unzip();
    out.report(text.iter().chain(&offer), json!({ "$type": "engine_change", "change": shown, "engine_update": update }))
}

pub(crate) fn history(changes: &[EngineChange], now_ms: u64, out: &mut Output) -> Result<(), CliError> {
    let lines = changes.iter().map(|change| {
        let age = units::age(now_ms.saturating_sub(change.began_ms));
        format!("{age} ago   {}   {}", heading([&change.from.engine, &change.to.engine]), state(change))
    });
    out.report(lines, json!({ "$type": "engine_changes", "changes": Value::from_iter(changes.iter().map(document)) }))
}

/// How much has been converted.
pub(super) fn amount(progress: &ConversionProgress) -> String {
    let records = units::thousands(progress.records);
    match (progress.total, progress.percent()) {
        (Some(total), Some(percent)) if !progress.is_complete => {
            format!("{records} of about {} records, {percent} %", units::thousands(total.max(progress.records)))
        }
        _ => format!("{records} records"),
    }
}

pub(super) fn conversion(progress: ConversionProgress) -> Value {
    json!({ "converted_records": progress.records, "records_estimate": progress.total, "percent": progress.percent() })
}

/// A line below a heading.
pub(super) fn step(word: &str, text: &str) -> String {
    format!("  {word:<10} {text}")
}

/// The end of a change after which the old engine runs.
pub(crate) fn returned(switch: Option<&Upgraded>, price: Option<&Price>, out: &mut Output) -> Result<(), CliError> {
    if let Some(text) = price.and_then(|price| modules::text(price.modules.as_deref())) {
        hint!("{}", step("modules", &text));
    }
    out.report([return_text(switch)], end_document(switch.map(|it| [&it.from, &it.to]), false, price))
}

pub(crate) fn return_text(switch: Option<&Upgraded>) -> String {
    switch.map_or("the change was cancelled; the old engine keeps running".to_owned(), |it| switch_text(it, None))
}

pub(crate) fn planned_return(change: &EngineChange, price: &Price, out: &mut Output) -> Result<(), CliError> {
    let mut lines = vec![match change.switched {
        Some(_) => format!("would return to {}", change.from.engine.title()),
        None => "would cancel the change; the old engine keeps running".to_owned(),
    }];
    lines.extend(modules::text(price.modules.as_deref()).map(|text| step("modules", &text)));
    lines.extend(price.names.describe(&price.losses, |_, _| true).iter().map(|text| format!("would give up: {text}")));
    out.plan(lines, end_document(change.switched.map(|_| [&change.to.engine, &change.from.engine]), false, Some(price)))
}

/// `switch` has the engines before and after the end, if they differ.
pub(crate) fn end_document(switch: Option<[&EngineRecord; 2]>, keeps_new: bool, price: Option<&Price>) -> Value {
    let [from, to] = [0, 1].map(|side| switch.map(|engines| json::engine(engines[side])));
    let lost = price.map_or(json!({}), |Price { losses, names, modules, .. }| {
        json!({ "lost": checks::losses_document(losses, names), "modules": modules::document(modules.as_deref()) })
    });
    json::merged(json!({ "$type": "engine_change_ended", "keeps_new": keeps_new, "from": from, "to": to }), lost)
}

/// The engines, the index and the pause of a switch. The pause is unknown if the leader was lost.
pub(super) fn switch_text(Upgraded { from, to, index, pause_us }: &Upgraded, via: Option<&EngineRecord>) -> String {
    let path: Vec<String> = [Some(from), via, Some(to)].into_iter().flatten().map(EngineRecord::title).collect();
    let pause = (*pause_us > 0).then(|| format!("   pause {}", units::short(Duration::from_micros(*pause_us))));
    format!("{} at index {index}{}", path.join(" -> "), pause.unwrap_or_default())
}

/// The engines of an upgrade and their layouts.
pub(super) fn heading<'a>(engines: impl IntoIterator<Item = &'a EngineRecord>) -> String {
    engines.into_iter().map(|engine| format!("{} ({})", engine.title(), engine.layout)).collect::<Vec<_>>().join(" -> ")
}

fn lines(
    change: &EngineChange,
    progress: Option<ConversionProgress>,
    checks: Option<&ConversionChecks>,
    [old, new]: &[Names; 2],
) -> Vec<String> {
    let mut lines = vec![heading([&change.from.engine, &change.to.engine])];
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
    let moment = |index: u64, time_ms: u64| json!({ "index": index, "time_ms": time_ms });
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
