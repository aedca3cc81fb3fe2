//! Makes sure that both sides are equal, and leaves the source's writers paused.
//!
//! The rule: every key is compared after its last write. So all keys of both sides are compared
//! while the writers run, then in rounds those that were written meanwhile, and only the last round
//! needs the pause. A key that differs is copied again.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::compare::{Depth, compare};
use super::effect::NoDatabase;
use super::guard::Guard;
use super::marks::Written;
use super::pause::Pause;
use super::repair::{Repairs, by_database};
use super::report::{Operator, Step, Switched};
use super::state::{Following, Setback};
use crate::encoding::show;
use crate::import::error::Obstacle;
use crate::import::live::info::Info;
use crate::import::live::keys::Keys;
use crate::import::live::server::Value;
use crate::import::pipeline::Place;
use crate::import::sink::Sink;
use crate::types::Types;
use bytes::Bytes;
use outboard_client::{ClientError, Reply};

/// The pause begins after a round that took no longer, or when the rounds stop shrinking.
const SHORT_ROUND: Duration = Duration::from_millis(250);
/// The pause does not begin while the cluster needs longer to catch up.
const LAG_MAX: Duration = Duration::from_secs(1);
/// How often a key that differs is copied before the switch fails.
const COPIES_MAX: usize = 2;
/// A key that was just copied may be missing if it expires within this time, as clocks differ.
const CLOCK_SLACK: Duration = Duration::from_secs(5);
/// Number of different keys that an error names.
const NAMED_KEYS: usize = 5;

/// One attempt to switch.
pub(super) struct Switch<'a, 's> {
    state: &'a Following<'a>,
    repairs: &'s mut Repairs<'a>,
    guard: &'s Guard<'s>,
    operator: &'s dyn Operator,
    /// The large keys of which only the outline was compared after their last write.
    outlined: HashSet<Place>,
}

impl<'a, 's> Switch<'a, 's> {
    pub(super) fn new(
        state: &'a Following<'a>,
        repairs: &'s mut Repairs<'a>,
        guard: &'s Guard<'s>,
        operator: &'s dyn Operator,
    ) -> Self {
        Switch { state, repairs, guard, operator, outlined: HashSet::new() }
    }

    /// After a success, the writers stay paused for `hold`.
    pub(super) async fn run(mut self, hold: Duration) -> Result<Switched, Setback> {
        let state = self.state;
        self.guard.wait_until_safe().await?;
        state.source.disconnect();
        state.catch_up().await?;
        state.marks.borrow_mut().written = Some(Written::default());
        self.compare_all().await?;
        self.guard.wait_until_safe().await?;
        self.converge().await?;
        self.guard.check(Instant::now()).await?;
        let (access, began) = (&state.source.access, Instant::now());
        let mut pause =
            Pause::begin(access, state.progress).map_err(|error| Setback::Passing(access.describe(&error)))?;
        self.operator.on_step(Step::Paused);
        let late = |_| Setback::Passing(format!("the pause would take more than {} s", access.timeout.as_secs()));
        let keys = tokio::time::timeout(access.timeout, self.finish(&mut pause, began, hold)).await.map_err(late)??;
        pause.keep();
        Ok(Switched {
            keys,
            outlined: self.outlined.len() as u64,
            copied_again: self.repairs.count,
            left_out: state.left_out.get(),
            pause: began.elapsed(),
        })
    }

    /// Compares the rest during the pause, which began at `began`, and returns the number of keys.
    async fn finish(&mut self, pause: &mut Pause<'_>, began: Instant, hold: Duration) -> Result<u64, Setback> {
        let state = self.state;
        state.catch_up().await?;
        let writes = state.writes.get();
        self.round().await?;
        let keys = self.source_databases().await?.iter().map(|(_, keys)| keys).sum();
        self.guard.check(began).await?;
        pause.extend(hold).map_err(|error| Setback::Passing(state.source.access.describe(&error)))?;
        // A pause can end early, and the stream shows that.
        state.catch_up().await?;
        if state.writes.get() != writes || !state.marks.borrow().stale.all().is_empty() {
            return Err(Setback::Passing("the source has taken writes during the pause".to_owned()));
        }
        Ok(keys)
    }

    /// The databases of the cluster for which the source has keys, with their number.
    async fn source_databases(&self) -> Result<Vec<(u8, u64)>, Setback> {
        let Following { source, databases, .. } = self.state;
        let info = source.ask(None, |server| Info::required(server, "keyspace")).await.map_err(Setback::Passing)?;
        let mut found = Vec::new();
        for database in info.databases() {
            let lacking = |NoDatabase(number)| Setback::Final(source.access.obstacle(Obstacle::Database(number)));
            found.extend(databases.target(database.number).map_err(lacking)?.map(|target| (target, database.keys)));
        }
        Ok(found)
    }

