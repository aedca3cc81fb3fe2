//! `standby promote`: the standbys that answer become the voters of a new incarnation.
//!
//! The standby with the most advanced log gets its order first. The others continue their own logs
//! if these end at the same entry, and otherwise get a snapshot.

use super::survey::{POLL_INTERVAL, Respondent, names, no_standby, promoted_cluster_is_silent, survey};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::confirm;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use crate::units;
use clap::Args;
use outboard_client::{Client, Context};
use outboard_node::formation;
use outboard_wire::standby::{HistoryOrder, Promotion, Rejoining, StandbyReport};
use serde_json::json;
use std::time::Duration;

/// Flags of `standby promote`.
#[derive(Args, Debug)]
pub(crate) struct PromoteArgs {
    /// Accept the loss of the last writes without a question
    #[arg(short, long)]
    yes: bool,
    /// Show what may be lost; change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(global: &Global, args: &PromoteArgs, out: &mut Output) -> Result<(), CliError> {
    let context = session::context(global)?;
    let mut standbys = promotable(survey(global, &context).await?).await?;
    let voters: Vec<String> = standbys.iter().map(|standby| standby.name.clone()).collect();
    let result = format!("voters: {}", voters.join(", "));

    let source = &standbys[0].report;
    let own = source.members.iter().find(|member| member.node == source.node);
    let complete_until_ms = own.and_then(|member| member.complete_until_ms);
    let warnings = warnings(source, &voters, complete_until_ms);
    let document = json!({ "$type": "standby_promoted", "voters": voters, "complete_until_ms": complete_until_ms });
    if args.dry_run {
        return out.plan(warnings.into_iter().chain([format!("would promote the standby to {result}")]), document);
    }
    let question = "Give up the old region, and promote the standby?";
    confirm::despite(&warnings, args.yes, "promotion", question, "to accept that: --yes").await?;

    // The question may have taken long.
    for standby in &mut standbys {
        standby.refresh().await?;
    }
    let standbys = promotable(standbys).await?;
    let incarnation = give_orders(&standbys).await?;
    await_leader(global, context, &standbys, incarnation).await?;

    let next = [
        "point your applications at the new voters".to_owned(),
        "the old region stops serving when it reaches them; then run: outboard standby rejoin".to_owned(),
    ];
    out.conclude(format!("promoted the standby to {result}"), document, &next)
}

/// Returns the standbys that become the voters, beginning with the most advanced one.
async fn promotable(mut nodes: Vec<Respondent>) -> Result<Vec<Respondent>, CliError> {
    let newest = nodes.iter().map(|node| node.report.incarnation).max();
    let is_left_behind = |node: &Respondent| Some(node.report.incarnation) != newest || node.report.is_superseded;
    let has_nodes_left_behind = nodes.iter().any(is_left_behind);
    let has_standby = nodes.iter().any(|node| node.report.standbys().next().is_some());
    nodes.retain(|node| !is_left_behind(node));
    if nodes.is_empty() {
        return Err(promoted_cluster_is_silent());
    }

    let is_promotable = |node: &Respondent| node.report.is_standby(node.report.node) && node.report.has_data;
    if nodes.iter().any(is_promotable) {
        check_leaderless(&mut nodes).await?;
    }
    nodes.retain(is_promotable);

    nodes.sort_by_key(|node| std::cmp::Reverse((node.report.last.term, node.report.last.index)));
    match nodes.first() {
        Some(_) => Ok(nodes),
        None if has_nodes_left_behind => Err(CliError::new(Code::Conflict, "a standby has been promoted already")
            .help("to bring back the nodes that it has left behind: outboard standby rejoin")),
        None if has_standby => Err(CliError::new(Code::Unavailable, "no standby with the cluster's data answers")
            .help("start a standby; if none is left: outboard recover plan DIR…, or restore a backup")),
        None => Err(no_standby()),
    }
}

