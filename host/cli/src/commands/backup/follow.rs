//! `backup follow`: keeps an archive up to date. Four tasks run side by side: one copies the log,
//! one adds bases, one drops and merges files, and one keeps the context usable. They retry whatever
//! can pass.

use super::archive::{self, unusable};
use super::bucket;
use super::keys::RecipientArgs;
use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::input::signals::Signals;
use crate::output::{Output, json};
use crate::remote::download::download;
use crate::remote::session;
use crate::units::{self, millis, now_ms};
use clap::Args;
use indicatif::ProgressBar;
use outboard_client::{BackupStream, Client, ClientError, Context, LogOffer, Options};
use outboard_node::backup::archive::{ArchiveError, ArchiveWriter, Began, Flaw, start_of_log};
use outboard_wire::bulk::LogPoint;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, timeout};

/// Pause before the nodes are asked for the log again, and between checks whether a base is due.
const PAUSE: Duration = Duration::from_millis(200);
/// Time in which a node has to accept a connection. Then the next one is asked.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time in which a node has to answer. It may wait for a leader for 8 s.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest pause after a base has failed. The pause doubles with each failure.
const BASE_PAUSE_MAX: Duration = Duration::from_secs(600);
/// Pause before a store that has failed is tried again.
const STORE_PAUSE: Duration = Duration::from_secs(2);
/// Time in which another follower has to record an entry. It writes its head twice as often.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for storing the last entries after a signal. The archive is intact without them too.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest pause after the upkeep has failed, and the interval of a repeated warning.
const MINUTE: Duration = Duration::from_secs(60);
const BASE_EVERY: Duration = Duration::from_secs(86_400);

/// Flags of `backup follow`.
#[derive(Args, Debug)]
pub(crate) struct FollowArgs {
    /// Directory for the bases and the log, which is created if necessary; or s3://BUCKET/PREFIX
    dir: PathBuf,
    /// How far back you can restore; files that are no longer needed are deleted
    #[arg(long, env = "OUTBOARD_BACKUP_KEEP", value_name = "TIME", value_parser = interval, default_value = "7d")]
    keep: Duration,
    /// How often to take a new base; a restore replays up to this much log [default: 1d, or --keep
    /// if that is shorter]
    #[arg(long, env = "OUTBOARD_BACKUP_BASE_EVERY", value_name = "TIME", value_parser = interval)]
    base_every: Option<Duration>,
    #[command(flatten)]
    recipients: RecipientArgs,
}

fn interval(text: &str) -> Result<Duration, String> {
    let time = units::parse_duration(text)?;
    if time < Duration::from_secs(1) { Err("the time must be at least 1s".to_owned()) } else { Ok(time) }
}

/// Hands what has happened to the task that prints it, as a line and as a document.
#[derive(Clone)]
struct Events(UnboundedSender<(String, Value)>);

impl Events {
    fn tell(&self, line: String, subject: Value, more: Value) {
        // The receiver is gone only when the command ends.
        self.0.send((line, json::merged(subject, more))).ok();
    }
}

pub(super) async fn run(global: &Global, args: &FollowArgs, out: &mut Output) -> Result<(), CliError> {
    let (location, recipients) = (bucket::location(&args.dir)?, args.recipients.read()?);
    let cluster = session::context(global)?.credentials.cluster();
    let open = move || ArchiveWriter::open(&location, cluster, recipients.clone()).map(Arc::new);
    let writer = open().map_err(|error| unusable(&args.dir, error))?;
    let mut signals = Signals::new()?;
    let (events, mut happened) = unbounded_channel();
    let follower = Follower { global, args, writer, events: Events(events) };
    let printing = async {
        while let Some((line, document)) = happened.recv().await {
            out.event([line], &document)?;
            out.flush()?;
        }
        Ok(())
    };
    tokio::select! {
        biased;
        () = signals.next() => {
            // The runtime waits for the threads that write, and those may wait for the store.
            std::thread::spawn(|| {
                std::thread::sleep(STOP_TIMEOUT);
                std::process::exit(0)
            });
            Ok(())
        }
        printed = printing => printed,
        Err(error) = follower.run(open) => Err(error),
        never = keep_context(global) => match never {},
    }
}

