//! Watches what surrounds the source's data during the whole move: its role, its replicas and
//! Sentinels, its other databases, and the commands of its clients.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::report::{Findings, Operator};
use super::sentinels::{self, Sentinels};
use super::source::{Source, on_thread};
use super::state::Setback;
use super::usage::Usage;
use super::{replicas, rights};
use crate::import::error::{ImportError, Obstacle};
use crate::import::live::info::{Info, other_databases};
use crate::import::live::server::{Server, Value};
use crate::import::progress::Progress;
use crate::import::sink::lock;

pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);
/// While the source is silent for longer, its replicas are asked this often who has taken over.
const SILENCE: Duration = Duration::from_secs(1);

/// What the watch and the receiver have seen.
pub(super) struct Seen {
    pub(super) usage: Usage,
    pub(super) sentinels: Sentinels,
    /// Since when the stream arrives without a break.
    pub(super) streaming_since: Option<Instant>,
    /// Whether the source waits for its replicas in order to shut down.
    pub(super) is_shutting_down: bool,
    /// Whether the user was told that a FAILOVER hangs.
    has_told_of_failover: bool,
    /// When the source has last answered, and its replication id at that time.
    last_answer: Option<(Instant, String)>,
}

impl Seen {
    /// Takes the first words of a command in the stream.
    pub(super) fn on_command(&mut self, words: &[Vec<u8>]) {
        self.usage.on_command(words);
        self.sentinels.on_command(words);
    }
}

/// The answers of the source at one time.
pub(super) struct Look {
    pub(super) replication: Info,
    /// `None` if the user may not count them.
    pub(super) sentinel_subscriptions: Option<u64>,
    pub(super) statistics: Info,
    keyspace: Info,
    server: Info,
}

impl Look {
    fn take(server: &mut Server) -> io::Result<Look> {
        Ok(Look {
            replication: Info::required(server, "replication")?,
            sentinel_subscriptions: sentinels::subscriptions(server)?,
            statistics: Info::of(server, "commandstats")?.unwrap_or_default(),
            keyspace: Info::required(server, "keyspace")?,
            server: Info::required(server, "server")?,
        })
    }

    /// Whether the source hands its role to a replica.
    pub(super) fn is_failing_over(&self) -> bool {
        self.replication.get("master_failover_state").is_some_and(|state| state != "no-failover")
    }

    /// Whether a FAILOVER blocks the writers for ever. Without the import, the source would have
    /// refused it for lack of a replica.
    fn has_hanging_failover(&self) -> bool {
        self.is_failing_over()
            && self.replication.primary().map_or(self.replication.replicas().is_empty(), |primary| primary.port == 0)
    }
}

pub(super) struct Watch<'a> {
    /// Another connection than that of the comparison, which may be busy for long.
    pub(super) source: Arc<Source>,
    pub(super) seen: Arc<Mutex<Seen>>,
    pub(super) progress: &'a Arc<dyn Progress>,
    operator: &'a dyn Operator,
}

