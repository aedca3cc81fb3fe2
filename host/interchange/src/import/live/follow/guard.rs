//! Refuses a switch that would do harm, although both sides are equal.

use std::cell::Cell;
use std::time::{Duration, Instant};

use super::replicas;
use super::sentinels::QUIET;
use super::source::on_thread;
use super::state::Setback;
use super::watch::{LOOK_EVERY, Look, Watch};
use crate::import::error::{ImportError, Obstacle, Promotion};
use crate::import::sink::lock;

/// The signs of a Sentinel that the user has just removed may arrive for this long.
const SIGN_DELAY: Duration = Duration::from_millis(500);

pub(super) struct Guard<'a> {
    watch: &'a Watch<'a>,
    refuses_missing_commands: bool,
    /// Since when every replica is known to have the priority 0.
    harmless_since: Cell<Option<Instant>>,
    /// Whether the user was told that replicas may be unknown.
    has_told_of_doubt: Cell<bool>,
}

impl<'a> Guard<'a> {
    pub(super) fn new(watch: &'a Watch<'a>, refuses_missing_commands: bool) -> Guard<'a> {
        Guard { watch, refuses_missing_commands, harmless_since: Cell::new(None), has_told_of_doubt: Cell::new(false) }
    }

    /// Refuses what is certain before the copy. The greetings of Sentinels arrive only after it.
    pub(super) async fn check_early(&self) -> Result<(), ImportError> {
        let look = match self.look().await {
            Ok(look) => look,
            Err(Setback::Passing(_)) => return Ok(()),
            Err(Setback::Final(error)) => return Err(error),
        };
        if !lock(&self.watch.seen).sentinels.were_there(Instant::now()) {
            return Ok(());
        }
        match self.promotion(&look).await {
            None | Some(Promotion::OfAbsent) => Ok(()),
            Some(promotion) => Err(self.watch.source.access.obstacle(self.obstacle(promotion))),
        }
    }

    /// Waits until it is certain that no Sentinel would promote a replica, or that one would.
    pub(super) async fn wait_until_safe(&self) -> Result<(), Setback> {
        let (began, mut has_told) = (Instant::now(), false);
        loop {
            let look = self.look().await?;
            self.check_commands()?;
            let has_listened = lock(&self.watch.seen).streaming_since.is_some_and(|since| since.elapsed() >= QUIET);
            if lock(&self.watch.seen).sentinels.were_there(Instant::now()) {
                self.ask_sentinels().await;
                match self.promotion(&look).await {
                    // A Sentinel may yet tell its address, and then that it knows no replica.
                    Some(Promotion::OfAbsent) if began.elapsed() < QUIET => {}
                    Some(promotion) if lock(&self.watch.seen).sentinels.last_sign > Some(began + SIGN_DELAY) => {
                        return Err(self.refusal(self.obstacle(promotion)));
                    }
                    None if has_listened && self.harmless_since.get().is_some_and(|it| it.elapsed() >= QUIET) => {
                        self.tell_of_doubt();
                        return Ok(());
                    }
                    Some(_) | None => {}
                }
            } else {
                // A Sentinel that has lost its connection leaves only these traces.
                let has_subscribed = look.statistics.get("cmdstat_subscribe").is_some();
                if has_listened || !(has_subscribed || lock(&self.watch.seen).sentinels.has_replicas()) {
                    return Ok(());
                }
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
    /// No Sentinel is asked again, because a silent one would prolong the pause.
    pub(super) async fn check(&self, time: Instant) -> Result<(), Setback> {
        let look = self.look().await?;
        self.check_commands()?;
        if !lock(&self.watch.seen).sentinels.were_there(time) {
            return Ok(());
        }
        self.promotion(&look).await.map_or(Ok(()), |promotion| Err(self.refusal(self.obstacle(promotion))))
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
        let names: Vec<_> = missing.filter(|it| it.is_in_use && !it.is_administration).map(|it| it.title()).collect();
        if names.is_empty() || !self.refuses_missing_commands {
            return Ok(());
        }
        Err(self.refusal(Obstacle::MissingCommands(names)))
    }

    async fn ask_sentinels(&self) {
        let (access, sentinels) = (self.watch.source.access.clone(), lock(&self.watch.seen).sentinels.greeters());
        let (answers, sentinels) = on_thread(move || (replicas::survey(&access, &sentinels), sentinels)).await;
        let mut seen = lock(&self.watch.seen);
        sentinels.iter().zip(answers).for_each(|(sentinel, answer)| seen.sentinels.on_answer(sentinel, answer));
    }

    fn tell_of_doubt(&self) {
        let doubt = lock(&self.watch.seen).sentinels.doubt();
        if let Some(why) = doubt
            && !self.has_told_of_doubt.replace(true)
        {
            self.watch.progress.on_missing(&format!(
                "replicas that are down are not known, because {why}; they must stay down, or have replica-priority 0 \
                 in their configuration file"
            ));
        }
    }

    async fn promotion(&self, look: &Look) -> Option<Promotion> {
        let (access, candidates) = (self.watch.source.access.clone(), lock(&self.watch.seen).sentinels.candidates());
        let history = look.replication.get("master_replid").unwrap_or_default().to_owned();
        let promotion = on_thread(move || replicas::promotion(&access, &candidates, &history)).await;
        let since = self.harmless_since.get().unwrap_or_else(Instant::now);
        self.harmless_since.set(promotion.is_none().then_some(since));
        promotion
    }

    fn obstacle(&self, promotion: Promotion) -> Obstacle {
        let seen = lock(&self.watch.seen);
        let mut replicas: Vec<String> = seen.sentinels.connected().iter().map(ToString::to_string).collect();
        if let Promotion::Of(replica) | Promotion::OfUnknown { replica, .. } = &promotion
            && !replicas.contains(replica)
        {
            replicas.push(replica.clone());
        }
        Obstacle::Sentinels { promotion, master_name: seen.sentinels.master_name.clone(), replicas }
    }

    fn refusal(&self, obstacle: Obstacle) -> Setback {
        Setback::Final(self.watch.source.access.obstacle(obstacle))
    }
}
