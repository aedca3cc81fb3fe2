//! Refuses a switch that would do harm, although both sides are equal.

use std::cell::Cell;
use std::time::{Duration, Instant};

use super::sentinels::{self, QUIET};
use super::source::on_thread;
use super::state::Setback;
use super::watch::{LOOK_EVERY, Look, Watch};
use crate::import::error::Obstacle;
use crate::import::sink::lock;

/// The signs of a Sentinel that the user has just removed may arrive for this long.
const SIGN_DELAY: Duration = Duration::from_millis(500);

pub(super) struct Guard<'a> {
    watch: &'a Watch<'a>,
    refuses_missing_commands: bool,
    /// Since when every replica is known to have the priority 0.
    harmless_since: Cell<Option<Instant>>,
}

impl<'a> Guard<'a> {
    pub(super) fn new(watch: &'a Watch<'a>, refuses_missing_commands: bool) -> Guard<'a> {
        Guard { watch, refuses_missing_commands, harmless_since: Cell::new(None) }
    }

    /// Waits until it is certain that no Sentinel would promote a replica, or that one would.
    pub(super) async fn wait_until_safe(&self) -> Result<(), Setback> {
        let (began, mut has_told) = (Instant::now(), false);
        loop {
            let look = self.look().await?;
            self.check_commands()?;
            if !lock(&self.watch.seen).sentinels.were_there(Instant::now()) {
                // A Sentinel that has lost its connection leaves only these traces.
                let has_subscribed = look.statistics.get("cmdstat_subscribe").is_some();
                let seen = lock(&self.watch.seen);
                let is_alone = !has_subscribed && seen.sentinels.replicas().is_empty();
                if is_alone || seen.streaming_since.is_some_and(|since| since.elapsed() >= QUIET) {
                    return Ok(());
                }
            } else if let Err(refusal) = self.check_replicas(&look).await {
                if lock(&self.watch.seen).sentinels.last_sign > Some(began + SIGN_DELAY) {
                    return Err(refusal);
                }
            } else if self.harmless_since.get().is_some_and(|since| since.elapsed() >= QUIET) {
                return Ok(());
            }
            if !std::mem::replace(&mut has_told, true) {
                let text =
                    format!("making sure that no Sentinel can promote a replica; this takes {} s", QUIET.as_secs());
                self.watch.progress.on_note(&text);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Checks without waiting. A Sentinel counts if it was there at `time`, as a pause silences it.
    pub(super) async fn check(&self, time: Instant) -> Result<(), Setback> {
        let look = self.look().await?;
        let has_sentinels = lock(&self.watch.seen).sentinels.were_there(time);
        if has_sentinels { self.check_replicas(&look).await } else { Ok(()) }
    }

    async fn look(&self) -> Result<Look, Setback> {
        // The source may have closed the idle connection.
        let look = match self.watch.look().await {
            Err(Setback::Passing(_)) => self.watch.look().await?,
            result => result?,
        };
        if look.is_failing_over() { Err(Setback::Passing("a FAILOVER is under way".to_owned())) } else { Ok(look) }
    }

    fn check_commands(&self) -> Result<(), Setback> {
        let missing = lock(&self.watch.seen).usage.missing().into_iter();
        let names: Vec<String> = missing.filter(|it| it.is_in_use && !it.is_administration).map(|it| it.name).collect();
        if names.is_empty() || !self.refuses_missing_commands {
            return Ok(());
        }
        Err(self.refusal(Obstacle::MissingCommands(names)))
    }

    async fn check_replicas(&self, look: &Look) -> Result<(), Setback> {
        let (access, replicas) = (self.watch.source.access.clone(), lock(&self.watch.seen).sentinels.replicas());
        let history = look.replication.get("master_replid").unwrap_or_default().to_owned();
        let names = replicas.iter().map(ToString::to_string).collect();
        let Some(promotion) = on_thread(move || sentinels::promotion(&access, &replicas, &history)).await else {
            self.harmless_since.set(self.harmless_since.get().or(Some(Instant::now())));
            return Ok(());
        };
        self.harmless_since.set(None);
        let master_name = lock(&self.watch.seen).sentinels.master_name.clone();
        Err(self.refusal(Obstacle::Sentinels { promotion, master_name, replicas: names }))
    }

    fn refusal(&self, obstacle: Obstacle) -> Setback {
        Setback::Final(self.watch.source.access.obstacle(obstacle))
    }
}