    /// Compares every key of the source, and then those that only the cluster has.
    async fn compare_all(&mut self) -> Result<(), Setback> {
        let (state, databases) = (self.state, self.source_databases().await?);
        let (mut done, total) = (0, databases.iter().map(|(_, keys)| keys).sum());
        for (database, _) in databases {
            let mut cursor = Some(Bytes::from("0"));
            while let Some(mut from) = cursor {
                self.operator.on_step(Step::Comparing { done, total });
                let page = state.source.ask(Some(state.databases.source(database)), move |server| {
                    let keys = Keys::new(server, &Sink::discarding(), Types::All, &mut 0).all_of_page(&mut from)?;
                    Ok((keys, Some(from).filter(|next| next != "0")))
                });
                let keys;
                (keys, cursor) = page.await.map_err(Setback::Passing)?;
                done += keys.len() as u64;
                self.compare_page(database, keys).await?;
            }
        }
        for database in state.databases.targets() {
            let mut cursor = Some(Bytes::from("0"));
            while let Some(from) = cursor {
                let keys;
                (keys, cursor) = self.cluster_page(database, from).await?;
                if keys.is_empty() {
                    continue;
                }
                let extra = state.source.ask(Some(state.databases.source(database)), move |server| {
                    let counts = server.call_each("EXISTS", &keys)?;
                    Ok(keys
                        .into_iter()
                        .zip(counts)
                        .filter(|(_, count)| *count != Value::Integer(1))
                        .map(|(key, _)| key))
                });
                self.compare_page(database, extra.await.map_err(Setback::Passing)?.collect()).await?;
            }
        }
        Ok(())
    }

    /// Lists keys of the cluster, and returns the next cursor.
    async fn cluster_page(&self, database: u8, cursor: Bytes) -> Result<(Vec<Bytes>, Option<Bytes>), ClientError> {
        let client = self.state.client.select(database);
        let scan = client.command_bytes(vec!["SCAN".into(), cursor, "COUNT".into(), "500".into()]);
        let reply = scan.idempotent(true).timeout(self.state.target.timeout).await?;
        let parse = || {
            let [next, keys] = <[Reply; 2]>::try_from(reply.into_array()?).ok()?;
            // A slice would keep the whole reply in memory.
            let keys = keys.into_array()?.into_iter().map(|key| key.as_bytes().map(Bytes::copy_from_slice));
            Some((keys.collect::<Option<_>>()?, Some(next.into_bytes()?).filter(|next| next != "0")))
        };
        parse().ok_or_else(|| ClientError::Protocol("the reply to SCAN has an unexpected form".to_owned()))
    }

    async fn compare_page(&mut self, database: u8, keys: Vec<Bytes>) -> Result<(), Setback> {
        self.settle(database, keys, Depth::Whole).await?;
        let is_due = |written: &Written| written.is_crowded() || written.is_incomplete;
        if self.state.marks.borrow().written.as_ref().is_some_and(is_due) {
            self.round().await?;
        }
        Ok(())
    }

    /// Repeats rounds until the next one will be as short as it can get.
    async fn converge(&mut self) -> Result<(), Setback> {
        let mut previous = usize::MAX;
        loop {
            let began = Instant::now();
            self.state.catch_up().await?;
            let (lag, keys) = (began.elapsed(), self.round().await?);
            if lag <= LAG_MAX && (began.elapsed() <= SHORT_ROUND || keys >= previous - previous / 10) {
                return Ok(());
            }
            previous = keys;
        }
    }

    /// Copies the stale keys, and compares those that were written. Returns their number.
    async fn round(&mut self) -> Result<usize, Setback> {
        self.repairs.copy_stale().await?;
        let written = self.state.marks.borrow_mut().written.as_mut().filter(|it| !it.is_incomplete).map(Written::take);
        let why = "the source has changed whole databases, or more keys than could be compared";
        let written = written.ok_or_else(|| Setback::Passing(why.to_owned()))?;
        let count = written.len();
        for (database, keys) in by_database(written) {
            self.settle(database, keys, Depth::Outline).await?;
        }
        Ok(count)
    }

    /// Makes keys equal, unless they are due for a later round.
    async fn settle(&mut self, database: u8, mut keys: Vec<Bytes>, depth: Depth) -> Result<(), Setback> {
        let state = self.state;
        let is_settled = |key: &Bytes| !state.marks.borrow().is_unsettled(&(database, key.clone()));
        for copies in 0.. {
            keys.retain(is_settled);
            if keys.is_empty() {
                break;
            }
            keys.iter().for_each(|key| _ = self.outlined.remove(&(database, key.clone())));
            let slack = if copies == 0 { Duration::ZERO } else { CLOCK_SLACK };
            let compared = compare(state, database, keys, depth, slack).await?;
            self.outlined.extend(compared.outlined.into_iter().map(|key| (database, key)));
            keys = compared.different;
            if keys.iter().any(is_settled) {
                // The difference may be a write that is on its way.
                state.catch_up().await?;
            }
            if state.marks.borrow().written.as_ref().is_some_and(|written| written.is_incomplete) {
                // The next round ends the attempt.
                break;
            }
            keys.retain(is_settled);
            if !keys.is_empty() && copies == COPIES_MAX {
                let names = keys.iter().take(NAMED_KEYS).map(|key| show(key)).collect::<Vec<_>>().join(", ");
                let more = if keys.len() > NAMED_KEYS { " and others" } else { "" };
                let obstacle = Obstacle::Unequal(format!("{names}{more} in database {database}"));
                return Err(Setback::Final(state.source.access.obstacle(obstacle)));
            } else if !keys.is_empty() {
                keys = self.repairs.copy(database, keys).await?;
            }
        }
        Ok(())
    }
}
