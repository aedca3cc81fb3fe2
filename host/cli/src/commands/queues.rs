//! `queues`: shows what has gone back into queues, exempts keys from that, and lets jobs be handed out on a
//! full disk.

use crate::error::{CliError, Code, not_known};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::{Output, json as encode};
use crate::remote::session;
use bytes::Bytes;
use clap::Subcommand;
use outboard_client::{Client, QueueChange, QueuesReport, ReturnCounts};
use outboard_wire::client::{RequestBody, UpdateRequest};
use outboard_wire::glob::PATTERN_BYTES_MAX;
use serde_json::{Value, json};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

/// Subcommands of `queues`.
#[derive(Subcommand, Debug)]
pub(crate) enum QueuesCommand {
    /// Show what went back after lost replies, the exempt keys, and whether a full disk stops jobs
    Show,
    /// Never put back what was popped from some keys, so that nothing of theirs is handed out twice
    Exempt {
        /// A pattern as for KEYS, such as 'coupons:*'; it applies to all databases
        pattern: OsString,
        /// Remove the pattern, so that these keys lose nothing again
        #[arg(long)]
        remove: bool,
        /// Check the role of the client; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Hand out jobs again although a disk is full; stop the producers first
    Drain {
        /// Check the role of the client; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(global: &Global, command: QueuesCommand, out: &mut Output) -> Result<(), CliError> {
    let client = session::client(global).await?;
    let before = client.queues().await.map_err(not_known)?;
    match command {
        QueuesCommand::Show => show(&before, out),
        QueuesCommand::Exempt { pattern, remove, dry_run } => {
            exempt(&client, &before, pattern.into_vec().into(), remove, dry_run, out).await
        }
        QueuesCommand::Drain { dry_run } => drain(&client, &before, dry_run, out).await,
    }
}

fn show(report: &QueuesReport, out: &mut Output) -> Result<(), CliError> {
    let QueuesReport { has_returns, exempt, is_disk_full, is_stopped, open, failing, counts } = report;
    let ReturnCounts { returned, exempt: dropped, failed } = counts;
    let patterns = Vec::from_iter(exempt.iter().map(|pattern| String::from_utf8_lossy(pattern)));
    let jobs = match (is_stopped, is_disk_full) {
        (true, _) => "not handed out, because a disk is full",
        (false, true) => "handed out, although a disk is full",
        (false, false) => "handed out",
    };
    let stuck = if *failing > 0 { format!(", of which {failing} cannot go back") } else { String::new() };
    let lines = [
        format!("jobs         {jobs}"),
        format!("unconfirmed  {open}{stuck}"),
        format!(
            "lost replies {returned} put back, {dropped} exempt, {failed} failed attempts, since this node started"
        ),
        format!("exempt keys  {}", if patterns.is_empty() { "none".to_owned() } else { patterns.join("  ") }),
    ];
    if *is_stopped {
        hint!("free up disk space, or stop the producers and run: outboard queues drain");
    }
    if *failing > 0 {
        hint!(
            "the cluster keeps them and tries again; for their keys and errors, run: outboard engine logs --no-follow"
        );
        hint!("rename a key of another type, or go back to an engine with the command; DEL of a key gives its jobs up");
    }
    if !has_returns {
        hint!("this engine is too old to put anything back; upgrade it, as with: outboard engine upgrade redis");
    }
    let document = json!({
        "$type": "queues",
        "engine_has_returns": has_returns,
        "is_disk_full": is_disk_full,
        "is_stopped": is_stopped,
        "open_returns": open,
        "failing_returns": failing,
        "returns": { "returned": returned, "exempt": dropped, "failed": failed },
        "exempt": Vec::from_iter(exempt.iter().map(|pattern| encode::bytes(pattern))),
    });
    out.report(lines, document)
}

async fn exempt(
    client: &Client,
    before: &QueuesReport,
    pattern: Bytes,
    removes: bool,
    dry_run: bool,
    out: &mut Output,
) -> Result<(), CliError> {
    if pattern.len() > PATTERN_BYTES_MAX {
        let message = format!("a pattern has at most {PATTERN_BYTES_MAX} bytes");
        return Err(CliError::new(Code::Usage, message).help("end it with * after the start of the keys"));
    }
    let shown = String::from_utf8_lossy(&pattern).into_owned();
    let text = match (removes, before.exempt.contains(&pattern), dry_run) {
        (false, _, false) => format!("nothing goes back to the keys that match {shown}"),
        (false, _, true) => format!("would exempt the keys that match {shown}"),
        (true, true, false) => format!("removed the pattern {shown}"),
        (true, true, true) => format!("would remove the pattern {shown}"),
        (true, false, _) => format!("nothing to do: {shown} is not among the patterns (see: outboard queues show)"),
    };
    let document = json!({ "$type": "queues_exempt", "pattern": encode::bytes(&pattern), "is_exempt": !removes });
    let change = if removes { QueueChange::Unexempt(pattern) } else { QueueChange::Exempt(pattern) };
    apply(client, change, dry_run, (text, document), out).await
}

async fn drain(client: &Client, before: &QueuesReport, dry_run: bool, out: &mut Output) -> Result<(), CliError> {
    let text = match (before.is_disk_full, dry_run) {
        (false, _) => "nothing to do: no full disk stops jobs",
        (true, true) => "would hand out jobs again",
        (true, false) => "jobs are handed out again; they stop once more if writes keep adding data",
    };
    let document = json!({ "$type": "queues_drained", "was_stopped": before.is_stopped });
    apply(client, QueueChange::Drain, dry_run, (text.to_owned(), document), out).await
}

async fn apply(
    client: &Client,
    change: QueueChange,
    dry_run: bool,
    (text, document): (String, Value),
    out: &mut Output,
) -> Result<(), CliError> {
    if dry_run {
        client.check_permission(RequestBody::Update(UpdateRequest::Queues(change))).await?;
        return out.plan([text], document);
    }
    client.change_queues(change).await?;
    out.report([text], document)
}
