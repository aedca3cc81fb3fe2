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
//! has just renewed, and it refuses some commands. `deadlines` notices the former. Such keys are
//! *stale* and are copied again, or `check` sets their `parts` right. The switch relies on none of
//! this, because its `rounds` compare every key.
//!
//! Equal keys are not enough. `watch` keeps track of the source's role, its `sentinels` and the
//! `usage` of commands, and `guard` refuses a switch that they make unsafe.

mod action;
mod apply;
mod backlog;
mod changes;
mod check;
mod compare;
mod deadlines;
mod effect;
mod guard;
mod indexes;
mod initial;
mod libraries;
mod marks;
mod parts;
mod pause;
mod plain;
mod probe;
mod receiver;
mod repair;
mod replicas;
mod report;
mod rights;
mod rounds;
mod sentinels;
mod settings;
mod sides;
mod source;
mod state;
mod switch;
mod tap;
mod usage;
mod watch;

use std::cell::Cell;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::Redis;
use super::access::Access;
use super::info::Info;
use super::server::Value;
use crate::import::error::{ImportError, Obstacle};
use crate::import::pipeline::Target;
use crate::import::progress::Progress;
use crate::import::tally::Tally;
use crate::types::Types;
use apply::Applier;
use changes::Changes;
use effect::{Databases, NoDatabase};
use guard::Guard;
use libraries::Libraries;
use outboard_client::Client;
use receiver::Receiver;
use repair::Repairs;
pub use report::{AfterRefusal, Findings, Lag, MissingCommand, Operator, Step, Switched};
pub use rights::RIGHTS;
use source::{Source, on_thread};
use state::{Following, Setback};
use switch::Switch;
use tokio::time::sleep;
pub(super) use usage::missing_in;
use watch::{Seen, Watch};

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
pub struct FollowOptions<'a> {
    /// Whether keys and indexes that the cluster already has in the followed databases may be deleted.
    pub may_replace: bool,
    /// The time for which the source's writers stay paused after the switch.
    pub hold: Duration,
    /// The names of the cluster's commands, such as `GET` and `XINFO|STREAM`.
    pub commands: &'a [String],
    /// Whether the switch is refused while clients use other commands.
    pub refuses_missing_commands: bool,
}

/// How a move has ended.
pub enum Moved {
    /// The clients can move.
    Switched(Switched),
    /// In a dry run: the source can be followed.
    Checked {
        /// What its snapshot has.
        tally: Box<Tally>,
        /// The error with which the switch would be refused now.
        refusal: Option<ImportError>,
    },
}

/// Moves a Redis. After an error, or if the future is dropped, its writers are not paused.
pub async fn follow(
    redis: Redis,
    target: &Target,
    options: FollowOptions<'_>,
    progress: Arc<dyn Progress>,
    operator: &dyn Operator,
) -> Result<Moved, ImportError> {
    let (source, databases) = examine(redis, target).await?;
    if let Some(client) = &target.client {
        check_cluster(client, target, databases, options).await?.map_err(|it| source.access.obstacle(it))?;
        settings::compare(&source, client, target.timeout, &*progress).await?;
    }
    let watch = Watch::new(&source, options.commands, &progress, operator);
    let guard = Guard::new(&watch, options.refuses_missing_commands);
    watch.begin().await?;
    if target.client.is_some() && operator.wants_switch() {
        guard.check_early().await?;
    }
    operator.on_step(Step::Receiving);
    let receiver = Receiver::start(source.access.clone(), watch.seen.clone(), target.timeout, progress.clone());
    let libraries = Arc::new(Mutex::new(Libraries::new(databases == Databases::All)));
    let (seen, hold) = (watch.seen.clone(), options.hold);
    let moving = Move {
        source,
        receiver,
        libraries,
        seen,
        target,
        databases,
        hold,
        may_replace: options.may_replace,
        removed_indexes: Cell::new(0),
        progress: &progress,
        operator,
    };
    tokio::select! {
        moved = moving.run(&guard) => moved,
        error = watch.run() => Err(error),
    }
}

/// A move that has passed the checks.
struct Move<'a> {
    source: Arc<Source>,
    receiver: Receiver,
    libraries: Arc<Mutex<Libraries>>,
    seen: Arc<Mutex<Seen>>,
    target: &'a Target,
    databases: Databases,
    hold: Duration,
    may_replace: bool,
    /// The number of the cluster's own search indexes that all copies so far have removed.
    removed_indexes: Cell<u64>,
    progress: &'a Arc<dyn Progress>,
    operator: &'a dyn Operator,
}

