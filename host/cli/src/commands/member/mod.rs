//! `member`: lists the nodes of the cluster and changes the membership.
//!
//! | module | job |
//! | --- | --- |
//! | `replace` | replaces a dead node |
//! | `add` | enrols a new node |
//! | `change` | requests a change and waits for it |

mod add;
mod change;
mod replace;

use crate::error::CliError;
use crate::input::global::Global;
use crate::input::words;
use crate::output::{Output, table};
use crate::remote::session;
use add::{AddArgs, check_free};
use change::{ChangeFlags, change_error, find, request, wait};
use clap::{Args, Subcommand, ValueEnum};
use outboard_wire::access::{AccessCommand, MemberChange, MemberInfo, MemberState};
use outboard_wire::client::{RequestBody, UpdateRequest};
use replace::ReplaceArgs;
use serde_json::{Value, json};

/// Subcommands of `member`.
#[derive(Subcommand, Debug)]
pub(crate) enum MemberCommand {
    /// List the nodes with their role and replication lag
    List,
    /// Enrol a new node and create its data directory, which you then copy to its machine
    Add(AddArgs),
    /// Remove a node permanently; the node then stops
    Remove(ChangeArgs),
    /// Make a learner a voter once it has caught up
    Promote(ChangeArgs),
    /// Make a voter a learner
    Demote(ChangeArgs),
    /// Replace a dead node with a new one, or a voter with a learner
    #[command(after_help = "\
Examples:
  outboard member replace n2 --out /var/lib/outboard   # on its machine; then start the node as before
  outboard member replace n2                           # prints the line with which the new node joins
  outboard member replace n2 n4                        # the learner n4 takes over once it has caught up

The old node is removed permanently. Without NEW, it must be down, and the new node gets its name,
address and role.")]
    Replace(ReplaceArgs),
    /// Change the address at which others reach a node; a node that is started with a new --listen
    /// or --advertise does this itself
    Address(AddressArgs),
}

/// Flags of `member address`.
#[derive(Args, Debug)]
pub(crate) struct AddressArgs {
    /// Name or number of the node, or leader
    node: String,
    /// New address of the node
    #[arg(value_name = "HOST:PORT", value_parser = crate::input::address::node)]
    address: String,
    /// Check whether the change would be accepted; change nothing
    #[arg(long)]
    dry_run: bool,
}

/// Flags of a change.
#[derive(Args, Debug)]
pub(crate) struct ChangeArgs {
    /// Name or number of the node, or leader
    node: String,
    #[command(flatten)]
    flags: ChangeFlags,
}

pub(crate) async fn run(global: &Global, command: MemberCommand, out: &mut Output) -> Result<(), CliError> {
    let (action, names, flags) = match command {
        MemberCommand::List => return list(global, out).await,
        MemberCommand::Add(args) => return add::run(global, args, out).await,
        MemberCommand::Address(args) => return set_address(global, &args, out).await,
        MemberCommand::Remove(args) => (MemberAction::Remove, vec![args.node], args.flags),
        MemberCommand::Promote(args) => (MemberAction::Promote, vec![args.node], args.flags),
        MemberCommand::Demote(args) => (MemberAction::Demote, vec![args.node], args.flags),
        MemberCommand::Replace(ReplaceArgs { old, new: Some(new), flags, .. }) => {
            (MemberAction::Replace, vec![old, new], flags)
        }
        MemberCommand::Replace(args) => return replace::run(global, &args, out).await,
    };
    let client = session::connect(global).await?;
    let members = client.members().await.map_err(change_error)?;
    let found: Vec<&MemberInfo> = names.iter().map(|name| find(&members, name)).collect::<Result<_, _>>()?;
    let change = action.change(&found);
    request(&client, change, flags).await?;
    let document = |settled: bool| {
        json!({
            "$type": "member_changed",
            "change": words::name_of(&action),
            "node": found.last().map(|node| &node.name),
            "replaced": (action == MemberAction::Replace).then(|| found[0].name.clone()),
            "settled": settled,
        })
    };
    if flags.dry_run {
        return out.plan([format!("the change would be accepted: {}", action.text(&found, false))], document(false));
    }
    let settled = wait(&client, global.timeout, change).await?;
    // The change was made, so an error while updating the context is ignored.
    session::save_endpoints(global, &client.members().await.unwrap_or_default());
    let next = (!settled).then(|| "to see the progress: outboard member list".to_owned());
    out.conclude(action.text(&found, settled), document(settled), next.as_slice())
}

#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
enum MemberAction {
    Remove,
    Promote,
    Demote,
    Replace,
}

impl MemberAction {
    fn change(self, found: &[&MemberInfo]) -> MemberChange {
        let node = found[0].node;
        match self {
            MemberAction::Remove => MemberChange::Remove { node },
            MemberAction::Promote => MemberChange::Promote { node },
            MemberAction::Demote => MemberChange::Demote { node },
            MemberAction::Replace => MemberChange::Replace { old: node, new: found[1].node },
        }
    }

    /// Describes the change. `settled` means that it is complete.
    fn text(self, found: &[&MemberInfo], settled: bool) -> String {
        let name = &found[0].name;
        match (self, settled) {
            (MemberAction::Remove, _) => format!("{name} is removed"),
            (MemberAction::Promote, true) => format!("{name} is a voter"),
            (MemberAction::Promote, false) => format!("{name} becomes a voter once it has caught up"),
            (MemberAction::Demote, _) => format!("{name} is a learner"),
            (MemberAction::Replace, true) => format!("{} has replaced {name}", found[1].name),
            (MemberAction::Replace, false) => format!("{} replaces {name} once it has caught up", found[1].name),
        }
    }
}

