//! `standby rejoin`: the members that a promotion has left behind give up their history, and get the
//! data of the promoted cluster.

use super::survey::{Respondent, names, promoted_cluster_is_silent, survey};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use clap::Args;
use outboard_wire::standby::{HistoryOrder, RegionMember, Rejoining};
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Flags of `standby rejoin`.
#[derive(Args, Debug)]
pub(crate) struct RejoinArgs {
    /// Delete the data of the old region without a backup, including the writes that only it has
    #[arg(long)]
    no_backup: bool,
    /// Show which nodes would rejoin; change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(global: &Global, args: &RejoinArgs, out: &mut Output) -> Result<(), CliError> {
    let nodes = survey(global, &session::context(global)?).await?;
    let rank = |node: &&Respondent| (node.report.incarnation, node.report.has_data, node.report.has_leader);
    let current = &nodes.iter().max_by_key(rank).expect("a survey is never empty").report;
    if current.is_superseded {
        return Err(promoted_cluster_is_silent());
    }

    let outdated = nodes.iter().filter(|node| node.report.incarnation < current.incarnation);
    let (mut old, strangers): (Vec<_>, Vec<_>) =
        outdated.partition(|node| current.members.iter().any(|it| node.is(it)));
    for Respondent { name, address, .. } in strangers {
        hint!("{name} at {address} is not a member of the promoted cluster, and keeps its data; stop that node");
    }

    // The most advanced log of an incarnation has every write that the others have acknowledged.
    old.sort_by_key(|node| Reverse((node.report.has_data, node.report.last.term, node.report.last.index)));
    let mut incarnations = BTreeSet::new();
    let (savers, others): (Vec<&Respondent>, Vec<&Respondent>) = old
        .iter()
        .partition(|node| node.report.has_data && !args.no_backup && incarnations.insert(node.report.incarnation));

    let has_answered = |member: &&RegionMember| nodes.iter().any(|node| node.is(member));
    let silent = names(current.members.iter().filter(|it| !has_answered(it)).map(|it| it.name.as_str()));
    let wait = format!("{silent} did not answer; run this again when they do, or: outboard member remove NODE");
    let wait = (!silent.is_empty()).then_some(wait);

    let mut all: Vec<&str> = old.iter().map(|node| node.name.as_str()).collect();
    all.sort_unstable();
    let saved_on: Vec<&str> = savers.iter().map(|node| node.name.as_str()).collect();
    let document = json!({ "$type": "standby_rejoined", "nodes": all, "backups_on": saved_on });
    let backups = saved_on.iter().map(|name| format!("the old data as outdated-INDEX.backup on {name}"));
    if old.is_empty() {
        return match wait {
            Some(wait) => Err(CliError::new(Code::Unavailable, "no node of an old region answers").help(wait)),
            None => out.report(["all members belong to the current cluster"], document),
        };
    }
    if args.dry_run {
        let lines = backups.map(|backup| format!("would save {backup}"));
        return out.plan(lines.chain([format!("would rejoin {}", all.join(", "))]), document);
    }

    // No node gives up its data before the backups are complete.
    for (nodes, saves_data) in [(savers, true), (others, false)] {
        let rejoining = Rejoining { incarnation: current.incarnation, saves_data, may_vote: !current.has_leader };
        for node in nodes {
            rejoin(global, node, rejoining).await?;
        }
    }

    let saved = backups.map(|backup| format!("saved {backup}"));
    let hints = Vec::from_iter(saved.chain(["to see their progress: outboard status".to_owned()]));
    out.conclude(format!("rejoined {}", all.join(", ")), document, &hints)?;
    wait.map_or(Ok(()), |wait| Err(CliError::new(Code::Unavailable, "not all members have rejoined").help(wait)))
}

async fn rejoin(global: &Global, node: &Respondent, rejoining: Rejoining) -> Result<(), CliError> {
    let help = "an old region rejoins once it has reached the promoted cluster; check the network between them";
    node.order(HistoryOrder::Rejoin(rejoining)).await.map_err(|error| CliError::from(error).help(help))?;
    if node.has_restarted(rejoining.incarnation, global.timeout).await {
        return Ok(());
    }

    let help = "read its log, and run this again when it is back; if its disk has no room for the backup: --no-backup";
    Err(CliError::new(Code::Unavailable, format!("{} has not rejoined yet", node.name)).help(help))
}