impl Move<'_> {
    async fn run(&self, guard: &Guard<'_>) -> Result<Moved, ImportError> {
        let Move { ref source, ref receiver, ref libraries, target, databases, hold, progress, operator, .. } = *self;
        let mut start = receiver.next().await?;
        loop {
            let (snapshot, reader) = start;
            let (tally, deadlines) = self.copy(snapshot).await?;
            let Some(client) = &target.client else {
                return Ok(Moved::Checked { tally: Box::new(tally), refusal: self.rehearse(guard).await? });
            };
            reader.backlog.set_applied(reader.offset);
            let state = Following {
                source,
                receiver,
                backlog: reader.backlog.clone(),
                client,
                target,
                databases,
                progress,
                marks: Default::default(),
                deadlines: Arc::new(Mutex::new(deadlines)),
                libraries,
                seen: &self.seen,
                limit: Default::default(),
                writes: Cell::new(0),
                tally: tally.into(),
            };
            let next = tokio::select! {
                next = receiver.next() => Some(next?),
                ended = Applier::run(&state, Changes::new(reader, databases)) => ended.map(|()| None)?,
                switched = attend(&state, guard, hold, operator) => return switched.map(Moved::Switched),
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

    /// Returns the error with which the switch would be refused now.
    async fn rehearse(&self, guard: &Guard<'_>) -> Result<Option<ImportError>, ImportError> {
        loop {
            let verdict = tokio::select! {
                verdict = guard.wait_until_safe() => verdict,
                next = self.receiver.next() => { next?; continue }
            };
            return match verdict {
                Ok(()) => Ok(None),
                Err(Setback::Passing(why)) => Err(self.source.access.failure(&io::Error::other(why))),
                Err(Setback::Final(error @ ImportError::Follow { obstacle: Obstacle::Demoted(_), .. })) => Err(error),
                Err(Setback::Final(refusal)) => Ok(Some(refusal)),
            };
        }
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
    let access = source.access.clone();
    match on_thread(move || obstacle_at_source(&access, databases)).await {
        Ok(None) => Ok((source, databases)),
        Ok(Some(obstacle)) => Err(source.access.obstacle(obstacle)),
        Err(error) => Err(source.access.failure(&error)),
    }
}

fn obstacle_at_source(access: &Access, databases: Databases) -> io::Result<Option<Obstacle>> {
    let server = &mut access.connect(&access.url.address)?;
    // A service that forbids replication mostly forbids all of these commands, and that is the cause.
    if let Value::Error(why) = server.ask(["REPLCONF", "capa", "psync2"])? {
        return Ok(Some(Obstacle::NoReplication(why)));
    }
    if server.ask(["INFO", "server"])?.denial().is_some() {
        return Ok(Some(Obstacle::Rights(vec!["+info".to_owned()])));
    }
    if let Some(primary) = Info::required(server, "replication")?.primary() {
        return Ok(Some(Obstacle::Replica(primary.to_string())));
    }
    let listed = Info::required(server, "keyspace")?.databases();
    if let Some(NoDatabase(number)) = listed.iter().find_map(|database| databases.target(database.number).err()) {
        return Ok(Some(Obstacle::Database(number)));
    }
    if let Some(why) = pause::refusal(server)? {
        return Ok(Some(Obstacle::NoPause(why)));
    }
    let rules = rights::lacking(access, databases, &listed)?;
    Ok((!rules.is_empty()).then_some(Obstacle::Rights(rules)))
}

async fn check_cluster(
    client: &Client,
    target: &Target,
    databases: Databases,
    options: FollowOptions<'_>,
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
    guard: &Guard<'_>,
    hold: Duration,
    operator: &dyn Operator,
) -> Result<Switched, ImportError> {
    let received = state.backlog.end().offset;
    while state.backlog.applied() < received {
        sleep(POLL_EVERY).await;
    }
    let (mut repairs, mut due) = (Repairs::new(state), Instant::now());
    loop {
        operator.on_step(Step::Following);
        while !operator.wants_switch() {
            if Instant::now() >= due {
                let began = Instant::now();
                if let Err(Setback::Final(error)) = repairs.keep_up().await {
                    return Err(error);
                }
                due = Instant::now() + REST.max(REST_FACTOR * began.elapsed());
            }
            sleep(POLL_EVERY).await;
        }
        match switch(state, &mut repairs, guard, hold, operator).await {
            Err(refusal @ ImportError::Follow { obstacle: Obstacle::Sentinels { .. }, .. }) => {
                if let AfterRefusal::Fail(error) = operator.on_refusal(refusal) {
                    return Err(error);
                }
                state.marks.borrow_mut().written = None;
            }
            result => return result,
        }
    }
}

/// Attempts the switch until it succeeds, or until another attempt would not help.
async fn switch<'a>(
    state: &'a Following<'a>,
    repairs: &mut Repairs<'a>,
    guard: &Guard<'_>,
    hold: Duration,
    operator: &dyn Operator,
) -> Result<Switched, ImportError> {
    // The user may have been given the right since then.
    state.source.take_denial();
    let mut attempts = 0;
    loop {
        while !state.receiver.is_connected() {
            sleep(POLL_EVERY).await;
        }
        attempts += 1;
        let why = match Switch::new(state, repairs, guard, operator).run(hold).await {
            Ok(switched) => return Ok(switched),
            Err(Setback::Final(error)) => return Err(error),
            Err(Setback::Passing(why)) => why,
        };
        if let Some(denial) = state.source.take_denial() {
            return Err(state.source.access.obstacle(Obstacle::Denied(denial)));
        }
        if attempts == ATTEMPTS_MAX {
            return Err(state.source.access.obstacle(Obstacle::NoSwitch(why)));
        }
        state.marks.borrow_mut().written = None;
        state.progress.on_note(&format!("the switch begins again: {why}"));
        sleep(REST).await;
    }
}
