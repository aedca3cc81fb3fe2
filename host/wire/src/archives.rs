//! What a cluster knows of its archives.
//!
//! Each archive has a [`Slot`] in the replicated state, as a replica of PostgreSQL has. Its writer
//! fills the slot with a [`Report`] every few seconds. Reports are entries of the log, so even the
//! archive of an idle cluster keeps advancing, and one that stands still is broken. The nodes keep
//! their log for each slot, and [`ArchiveStatus::problem`] is the one judgement of its health.
//!
//! All times are the log's time, in milliseconds since 1970.

use crate::backup_times::age_ms;
use crate::bulk::LogPoint;
use crate::limits::{ARCHIVE_KEYS_MAX, ARCHIVE_TEXT_BYTES_MAX};
use crate::numbered;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A writer reports this often within the maximum lag of its archive.
pub const REPORTS_PER_LAG: u32 = 12;

/// The public keys of age to which a writer encrypts. Without any, it writes plaintext.
pub type Recipients = BTreeSet<[u8; 32]>;

/// Identifies an archive.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveId {
    /// The address in object storage, or the absolute path.
    pub name: String,
    /// Tells archives with the same name apart: the endpoint of the store, or the client that writes
    /// to the directory. It is empty for the archive that the nodes keep.
    pub site: String,
}

/// Consecutive moments that can be restored.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Span {
    /// The oldest one.
    pub first: LogPoint,
    /// The newest one.
    pub last: LogPoint,
}

/// What a listing of an archive, and the reading of its new files, have shown.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// The time of the newest entry that the listing covers.
    pub checked_ms: u64,
    /// The newest moments that can be restored.
    pub span: Option<Span>,
    /// The index of the newest intact base; 0 if there is none.
    pub base: u64,
    /// Why the newest stored entry cannot be restored.
    pub flaw: Option<String>,
    /// The first and the last entry of the newest hole before the span.
    pub gap: Option<(u64, u64)>,
}

/// What the writer of an archive tells the cluster.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The archive.
    pub id: ArchiveId,
    /// The name of the node or the client.
    pub writer: String,
    /// A random number for each start of a writer.
    pub run: u64,
    /// The run from which this one takes the slot over. A slot of any third run refuses the report.
    pub predecessor: Option<u64>,
    /// The epoch in the names of the writer's files.
    pub epoch: Option<u64>,
    /// The epoch that the writer has found in the archive. A slot with this epoch and the same name
    /// describes the same archive, and is removed.
    pub earlier_epoch: Option<u64>,
    /// The lag beyond which the archive is unhealthy, in milliseconds.
    pub max_lag_ms: u64,
    /// The index of the last stored entry. The nodes keep the entries after it.
    pub stored: Option<u64>,
    /// The latest survey.
    pub survey: Option<Survey>,
    /// Why the writer cannot store the log, or cannot check it.
    pub failure: Option<String>,
    /// What else fails, such as a base or the retention.
    pub warning: Option<String>,
    /// The last loss of files that the writer has noticed, and when.
    pub incident: Option<(u64, String)>,
    /// The keys of the writer.
    pub recipients: Recipients,
}

impl Report {
    /// Whether the report has a name, and nothing that is too long.
    pub fn is_well_formed(&self) -> bool {
        let flaw = self.survey.as_ref().and_then(|survey| survey.flaw.as_ref());
        let incident = self.incident.as_ref().map(|(_, text)| text);
        let findings = [self.failure.as_ref(), self.warning.as_ref(), flaw, incident].into_iter().flatten();
        let mut texts = findings.chain([&self.id.name, &self.id.site, &self.writer]);
        !self.id.name.is_empty()
            && texts.all(|text| text.len() <= ARCHIVE_TEXT_BYTES_MAX)
            && self.recipients.len() <= ARCHIVE_KEYS_MAX
    }
}