async fn list(global: &Global, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let members = client.members().await.map_err(change_error)?;
    session::save_endpoints(global, &members);

    // A node of an earlier release refuses the request, and has no standbys.
    let standbys = client.standby_report().await.ok();
    let is_standby = |it: &MemberInfo| standbys.as_ref().is_some_and(|report| report.is_standby(it.node));
    let role = |it: &MemberInfo| role(it, &members, is_standby(it));
    let row = |member: &MemberInfo| {
        let reachable = if member.is_reachable { "yes" } else { "no" }.to_owned();
        [member.name.clone(), role(member), member.address.clone(), reachable, member.lag.to_string()]
    };
    let lines = table::titled(["NODE", "ROLE", "ADDRESS", "REACHABLE", ">LAG"], members.iter().map(row));
    let members: Value = members.iter().map(|member| document(member, &role(member))).collect();
    out.report(lines, json!({ "$type": "members", "members": members }))
}

fn role(member: &MemberInfo, all: &[MemberInfo], is_standby: bool) -> String {
    match member.state {
        MemberState::Voter if member.leader => "leader".to_owned(),
        MemberState::Voter => "voter".to_owned(),
        MemberState::Learner if is_standby => "standby".to_owned(),
        MemberState::Learner => "learner".to_owned(),
        MemberState::Enrolled => "enrolled".to_owned(),
        MemberState::Leaving => "leaving".to_owned(),
        MemberState::Joining { replaces: None } => "joining".to_owned(),
        MemberState::Joining { replaces: Some(old) } => {
            let old =
                all.iter().find(|member| member.node == old).map_or_else(|| format!("#{old}"), |it| it.name.clone());
            format!("joining, replaces {old}")
        }
    }
}

fn document(member: &MemberInfo, role: &str) -> Value {
    json!({
        "id": member.node,
        "name": member.name,
        "address": member.address,
        "role": role,
        "voter": matches!(member.state, MemberState::Voter | MemberState::Leaving),
        "leader": member.leader,
        "heard": member.is_reachable,
        "lag": member.lag,
    })
}

async fn set_address(global: &Global, args: &AddressArgs, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let members = client.members().await.map_err(change_error)?;
    let AddressArgs { node, address, dry_run } = args;
    let member = find(&members, node)?;
    let name = &member.name;
    let before = &member.address;
    let document = json!({
        "$type": "member_changed",
        "change": "address",
        "node": name,
        "address": address,
        "previous_address": before,
    });
    if *dry_run {
        let command = AccessCommand::MemberAddress { node: member.node, address: address.clone() };
        let request = RequestBody::Update(UpdateRequest::Access(command));
        client.check_permission(request).await.map_err(change_error)?;
        let others: Vec<MemberInfo> = members.iter().filter(|other| other.node != member.node).cloned().collect();
        check_free(&others, name, address)?;
        return out.plan([format!("would change the address of {name} from {before} to {address}")], document);
    }
    client.set_address(member.node, address).await.map_err(change_error)?;
    session::save_endpoints(global, &client.members().await.unwrap_or_default());
    out.report([format!("the address of {name} has changed from {before} to {address}")], document)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;
    use outboard_client::ClientError;

    pub(super) fn member(node: u64, name: &str, state: MemberState) -> MemberInfo {
        let address = String::new();
        MemberInfo { node, name: name.into(), address, state, leader: node == 1, is_reachable: true, lag: 0 }
    }

    #[test]
    fn members_are_found_and_named() {
        let all = [member(1, "oslo", MemberState::Voter), member(4, "n9", MemberState::Joining { replaces: Some(1) })];
        assert_eq!(find(&all, "n9").map(|it| it.node).ok(), Some(4));
        assert_eq!(find(&all, "4").map(|it| it.node).ok(), Some(4));
        assert_eq!(["#4", "n4", "n1"].map(|text| find(&all, text).map(|it| it.node).ok()), [Some(4), None, Some(1)]);
        assert_eq!(find(&all, "leader").map(|it| it.node).ok(), Some(1));
        assert_eq!(find(&all, "rome").expect_err("nobody").code, Code::UnknownNode);
        assert_eq!(all.each_ref().map(|member| role(member, &all, false)), ["leader", "joining, replaces oslo"]);
    }

    #[test]
    fn the_message_says_whether_a_membership_change_is_complete() {
        let all = [member(1, "oslo", MemberState::Voter), member(2, "rome", MemberState::Learner)];
        let oslo = [&all[0]];
        let both = [&all[0], &all[1]];
        assert_eq!(MemberAction::Promote.text(&oslo, true), "oslo is a voter");
        assert_eq!(MemberAction::Promote.text(&oslo, false), "oslo becomes a voter once it has caught up");
        assert_eq!(MemberAction::Replace.text(&both, true), "rome has replaced oslo");
        assert_eq!(MemberAction::Replace.text(&both, false), "rome replaces oslo once it has caught up");
    }

    #[test]
    fn the_help_for_a_failed_membership_change_depends_on_the_error() {
        let help = |error: ClientError| change_error(error).help.unwrap_or_default();
        assert!(help(ClientError::Unavailable("no leader".into())).contains("outboard recover plan"));
        assert!(help(ClientError::Unknown("lost".into())).contains("outboard member list"));
        assert_eq!(help(ClientError::Conflict("a voter already".into())), "outboard member list");
    }
}