/// Fails if the cluster still has a leader, because a promotion would then make a second cluster.
async fn check_leaderless(nodes: &mut [Respondent]) -> Result<(), CliError> {
    for node in nodes.iter_mut().filter(|node| node.report.has_leader) {
        // A leader that was lost a moment ago has not been missed yet.
        node.refresh().await?;

        // A learner keeps the name of a leader that has stepped down.
        let is_learner = !node.report.is_standby(node.report.node) && !node.report.is_voter;
        if node.report.has_leader && !is_learner {
            return Err(CliError::new(Code::Conflict, format!("{} still has a leader", node.name)).help(
                "to move the cluster without a loss: outboard standby switch; if the regions cannot reach each \
                 other, stop the voters first",
            ));
        }
    }
    Ok(())
}

fn warnings(source: &StandbyReport, voters: &[String], complete_until_ms: Option<u64>) -> Vec<String> {
    let loss = complete_until_ms.map_or_else(
        || format!("writes that were acknowledged after entry {} may be lost", source.last.index),
        |until_ms| {
            let since = units::time_of_day(until_ms);
            let ago = units::short(Duration::from_millis(units::now_ms().saturating_sub(until_ms)));
            format!("writes that were acknowledged after {since}, {ago} ago, may be lost")
        },
    );

    let silent = source.standbys().map(|member| &member.name).filter(|name| !voters.contains(name));
    let silent = Some(names(silent.map(String::as_str))).filter(|names| !names.is_empty());
    let left_out =
        silent.map(|names| format!("these standbys do not answer or lack the data, and get no vote: {names}"));
    [loss].into_iter().chain(left_out).collect()
}

/// Returns the new incarnation.
async fn give_orders(standbys: &[Respondent]) -> Result<u64, CliError> {
    let source = &standbys[0];
    let last = source.report.last;

    // Standbys that are promoted without each other get different incarnations, so that one of them gives way.
    let earlier = source.report.standbys().take_while(|it| standbys.iter().all(|voter| voter.report.node != it.node));
    let incarnation = source.report.incarnation + 1 + earlier.count() as u64;

    let term = standbys.iter().map(|standby| standby.report.term).fold(0, u64::max) + 1;
    let first = formation::first_entry(last, term);
    let voters = standbys.iter().map(|standby| standby.report.node).collect();

    let promote = HistoryOrder::Promote(Promotion { incarnation, last, first, voters });
    source.order(promote.clone()).await?;

    // The new cluster cannot elect a leader without their votes.
    let rejoin = HistoryOrder::Rejoin(Rejoining { incarnation, saves_data: false, may_vote: true });
    for standby in &standbys[1..] {
        let continues_its_log = standby.report.last == last && standby.order(promote.clone()).await.is_ok();
        if !continues_its_log && let Err(error) = standby.order(rejoin.clone()).await {
            hint!("{} was not promoted: {error}; when it runs: outboard standby rejoin", standby.name);
        }
    }
    Ok(incarnation)
}

async fn await_leader(
    global: &Global,
    context: Context,
    voters: &[Respondent],
    incarnation: u64,
) -> Result<(), CliError> {
    let source = &voters[0];
    let late = || {
        CliError::new(Code::Unavailable, "the promotion has begun, but the new cluster has no leader yet")
            .help(format!("watch outboard status --endpoint {}, and the log of {}", source.address, source.name))
    };
    if !source.has_restarted(incarnation, global.timeout).await {
        return Err(late());
    }

    let endpoints = voters.iter().map(|voter| voter.address.clone()).collect();
    let client = Client::new(&Context::new(endpoints, context.credentials), session::options(global))?;
    let ask = async || client.members().await.ok();
    let mut members = session::poll((global.timeout, POLL_INTERVAL), ask, Option::is_some).await.ok_or_else(late)?;

    // Later commands try the addresses in this order.
    members.sort_by_key(|member| !member.is_reachable);
    session::save_endpoints(global, &members);
    Ok(())
}
