//! Takes bases, and lets retention drop what they replace.

use super::board::Task;
use super::nodes::{Event, Feed, receive};
use super::{Keeper, Nodes, PAUSE, millis, wall_ms, with_writer};
use crate::backup::archive::{ArchiveError, ArchiveWriter};
use crate::threads::at_low_priority;
use outboard_wire::bulk::LogPoint;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longest pause after the upkeep has failed.
const UPKEEP_PAUSE_MAX: Duration = Duration::from_secs(60);
/// How long the news of a base waits until `status` knows it too.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Takes a base whenever one is due. A failure does not stop the log.
pub(super) async fn keep_taking(keeper: &Keeper<impl Nodes>, writer: &Arc<ArchiveWriter>) -> Infallible {
    let mut pause = PAUSE;
    loop {
        sleep(pause).await;
        let index_min = {
            let board = keeper.board();
            board.base_needed.max(board.base_wanted)
        };
        if writer.needs_base(millis(keeper.plan.base_every), index_min) {
            let taken = take(keeper, writer).await;
            let has_helped = taken.is_ok() && keeper.board().restorable().is_some();
            keeper.board().note(Task::Base, taken);
            // The pause also grows if the store loses every base.
            pause = if has_helped { PAUSE } else { (keeper.plan.max_lag / 2).min(pause * 2) };
        } else if keeper.board().restorable().is_some() {
            keeper.board().clear(Task::Base);
            pause = PAUSE;
        }
    }
}

async fn take(keeper: &Keeper<impl Nodes>, writer: &Arc<ArchiveWriter>) -> Result<(), String> {
    let mut base = keeper.nodes.base().await?;
    let writer = writer.clone();
    let add = move |base| at_low_priority(|| writer.add_base(base).map_err(|error| error.to_string()));
    let (added, received) = receive(&mut base, add).await;
    let (at, bytes) = received.and(added)?;
    keeper.board().clear(Task::Base);
    keeper.board().wants_survey = true;
    base.confirm().await;
    let stored = Instant::now();
    while keeper.board().base_reported < at.index && stored.elapsed() < REPORT_TIMEOUT {
        sleep(PAUSE / 4).await;
    }
    keeper.nodes.tell(Event::Base { at, bytes });
    Ok(())
}

/// Drops and merges files whenever that is due, until a later writer takes the archive over.
pub(super) async fn keep_tidy(keeper: &Keeper<impl Nodes>, writer: &Arc<ArchiveWriter>) -> ArchiveError {
    let mut pause = PAUSE;
    loop {
        let oldest_ms = oldest_ms(keeper, writer.end().map_or(0, |end| end.time_ms));
        let tidy = move |writer: &ArchiveWriter| {
            let mut first = None;
            (writer.tidy(oldest_ms, |kept| first = Some(kept)), first)
        };
        let (tidied, first) = with_writer(writer, tidy).await;
        tell_dropped(keeper, first);
        pause = match tidied {
            Ok(()) => PAUSE,
            Err(ArchiveError::Locked) => return ArchiveError::Locked,
            Err(_) => UPKEEP_PAUSE_MAX.min(pause * 4),
        };
        keeper.board().note(Task::Upkeep, tidied);
        sleep(pause).await;
    }
}

/// Deletes what has aged out of a full store, whose own newest entry no longer advances.
pub(super) async fn make_room(keeper: &Keeper<impl Nodes>, writer: &Arc<ArchiveWriter>) {
    let oldest_ms = oldest_ms(keeper, keeper.board().log_time_ms());
    let freed = with_writer(writer, move |writer| writer.make_room(oldest_ms)).await;
    let told = freed.map(|first| tell_dropped(keeper, first));
    if told.is_err() {
        keeper.board().note(Task::Upkeep, told);
    }
}

/// A file is old only by both clocks, so one that jumps forward deletes nothing.
fn oldest_ms(keeper: &Keeper<impl Nodes>, log_time_ms: u64) -> u64 {
    log_time_ms.min(wall_ms()).saturating_sub(millis(keeper.plan.keep))
}

fn tell_dropped(keeper: &Keeper<impl Nodes>, first: Option<LogPoint>) {
    if let Some(first) = first {
        keeper.board().wants_survey = true;
        keeper.nodes.tell(Event::Dropped(first));
    }
}