impl<'a> Watch<'a> {
    /// `commands` are those of the cluster.
    pub(super) fn new(
        source: &Source,
        commands: &[String],
        progress: &'a Arc<dyn Progress>,
        operator: &'a dyn Operator,
    ) -> Watch<'a> {
        let seen = Seen {
            usage: Usage::new(commands),
            sentinels: Sentinels::default(),
            streaming_since: None,
            is_shutting_down: false,
            has_told_of_failover: false,
            last_answer: None,
        };
        Watch { source: source.lenient(), seen: Arc::new(Mutex::new(seen)), progress, operator }
    }

    /// Takes the first look, and names what the move cannot do as usual at this source.
    pub(super) async fn begin(&self) -> Result<(), ImportError> {
        let look = self.look().await.map_err(|setback| match setback {
            Setback::Passing(why) => self.source.access.failure(&io::Error::other(why)),
            Setback::Final(error) => error,
        })?;
        let address = &self.source.access.url.address;
        if look.sentinel_subscriptions.is_none() {
            self.progress.on_note(
                "a Sentinel is noticed only while it sends messages, because this user may not run PUBSUB NUMSUB",
            );
        }
        if self.source.ask(None, rights::may_abort_failover).await == Ok(false) {
            self.progress.on_missing(&format!(
                "this user lacks the ACL rule +failover; if {address} is sent FAILOVER while the import is its only \
                 replica, its writers wait until you abort that"
            ));
        }
        if look.replication.get("min_slaves_good_slaves").is_some() {
            self.progress.on_missing(&format!(
                "{address} counts the import for min-replicas-to-write, so it takes writes with one replica fewer"
            ));
        }
        Ok(())
    }

    /// Returns when the source is no longer the primary.
    pub(super) async fn run(&self) -> ImportError {
        tokio::select! {
            error = self.keep_looking() => error,
            primary = self.wait_for_successor() => self.source.access.obstacle(Obstacle::Demoted(primary)),
        }
    }

    /// A source that has crashed cannot say who has replaced it, but its replicas can.
    async fn wait_for_successor(&self) -> String {
        loop {
            tokio::time::sleep(SILENCE).await;
            let last_answer = lock(&self.seen).last_answer.clone();
            let Some((_, history)) = last_answer.filter(|(time, _)| time.elapsed() > SILENCE) else { continue };
            let (access, connected) = (self.source.access.clone(), lock(&self.seen).sentinels.connected().to_vec());
            if let Some(primary) = on_thread(move || replicas::successor(&access, &connected, &history)).await {
                return primary;
            }
        }
    }

    async fn keep_looking(&self) -> ImportError {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            // The receiver decides when a source has been away for too long.
            if let Err(Setback::Final(error)) = self.look().await {
                return error;
            }
        }
    }

    /// Asks the source, and tells the operator what is known.
    pub(super) async fn look(&self) -> Result<Look, Setback> {
        let look = self.source.ask(None, Look::take).await.map_err(Setback::Passing)?;
        if look.has_hanging_failover() {
            self.abort_failover().await;
        }
        let (access, replicas) = (&self.source.access, look.replication.replicas());
        let mut seen = lock(&self.seen);
        if let Some(primary) = look.replication.successor().or_else(|| seen.sentinels.promoted.clone()) {
            return Err(Setback::Final(access.obstacle(Obstacle::Demoted(primary))));
        }
        if look.sentinel_subscriptions.is_some_and(|count| count > 0) {
            seen.sentinels.last_sign = Some(Instant::now());
        }
        seen.last_answer = look.replication.get("master_replid").map(|history| (Instant::now(), history.to_owned()));
        seen.sentinels.on_replicas(&replicas);
        seen.usage.on_statistics(&look.statistics);
        seen.is_shutting_down = look.server.get("shutdown_in_milliseconds").is_some();
        seen.has_told_of_failover &= look.is_failing_over();
        let findings = Findings {
            replicas: replicas.iter().map(ToString::to_string).collect(),
            has_sentinels: seen.sentinels.were_there(Instant::now()),
            master_name: seen.sentinels.master_name.clone(),
            other_databases: other_databases(&look.keyspace.databases(), access.url.database),
            missing_commands: seen.usage.missing(),
            has_hanging_failover: seen.has_told_of_failover,
        };
        drop(seen);
        self.operator.on_findings(findings);
        Ok(look)
    }

    async fn abort_failover(&self) {
        let address = &self.source.access.url.address;
        let problem = format!("{address} was sent FAILOVER, but has no replica that can take over");
        match self.source.ask(None, |server| server.ask(["FAILOVER", "ABORT"])).await {
            Ok(Value::Bytes(_)) => self.progress.on_missing(&format!("{problem}, so the import has aborted it")),
            Ok(reply) if reply.denial().is_some() => {
                if !std::mem::replace(&mut lock(&self.seen).has_told_of_failover, true) {
                    self.progress.on_missing(&format!("{problem}; its writers wait until you send it FAILOVER ABORT"));
                }
            }
            // It has ended meanwhile, or the next look finds it again.
            Ok(_) | Err(_) => {}
        }
    }
}
