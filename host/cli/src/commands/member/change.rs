//! Finds a member, requests a change of the membership, and waits for its effect.

use crate::error::CliError;
use crate::error::node::no_such_node;
use crate::remote::session::poll;
use clap::Args;
use outboard_client::{Client, ClientError};
use outboard_wire::access::{MemberChange, MemberInfo, MemberState};
use std::time::Duration;

/// Maximum time to wait for the effect of a change whose response was lost.
const VISIBLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which to check the progress of a change.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Args, Copy, Clone, Debug)]
pub(super) struct ChangeFlags {
    /// Make the change even if it leaves no reachable majority, or if the node has not caught up
    #[arg(long)]
    pub(super) force: bool,
    /// Check whether the change would be accepted; change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

pub(super) async fn request(client: &Client, change: MemberChange, flags: ChangeFlags) -> Result<(), CliError> {
    match client.change_members(change, flags.force, flags.dry_run).await {
        // The response is lost if the request went through the removed node, or if the leader
        // failed. The list of members shows whether the change was made, once a leader has applied it.
        Err(ClientError::Unknown(_)) if wait_until(client, VISIBLE_TIMEOUT, |it| is_visible(it, change)).await => {
            Ok(())
        }
        answer => answer.map_err(change_error),
    }
}

/// Waits until the list of members meets a condition. Returns false after the timeout.
pub(super) async fn wait_until(client: &Client, timeout: Duration, holds: impl Fn(&[MemberInfo]) -> bool) -> bool {
    let check = async || client.members().await.is_ok_and(|members| holds(&members));
    poll((timeout, POLL_INTERVAL), check, |has_held| *has_held).await
}

fn is_visible(members: &[MemberInfo], change: MemberChange) -> bool {
    let state = |node: u64| members.iter().find(|member| member.node == node).map(|member| member.state);
    let is_wanted = |state| matches!(state, Some(MemberState::Voter | MemberState::Joining { .. }));
    match change {
        MemberChange::Remove { node } => state(node).is_none(),
        MemberChange::Demote { node } => state(node) == Some(MemberState::Learner),
        MemberChange::Promote { node } => is_wanted(state(node)),
        MemberChange::Replace { new, .. } | MemberChange::Switch { to: new } => is_wanted(state(new)),
    }
}

/// Waits until the change is complete. Returns false after the timeout.
pub(super) async fn wait(client: &Client, timeout: Duration, change: MemberChange) -> Result<bool, CliError> {
    let new = match change {
        MemberChange::Promote { node } => node,
        MemberChange::Replace { new, .. } | MemberChange::Switch { to: new } => new,
        MemberChange::Demote { .. } | MemberChange::Remove { .. } => return Ok(true),
    };
    let votes = |member: &MemberInfo| member.node == new && member.state == MemberState::Voter;
    let check = async || client.members().await.map(|members| members.iter().any(votes));
    poll((timeout, POLL_INTERVAL), check, |answer| *answer != Ok(false)).await.map_err(change_error)
}

pub(super) fn find<'a>(members: &'a [MemberInfo], text: &str) -> Result<&'a MemberInfo, CliError> {
    let after = |prefix, text: &str| text.strip_prefix(prefix)?.parse::<u64>().ok();
    // After a replacement, node number 2 may be called n3. A former n2 must not stand for it.
    let has_number = |member: &&MemberInfo| match after('n', text) {
        Some(number) => number == member.node && after('n', &member.name).is_none(),
        None => after('#', text).or(text.parse().ok()) == Some(member.node),
    };
    let by_name = members.iter().find(|member| member.name == text);
    let by_name = by_name.or_else(|| members.iter().find(|member| text == "leader" && member.leader));
    let found = by_name.or_else(|| members.iter().find(has_number));
    found.ok_or_else(|| no_such_node(text, members.iter().map(|member| member.name.as_str())))
}

/// Converts a client error and adds a hint for operators. A cluster without a majority cannot
/// change its membership, so the hint mentions recovery.
pub(super) fn change_error(error: ClientError) -> CliError {
    let is_away = matches!(error, ClientError::Unavailable(_) | ClientError::Timeout(_));
    let is_unknown = matches!(error, ClientError::Unknown(_));
    CliError::from(error)
        .help_if(is_away, "check outboard status; if a majority is permanently lost, run outboard recover plan DIR…")
        .help_if(is_unknown, "check outboard member list before you retry")
}