/// A node that could become the writer says which keys it would use. It repeats this for as long as
/// they differ from the keys of the writer.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Standby {
    /// The archive.
    pub id: ArchiveId,
    /// The name of the node.
    pub node: String,
    /// Its keys.
    pub recipients: Recipients,
}

/// The replicated state of one archive.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Slot {
    /// The last report. Where its writer knew nothing yet, it has the facts of earlier reports.
    pub report: Report,
    /// When that report arrived.
    pub reported_ms: u64,
    /// When the stored index or the writer last changed.
    pub advanced_ms: u64,
    /// An operator wants a base at this index or a later one.
    pub base_wanted: u64,
    /// By the name of the node, the time and the keys of each recent [`Standby`].
    pub standbys: BTreeMap<String, (u64, Recipients)>,
}

/// The content of an entry about archives.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum ArchiveChange {
    /// Creates or updates a slot. The response is
    /// [`WatchFailed`](crate::client::Response::WatchFailed) if another run has the slot.
    Report(Box<Report>),
    /// Asks the writers of the archives with this name for a new base.
    WantBase(String),
    /// Removes the slots with this name.
    Forget(String),
    /// Records the keys of a node in a slot.
    Standby(Box<Standby>),
}

numbered!(ArchiveChange {
    0 => Report(report),
    1 => WantBase(name),
    2 => Forget(name),
    3 => Standby(standby),
});

impl ArchiveChange {
    /// Whether no text is too long for the log.
    pub fn is_well_formed(&self) -> bool {
        match self {
            ArchiveChange::Report(report) => report.is_well_formed(),
            ArchiveChange::WantBase(name) | ArchiveChange::Forget(name) => name.len() <= ARCHIVE_TEXT_BYTES_MAX,
            ArchiveChange::Standby(standby) => standby.recipients.len() <= ARCHIVE_KEYS_MAX,
        }
    }
}

/// The archives of a cluster, as one node knows them.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveList {
    /// Whether the format level of the cluster has slots.
    pub has_slots: bool,
    /// The archives, by name.
    pub archives: Vec<ArchiveStatus>,
}

/// An archive at one moment.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ArchiveStatus {
    /// The slot. It has no writer if only the settings of this node name the archive so far.
    pub slot: Slot,
    /// The present time.
    pub now_ms: u64,
    /// The size of the entries that the archive lacks, in bytes, if this node has all of them.
    pub log_bytes: Option<u64>,
}

impl ArchiveStatus {
    /// The address or the path.
    pub fn name(&self) -> &str {
        &self.slot.report.id.name
    }

    /// The newest moments that can be restored.
    pub fn span(&self) -> Option<Span> {
        self.slot.report.survey.as_ref()?.span
    }

    /// The index of the newest intact base; 0 if there is none.
    pub fn base(&self) -> u64 {
        self.slot.report.survey.as_ref().map_or(0, |survey| survey.base)
    }

    /// The milliseconds since a time. A time from before a step back counts as infinitely old.
    pub fn age_ms(&self, time_ms: u64) -> u64 {
        age_ms(time_ms, self.now_ms).unwrap_or(u64::MAX)
    }

    /// Whether the writer has missed a report, and the next one is due.
    pub fn is_silent(&self) -> bool {
        self.age_ms(self.slot.reported_ms) > self.slot.report.max_lag_ms / u64::from(REPORTS_PER_LAG / 2)
    }

    /// The nodes that are told to use other keys than the writer, and their keys.
    pub fn dissenters(&self) -> impl Iterator<Item = (&str, &Recipients)> {
        let report = &self.slot.report;
        self.slot.standbys.iter().filter_map(move |(node, (at_ms, recipients))| {
            let is_current = *node != report.writer && self.age_ms(*at_ms) <= report.max_lag_ms;
            (is_current && *recipients != report.recipients).then_some((node.as_str(), recipients))
        })
    }

    /// Why the archive is unhealthy. `None` means that a survey within the maximum lag has found
    /// everything that a restore of its newest moment needs, and that each node with keys has one
    /// that fits.
    pub fn problem(&self) -> Option<String> {
        self.problem_of_files().or_else(|| self.problem_of_keys())
    }

