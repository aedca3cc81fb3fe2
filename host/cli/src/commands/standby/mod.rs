//! `standby`: moves the cluster to its standbys in another region.
//!
//! | module | job |
//! | --- | --- |
//! | `promote` | continues without the voters, which are lost |
//! | `rejoin` | makes the nodes that a promotion has left behind standbys |
//! | `survey` | asks each node by itself, because there may be no leader |

mod promote;
mod rejoin;
mod survey;

use crate::error::{CliError, Code};
use crate::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use crate::units;
use clap::Subcommand;
use outboard_client::ClientError;
use outboard_wire::access::{MemberChange, MemberInfo, MemberState};
use serde_json::json;
use survey::{POLL_INTERVAL, names, no_standby};

/// Subcommands of `standby`.
#[derive(Subcommand, Debug)]
pub(crate) enum StandbyCommand {
    /// Make the standbys the voters, and the voters standbys; nothing is lost
    Switch {
        /// Check whether the standbys are ready; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Continue with the standbys after the voters are lost; the last writes may be lost
    Promote(promote::PromoteArgs),
    /// Make the nodes of the old region standbys when they return after a promotion
    Rejoin(rejoin::RejoinArgs),
}

pub(crate) async fn run(global: &Global, command: StandbyCommand, out: &mut Output) -> Result<(), CliError> {
    match command {
        StandbyCommand::Switch { dry_run } => switch(global, dry_run, out).await,
        StandbyCommand::Promote(args) => promote::run(global, &args, out).await,
        StandbyCommand::Rejoin(args) => rejoin::run(global, &args, out).await,
    }
}

async fn switch(global: &Global, dry_run: bool, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let members = client.members().await.map_err(not_switched)?;
    let report = client.standby_report().await?;
    let to = report.standbys().next().ok_or_else(no_standby)?.node;

    let new: Vec<&str> = report.standbys().map(|member| member.name.as_str()).collect();
    let voters = members.iter().filter(|member| member.state == MemberState::Voter);
    let old: Vec<&str> = voters.map(|member| member.name.as_str()).collect();
    let document = json!({ "$type": "standby_switched", "voters": new, "standbys": old });
    let roles = format!("voters: {}; standbys: {}", names(new.iter().copied()), names(old.iter().copied()));

    if new.len() < old.len().min(3) {
        hint::warn(&[format!(
            "with {}, the cluster survives the loss of no voter",
            units::plural(new.len() as u64, "voter")
        )]);
    }

    // The request names a standby, so that no repetition of it switches back.
    match client.change_members(MemberChange::Switch { to }, false, dry_run).await {
        Ok(()) if dry_run => return out.plan([format!("would switch to {roles}")], document),
        Ok(()) | Err(ClientError::Unknown(_)) => {}
        Err(error) => return Err(not_switched(error)),
    }

    let has_switched = |members: &Vec<MemberInfo>| members.iter().any(|it| it.leader && report.is_standby(it.node));
    let ask = async || client.members().await.ok().filter(has_switched);
    let members = session::poll((global.timeout, POLL_INTERVAL), ask, Option::is_some).await.ok_or_else(|| {
        CliError::new(Code::Unavailable, "no standby leads yet").help("check outboard member list before you retry")
    })?;

    session::save_endpoints(global, &members);
    let next = "point your applications at the new voters; until then, the standbys forward their commands";
    out.conclude(format!("switched to {roles}"), document, &[next.to_owned()])
}

fn not_switched(error: ClientError) -> CliError {
    let is_away = matches!(error, ClientError::Unavailable(_) | ClientError::Timeout(_));
    CliError::from(error).help_if(is_away, "check outboard status; if the voters are lost: outboard standby promote")
}
