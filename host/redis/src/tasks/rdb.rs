//! Sends the RDB files that the node makes for SYNC, as fast as their clients read them.
//!
//! The command runs alone, and its place among the replies stays open until the file ends. So
//! nothing else is written to the connection in between.

use crate::replies::inbox::{Completion, Ticket};
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_wire::audit::{Action, Actor, Category, Outcome};
use outboard_wire::gateway::RdbPart;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The next part waits while the client has not accepted this many bytes.
const UNREAD_BYTES_MAX: usize = 512 << 10;
/// Pause before the unread bytes are counted again.
const UNREAD_PAUSE: Duration = Duration::from_millis(2);
/// While the node measures the file, the client gets an empty line at this interval, as from Redis.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Sends all files of this thread's clients.
pub(crate) async fn send_rdb_files(worker: Rc<Worker>) -> Infallible {
    let mut sending = JoinSet::new();
    loop {
        tokio::select! {
            jobs = worker.listener.jobs.rdb_files.take() => {
                jobs.into_iter().for_each(|job| drop(sending.spawn_local(answer(worker.clone(), job))));
            }
            Some(ended) = sending.join_next() => ended.expect("sending a file does not panic"),
        }
    }
}

async fn answer(worker: Rc<Worker>, (ticket, actor): (Ticket, Arc<Actor>)) {
    let (listener, mut left_bytes) = (&worker.listener, None);
    let audit =
        |outcome| listener.backend.audit(Action::new(Category::Copies, "SYNC").by(Actor::clone(&actor), outcome));
    audit(Outcome::Started);
    let sent = send(&worker, ticket.connection, &mut left_bytes).await;
    audit(if left_bytes == Some(0) { Outcome::Done } else { Outcome::Failed });
    let error = match (sent, worker.connection(ticket.connection)) {
        (_, None) => return,
        (Ok(()), _) => String::new(),
        (Err(reason), _) if left_bytes.is_none() => format!("ERR no RDB file: {reason}"),
        // The client would take an error for a part of the file.
        (Err(reason), Some(connection)) => {
            let why = format!("its RDB file is incomplete: {reason}");
            return connection.lock().disconnect(LogTopic::Control, &why, &listener.accounts);
        }
    };
    listener.inbox.push(ticket, Completion::Text(error.into()));
}

/// Sends a file until it ends or the client has left. `left_bytes` is set when the file begins.
async fn send(worker: &Worker, id: u64, left_bytes: &mut Option<u64>) -> Result<(), String> {
    let mut parts = worker.listener.backend.rdb_file().ok_or("this node makes none")?;
    while *left_bytes != Some(0) {
        let bytes = match timeout(KEEPALIVE_INTERVAL, parts.recv()).await {
            Err(_) if left_bytes.is_none() => Bytes::from_static(b"\n"),
            Err(_) => Bytes::new(),
            Ok(Some(RdbPart::Length(bytes))) => format!("${}\r\n", left_bytes.insert(bytes)).into(),
            Ok(Some(RdbPart::Bytes(bytes))) => {
                let left = left_bytes.and_then(|left| left.checked_sub(bytes.len() as u64));
                *left_bytes = Some(left.ok_or("the file has changed its length")?);
                bytes
            }
            Ok(Some(RdbPart::Failed(reason))) => return Err(reason),
            Ok(None) => return Err("the node is starting, stopping or busy; try again later".into()),
        };
        loop {
            let Some(connection) = worker.connection(id) else { return Ok(()) };
            if connection.lock().push_part_of_reply(&bytes, UNREAD_BYTES_MAX, &worker.listener.accounts) {
                break;
            }
            sleep(UNREAD_PAUSE).await;
        }
    }
    Ok(())
}
