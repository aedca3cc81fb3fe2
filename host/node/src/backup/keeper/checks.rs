//! Surveys the archive regularly, copies lost entries again, and otherwise demands a base.

use super::board::Task;
use super::nodes::{Event, Offer, receive};
use super::{Keeper, Nodes, PAUSE, STORE_PAUSE, log, millis, with_writer};
use crate::backup::archive::{ArchiveError, ArchiveWriter, Flaw, Hole, Home, Listing, Verdict};
use crate::threads::blocking;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// How often the nodes are asked for the entries of one hole.
const ATTEMPTS_MAX: usize = 3;

/// Surveys the archive until a later writer takes it over.
pub(super) async fn keep_checked(keeper: &Keeper<impl Nodes>, writer: &Arc<ArchiveWriter>, home: Home) -> ArchiveError {
    let mut checks = Checks { home, reading: JoinSet::new(), losses: Vec::new(), attempts: Vec::new() };
    let mut due = Instant::now();
    loop {
        sleep(PAUSE).await;
        if !writer.is_continued() || !is_outdated(keeper, writer) && Instant::now() < due {
            continue;
        }
        due = Instant::now() + keeper.plan.survey_every();
        match checks.run(keeper, writer).await {
            Ok(()) => keeper.board().clear(Task::Survey),
            Err(ArchiveError::Locked) => return ArchiveError::Locked,
            // Files have changed during the survey.
            Err(ArchiveError::Gone) => due = Instant::now() + PAUSE,
            Err(error) => {
                keeper.board().note(Task::Survey, Err(error.with_help()));
                sleep(STORE_PAUSE).await;
                due = Instant::now();
            }
        }
    }
}

/// Whether a survey is due before its time, for example because the writer has caught up.
fn is_outdated(keeper: &Keeper<impl Nodes>, writer: &ArchiveWriter) -> bool {
    let mut board = keeper.board();
    let unchecked_ms =
        board.survey.as_ref().zip(writer.end()).map(|(it, end)| end.time_ms.saturating_sub(it.checked_ms));
    std::mem::take(&mut board.wants_survey) || unchecked_ms > Some(millis(keeper.plan.max_lag / 2))
}

struct Checks {
    home: Home,
    /// The thread that reads files back. A large base takes it several surveys.
    reading: JoinSet<Result<(), ArchiveError>>,
    /// The losses that were already told.
    losses: Vec<Flaw>,
    /// Each hole once for every attempt to fill it.
    attempts: Vec<Hole>,
}

impl Checks {
    async fn run(&mut self, keeper: &Keeper<impl Nodes>, writer: &Arc<ArchiveWriter>) -> Result<(), ArchiveError> {
        let Verdict { survey, holes, base_min, losses } = self.survey(keeper, writer).await?;
        if let Some(new) = losses.iter().find(|loss| !self.losses.contains(loss)) {
            keeper.board().on_loss(new.to_string());
        }
        self.losses = losses;
        if survey.flaw.is_none() {
            with_writer(writer, ArchiveWriter::forget_lost_bases).await?;
        }
        keeper.board().survey = Some(survey);
        self.attempts.retain(|hole| holes.contains(hole));
        let mut has_mended = false;
        for hole in holes.into_iter().rev() {
            if self.attempts.iter().filter(|tried| **tried == hole).count() < ATTEMPTS_MAX {
                has_mended |= mend(keeper, writer, &hole).await?;
                self.attempts.push(hole);
            }
        }
        let mut board = keeper.board();
        board.wants_survey |= has_mended;
        board.base_needed = if has_mended { 0 } else { base_min };
        Ok(())
    }

    async fn survey(
        &mut self,
        keeper: &Keeper<impl Nodes>,
        writer: &Arc<ArchiveWriter>,
    ) -> Result<Verdict, ArchiveError> {
        let listing = Arc::new(with_writer(writer, ArchiveWriter::list).await?);
        check_successor(keeper, &self.home, &listing).await?;
        if let Some(read) = self.reading.try_join_next() {
            read.unwrap_or(Err(ArchiveError::Interrupted))?;
        }
        if self.reading.is_empty() {
            let (writer, listing) = (writer.clone(), listing.clone());
            self.reading.spawn_blocking(move || writer.read_back(&listing));
        }
        if let Ok(Some(read)) = timeout(keeper.plan.survey_every(), self.reading.join_next()).await {
            read.unwrap_or(Err(ArchiveError::Interrupted))?;
        }
        with_writer(writer, move |writer| writer.judge(&listing)).await
    }
}

/// Checks that a restore would choose this cluster. If not, nodes with `--archive` stop by themselves.
/// A follower cannot stop its cluster, so it writes on and reports the split brain.
async fn check_successor(keeper: &Keeper<impl Nodes>, home: &Home, listing: &Listing) -> Result<(), ArchiveError> {
    let home = home.clone();
    let checked = if home.has_link() || listing.has_links() { blocking(move || home.check()).await } else { Ok(()) };

    if let Err(error @ ArchiveError::Replaced { .. }) = &checked {
        keeper.board().note(Task::Successor, Err(error.with_help()));
        return Ok(());
    }
    checked.inspect(|()| keeper.board().clear(Task::Successor))
}

/// Copies the entries of a hole again. Returns whether a node had them.
async fn mend(keeper: &Keeper<impl Nodes>, writer: &Arc<ArchiveWriter>, hole: &Hole) -> Result<bool, ArchiveError> {
    for node in keeper.nodes.all() {
        let Ok(Offer::Entries(mut log)) = log::ask(keeper, &node, Some(hole.after)).await else { continue };
        let (writer, wanted) = (writer.clone(), hole.clone());
        match receive(&mut log, move |log| writer.mend(&wanted, log)).await.0 {
            Ok(()) => {
                keeper.nodes.tell(Event::Mended(hole.clone()));
                return Ok(true);
            }
            Err(ArchiveError::Received(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}
