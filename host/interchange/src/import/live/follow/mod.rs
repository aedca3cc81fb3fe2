//! Moves a Redis that is in use: copies it as a replica does, applies its changes, and switches.
//!
//! ```text
//! source ──▶ receiver ──▶ snapshot ──▶ pieces ─────────────▶ cluster
//!    ▲           └──────▶ backlog ──▶ changes ──▶ apply ──▶    ▲
//!    │                                              │ marks    │
//!    └───────────── switch: compare, repair, pause ◀┴──────────┘
//! ```
//!
//! The cluster is not quite a replica: its keys expire by its own clock, also those that the source
//! has just renewed, and it refuses some commands. Such keys are *stale*, and are copied again. The
//! switch relies on none of this, because it compares every key.

mod apply;
mod backlog;
mod changes;
mod compare;
mod effect;
mod marks;
mod pause;
mod receiver;
mod repair;
mod report;
mod source;
mod state;
mod switch;

use std::cell::Cell;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Redis;
use super::info::Info;
use super::replication::Snapshot;
use super::server::{Server, Value};
use crate::import::collector::Scope;
use crate::import::error::{ImportError, Obstacle};
use crate::import::pipeline::{Pipeline, Target};
use crate::import::progress::Progress;
use crate::import::sink::Events;
use crate::import::tally::Tally;
use crate::types::Types;
use apply::Applier;
use changes::Changes;
use effect::{Databases, NoDatabase};
use outboard_client::Client;
use receiver::Receiver;
use repair::Repairs;
pub use report::{Lag, Operator, Step, Switched};
use source::{Source, on_thread, primary_of};
use state::{Following, Setback};
use switch::Switch;
use tokio::time::sleep;

/// How often the operator is asked.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// The time between two reports of the lag, and at least that between two attempts at something.
const REST: Duration = Duration::from_secs(1);
/// Copying stale keys is followed by a rest that is this many times as long.
const REST_FACTOR: u32 = 4;
/// Number of attempts to switch.
const ATTEMPTS_MAX: usize = 5;

/// How to move.
#[derive(Copy, Clone, Debug)]
pub struct FollowOptions {
    /// Whether keys that the cluster already has in the followed databases may be deleted.
    pub may_replace: bool,
    /// The time for which the source's writers stay paused after the switch.
    pub hold: Duration,
}

/// How a move has ended.
pub enum Moved {
    /// The clients can move.
    Switched(Switched),
    /// In a dry run: the source can be followed, and this is what its snapshot has.
    Checked(Box<Tally>),
}

/// Moves a Redis. After an error, or if the future is dropped, its writers are not paused.
pub async fn follow(
    redis: Redis,
    target: &Target,
    options: FollowOptions,
    progress: Arc<dyn Progress>,
    operator: &dyn Operator,
) -> Result<Moved, ImportError> {
    let (source, databases) = examine(redis, target).await?;
    if let Some(client) = &target.client {
        check_cluster(client, target, databases, options).await?.map_err(|it| source.access.obstacle(it))?;
    }
    operator.on_step(Step::Receiving);
    let receiver = Receiver::start(source.access.clone(), target.timeout, progress.clone());
    let mut start = receiver.next().await?;
    loop {
        let (snapshot, reader) = start;
        let tally = copy(snapshot, &source, target, databases, &progress, operator).await?;
        let Some(client) = &target.client else { return Ok(Moved::Checked(Box::new(tally))) };
        reader.backlog.set_applied(reader.offset);
        let state = Following {
            source: &source,
            receiver: &receiver,
            backlog: reader.backlog.clone(),
            client,
            target,
            databases,
            progress: &progress,
            marks: Default::default(),
            writes: Cell::new(0),
            left_out: Cell::new(tally.other_count),
        };
        let next = tokio::select! {
            next = receiver.next() => Some(next?),
            ended = Applier::run(&state, Changes::new(reader, databases)) => ended.map(|()| None)?,
            switched = attend(&state, options, operator) => return switched.map(Moved::Switched),
            () = report_lag(&state, operator) => None,
        };
        start = match next {
            Some(next) => next,
            None => {
                operator.on_step(Step::Receiving);
                receiver.ask_for_snapshot();
                receiver.next().await?
            }
        };
    }
}

/// Finds what would make the switch fail, before the copy takes its time.
async fn examine(redis: Redis, target: &Target) -> Result<(Arc<Source>, Databases), ImportError> {
    let Redis { mut access, shards } = redis;
    let databases = match (access.url.database, target.database) {
        (None, None) => Databases::All,
        (None, Some(_)) => return Err(access.obstacle(Obstacle::NoDatabase)),
        (Some(source), target) => Databases::One { source: source.into(), target: target.unwrap_or(0) },
    };
    match shards.map(|shards| shards.0.into_keys().collect::<Vec<_>>()).as_deref() {
        Some([primary]) => access.url.address = primary.clone(),
        Some(primaries) => return Err(access.obstacle(Obstacle::Shards(primaries.len()))),
        None => {}
    }
    let source = Source::new(access);
    let asked = source.clone();
    match on_thread(move || asked.run(None, |server| obstacle_at_source(server, databases))).await {
        Ok(None) => Ok((source, databases)),
        Ok(Some(obstacle)) => Err(source.access.obstacle(obstacle)),
        Err(error) => Err(source.access.failure(&error)),
    }
}

