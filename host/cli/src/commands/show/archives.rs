//! The archives of a cluster, and what each of them can restore.

use crate::commands::decide::archives::{ago, alarms, oldest, title, warnings};
use crate::output::table;
use crate::units;
use outboard_client::archives::ArchiveStatus;
use outboard_node::backup::age::Recipient;
use outboard_wire::bulk::LogPoint;
use serde_json::{Value, json};

/// How much of a public key the table shows.
const KEY_CHARS: usize = 12;

fn writer(archive: &ArchiveStatus) -> Option<String> {
    Some(archive.slot.report.writer.clone()).filter(|name| !name.is_empty())
}

/// The public keys, unless there is no writer yet.
fn keys(archive: &ArchiveStatus) -> Option<Vec<String>> {
    let keys = archive.slot.report.recipients.iter().map(|key| Recipient::from(*key).to_string());
    writer(archive).map(|_| keys.collect())
}

fn abbreviated(keys: &[String]) -> String {
    if keys.is_empty() {
        return "none".to_owned();
    }
    Vec::from_iter(keys.iter().map(|key| format!("{}…", &key[..KEY_CHARS]))).join(",")
}

/// The lines of `status` about healthy archives.
pub(crate) fn summaries(all: &[ArchiveStatus]) -> Vec<String> {
    let summary = |archive: &ArchiveStatus| {
        let until = ago(archive, archive.span().filter(|_| archive.problem().is_none())?.last.time_ms);
        let encryption = if archive.slot.report.recipients.is_empty() { "not encrypted" } else { "encrypted" };
        Some(format!("archive {}  can restore until {until}  {encryption}", title(archive, all)))
    };
    all.iter().filter_map(summary).collect()
}

pub(crate) fn lines(all: &[ArchiveStatus]) -> Vec<String> {
    let or_dash = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
    let rows = all.iter().map(|archive| {
        [
            title(archive, all),
            or_dash(oldest(archive)),
            or_dash(archive.span().map(|span| ago(archive, span.last.time_ms))),
            or_dash(writer(archive)),
            or_dash(archive.log_bytes.map(units::size)),
            or_dash(keys(archive).map(|keys| abbreviated(&keys))),
        ]
    });
    let table = table::titled(["ARCHIVE", "RESTORES FROM", "UNTIL", "WRITER", ">LOG KEPT", "KEYS"], rows);
    [table, alarms(all), warnings(all)].concat()
}

pub(crate) fn documents(all: &[ArchiveStatus]) -> Value {
    let point = |point: LogPoint| json!({ "index": point.index, "time_ms": point.time_ms });
    Value::from_iter(all.iter().map(|archive| {
        let report = &archive.slot.report;
        let survey = report.survey.as_ref();
        json!({
            "name": report.id.name,
            "site": Some(&report.id.site).filter(|site| !site.is_empty()),
            "writer": writer(archive),
            "encrypted_to": keys(archive),
            "healthy": archive.problem().is_none(),
            "problem": archive.problem(),
            "warning": report.warning,
            "first": archive.span().map(|span| point(span.first)),
            "last": archive.span().map(|span| point(span.last)),
            "base": Some(archive.base()).filter(|index| *index > 0),
            "checked_ms": survey.map(|survey| survey.checked_ms),
            "max_lag_ms": Some(report.max_lag_ms).filter(|lag_ms| *lag_ms > 0),
            "gap": survey.and_then(|survey| survey.gap).map(|(first, last)| json!({ "first": first, "last": last })),
            "last_loss": report.incident.as_ref().map(|(at_ms, what)| json!({ "time_ms": at_ms, "message": what })),
            "log_kept_bytes": archive.log_bytes,
        })
    }))
}
