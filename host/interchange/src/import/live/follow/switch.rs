//! Makes sure that both sides are equal, and leaves the source's writers paused.
//!
//! The rule: every key is compared after its last write. So all keys of both sides are compared
//! while the writers run, then in rounds those that were written meanwhile, and only the last round
//! needs the pause. A key that differs is copied again.

use std::time::{Duration, Instant};

use super::effect::NoDatabase;
use super::guard::Guard;
use super::marks::Written;
use super::pause::Pause;
use super::repair::Repairs;
use super::report::{Operator, Step, Switched};
use super::rounds::{Round, Rounds};
use super::state::{Following, Setback};
use crate::import::error::Obstacle;
use crate::import::live::info::Info;
use crate::import::live::keys::Keys;
use crate::import::live::server::Value;
use crate::import::sink::Sink;
use crate::types::Types;
use bytes::Bytes;
use outboard_client::{ClientError, Reply};

/// The pause begins after a round that took no longer, or when the rounds stop shrinking.
const SHORT_ROUND: Duration = Duration::from_millis(250);
/// The pause does not begin while the cluster needs longer to catch up.
const LAG_MAX: Duration = Duration::from_secs(1);

/// One attempt to switch.
pub(super) struct Switch<'a, 's> {
    state: &'a Following<'a>,
    rounds: Rounds<'a, 's>,
    guard: &'s Guard<'s>,
    operator: &'s dyn Operator,
}

impl<'a, 's> Switch<'a, 's> {
    pub(super) fn new(
        state: &'a Following<'a>,
        repairs: &'s mut Repairs<'a>,
        guard: &'s Guard<'s>,
        operator: &'s dyn Operator,
    ) -> Self {
        Switch { state, rounds: Rounds::new(state, repairs), guard, operator }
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
            copied_again: self.rounds.repairs.count,
            left_out: state.tally.borrow().other_count,
            losses: state.tally.borrow().other_kinds,
            index_commands: state.tally.borrow().index_commands.clone(),
            pause: began.elapsed(),
        })
    }

    /// Compares the rest during the pause, which began at `began`, and returns the number of keys.
    async fn finish(&mut self, pause: &mut Pause<'_>, began: Instant, hold: Duration) -> Result<u64, Setback> {
        let state = self.state;
        state.catch_up().await?;
        let writes = state.writes.get();
        self.rounds.finish().await?;
        let keys = self.source_databases().await?.iter().map(|(_, keys)| keys).sum();
        self.guard.check(began).await?;
        pause.extend(hold).map_err(|error| Setback::Passing(state.source.access.describe(&error)))?;
        // A pause can end early, and the stream shows that.
        state.catch_up().await?;
        if state.writes.get() != writes || !state.marks.borrow().is_settled() {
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
                self.rounds.add(database, keys).await?;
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
                self.rounds.add(database, extra.await.map_err(Setback::Passing)?.collect()).await?;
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

    /// Repeats rounds until the next one will be as short as it can get.
    async fn converge(&mut self) -> Result<(), Setback> {
        let mut previous = usize::MAX;
        loop {
            let began = Instant::now();
            self.state.catch_up().await?;
            let (lag, Round { count, is_sweeping }) = (began.elapsed(), self.rounds.round().await?);
            let is_short = began.elapsed() <= SHORT_ROUND || count >= previous - previous / 10;
            if lag <= LAG_MAX && is_short && !is_sweeping {
                return Ok(());
            }
            previous = if is_sweeping { usize::MAX } else { count };
        }
    }
}
