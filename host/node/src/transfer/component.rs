//! Transfers of engine components: clients push them, and nodes fetch those that they lack.

use super::answer;
use crate::audit;
use crate::task_context::{Stopping, TaskContext};
use crate::threads::blocking;
use outboard_net::{BulkStream, NetError};
use outboard_raft::NodeId;
use outboard_replica::event::{EngineCheck, Event};
use outboard_sandbox::{AdmissionError, Applier};
use outboard_state::component_store::{ComponentStore, InsertError};
use outboard_state::inspect::record;
use outboard_state::state_machine::Published;
use outboard_store::Transaction;
use outboard_wire::audit::{Action, Actor, Outcome};
use outboard_wire::bulk::{BulkHeader, BulkReply, Pushed, Readiness};
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::command::{Digest, EngineRecord};
use outboard_wire::conversion_check::TableName;
use outboard_wire::limits::{COMPONENT_BYTES_MAX, REQUEST_TIMEOUT_MS_MAX};
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout_at};

/// How long to wait before staging an engine is tried again.
const STAGE_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How long a push waits for the reports of voters that are not connected, or have withdrawn.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a push waits for the format level. It rises within a second after the last member has
/// been upgraded.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a push checks whether the voters it is waiting for are still connected.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// If a node has not sent the whole component within this time, the next node is tried.
const FETCH_TIMEOUT: Duration = Duration::from_secs(120);
const NOT_CLOSED: &str = "the semaphores of components are never closed";

/// Receives a component from a client: checks, stores and stages it, and waits for the reports of
/// all voters.
pub(super) async fn on_push(
    context: &TaskContext,
    stream: &mut BulkStream,
    bytes: u64,
    timeout_ms: u32,
) -> Result<(), NetError> {
    if bytes > COMPONENT_BYTES_MAX as u64 {
        let text = format!("the component has {bytes} bytes; the limit is {COMPONENT_BYTES_MAX}");
        return answer(stream, BulkReply::Refused(text)).await;
    }
    let deadline = Instant::now() + Duration::from_millis(timeout_ms.min(REQUEST_TIMEOUT_MS_MAX).into());
    let turns = context.component_turns.clone();
    let received = async {
        let turn = turns.pushing.acquire().await.expect(NOT_CLOSED);
        read_exactly(stream, bytes).await.map(|component| (component, turn))
    };
    let Ok(received) = timeout_at(deadline, received).await else {
        let text = "the component did not arrive in time, or the node was busy with another one".to_owned();
        return answer(stream, BulkReply::Refused(text)).await;
    };
    let (Some(component), turn) = received? else {
        let text = format!("the client announced {bytes} bytes, but sent a component of another size");
        return answer(stream, BulkReply::Refused(text)).await;
    };
    let reply = match push(context, &audit::client_of(stream), component, turn, deadline).await {
        Ok(pushed) => BulkReply::Pushed(pushed),
        Err(reason) => BulkReply::Refused(reason),
    };
    answer(stream, reply).await
}

async fn push(
    context: &TaskContext,
    actor: &Actor,
    component: Vec<u8>,
    turn: SemaphorePermit<'_>,
    deadline: Instant,
) -> Result<Pushed, String> {
    let store = context.component_store.clone();
    let inserted = blocking(move || store.insert(&component)).await;
    drop(turn);
    let refused =
        |_: &String| context.notes.add(Action::of_engine("engine push", None).by(actor.clone(), Outcome::Failed));
    let component = inserted.map_err(|error| error.to_string()).inspect_err(refused)?;
    await_level(context, component.format_level(), deadline).await.inspect_err(refused)?;
    let engine = record(&component);
    stage(context, actor, &engine, deadline).await?;
    let nodes = wait_for_readiness(context, engine.digest, deadline).await?;
    Ok(Pushed { engine, nodes })
}

/// Waits briefly for the format level that the contract of an engine needs. Below it, a member may
/// run a release that can't load the engine, or may go back to one. A new cluster can have such an
/// engine before it has the level; then another one changes nothing.
async fn await_level(context: &TaskContext, needed: u8, deadline: Instant) -> Result<(), String> {
    let mut control = context.control.clone();
    let raised = control.wait_for(|control| control.format_level >= needed);
    if timeout_at(deadline.min(Instant::now() + LEVEL_TIMEOUT), raised).await.is_ok_and(|raised| raised.is_ok()) {
        return Ok(());
    }
    let (control, store) = (context.control.borrow().clone(), context.component_store.clone());
    let level = control.format_level;
    let active = blocking(move || store.load(&control.active.as_ref()?.engine.digest)).await;
    if active.is_some_and(|active| active.format_level() >= needed) {
        return Ok(());
    }
    Err(format!(
        "the engine's contract needs format level {needed}, but the cluster has level {level}; \
         upgrade all members to this version of outboard, make sure that they are connected, then push the engine again"
    ))
}

