//! `backup follow`: keeps an archive up to date as a client. `outboard_node::backup::keeper` does the
//! work. This file decides which failures end the command, prints the events, and keeps the context
//! usable.

use super::archive::{self, unusable};
use super::keys::RecipientArgs;
use super::plan::{self, Choices, Writer, interval};
use super::sources::Sources;
use crate::error::CliError;
use crate::input::global::Global;
use crate::input::signals::Signals;
use crate::output::{Output, json};
use crate::remote::session;
use crate::units;
use clap::Args;
use outboard_identity::Principal;
use outboard_node::backup::archive::{ArchiveError, Began, Flaw, Hole};
use outboard_node::backup::keeper::{Ended, Event, Keeper, STORE_PAUSE};
use outboard_objects::ErrorKind;
use serde_json::json;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::sleep;

/// Time for storing the last entries after a signal. The archive is intact without them too.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which the context is brought up to date.
const CONTEXT_EVERY: Duration = Duration::from_secs(60);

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
    /// How far the archive may lag before the cluster is degraded; it is checked four times as often
    /// [default: 2m]
    #[arg(long, env = "OUTBOARD_BACKUP_MAX_LAG", value_name = "TIME", value_parser = plan::max_lag)]
    max_lag: Option<Duration>,
    #[command(flatten)]
    recipients: RecipientArgs,
}

pub(super) async fn run(global: &Global, args: &FollowArgs, out: &mut Output) -> Result<(), CliError> {
    // Wrong flags are reported before a missing context.
    plan::name_of(&args.dir)?;
    let recipients = args.recipients.read()?;
    let choices = Choices { recipients, keep: Some(args.keep), base_every: args.base_every, max_lag: args.max_lag };
    let context = session::context(global)?;
    let name = match context.credentials.principal() {
        Principal::Client { name } => name.clone(),
        Principal::Node(node) => node.to_string(),
    };
    let plan = plan::make(&args.dir, Writer::Client(&name), choices)?;
    let mut signals = Signals::new()?;
    let (events, mut happened) = unbounded_channel();
    let keeper = Keeper::new(plan, context.credentials.cluster(), name, Sources::new(global, context, events));
    let printing = async {
        while let Some(event) = happened.recv().await {
            print(event, out)?;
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
        error = keep(&keeper, &args.dir) => Err(error),
        never = keep_context(global) => match never {},
    }
}

/// Keeps the archive, or stands by while a later writer keeps it. If this one ended instead, a
/// supervisor would restart it, and the two would abort each other's bases forever.
async fn keep(keeper: &Keeper<Sources<'_>>, dir: &Path) -> CliError {
    let mut has_run = false;
    loop {
        let ended = tokio::select! {
            ended = write(keeper, has_run) => ended,
            never = keeper.report_as_follower() => match never {},
        };
        match ended {
            Ended::Archive(error @ ArchiveError::Locked) if !dir.is_dir() => {
                tracing::warn!("{}: {error}; this one stands by, and takes over if that one stops", dir.display());
            }
            Ended::Archive(error) => return unusable(dir, error),
            Ended::Refused(error) => return error.into(),
        }
        has_run = true;
        while !keeper.is_neglected().await {}
    }
}

/// Starts again after each failure of the store, unless the settings may be wrong.
async fn write(keeper: &Keeper<Sources<'_>>, has_run: bool) -> Ended<outboard_client::ClientError> {
    loop {
        let ended = keeper.write().await;
        let Ended::Archive(error @ ArchiveError::Store(cause)) = &ended else { return ended };
        let can_pass = if cause.kind() == ErrorKind::BadCredentials {
            // Only a new process gets new variables. Every other source of keys is asked again.
            std::env::var_os("AWS_ACCESS_KEY_ID").is_none_or(|key| key.is_empty())
        } else {
            cause.kind() == ErrorKind::Full || has_run || keeper.is_known().await
        };
        if !can_pass {
            return ended;
        }
        keeper.note_failure(error);
        sleep(STORE_PAUSE).await;
    }
}

fn print(event: Event, out: &mut Output) -> Result<(), CliError> {
    let (line, at, more) = match event {
        Event::Following { node, began: Began { after, gap_after } } => {
            if let Some(gap) = gap_after.map(|end| Flaw::Gap { first: end.index + 1, last: after.index }) {
                out.event([gap.to_string()], &json::merged(archive::flaw(&gap), json!({ "$type": "archive_flaw" })))?;
            }
            let line = format!("following  {node} after {}", archive::show(after));
            (line, after, json!({ "$type": "archive_following", "node": node }))
        }
        Event::Base { at, bytes } => {
            let line = format!("base       {}, {}", archive::show(at), units::size(bytes));
            (line, at, json!({ "$type": "archive_base", "bytes": bytes }))
        }
        Event::Mended(Hole { after, last }) => {
            let line = format!("repaired   the entries {} to {last}", after.index + 1);
            (line, after, json!({ "$type": "archive_repaired", "first": after.index + 1, "last": last }))
        }
        Event::Dropped(first) => {
            (format!("dropped    all before {}", archive::show(first)), first, json!({ "$type": "archive_dropped" }))
        }
    };
    out.event([line], &json::merged(archive::point(at), more))?;
    out.flush()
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
        sleep(CONTEXT_EVERY).await;
    }
}
