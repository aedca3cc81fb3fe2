//! This node's part in the [audit trail](outboard_wire::audit).
//!
//! | module | job |
//! | --- | --- |
//! | `file` | writes the trail as JSON lines, for a collector |

pub(crate) mod file;

pub use file::document;

use crate::clock::Clock;
use crate::task_context::TaskContext;
use outboard_identity::Principal;
use outboard_net::BulkStream;
use outboard_state::backup::BackupInfo;
use outboard_state::control::audit;
use outboard_store::{StoreError, Transaction};
use outboard_wire::audit::{Action, Actor, ActorKind, Category, Event, NoteBatch, Origin, Outcome, Record};
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::level::Feature;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Interval at which the node looks for new notes, or sends them again.
const NOTES_INTERVAL: Duration = Duration::from_millis(50);
/// Time for one attempt. The ages of the notes are wrong by as much as it takes.
const NOTES_TIMEOUT: Duration = Duration::from_secs(1);

/// Puts the notes of this node into the log, one batch after another, until the node ends.
pub(crate) async fn send_notes(context: TaskContext) {
    let run = RandomState::new().hash_one(context.id);
    for number in 0.. {
        sleep(NOTES_INTERVAL).await;
        let has_trail = context.control.borrow().has(Feature::Audit);
        let mut notes = if has_trail { context.notes.take(Instant::now()) } else { Vec::new() };
        while !notes.is_empty() {
            let events = notes.iter().map(|(event, at)| (event.clone(), at.elapsed().as_millis() as i64)).collect();
            let batch = Box::new(NoteBatch { node: context.id.0, id: Some((run, number)), events });
            match context.request(RequestBody::Update(UpdateRequest::Audit(batch)), NOTES_TIMEOUT).await {
                Ok(Response::Done) => notes.clear(),
                Ok(_) => sleep(NOTES_INTERVAL).await,
                Err(_) => return,
            }
        }
    }
}

/// Notes what the client of a transfer does.
pub(crate) fn note(context: &TaskContext, stream: &BulkStream, action: &Action, outcome: Outcome) {
    context.notes.add(action.clone().by(client_of(stream), outcome));
}

pub(crate) fn client_of(stream: &BulkStream) -> Actor {
    Actor { from: stream.client_address().map(Origin::from), ..actor_of(stream.from()) }
}

pub(crate) fn actor_of(principal: &Principal) -> Actor {
    Actor::of_owner(&principal.clone().into())
}

/// The event of an offline command that ends now, and its time in milliseconds since 1970.
pub(crate) fn offline(name: &str, details: &[&str]) -> (Event, u64) {
    let actor = Actor::new(ActorKind::Local, format!("uid:{}", rustix::process::getuid().as_raw()));
    (Action::new(Category::Cluster, name).with(details).by(actor, Outcome::Done), Clock::start().now().wall_ms)
}

/// Continues the trail of a backup in a restored cluster, whose log begins after `index`.
pub(crate) fn record_restore(
    backup: &BackupInfo,
    trail: &[Record],
    index: u64,
    txn: &mut Transaction,
) -> Result<(), StoreError> {
    trail.iter().try_for_each(|record| audit::append(record, txn))?;
    let number = trail.last().map_or(1, |last| last.number + 1);
    let (event, time_ms) = offline("backup restore", &[&backup.cluster, "entry", &backup.index.to_string()]);
    audit::append(&Record { number, index, time_ms, node: None, event }, txn)
}
