//! `timer cancel`: reads the selected timers from a view, and cancels a few in each entry.

use std::collections::BTreeSet;

use super::select::{Filter, open};
use crate::error::{CliError, Code};
use crate::input::confirm;
use crate::input::global::Global;
use crate::output::{Output, progress};
use crate::units;
use clap::Args;
use indicatif::ProgressBar;
use outboard_client::Client;
use outboard_interchange::timers::Listed;
use outboard_wire::tables::TimerScan;
use outboard_wire::timers::{EDIT_BYTES, EDIT_TIMERS_MAX, TimerEdit, TimerId};
use serde_json::json;

/// A timer that fails or schedules itself moves after it was read. Another pass then finds it.
const PASSES_MAX: usize = 50;

/// Flags of `timer cancel`.
#[derive(Args, Debug)]
#[command(override_usage = "outboard timer cancel <ID>...\n       \
    outboard timer cancel <--command <NAME>|--name <WORDS>|--extension <NAME>|--failed|--all> [--yes]")]
#[command(after_help = "\
Examples:
  outboard timer cancel p1798616000000-458752
  outboard timer cancel --command RELEASE --failed --dry-run
  outboard timer cancel --extension seats --yes")]
pub(crate) struct CancelArgs {
    /// Ids of timers, as `timer list` prints them
    #[arg(value_name = "ID", conflicts_with_all = ["command", "name", "extension", "failed", "all"])]
    #[arg(required_unless_present_any = ["command", "name", "extension", "failed", "all"])]
    ids: Vec<TimerId>,
    #[command(flatten)]
    filter: Filter,
    /// Select every timer that the other flags do not exclude
    #[arg(long)]
    all: bool,
    /// Do not ask before cancelling the timers that flags select
    #[arg(long)]
    yes: bool,
    /// Check the role of the client and count the timers; change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(global: &Global, client: &Client, args: CancelArgs, out: &mut Output) -> Result<(), CliError> {
    let bar = progress::bar(None);
    let ids = args.ids.iter().copied().collect();
    let mut work = Cancellation { global, client, filter: &args.filter, ids, bar, cancelled: 0 };
    let counted = if args.dry_run { work.pass(Pass::Count).await } else { work.run(args.yes).await };
    work.bar.finish_and_clear();
    let count = counted.map_err(|error| match work.cancelled {
        0 => error,
        count => error.with_context(&format!("stopped after cancelling {}", units::plural(count, "timer"))),
    })?;
    let document = json!({ "$type": "timers_cancelled", "timers": count });
    if args.dry_run {
        out.plan([format!("would cancel {}", units::plural(count, "timer"))], document)?;
    } else {
        out.report([format!("cancelled {}", units::plural(count, "timer"))], document)?;
    }
    let message = match ((work.ids.len() as u64).saturating_sub(count), &args.ids[..]) {
        (0, _) => return Ok(()),
        (_, [id]) => format!("there is no timer {id}"),
        (missing, _) => format!("there is no timer for {missing} of the {} ids", work.ids.len()),
    };
    Err(CliError::new(Code::TimerNotFound, message).help(
        "a timer is gone once it has run, and gets a new id each time it fails; see outboard timer list, or select it \
         with --command, --name or --failed",
    ))
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Pass {
    Count,
    Cancel,
}

struct Cancellation<'a> {
    global: &'a Global,
    client: &'a Client,
    filter: &'a Filter,
    /// If there are any, the filter does not count.
    ids: BTreeSet<TimerId>,
    bar: ProgressBar,
    cancelled: u64,
}

impl Cancellation<'_> {
    /// Returns the number of cancelled timers.
    async fn run(&mut self, is_confirmed: bool) -> Result<u64, CliError> {
        if self.ids.is_empty() && !is_confirmed {
            match self.pass(Pass::Count).await? {
                0 => return Ok(0),
                count => self.confirm(count).await?,
            }
        }
        for _ in 0..PASSES_MAX {
            let before = self.cancelled;
            match self.pass(Pass::Cancel).await {
                Ok(found) if found == self.cancelled - before => return Ok(self.cancelled),
                Ok(_) => {}
                // The node with the view may have stopped.
                Err(error) if matches!(error.code, Code::Unavailable | Code::Timeout) && self.cancelled > before => {}
                Err(error) => return Err(error),
            }
        }
        Err(CliError::new(Code::Conflict, "some of the timers keep running before they can be cancelled")
            .help("stop the clients that schedule them, and run the command again"))
    }

    async fn confirm(&self, count: u64) -> Result<(), CliError> {
        let (timers, bar) = (units::plural(count, "timer"), self.bar.clone());
        let question = format!("Permanently cancel {timers}?");
        // The connection must stay alive meanwhile.
        let ask = move || bar.suspend(|| confirm::ask(&question));
        if tokio::task::spawn_blocking(ask).await.is_ok_and(|is_yes| is_yes) {
            return Ok(());
        }
        Err(CliError::new(Code::NotConfirmed, format!("cancelling {timers} was not confirmed; nothing was changed"))
            .help("check outboard timer list with the same flags, then use --yes"))
    }

    /// Returns the number of selected timers in one view.
    async fn pass(&mut self, pass: Pass) -> Result<u64, CliError> {
        let scan = match self.ids.first().zip(self.ids.last()) {
            Some((first, last)) => TimerScan { first_ms: first.at_ms, last_ms: last.at_ms, ..TimerScan::ALL },
            None => self.filter.scan(),
        };
        let (mut view, parts) = open(self.client, scan).await?;
        self.client.check_timer_permission().await?;
        let (mut found, mut batch, mut bytes) = (0, Vec::new(), 0);
        while let Some(page) = view.next().await? {
            for (key, value) in page {
                let listed = Listed::decode(&parts, &key, &value)?;
                let is_selected = self.ids.contains(&listed.id)
                    || self.ids.is_empty() && self.filter.matches(self.global.database, &listed);
                found += u64::from(is_selected);
                if is_selected && pass == Pass::Cancel {
                    batch.push(listed.id);
                    bytes += value.len();
                }
                if batch.len() == EDIT_TIMERS_MAX || bytes >= EDIT_BYTES {
                    self.cancel(std::mem::take(&mut batch)).await?;
                    bytes = 0;
                }
            }
            self.bar.set_message(format!(
                "{} found, {} cancelled",
                units::plural(found, "timer"),
                units::thousands(self.cancelled)
            ));
            self.bar.tick();
        }
        self.cancel(batch).await.map(|()| found)
    }

    async fn cancel(&mut self, ids: Vec<TimerId>) -> Result<(), CliError> {
        if !ids.is_empty() {
            self.cancelled += self.client.edit_timers(TimerEdit::Cancel(ids), self.global.timeout).await?;
        }
        Ok(())
    }
}
