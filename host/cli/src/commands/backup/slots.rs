//! `backup list`, `backup base` and `backup forget`: the archives that a cluster knows.

use super::plan;
use crate::commands::decide::archives::title;
use crate::commands::show::archives::{documents, lines};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::patience::timeout_or;
use crate::remote::session;
use clap::Args;
use outboard_client::Client;
use outboard_client::archives::{ArchiveChange, ArchiveStatus};
use outboard_wire::client::{RequestBody, UpdateRequest};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause between two looks at a base that is being taken.
const PAUSE: Duration = Duration::from_millis(200);

/// Flags of `backup base`.
#[derive(Args, Debug)]
pub(crate) struct BaseArgs {
    /// Archive, as in `backup list` [default: all]
    archive: Option<PathBuf>,
    /// Return as soon as the cluster has the request
    #[arg(long)]
    no_wait: bool,
    /// Show which archives would get a base; change nothing
    #[arg(long)]
    dry_run: bool,
}

/// Flags of `backup forget`.
#[derive(Args, Debug)]
pub(crate) struct ForgetArgs {
    /// Archive, as in `backup list`
    archive: PathBuf,
    /// Show what would be forgotten; change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn list(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let list = session::connect(global).await?.archives().await?;
    if !list.has_slots {
        hint!("the cluster learns of its archives when all members run this version");
    } else if list.archives.is_empty() {
        hint!("the cluster has no archive; to keep one, start the nodes with --archive s3://BUCKET/PREFIX");
    }
    out.report(lines(&list.archives), json!({ "$type": "archives", "archives": documents(&list.archives) }))
}

pub(super) async fn forget(global: &Global, args: &ForgetArgs, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let selected = select(&client, Some(&args.archive)).await?;
    let name = selected[0].name();
    change(&client, ArchiveChange::Forget(name.to_owned()), args.dry_run).await?;
    let document = json!({ "$type": "archive_forgotten", "archives": documents(&selected) });
    if args.dry_run {
        return out.plan([format!("would forget {name}")], document);
    }
    hint!("its files stay; it returns to the list if `backup follow` or a node with --archive still writes it");
    out.report([format!("forgot {name}")], document)
}

pub(super) async fn base(global: &Global, args: &BaseArgs, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let selected = select(&client, args.archive.as_deref()).await?;
    let names: BTreeSet<&str> = selected.iter().map(ArchiveStatus::name).collect();
    for name in &names {
        change(&client, ArchiveChange::WantBase((*name).to_owned()), args.dry_run).await?;
    }
    let requested = json!({ "$type": "archive_bases_requested", "archives": documents(&selected) });
    if args.dry_run {
        return out.plan(names.iter().map(|name| format!("would ask for a base of {name}")), requested);
    } else if args.no_wait {
        return out.report(names.iter().map(|name| format!("asked for a base of {name}")), requested);
    }
    hint!("waiting for the base; the writer goes on if you interrupt this command");
    let began = Instant::now();
    let mut taken = Vec::new();
    for before in &selected {
        taken.push(await_base(&client, before, began).await?);
    }
    let lines = taken.iter().map(|archive| format!("{}  base at index {}", title(archive, &taken), archive.base()));
    out.report(lines, json!({ "$type": "archive_bases_taken", "archives": documents(&taken) }))
}

/// Waits for as long as the writer works. `before` is the archive before the request.
async fn await_base(client: &Client, before: &ArchiveStatus, began: Instant) -> Result<ArchiveStatus, CliError> {
    let not_taken = |code, why: &str| {
        CliError::new(code, format!("{} has no new base yet: {why}", before.name()))
            .help("the writer keeps trying; see outboard backup list")
    };
    loop {
        let mut all = client.archives().await?.archives.into_iter();
        let archive = all.find(|archive| archive.slot.report.id == before.slot.report.id);
        let archive = archive.ok_or_else(|| not_taken(Code::Unhealthy, "the cluster has forgotten the archive"))?;
        let report = &archive.slot.report;
        if archive.slot.base_wanted > before.slot.base_wanted && archive.base() >= archive.slot.base_wanted {
            return Ok(archive);
        }
        // A base can be the remedy for other problems, and a warning may pass.
        let stopped = archive.problem().filter(|_| archive.is_silent() || report.failure.is_some());
        let failing = report.warning.clone().filter(|_| began.elapsed() > Duration::from_millis(report.max_lag_ms));
        if let Some(why) = stopped.or(failing) {
            return Err(not_taken(Code::Unhealthy, &why));
        } else if began.elapsed() >= timeout_or(Duration::MAX) {
            return Err(not_taken(Code::Timeout, "--timeout has passed"));
        }
        sleep(PAUSE).await;
    }
}

/// The archives with this name, or all. There is at least one.
async fn select(client: &Client, argument: Option<&Path>) -> Result<Vec<ArchiveStatus>, CliError> {
    let name = argument.map(plan::name_of).transpose()?;
    let mut archives = client.archives().await?.archives;
    archives.retain(|archive| name.as_deref().is_none_or(|name| archive.name() == name));
    if archives.is_empty() {
        let text = format!("the cluster has no archive {}", name.unwrap_or_default());
        return Err(CliError::new(Code::Usage, text.trim_end()).help("outboard backup list"));
    }
    Ok(archives)
}

async fn change(client: &Client, change: ArchiveChange, dry_run: bool) -> Result<(), CliError> {
    if dry_run {
        return Ok(client.check_permission(RequestBody::Update(UpdateRequest::Archive(Box::new(change)))).await?);
    }
    Ok(client.change_archive(change).await?)
}
