//! Reports to the cluster: regularly, and at once when the health of the archive changes.

use super::board::Task;
use super::{Keeper, Nodes, PAUSE, millis, wall_ms};
use outboard_wire::archives::{ArchiveList, Report, Survey};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The interval at which a writer looks at its slot, where an operator may ask for a base.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Another run has taken the slot.
pub struct Superseded;

pub(super) async fn as_follower(keeper: &Keeper<impl Nodes>) -> Infallible {
    let mut schedule = Schedule::default();
    loop {
        let (report, list) = schedule.next(keeper).await;
        let own = list.archives.iter().find(|archive| archive.slot.report.id == report.id);
        // A follower that cannot start must not hide one that works.
        let replaced = own.filter(|archive| report.stored.is_some() || archive.is_silent());
        if send(keeper, replaced.map(|archive| archive.slot.report.run)).await.is_err() {
            schedule.repeat().await;
        }
    }
}

pub(super) async fn as_holder(keeper: &Keeper<impl Nodes>) -> Superseded {
    let mut schedule = Schedule::default();
    loop {
        schedule.next(keeper).await;
        match send(keeper, None).await {
            Ok(true) => {}
            Ok(false) => return Superseded,
            Err(_) => schedule.repeat().await,
        }
    }
}

/// Sends the present report. Returns whether this run has the slot.
pub(super) async fn send(keeper: &Keeper<impl Nodes>, predecessor: Option<u64>) -> Result<bool, String> {
    let report = Report { predecessor, ..keeper.board().report() };
    let base = report.survey.as_ref().map_or(0, |survey| survey.base);
    let sent = keeper.nodes.report(report).await;
    let mut board = keeper.board();
    board.note(Task::Report, sent.as_ref().map(drop));
    if sent == Ok(true) {
        board.base_reported = base;
    }
    sent
}

#[derive(Default)]
struct Schedule {
    /// The last report, without the parts that change all the time.
    sent: Option<(Report, Instant)>,
    looked: Option<Instant>,
    /// Whether the slot was compared with what the writer has found at its start.
    is_compared: bool,
}

impl Schedule {
    /// Waits until a report is due.
    async fn next(&mut self, keeper: &Keeper<impl Nodes>) -> (Report, ArchiveList) {
        loop {
            sleep(PAUSE).await;
            let report = keeper.board().report();
            let gist = gist(&report);
            let is_due = self
                .sent
                .as_ref()
                .is_none_or(|(sent, at)| *sent != gist || at.elapsed() + PAUSE >= keeper.plan.report_every());
            if !is_due && self.looked.is_some_and(|at| at.elapsed() < LOOK_EVERY) {
                continue;
            }
            self.looked = Some(Instant::now());
            // The task that copies the log warns of a cluster that cannot be reached.
            let Ok(list) = keeper.nodes.archives().await else {
                self.repeat().await;
                continue;
            };
            let has_slot = self.learn(keeper, &report, &list);
            if !is_due {
                continue;
            }
            self.sent = Some((gist, Instant::now()));
            // An archive that was mistyped, or is of another cluster, gets no slot.
            if list.has_slots && (has_slot || report.stored.is_some() || report.failure.is_some()) {
                return (report, list);
            }
        }
    }

    async fn repeat(&mut self) {
        self.sent = None;
        sleep(LOOK_EVERY).await;
    }

    /// Takes from the slot what the other tasks need. Returns whether there is a slot.
    fn learn(&mut self, keeper: &Keeper<impl Nodes>, report: &Report, list: &ArchiveList) -> bool {
        let mut board = keeper.board();
        if !list.has_slots {
            board.base_reported = u64::MAX;
            return false;
        }
        let own = list.archives.iter().find(|archive| archive.slot.report.id == report.id);
        if let Some(writer) = &board.writer {
            // From now on the log always advances, so `backup verify` can tell a dead archive from an
            // idle one. A writer that is far behind gains no time by reporting.
            let lag_ms = own.zip(writer.end()).map_or(0, |(archive, end)| archive.now_ms.saturating_sub(end.time_ms));
            writer.set_deadline(wall_ms().saturating_add(millis(keeper.plan.max_lag)).saturating_sub(lag_ms));
        }
        let is_first = report.stored.is_some() && !std::mem::replace(&mut self.is_compared, true);
        let Some(archive) = own else { return false };
        board.cluster_ms = archive.now_ms;
        board.base_wanted = archive.slot.base_wanted;
        if is_first && report.earlier_epoch.is_none() && archive.span().is_some() {
            board.on_loss("it was empty when its writer started".to_owned());
        }
        true
    }
}

/// The parts of a report whose change the cluster has to learn at once.
fn gist(report: &Report) -> Report {
    let presence = |text: &Option<String>| text.as_ref().map(|_| String::new());
    Report {
        stored: report.stored.map(|_| 0),
        survey: report.survey.clone().map(|survey| Survey { span: None, ..survey }),
        failure: presence(&report.failure),
        warning: presence(&report.warning),
        ..report.clone()
    }
}