    /// Nobody knows which of two keys has a secret key, so the operator has to decide.
    fn problem_of_keys(&self) -> Option<String> {
        let Report { writer, recipients, .. } = &self.slot.report;
        let (node, _) = self.dissenters().find(|(_, keys)| !keys.is_empty() && keys.is_disjoint(recipients))?;
        Some(format!("its writer {writer} uses no public key of {node}; give all nodes the same --archive-encrypt-to"))
    }

    fn problem_of_files(&self) -> Option<String> {
        let Report { writer, max_lag_ms, survey, failure, warning, .. } = &self.slot.report;
        let finding = match survey {
            None => Some("it has not been checked yet"),
            Some(Survey { flaw: Some(flaw), .. }) => Some(flaw.as_str()),
            Some(survey) => (self.age_ms(survey.checked_ms) > *max_lag_ms).then_some("its writer is behind"),
        };
        let finding = failure.as_deref().or(finding)?;
        Some(match warning {
            _ if self.is_silent() && !writer.is_empty() => format!("its writer {writer} has stopped reporting"),
            Some(warning) if failure.is_none() => format!("{finding}; {warning}"),
            Some(_) | None => finding.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_000_000;

    fn problem(change: impl FnOnce(&mut Slot, &mut Survey)) -> Option<String> {
        let report = Report { writer: "n2".into(), max_lag_ms: 120_000, ..Report::default() };
        let mut slot = Slot { report, reported_ms: NOW_MS, ..Slot::default() };
        let mut survey = Survey { checked_ms: NOW_MS - 120_000, ..Survey::default() };
        change(&mut slot, &mut survey);
        slot.report.survey = Some(survey);
        ArchiveStatus { slot, now_ms: NOW_MS, log_bytes: None }.problem()
    }

    #[test]
    fn an_archive_is_healthy_only_with_a_recent_survey_without_a_flaw() {
        assert_eq!(problem(|slot, _| slot.report.warning = Some("no base".into())), None);
        assert_eq!(problem(|slot, _| slot.report.failure = Some("full".into())).unwrap(), "full");
        assert_eq!(problem(|_, survey| survey.flaw = Some("a hole".into())).unwrap(), "a hole");
        assert_eq!(problem(|_, survey| survey.checked_ms -= 1).unwrap(), "its writer is behind");
    }

    #[test]
    fn a_node_that_shares_no_key_with_the_writer_makes_the_archive_unhealthy() {
        let is_healthy = |of_writer: &[u8], node: &str, of_node: &[u8], at_ms| {
            let keys = |keys: &[u8]| keys.iter().map(|key| [*key; 32]).collect();
            let problem = problem(|slot, _| {
                slot.report.recipients = keys(of_writer);
                slot.standbys.insert(node.to_owned(), (at_ms, keys(of_node)));
            });
            problem.is_none()
        };
        assert!(!is_healthy(&[1], "n1", &[2], NOW_MS) && !is_healthy(&[], "n1", &[2], NOW_MS));
        assert!(is_healthy(&[1], "n1", &[1, 2], NOW_MS), "a rotation adds the new key first");
        assert!(is_healthy(&[1], "n1", &[], NOW_MS), "such a node cannot continue the archive");
        assert!(is_healthy(&[1], "n2", &[2], NOW_MS), "the node has become the writer, with new settings");
        assert!(is_healthy(&[1], "n1", &[2], NOW_MS - 120_001), "the node is gone");
    }

    #[test]
    fn a_step_back_of_the_time_does_not_hide_a_dead_writer() {
        let stepped = problem(|slot, survey| {
            slot.reported_ms = 2 * NOW_MS;
            survey.checked_ms = 2 * NOW_MS;
        });
        assert_eq!(stepped.unwrap(), "its writer n2 has stopped reporting");
    }
}
