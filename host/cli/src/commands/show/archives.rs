//! The archives of a cluster, and what each of them can restore.

use crate::commands::decide::archives::{ago, alarms, time, title, warnings};
use crate::output::table;
use crate::units;
use outboard_client::archives::ArchiveStatus;
use outboard_wire::bulk::LogPoint;
use serde_json::{Value, json};

fn writer(archive: &ArchiveStatus) -> Option<String> {
    Some(archive.slot.report.writer.clone()).filter(|name| !name.is_empty())
}

pub(crate) fn lines(all: &[ArchiveStatus]) -> Vec<String> {
    let or_dash = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
    let rows = all.iter().map(|archive| {
        [
            title(archive, all),
            or_dash(archive.span().map(|span| time(span.first.time_ms.div_ceil(1_000).saturating_mul(1_000)))),
            or_dash(archive.span().map(|span| ago(archive, span.last.time_ms))),
            or_dash(writer(archive)),
            or_dash(archive.log_bytes.map(units::size)),
        ]
    });
    let table = table::titled(["ARCHIVE", "RESTORES FROM", "UNTIL", "WRITER", ">LOG KEPT"], rows);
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
