//! What `status` and `backup list` say about archives.

use crate::terminal::shell_word;
use crate::units;
use outboard_client::archives::ArchiveStatus;
use std::time::{Duration, UNIX_EPOCH};

/// How long a loss of files stays a warning after it was noticed, in milliseconds.
const INCIDENT_SHOWN_MS: u64 = 86_400_000;
/// The end of the year 9999, in milliseconds since 1970.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// The name of an archive, with its site if another archive has the same name.
pub(crate) fn title(archive: &ArchiveStatus, all: &[ArchiveStatus]) -> String {
    let id = &archive.slot.report.id;
    let is_ambiguous = all.iter().filter(|other| other.name() == id.name).count() > 1 && !id.site.is_empty();
    if is_ambiguous { format!("{} ({})", id.name, id.site) } else { id.name.clone() }
}

/// Formats a time as `--until` accepts it.
fn time(time_ms: u64) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(time_ms.min(TIME_MS_MAX))).to_string()
}

/// The first whole second of the newest span.
pub(crate) fn oldest(archive: &ArchiveStatus) -> Option<String> {
    archive.span().map(|span| time(span.first.time_ms.div_ceil(1_000).saturating_mul(1_000)))
}

pub(crate) fn ago(archive: &ArchiveStatus, time_ms: u64) -> String {
    format!("{} ago", units::age(archive.now_ms.saturating_sub(time_ms)))
}

/// The archives that make a cluster unhealthy.
pub(crate) fn alarms(all: &[ArchiveStatus]) -> Vec<String> {
    let describe = |archive: &ArchiveStatus| {
        let problem = archive.problem()?;
        let reach = match archive.span().map(|span| span.last.time_ms) {
            Some(until_ms) => format!("can restore only until {}, {}", time(until_ms), ago(archive, until_ms)),
            None => "can restore nothing".to_owned(),
        };
        let mut line = format!("archive {}  {reach}: {problem}", title(archive, all));
        if archive.slot.report.stored.is_some() && archive.log_bytes.is_none() {
            line += "; the log is no longer kept for it, so it may get a gap";
        }
        if archive.is_silent() && !archive.slot.report.writer.is_empty() {
            line += &format!("; start a writer, or run: outboard backup forget {}", shell_word(archive.name()));
        }
        Some(line)
    };
    all.iter().filter_map(describe).collect()
}

/// What has gone wrong with archives whose newest moment can be restored.
pub(crate) fn warnings(all: &[ArchiveStatus]) -> Vec<String> {
    let mut lines = Vec::new();
    for archive in all.iter().filter(|archive| archive.problem().is_none()) {
        let report = &archive.slot.report;
        let mut findings = Vec::from_iter(report.warning.clone());
        if let Some((first, last)) = report.survey.as_ref().and_then(|survey| survey.gap) {
            findings.push(format!("has a gap: it lacks the entries {first} to {last}"));
        }
        if let Some((at_ms, what)) = report.incident.as_ref().filter(|(at, _)| archive.age_ms(*at) < INCIDENT_SHOWN_MS)
        {
            let oldest = oldest(archive).map(|time| format!("; it restores from {time} on")).unwrap_or_default();
            findings.push(format!("has recovered from a loss {}: {what}{oldest}", ago(archive, *at_ms)));
        }
        for (node, _) in archive.dissenters() {
            findings.push(format!("{node} has other public keys than {}; see --archive-encrypt-to", report.writer));
        }
        lines.extend(findings.iter().map(|finding| format!("archive {}  {finding}", title(archive, all))));
    }
    lines
}