/// Waits until all voters have reported whether they can run an engine. Returns their reports.
/// Connected voters have until the deadline, because compiling can take long. Voters that are not
/// connected, or have withdrawn, are only waited for briefly.
async fn wait_for_readiness(
    context: &TaskContext,
    digest: Digest,
    deadline: Instant,
) -> Result<Vec<(u64, Readiness)>, String> {
    let mut control = context.control.clone();
    let mut give_up = deadline;
    loop {
        let nodes = control.borrow_and_update().readiness_for(&digest);
        let waiting: Vec<u64> =
            nodes.iter().filter(|(_, readiness)| *readiness == Readiness::Waiting).map(|(node, _)| *node).collect();
        let now = Instant::now();
        let may_report = |node| context.is_connected(node) && !context.raft.withdrawn.borrow().contains(&node);
        if waiting.iter().copied().map(NodeId).any(may_report) {
            give_up = deadline;
        } else if !nodes.is_empty() {
            give_up = give_up.min(now + UNREACHABLE_TIMEOUT);
        }
        if (waiting.is_empty() && !nodes.is_empty()) || now >= give_up {
            return Ok(nodes);
        }
        match timeout_at(give_up.min(now + CHECK_INTERVAL), control.changed()).await {
            Ok(Ok(())) | Err(_) => {}
            Ok(Err(_)) => return Err(Stopping.to_string()),
        }
    }
}

/// Stages an engine. Staging is idempotent, so it is repeated if the outcome is unknown, for
/// example because the leader has failed.
async fn stage(context: &TaskContext, actor: &Actor, engine: &EngineRecord, deadline: Instant) -> Result<(), String> {
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let request = RequestBody::Update(UpdateRequest::EngineStage(engine.clone()));
        match context.request_as(Some(actor.clone()), request, left).await {
            Ok(Response::Done) => return Ok(()),
            Ok(Response::Invalid(reason)) => return Err(reason),
            Ok(Response::NotDone(reason) | Response::Unknown(reason)) if left.is_zero() => return Err(reason),
            Ok(Response::NotDone(_) | Response::Unknown(_) | Response::Overloaded) => {
                tokio::time::sleep(STAGE_RETRY_INTERVAL).await;
            }
            Ok(other) => return Err(format!("the engine could not be staged: {other:?}")),
            Err(stopping) => return Err(stopping.to_string()),
        }
    }
}

/// Sends a component to another node that lacks it.
pub(super) async fn on_fetch(context: &TaskContext, stream: &mut BulkStream, digest: Digest) -> Result<(), NetError> {
    let store = context.component_store.clone();
    let _turn = context.component_turns.sending.acquire().await.expect(NOT_CLOSED);
    match blocking(move || store.bytes(&digest)).await {
        Some(component) => {
            let bytes = component.len() as u64;
            stream.write_frame(BulkReply::Component { bytes }.encode().into()).await?;
            stream.write_all(component.into()).await?;
            stream.finish().await
        }
        None => answer(stream, BulkReply::Refused("the node does not have this component".into())).await,
    }
}

/// Makes an engine ready on this node, from its disk or from any peer, and reports the result to
/// the core.
pub(crate) async fn prepare(context: TaskContext, engine: EngineRecord) {
    let digest = engine.digest;
    let store = context.component_store.clone();
    let here = blocking(move || store.load(&digest).is_some()).await;
    let mut check = if here { EngineCheck::Ready } else { fetch_and_try(&context, &engine).await };
    if check == EngineCheck::Ready {
        let published = context.published.get();
        let store = context.component_store.clone();
        check = blocking(move || try_open(&published, &store, &engine)).await;
    }
    context.loop_sender.event(Event::EnginePrepared { digest, check });
}