struct Follower<'a> {
    global: &'a Global,
    args: &'a FollowArgs,
    writer: Arc<ArchiveWriter>,
    events: Events,
}

/// A node that has begun to send its log.
struct Source {
    address: String,
    stream: Box<BackupStream>,
    client: Client,
}

impl Follower<'_> {
    /// Keeps the archive, or stands by while a later follower keeps it. If this one ended instead, a
    /// supervisor would restart it, and the two would abort each other's bases forever.
    async fn run(
        mut self,
        open: impl Fn() -> Result<Arc<ArchiveWriter>, ArchiveError> + Clone + Send + 'static,
    ) -> Result<Infallible, CliError> {
        loop {
            let error = tokio::select! {
                Err(error) = self.copy_log() => error,
                Err(error) = self.keep_tidy() => error,
                never = self.keep_bases() => match never {},
            };
            if error.code != Code::Locked || self.args.dir.is_dir() {
                return Err(error);
            }
            tracing::warn!("{}; this one stands by, and takes over if that one stops", error.message);
            self.writer = loop {
                while !self.is_neglected().await? {}
                let open = open.clone();
                match self.blocking(move |_| open()).await {
                    Err(ArchiveError::Store(error)) => tracing::warn!("cannot take the archive over yet: {error}"),
                    opened => break opened.map_err(|error| unusable(&self.args.dir, error))?,
                }
            };
        }
    }

    /// Whether the archive is known to lack the cluster's present entry after [`STANDBY_TIMEOUT`].
    async fn is_neglected(&self) -> Result<bool, CliError> {
        let (context, mut present) = (session::context(self.global)?, None);
        for address in &context.endpoints {
            if present.is_none()
                && let Ok((_client, LogOffer::Entries(mut stream))) = ask(&context, address, None).await
            {
                present = download(&mut stream, &ProgressBar::hidden(), start_of_log).await.ok().flatten();
            }
        }
        sleep(STANDBY_TIMEOUT).await;
        let Some(present) = present else { return Ok(false) };
        Ok(matches!(self.blocking(move |writer| writer.is_recorded(present.index)).await, Ok(false)))
    }

    /// Copies the log until something happens that needs an operator.
    async fn copy_log(&self) -> Result<Infallible, CliError> {
        let mut last_source = None;
        let mut warned: Option<Instant> = None;
        loop {
            // The file may have a new certificate, and new members.
            let mut context = session::context(self.global)?;
            let lost = context.endpoints.iter().position(|address| Some(address) == last_source.as_ref());
            context.endpoints.rotate_left(lost.map_or(0, |place| place + 1));
            match self.find_source(&context).await? {
                Ok(source) => {
                    (last_source, warned) = (Some(source.address.clone()), None);
                    self.receive(source).await?;
                }
                Err(why) if warned.is_none_or(|at| at.elapsed() >= MINUTE) => {
                    tracing::warn!("no node sends its log, trying again: {why}");
                    warned = Some(Instant::now());
                }
                Err(_) => {}
            }
            sleep(PAUSE).await;
        }
    }

    /// Asks one node after the other to continue the log. Only if none does, and one has compacted
    /// the entries, the log continues at the present. The inner error is worth another attempt.
    async fn find_source(&self, context: &Context) -> Result<Result<Source, String>, CliError> {
        let mut failures = Vec::new();
        let mut compacted = None;
        for address in &context.endpoints {
            let mut offer = ask(context, address, self.writer.overlap()).await;
            if matches!(offer, Ok((_, LogOffer::Compacted))) {
                offer = ask(context, address, self.writer.end()).await;
            }
            match offer {
                Ok((client, LogOffer::Entries(stream))) => {
                    return Ok(Ok(Source { address: address.clone(), stream, client }));
                }
                Ok((_, LogOffer::Compacted)) => compacted = Some(address),
                Ok((_, LogOffer::OtherHistory)) => return Err(self.other_history()),
                Err(error) => failures.push((address, error)),
            }
        }
        if let Some(address) = compacted {
            match self.blocking(ArchiveWriter::has_new_end).await {
                Ok(false) => {}
                Ok(true) => return Ok(Err("an earlier follower has added entries meanwhile".to_owned())),
                Err(error @ (ArchiveError::Store(_) | ArchiveError::Gone)) => return Ok(Err(error.to_string())),
                Err(error) => return Err(unusable(&self.args.dir, error)),
            }
            match ask(context, address, None).await {
                Ok((client, LogOffer::Entries(stream))) => {
                    return Ok(Ok(Source { address: address.clone(), stream, client }));
                }
                Ok((_, LogOffer::Compacted | LogOffer::OtherHistory)) => {}
                Err(error) => failures.push((address, error)),
            }
        }
        // One address may belong to another cluster by now, so all have to reject the certificate.
        let is_rejected = failures.iter().all(|(_, error)| matches!(error, ClientError::Auth(_)));
        let why: Vec<String> = failures.iter().map(|(address, error)| format!("{address}: {error}")).collect();
        match failures.into_iter().find(|(_, error)| is_rejected || matches!(error, ClientError::Forbidden(_))) {
            Some((_, error)) => Err(error.into()),
            None => Ok(Err(why.join("; "))),
        }
    }

    fn other_history(&self) -> CliError {
        unusable(&self.args.dir, ArchiveError::OtherHistory(self.writer.end().map_or(0, |end| end.index)))
    }

    /// Lets the writer work in another thread.
    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&ArchiveWriter) -> T + Send + 'static) -> T {
        let writer = self.writer.clone();
        tokio::task::spawn_blocking(move || work(&writer)).await.expect("the writer doesn't panic")
    }

    /// Waits until the store accepts writes again. Only the start of the command fails for a cause
    /// that needs an operator, because credentials can be renewed while it runs.
    async fn await_store(&self, mut error: ArchiveError) -> Result<(), CliError> {
        let mut warned: Option<Instant> = None;
        loop {
            let is_continued = self.writer.is_continued();
            let can_pass = matches!(&error, ArchiveError::Store(cause) if is_continued || cause.is_transient());
            if !can_pass && !matches!(error, ArchiveError::Gone) {
                return Err(unusable(&self.args.dir, error));
            } else if warned.is_none_or(|at| at.elapsed() >= MINUTE) {
                tracing::warn!("cannot store the log, trying again: {error}");
                warned = Some(Instant::now());
            }
            sleep(STORE_PAUSE).await;
            let Err(next) = self.blocking(ArchiveWriter::retry).await else { return Ok(()) };
            error = next;
        }
    }

    /// Stores the log from one node for as long as that sends it.
    async fn receive(&self, mut source: Source) -> Result<(), CliError> {
        let (writer, events, address) = (self.writer.clone(), self.events.clone(), source.address.clone());
        let on_begin = move |Began { after, gap_after }| {
            if let Some(gap) = gap_after.map(|end| Flaw::Gap { first: end.index + 1, last: after.index }) {
                events.tell(gap.to_string(), archive::flaw(&gap), json!({ "$type": "archive_flaw" }));
            }
            let line = format!("following  {address} after {}", archive::show(after));
            events.tell(line, archive::point(after), json!({ "$type": "archive_following", "node": address }));
        };
        let append = move |log| writer.append_log(log, on_begin);
        let bar = ProgressBar::hidden();
        let stored = || self.writer.end().filter(|_| self.writer.is_restorable());
        let appended = tokio::select! {
            appended = download(&mut source.stream, &bar, append) => appended,
            never = source.client.report_archived(stored) => match never {},
        };
        drop((source.stream, source.client));
        let why = match appended {
            Ok(Ok(())) => "it has ended the stream".to_owned(),
            Ok(Err(error @ ArchiveError::Received(_))) => error.to_string(),
            Ok(Err(error)) => return self.await_store(error).await,
            Err(error) => error.message,
        };
        tracing::warn!("lost the log of {}, asking the nodes again: {why}", source.address);
        if self.writer.has_unstored()
            && let Err(error) = self.blocking(ArchiveWriter::retry).await
        {
            return self.await_store(error).await;
        }
        Ok(())
    }

    /// Takes a base whenever one is due. A failure does not stop the log.
    async fn keep_bases(&self) -> Infallible {
        let every_ms = millis(self.args.base_every.unwrap_or(self.args.keep.min(BASE_EVERY)));
        let mut base_due = Instant::now();
        let mut pause = PAUSE;
        loop {
            if Instant::now() >= base_due && self.writer.needs_base(every_ms) {
                if let Err(error) = self.take_base().await {
                    pause = BASE_PAUSE_MAX.min(pause * 2);
                    base_due = Instant::now() + pause;
                    tracing::warn!("cannot take a base, trying again in {}: {}", units::short(pause), error.message);
                } else {
                    pause = PAUSE;
                }
            }
            sleep(PAUSE).await;
        }
    }

    async fn take_base(&self) -> Result<(), CliError> {
        let client = session::reach(self.global, &session::context(self.global)?).await?;
        let mut stream = client.archive_base().await?;
        let writer = self.writer.clone();
        let added = download(&mut stream, &ProgressBar::hidden(), move |base| writer.add_base(base)).await?;
        let (at, bytes) = added.map_err(|error| unusable(&self.args.dir, error))?;
        let line = format!("base       {}, {}", archive::show(at), units::size(bytes));
        self.events.tell(line, archive::point(at), json!({ "$type": "archive_base", "bytes": bytes }));
        if let Err(error) = stream.confirm().await {
            tracing::warn!(%error, "the node's metrics may not count this base");
        }
        Ok(())
    }

    /// Drops and merges files whenever that is due, until a later follower takes the archive over.
    async fn keep_tidy(&self) -> Result<Infallible, CliError> {
        let mut pause = PAUSE;
        loop {
            // A file is old only by both clocks, so one that jumps forward deletes nothing.
            let newest_ms = self.writer.end().map_or(0, |end| end.time_ms).min(now_ms());
            let (oldest_ms, events) = (newest_ms.saturating_sub(millis(self.args.keep)), self.events.clone());
            let on_dropped = move |first| {
                let line = format!("dropped    all before {}", archive::show(first));
                events.tell(line, archive::point(first), json!({ "$type": "archive_dropped" }));
            };
            pause = match self.blocking(move |writer| writer.tidy(oldest_ms, on_dropped)).await {
                Ok(()) => PAUSE,
                Err(error @ ArchiveError::Locked) => return Err(unusable(&self.args.dir, error)),
                Err(error) => {
                    tracing::warn!("cannot drop or merge old files, trying again: {error}");
                    MINUTE.min(pause * 4)
                }
            };
            sleep(pause).await;
        }
    }
}

/// Asks one node for its log.
async fn ask(context: &Context, address: &str, after: Option<LogPoint>) -> Result<(Client, LogOffer), ClientError> {
    let context = Context::new(vec![address.to_owned()], context.credentials.clone());
    let options = Options { timeout: ANSWER_TIMEOUT, pinned: true, ..Options::default() };
    let connected = timeout(CONNECT_TIMEOUT, Client::connect_with(&context, options)).await;
    let client = connected.map_err(|_| ClientError::Timeout(millis(CONNECT_TIMEOUT)))??;
    let offer = client.log_after(after).await?;
    Ok((client, offer))
}

/// Renews the certificate of the context when that is due, and saves the addresses of the members.
async fn keep_context(global: &Global) -> Infallible {
    loop {
        // The task that copies the log reports a cluster that cannot be reached.
        if let Ok(client) = session::connect(global).await
            && let Ok(members) = client.members().await
        {
            session::save_endpoints(global, &members);
        }
        sleep(MINUTE).await;
    }
}
