//! Copies the log from any node that has it.

use super::board::Task;
use super::nodes::{Event, Offer, receive};
use super::{Ended, Keeper, Nodes, PAUSE, STORE_PAUSE, bases, with_writer};
use crate::backup::archive::{ArchiveError, ArchiveWriter, Began, locked, start_of_log};
use outboard_wire::bulk::LogPoint;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::time::sleep;

/// Copies the log until something happens that needs an operator, or another start.
pub(super) async fn copy<N: Nodes>(
    keeper: &Keeper<N>,
    writer: &Arc<ArchiveWriter>,
) -> Result<Infallible, Ended<N::Error>> {
    let mut lost = None;
    loop {
        let mut nodes = keeper.nodes.all();
        let next = nodes.iter().position(|node| Some(node) == lost.as_ref()).map_or(0, |place| place + 1);
        nodes.rotate_left(next);
        let found = find_source(keeper, writer, nodes).await?;
        keeper.board().note(Task::Source, found.as_ref().map(drop));
        if let Ok((node, log)) = found {
            let name = node.to_string();
            lost = None;
            let stored = match append(keeper, writer, name.clone(), log).await {
                Ok(why) => {
                    tracing::warn!("lost the log of {name}, asking the nodes again: {why}");
                    lost = Some(node);
                    if writer.has_unstored() { with_writer(writer, ArchiveWriter::retry).await } else { Ok(()) }
                }
                Err(error) => Err(error),
            };
            if let Err(error) = stored {
                await_store(keeper, writer, error).await?;
            }
        }
        sleep(PAUSE).await;
    }
}

/// Asks one node for its log.
pub(super) async fn ask<N: Nodes>(
    keeper: &Keeper<N>,
    node: &N::Node,
    after: Option<LogPoint>,
) -> Result<Offer<N::Log>, N::Error> {
    let board = keeper.board.clone();
    keeper.nodes.log(node, after, Arc::new(move || locked(&board).restorable())).await
}

/// The newest entry of the cluster.
pub(super) async fn present(keeper: &Keeper<impl Nodes>) -> Option<LogPoint> {
    for node in keeper.nodes.all() {
        if let Ok(Offer::Entries(mut log)) = ask(keeper, &node, None).await {
            return receive(&mut log, start_of_log).await.0;
        }
    }
    None
}

/// Asks one node after the other to continue the log. Only if none does, and one has compacted the
/// entries, the log continues at the present. The inner error is worth another attempt.
async fn find_source<N: Nodes>(
    keeper: &Keeper<N>,
    writer: &Arc<ArchiveWriter>,
    nodes: Vec<N::Node>,
) -> Result<Result<(N::Node, N::Log), String>, Ended<N::Error>> {
    let mut failures = Vec::new();
    let mut compacted = None;
    for node in nodes {
        let mut offer = ask(keeper, &node, writer.overlap()).await;
        if matches!(offer, Ok(Offer::Compacted)) {
            offer = ask(keeper, &node, writer.end()).await;
        }
        match offer {
            Ok(Offer::Entries(log)) => return Ok(Ok((node, log))),
            Ok(Offer::Compacted) => compacted = compacted.or(Some(node)),
            Ok(Offer::OtherHistory) => {
                return Err(ArchiveError::OtherHistory(writer.end().map_or(0, |end| end.index)).into());
            }
            Err(error) => failures.push((node, error)),
        }
    }
    if let Some(node) = compacted {
        match with_writer(writer, ArchiveWriter::has_new_end).await {
            Ok(false) => {}
            Ok(true) => return Ok(Err("an earlier writer has added entries meanwhile".to_owned())),
            Err(error @ (ArchiveError::Store(_) | ArchiveError::Gone)) => return Ok(Err(error.to_string())),
            Err(error) => return Err(error.into()),
        }
        match ask(keeper, &node, None).await {
            Ok(Offer::Entries(log)) => return Ok(Ok((node, log))),
            Ok(Offer::Compacted | Offer::OtherHistory) => {}
            Err(error) => failures.push((node, error)),
        }
    }
    let why: Vec<String> = failures.iter().map(|(node, error)| format!("{node}: {error}")).collect();
    match keeper.nodes.refusal(failures.into_iter().map(|(_, error)| error).collect()) {
        Some(error) => Err(Ended::Refused(error)),
        None => Ok(Err(why.join("; "))),
    }
}

/// Stores the log from one node for as long as that sends it. Returns why it has stopped.
async fn append<N: Nodes>(
    keeper: &Keeper<N>,
    writer: &Arc<ArchiveWriter>,
    node: String,
    mut log: N::Log,
) -> Result<String, ArchiveError> {
    let (begin, begun) = oneshot::channel::<Began>();
    let writer = writer.clone();
    // The receiver is gone only when the writer ends.
    let appending = receive(&mut log, move |log| writer.append_log(log, |began| begin.send(began).unwrap_or(())));
    let telling = async {
        let Ok(began) = begun.await else { return };
        keeper.board().clear(Task::Log);
        keeper.board().wants_survey = true;
        keeper.nodes.tell(Event::Following { node, began });
    };
    match tokio::join!(appending, telling).0 {
        (Ok(()) | Err(ArchiveError::Received(_)), Err(why)) => Ok(why),
        (Ok(()), Ok(())) => Ok("it has ended the stream".to_owned()),
        (Err(error @ ArchiveError::Received(_)), Ok(())) => Ok(error.to_string()),
        (Err(error), _) => Err(error),
    }
}

/// Waits until the store accepts writes again. A refusal of the first write ends the wait, unless
/// the store is full, because the settings may be wrong.
async fn await_store(
    keeper: &Keeper<impl Nodes>,
    writer: &Arc<ArchiveWriter>,
    mut error: ArchiveError,
) -> Result<(), ArchiveError> {
    loop {
        let is_of_store = matches!(error, ArchiveError::Store(_) | ArchiveError::Io { .. });
        if !(error.is_transient() || error.may_be_full() || is_of_store && writer.is_continued()) {
            return Err(error);
        }
        keeper.note_failure(&error);
        if error.may_be_full() {
            bases::make_room(keeper, writer).await;
        }
        sleep(STORE_PAUSE).await;
        let Err(next) = with_writer(writer, ArchiveWriter::retry).await else { return Ok(()) };
        error = next;
    }
}