/// Runs the engine's `open` on the current tables, if the engine can use them as they are.
fn try_open(published: &Published, store: &ComponentStore, engine: &EngineRecord) -> EngineCheck {
    let Some(active) = &published.state.active else { return EngineCheck::Ready };
    let Some(component) = store.load(&engine.digest) else {
        return EngineCheck::NotFetched("the component was deleted".to_owned());
    };
    if active.engine.digest == engine.digest || !active.layouts.iter().all(|layout| engine.can_use(layout)) {
        return EngineCheck::Ready;
    }
    // The engine would log an error for rows that the upgrade converts first, and for keys that it names.
    let plan = published.plan_tables((engine, component.tables()), (store.sandbox(), Some(&component)), || false);
    if plan.is_ok_and(|it| it.tables.is_automatic || it.findings.iter().any(|(name, _)| TableName(*name).is_keys())) {
        return EngineCheck::Ready;
    }
    if published.has_keys_to_prepare(component.tables()).is_ok_and(|has_keys| has_keys) {
        return EngineCheck::Ready;
    }
    let mut applier =
        Applier::new(store.sandbox(), component.clone(), published.state.generation).with_limits(published.limits());
    match applier.open_now(&mut Transaction::new(published.view.clone())) {
        Ok(Ok(())) => {
            store.sandbox().prepare(&component);
            EngineCheck::Ready
        }
        // The upgrade says what is wrong with such rows.
        Ok(Err(_)) if applier.layout_mismatch().is_some() && component.tables().tables().next().is_some() => {
            EngineCheck::Ready
        }
        // Everybody may see this reason, so it does not have the message of a panic.
        Ok(Err(failure)) => {
            let reason = applier.layout_mismatch().map_or_else(|| failure.to_string(), str::to_owned);
            EngineCheck::Refused(format!("it cannot open the tables: {reason}"))
        }
        Err(fault) => EngineCheck::NotFetched(fault.to_string()),
    }
}

async fn fetch_and_try(context: &TaskContext, engine: &EngineRecord) -> EngineCheck {
    let mut why = "there are no other nodes".to_owned();
    let _turn = context.component_turns.fetching.acquire().await.expect(NOT_CLOSED);
    for peer in context.peers() {
        let fetched = tokio::time::timeout(FETCH_TIMEOUT, fetch(context, peer, engine)).await;
        match fetched {
            Ok(Ok(component)) => return check_locally(context.component_store.clone(), component).await,
            Ok(Err(error)) => why = format!("{}: {error}", context.name_of(peer)),
            Err(_) => why = format!("{} did not send the component in time", context.name_of(peer)),
        }
    }
    EngineCheck::NotFetched(why)
}

async fn check_locally(store: ComponentStore, component: Vec<u8>) -> EngineCheck {
    match blocking(move || store.insert(&component)).await {
        Ok(_) => EngineCheck::Ready,
        // The component may be valid; the node tries again later.
        Err(error @ InsertError::Refused(AdmissionError::Node { .. })) => EngineCheck::NotFetched(error.to_string()),
        Err(InsertError::Refused(refusal)) => EngineCheck::Refused(refusal.to_string()),
        Err(error @ InsertError::Io { .. }) => EngineCheck::NotFetched(error.to_string()),
    }
}

async fn fetch(context: &TaskContext, peer: NodeId, engine: &EngineRecord) -> Result<Vec<u8>, String> {
    let (reply, mut stream) = context.request_peer(peer, BulkHeader::Fetch { digest: engine.digest }).await?;
    let BulkReply::Component { bytes } = reply else { return Err(reply.into_refusal()) };
    if bytes > COMPONENT_BYTES_MAX as u64 {
        return Err(format!("the component has {bytes} bytes; the limit is {COMPONENT_BYTES_MAX}"));
    }
    let component =
        read_exactly(&mut stream, bytes).await.map_err(|error| error.to_string())?.ok_or("the transfer ended early")?;
    if *blake3::hash(&component).as_bytes() != engine.digest.0 {
        return Err("the received component has a different digest".into());
    }
    Ok(component)
}

/// Reads a stream to its end. Returns `None` if it does not have exactly this many bytes.
async fn read_exactly(stream: &mut BulkStream, bytes: u64) -> Result<Option<Vec<u8>>, NetError> {
    let length = usize::try_from(bytes).expect("bounded by the largest component");
    let mut all = Vec::with_capacity(length);
    while let Some(chunk) = stream.read_chunk().await? {
        if all.len() + chunk.len() > length {
            return Ok(None);
        }
        all.extend_from_slice(&chunk);
    }
    Ok((all.len() == length).then_some(all))
}
