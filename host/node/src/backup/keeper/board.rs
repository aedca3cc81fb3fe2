//! What the tasks of a writer know, and the report that follows from it.

use super::{Plan, millis};
use crate::backup::archive::ArchiveWriter;
use outboard_wire::archives::{Report, Survey};
use outboard_wire::bulk::LogPoint;
use outboard_wire::limits::ARCHIVE_TEXT_BYTES_MAX;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The interval of a repeated warning.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Work that can fail, the most important first.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) enum Task {
    Successor,
    Log,
    Survey,
    Source,
    Base,
    Upkeep,
    Report,
}

impl Task {
    fn failure(self) -> &'static str {
        match self {
            Task::Successor => "split brain",
            Task::Log => "cannot store the log",
            Task::Survey => "cannot check the archive",
            Task::Source => "no node sends its log",
            Task::Base => "cannot take a base",
            Task::Upkeep => "cannot drop or merge old files",
            Task::Report => "cannot report to the cluster",
        }
    }
}

struct Trouble {
    text: String,
    warned: Instant,
}

#[derive(Default)]
pub(super) struct Board {
    /// The parts of the report that never change.
    pub(super) identity: Report,
    pub(super) writer: Option<Arc<ArchiveWriter>>,
    troubles: BTreeMap<Task, Trouble>,
    pub(super) survey: Option<Survey>,
    /// Whether a base or a gap has outdated the survey.
    pub(super) wants_survey: bool,
    incident: Option<(u64, String)>,
    /// The lowest index of the newest base that the survey demands, and that an operator does.
    pub(super) base_needed: u64,
    pub(super) base_wanted: u64,
    /// The newest base of which the cluster knows, or need not know.
    pub(super) base_reported: u64,
    /// The log's time as the cluster has last told it, in milliseconds since 1970.
    pub(super) cluster_ms: u64,
}

impl Board {
    pub(super) fn new(plan: &Plan, writer: String) -> Board {
        let run = RandomState::new().hash_one(&writer);
        let identity = Report {
            id: plan.id.clone(),
            writer,
            run,
            max_lag_ms: millis(plan.max_lag),
            recipients: plan.reported_keys(),
            ..Report::default()
        };
        Board { identity, ..Board::default() }
    }

    /// Forgets what the last opening of the archive has shown, but not why it has ended.
    pub(super) fn on_closed(&mut self) {
        self.writer = None;
        self.survey = None;
        self.base_needed = 0;
        self.troubles.retain(|task, _| *task == Task::Log);
    }

    /// Records the outcome of an attempt.
    pub(super) fn note(&mut self, task: Task, outcome: Result<(), impl Display>) {
        let Err(error) = outcome else { return self.clear(task) };
        let recently = self.troubles.get(&task).map(|known| known.warned).filter(|at| at.elapsed() < WARN_EVERY);
        if recently.is_none() {
            let again = if task == Task::Successor { "" } else { ", trying again" };
            tracing::warn!("{}{again}: {error}", task.failure());
        }
        let text = shortened(format!("{}: {error}", task.failure()));
        self.troubles.insert(task, Trouble { text, warned: recently.unwrap_or_else(Instant::now) });
    }

    pub(super) fn clear(&mut self, task: Task) {
        self.troubles.remove(&task);
    }

    pub(super) fn on_loss(&mut self, what: String) {
        tracing::warn!("the archive has lost data: {what}");
        self.incident = Some((self.log_time_ms(), shortened(what)));
    }

    /// The latest time of the log that the writer knows. It also advances while the store is full.
    pub(super) fn log_time_ms(&self) -> u64 {
        let end = self.writer.as_ref().and_then(|writer| writer.end());
        end.map_or(0, |end| end.time_ms).max(self.cluster_ms)
    }

    /// The newest stored entry, unless something is known to keep it from being restored.
    pub(super) fn restorable(&self) -> Option<LogPoint> {
        let is_sound = self.survey.as_ref().is_some_and(|survey| survey.flaw.is_none());
        self.writer.as_ref().filter(|writer| is_sound && writer.has_base_since_gap())?.end()
    }

    pub(super) fn report(&self) -> Report {
        let trouble = |tasks| self.troubles.range(tasks).next().map(|(_, trouble)| trouble.text.clone());
        let writer = self.writer.as_ref().filter(|writer| writer.is_continued());
        let mut survey = self.survey.clone();
        if let Some(Survey { span, flaw, .. }) = &mut survey {
            *flaw = flaw.take().map(shortened);
            if let Some(span) = span {
                span.last = self.restorable().filter(|end| end.index > span.last.index).unwrap_or(span.last);
            }
        }
        Report {
            epoch: writer.and_then(|writer| writer.epoch()),
            earlier_epoch: writer.and_then(|writer| writer.earlier_epoch()),
            stored: writer.and_then(|writer| writer.end()).map(|end| end.index),
            survey,
            failure: trouble(Task::Successor..=Task::Survey),
            warning: trouble(Task::Source..=Task::Upkeep),
            incident: self.incident.clone(),
            ..self.identity.clone()
        }
    }
}

fn shortened(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(ARCHIVE_TEXT_BYTES_MAX));
    text
}