fn obstacle_at_source(server: &mut Server, databases: Databases) -> io::Result<Option<Obstacle>> {
    // A service that forbids replication mostly forbids all of these commands, and that is the cause.
    if let Value::Error(why) = server.ask(["REPLCONF", "capa", "psync2"])? {
        return Ok(Some(Obstacle::NoReplication(why)));
    }
    if let Some(primary) = primary_of(&Info::required(server, "replication")?) {
        return Ok(Some(Obstacle::Replica(primary)));
    }
    let listed = Info::required(server, "keyspace")?.databases();
    if let Some(NoDatabase(number)) = listed.iter().find_map(|database| databases.target(database.number).err()) {
        return Ok(Some(Obstacle::Database(number)));
    }
    Ok(pause::refusal(server)?.map(Obstacle::NoPause))
}

async fn check_cluster(
    client: &Client,
    target: &Target,
    databases: Databases,
    options: FollowOptions,
) -> Result<Result<(), Obstacle>, ImportError> {
    if Types::of(client, target.timeout).await? == Types::Strings {
        return Ok(Err(Obstacle::OnlyStrings));
    }
    for database in databases.targets().filter(|_| !options.may_replace) {
        let keys = client.select(database).command(["DBSIZE"]).idempotent(true).timeout(target.timeout).await?;
        if keys.as_integer() != Some(0) {
            return Ok(Err(Obstacle::NotEmpty(database)));
        }
    }
    Ok(Ok(()))
}

/// Replaces the followed databases by a snapshot.
async fn copy(
    mut snapshot: Snapshot,
    source: &Source,
    target: &Target,
    databases: Databases,
    progress: &Arc<dyn Progress>,
    operator: &dyn Operator,
) -> Result<Tally, ImportError> {
    let began = Instant::now();
    operator.on_step(Step::Copying);
    if let Some(client) = &target.client {
        let empty = client.transaction().timeout(target.timeout);
        databases.targets().fold(empty, |flush, database| flush.select(database).command(["FLUSHDB"])).await?;
    }
    let only = source.access.url.database.map(u64::from);
    let (scope, access) = (Scope { types: Types::All, has_one_database: false, only }, source.access.clone());
    let events = Events::start(move |sink| snapshot.read(scope, sink).map_err(|error| access.failure(&error)));
    let mut tally = Tally::new(progress.clone(), "key", Some(Types::All));
    Pipeline::new(target, &mut tally).run(events).await?;
    if tally.refused + tally.skipped > 0 {
        progress.on_missing("the switch will fail unless the keys named above are deleted at the source");
    }
    operator.on_step(Step::Copied { keys: tally.written, elapsed: began.elapsed() });
    Ok(tally)
}

async fn report_lag(state: &Following<'_>, operator: &dyn Operator) {
    loop {
        let (began, before) = (Instant::now(), state.writes.get());
        sleep(REST).await;
        let writes_per_second = ((state.writes.get() - before) as f64 / began.elapsed().as_secs_f64()).round() as u64;
        operator.on_lag(Lag { time: state.receiver.is_connected().then(|| state.backlog.lag()), writes_per_second });
    }
}

/// Copies stale keys until the operator wants to switch, and then switches.
async fn attend<'a>(
    state: &'a Following<'a>,
    options: FollowOptions,
    operator: &dyn Operator,
) -> Result<Switched, ImportError> {
    let received = state.backlog.end().offset;
    while state.backlog.applied() < received {
        sleep(POLL_EVERY).await;
    }
    operator.on_step(Step::Following);
    let (mut repairs, mut due) = (Repairs::new(state), Instant::now());
    while !operator.wants_switch() {
        if Instant::now() >= due {
            let began = Instant::now();
            if let Err(Setback::Final(error)) = repairs.copy_stale().await {
                return Err(error);
            }
            due = Instant::now() + REST.max(REST_FACTOR * began.elapsed());
        }
        sleep(POLL_EVERY).await;
    }
    let mut attempts = 0;
    loop {
        while !state.receiver.is_connected() {
            sleep(POLL_EVERY).await;
        }
        attempts += 1;
        let why = match Switch::new(state, &mut repairs, operator).run(options.hold).await {
            Ok(switched) => return Ok(switched),
            Err(Setback::Final(error)) => return Err(error),
            Err(Setback::Passing(why)) => why,
        };
        if attempts == ATTEMPTS_MAX {
            return Err(state.source.access.obstacle(Obstacle::NoSwitch(why)));
        }
        state.marks.borrow_mut().written = None;
        state.progress.on_note(&format!("the switch begins again: {why}"));
        sleep(REST).await;
    }
}
