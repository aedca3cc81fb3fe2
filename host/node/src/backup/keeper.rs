//! Keeps an archive restorable, for `backup follow` and for a node with `--archive`. Its tasks run
//! side by side, and retry whatever can pass. All work with the store happens in other threads.
//!
//! | file | job |
//! | --- | --- |
//! | `log` | copies the log |
//! | `bases` | takes bases, and drops and merges old files |
//! | `checks` | surveys the archive, and heals it |
//! | `reports` | tells the cluster what the other tasks have found |
//! | `board` | what the tasks share |
//! | `nodes` | what they need from the cluster |

mod bases;
mod board;
mod checks;
mod log;
mod nodes;
mod reports;

pub use nodes::{Event, Feed, Nodes, Offer, Restorable};
pub use reports::Superseded;

use super::age::Recipient;
use super::archive::{ArchiveError, ArchiveWriter, Home, Location, Pace, locked};
use crate::threads::blocking;
use board::{Board, Task};
use outboard_identity::ClusterId;
use outboard_wire::archives::{ArchiveId, REPORTS_PER_LAG, Recipients};
use outboard_wire::limits::ARCHIVE_KEYS_MAX;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// Pause between two checks whether some work is due.
const PAUSE: Duration = Duration::from_millis(200);
/// Pause before a store that has failed is tried again.
pub const STORE_PAUSE: Duration = Duration::from_secs(2);

/// Where and how an archive is kept.
#[derive(Clone, Debug)]
pub struct Plan {
    /// What the cluster calls the archive.
    pub id: ArchiveId,
    /// Where the files are.
    pub location: Location,
    /// The keys to which new files are encrypted, if any.
    pub recipients: Vec<Recipient>,
    /// How far back moments stay restorable.
    pub keep: Duration,
    /// The interval of the bases.
    pub base_every: Duration,
    /// The lag beyond which the archive is unhealthy. The intervals of reports and surveys follow it.
    pub max_lag: Duration,
    /// The size of the entries that are stored together at most, in bytes.
    pub batch_bytes: usize,
}

impl Plan {
    /// The interval of the reports to the cluster.
    pub fn report_every(&self) -> Duration {
        self.max_lag / REPORTS_PER_LAG
    }

    /// The keys as the cluster knows them.
    pub(crate) fn reported_keys(&self) -> Recipients {
        let all: Recipients = self.recipients.iter().map(|recipient| recipient.0).collect();
        all.into_iter().take(ARCHIVE_KEYS_MAX).collect()
    }

    pub(crate) fn survey_every(&self) -> Duration {
        self.max_lag / 4
    }

    fn pace(&self) -> Pace {
        let usual = Pace::of(&self.location);
        Pace {
            segment: usual.segment.min(self.report_every()),
            head: usual.head.min(self.survey_every()),
            batch_bytes: usual.batch_bytes.min(self.batch_bytes),
            ..usual
        }
    }
}

/// Why a writer cannot go on.
#[derive(Debug)]
pub enum Ended<E> {
    /// The archive is somebody else's now, or its store has refused the start.
    Archive(ArchiveError),
    /// The cluster refuses this writer.
    Refused(E),
}

impl<E> From<ArchiveError> for Ended<E> {
    fn from(error: ArchiveError) -> Self {
        Ended::Archive(error)
    }
}

/// One run of the writer of an archive.
pub struct Keeper<N> {
    plan: Plan,
    cluster: ClusterId,
    nodes: N,
    board: Arc<Mutex<Board>>,
}

impl<N: Nodes> Keeper<N> {
    /// `name` is that of the node or the client.
    pub fn new(plan: Plan, cluster: ClusterId, name: String, nodes: N) -> Keeper<N> {
        let board = Arc::new(Mutex::new(Board::new(&plan, name)));
        Keeper { plan, cluster, nodes, board }
    }

    fn board(&self) -> MutexGuard<'_, Board> {
        locked(&self.board)
    }

    /// Opens the archive, takes it over, and keeps it. Run one of the reporting methods beside it.
    pub async fn write(&self) -> Ended<N::Error> {
        // A directory stays locked for as long as its last writer exists.
        self.board().on_closed();
        let (plan, cluster) = (self.plan.clone(), self.cluster);
        let open = move || {
            let home = Home::of(&plan.location, cluster)?;
            let writer = ArchiveWriter::open_paced(&home.location(), cluster, plan.recipients.clone(), plan.pace())?;
            Ok::<_, ArchiveError>((home, Arc::new(writer)))
        };
        let (home, writer) = match blocking(open).await {
            Ok(opened) => opened,
            Err(error) => return error.into(),
        };
        self.board().writer = Some(writer.clone());
        tokio::select! {
            Err(ended) = log::copy(self, &writer) => ended,
            error = checks::keep_checked(self, &writer, home) => error.into(),
            error = bases::keep_tidy(self, &writer) => error.into(),
            never = bases::keep_taking(self, &writer) => match never {},
        }
    }

    /// After [`Keeper::write`] was dropped, waits until its threads have stored what they had.
    pub async fn close(&self) {
        let writer = self.board().writer.take();
        while writer.as_ref().is_some_and(|writer| Arc::strong_count(writer) > 1) {
            tokio::time::sleep(PAUSE / 10).await;
        }
    }

    /// Lets the log and the reports say why [`Keeper::write`] has ended, until the archive works again.
    pub fn note_failure(&self, error: &ArchiveError) {
        self.board().note(Task::Log, Err(error.with_help()));
    }

    /// Reports as a follower, which takes the slot as soon as it has taken the archive.
    pub async fn report_as_follower(&self) -> std::convert::Infallible {
        reports::as_follower(self).await
    }

    /// Takes the slot from an earlier run, or confirms that this run has it. Returns whether it does.
    pub async fn take_slot(&self, predecessor: Option<u64>) -> bool {
        reports::send(self, predecessor).await == Ok(true)
    }

    /// Reports until another run takes the slot.
    pub async fn report_as_holder(&self) -> Superseded {
        reports::as_holder(self).await
    }

    /// Whether the cluster has a slot for an archive with this name.
    pub async fn is_known(&self) -> bool {
        self.nodes.archives().await.is_ok_and(|list| list.archives.iter().any(|it| it.name() == self.plan.id.name))
    }

    /// Whether the other writer of the archive has left the cluster's present entry unrecorded for half
    /// of the maximum lag.
    pub async fn is_neglected(&self) -> bool {
        let Some(present) = log::present(self).await else {
            tokio::time::sleep(STORE_PAUSE).await;
            return false;
        };
        tokio::time::sleep(self.plan.max_lag / 2).await;
        let (root, cluster) = (self.plan.location.clone(), self.cluster);
        let is_recorded = move || super::archive::is_recorded(&Home::of(&root, cluster)?.location(), present.index);
        matches!(blocking(is_recorded).await, Ok(false))
    }
}

/// Lets the writer work in another thread.
async fn with_writer<T: Send + 'static>(
    writer: &Arc<ArchiveWriter>,
    work: impl FnOnce(&ArchiveWriter) -> T + Send + 'static,
) -> T {
    let writer = writer.clone();
    blocking(move || work(&writer)).await
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// This machine's clock, in milliseconds since 1970.
fn wall_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, millis)
}
