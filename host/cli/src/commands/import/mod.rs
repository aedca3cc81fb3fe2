//! `import`: writes the keys, values, rows and timers of a file or a Redis server.
//!
//! | module | job |
//! | --- | --- |
//! | `follow` | `import --follow` |
//! | `flags`, `bar`, `report`, `errors` | the flags, the progress, the summary and the errors |
//! | `findings` | what the user must know about a Redis server, apart from its data |

mod bar;
mod errors;
mod findings;
mod flags;
mod follow;
mod report;

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::did_you_mean::nearest_of;
use crate::error::{CliError, Code, module_for, upgrade_help};
use crate::hint::{self, hint};
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::{session, tables};
use bar::Bar;
pub(crate) use flags::ImportArgs;
use outboard_interchange::import::{self, ImportError, Opened, Outcome, Progress, Redis, Source, Target};
use outboard_wire::audit;
use serde_json::json;
use tokio::time::timeout;

/// Minimum timeout of a write. An election or a restart of a node must not end the import.
const TIMEOUT_MIN: Duration = Duration::from_secs(60);
/// Time for the record of an import's end in the audit trail. The cluster may be why it has failed.
const LAST_RECORD_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) async fn run(global: &Global, args: ImportArgs, out: &mut Output) -> Result<(), CliError> {
    let global = &global.without_stale_reads();
    let connect = async || if args.dry_run { Ok(None) } else { session::client(global).await.map(Some) };
    let (source, client, bar) = match (&args.from, &args.file) {
        (Some(url), _) => {
            // Not parsed by clap, whose errors repeat the argument: it may contain a password.
            let redis = Redis::connect(url, &args.tls.files(), global.timeout)?;
            (Source::Redis(redis), connect().await?, Arc::new(Bar::new(None)))
        }
        (None, Some(path)) => {
            let file = Opened::open(path)?;
            let (client, bar) = (connect().await?, Arc::new(Bar::new(file.length())));
            let progress: Arc<dyn Progress> = bar.clone();
            // Checking a large file takes long, and the client may have a connection to keep alive.
            let recognized = tokio::task::spawn_blocking(move || file.recognize(&args.text.options(), &progress));
            (Source::File(recognized.await.expect("a source doesn't panic")?), client, bar)
        }
        (None, None) => return Err(CliError::new(Code::Usage, "there is nothing to import")),
    };
    let target = Target {
        client,
        database: global.database,
        writes_max: args.pipeline as usize,
        timeout: global.timeout.max(TIMEOUT_MIN),
        advice: upgrade_help,
        module_for,
        nearest: nearest_of,
        assumed_layouts: args.assume_layout,
        timers: args.timers.into(),
        allowed: args.loss.kinds(),
    };
    let origin = match (&source, &args.file) {
        (Source::Redis(redis), _) => redis.address(),
        (Source::File(_), path) => path.iter().map(|path| path.display().to_string()).collect(),
    };
    if let Some(client) = &target.client {
        client.record_import(&origin, audit::Outcome::Started).await?;
    }
    let imported = match source {
        Source::Redis(redis) if args.follow.follow => follow::run(redis, &target, &args.follow, bar, out).await,
        Source::Redis(_) | Source::File(_) => copy(source, &target, bar, out).await,
    };
    if let Some(client) = target.client {
        let outcome = if imported.is_ok() { audit::Outcome::Done } else { audit::Outcome::Failed };
        // The result of the import matters more than its second record.
        _ = timeout(LAST_RECORD_TIMEOUT, client.record_import(&origin, outcome)).await;
        client.close().await;
    }
    imported
}

/// Writes what the source has now. A target without a client is that of a dry run.
async fn copy(source: Source, target: &Target, bar: Arc<Bar>, out: &mut Output) -> Result<(), CliError> {
    let is_dry_run = target.client.is_none();
    let mut fields = json!({ "other_databases": {} });
    if let Source::Redis(redis) = &source {
        let (address, other_databases) = (redis.address(), redis.other_databases());
        hint::warn(findings::about_databases(&address, &other_databases).as_slice());
        fields["other_databases"] = json!(other_databases);
        if is_dry_run {
            match redis.missing_commands(&follow::commands_of_cluster(target).await?) {
                Some(commands) => {
                    hint::warn(&findings::about_commands(&address, &commands));
                    fields["missing_commands"] = findings::command_list(&commands);
                }
                None => hint!("commands that the cluster lacks are not listed, because {address} refuses INFO"),
            }
        }
    }
    let began = Instant::now();
    let Outcome { tally, ended } = import::run(source, target, bar.clone()).await?;
    if let Some(client) = &target.client {
        tables::release(client).await;
    }
    bar.line.finish_and_clear();
    if !matches!(ended, Err(ImportError::Unfit { has_written: false, .. } | ImportError::NotAllowed(_))) {
        report::print(&tally, began.elapsed(), is_dry_run, fields, out)?;
    }
    out.flush()?;
    ended?;
    report::exit_status(&tally, target.allowed)
}
