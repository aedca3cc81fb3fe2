//! `leader transfer`: transfers leadership.

use crate::commands::decide::cluster;
use crate::error::node::no_such_node;
use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::output::{Output, json};
use crate::remote::session;
use clap::Subcommand;
use outboard_client::Client;
use outboard_wire::client::{AdminRequest, RequestBody};
use outboard_wire::status::{ClusterStatus, MemberStatus};
use serde_json::{Value, json};

/// Subcommands of `leader`.
#[derive(Subcommand, Debug)]
pub(crate) enum LeaderCommand {
    /// Transfer leadership to a node once it is ready, or without a node to any voter that is ready
    Transfer {
        /// Name or number of the new leader
        node: Option<String>,
        /// Check the role of the client and the new leader; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(global: &Global, command: LeaderCommand, out: &mut Output) -> Result<(), CliError> {
    let LeaderCommand::Transfer { node, dry_run } = command;
    let client = session::client(global).await?;
    if dry_run {
        let status = client.status().await?;
        let to = node.as_deref().map(|name| find_node(&status, name)).transpose()?;
        let request = AdminRequest::LeaderTransfer { to: to.map(|member| member.node) };
        client.check_permission(RequestBody::Admin(request)).await?;
        check_transfer(&status, to)?;
        let name = to.map(|member| member.name.as_str());
        let text = format!("would transfer leadership to {}", name.unwrap_or("a voter that is ready"));
        return out.plan([text], json!({ "$type": "transferred", "leader": name, "term": null }));
    }
    let (line, document) = transfer(&client, node.as_deref()).await?;
    out.report([line], json::merged(document, json!({ "$type": "transferred" })))
}

/// Checks that there is a leader, and that the new one is a voter that responds.
fn check_transfer(status: &ClusterStatus, to: Option<&MemberStatus>) -> Result<(), CliError> {
    find_node(status, "leader")?;
    match to {
        Some(member) if !member.voter => Err(CliError::conflict(format!("{} is not a voter", member.name))),
        Some(member) if member.status.is_none() => {
            Err(CliError::new(Code::Unavailable, format!("{} does not respond", member.name)).help("outboard status"))
        }
        Some(_) | None => Ok(()),
    }
}

/// Transfers leadership, and returns the new leader as a line and as JSON.
pub(crate) async fn transfer(client: &Client, to: Option<&str>) -> Result<(String, Value), CliError> {
    let status = client.status().await?;
    let to = to.map(|name| find_node(&status, name)).transpose()?;
    let (node, term) = client.transfer(to.map(|member| member.node)).await?;
    let name = cluster::name_of(&status, node);
    Ok((format!("{name} is the leader of term {term}"), json!({ "leader": name, "term": term })))
}

/// Finds a node by its name, by its number, as `n<number>`, or as `leader`.
fn find_node<'a>(status: &'a ClusterStatus, text: &str) -> Result<&'a MemberStatus, CliError> {
    if text == "leader" {
        let none = || CliError::new(Code::Unavailable, "there is no leader").help("outboard status");
        return status.leader().ok_or_else(none);
    }
    let number = text.strip_prefix('n').unwrap_or(text).parse::<u64>().ok();
    let by_name = status.members.iter().find(|member| member.name == text);
    let found = by_name.or_else(|| status.members.iter().find(|member| Some(member.node) == number));
    found.ok_or_else(|| no_such_node(text, status.members.iter().map(|member| member.name.as_str())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status() -> ClusterStatus {
        let member = |node, name: &str| MemberStatus {
            node,
            name: name.to_owned(),
            address: String::new(),
            voter: true,
            rtt_us: None,
            clock_ahead_ms: None,
            status: None,
        };
        ClusterStatus {
            cluster: "c-x".into(),
            queried_node: 1,
            members: vec![member(1, "oslo"), member(2, "n3"), member(3, "rome")],
        }
    }

    #[test]
    fn a_node_is_found_by_name_before_number() {
        let status = status();
        let found = |text| find_node(&status, text).map(|member| member.node).map_err(|error| error.code.text());
        assert_eq!(found("oslo"), Ok(1));
        assert_eq!(found("n3"), Ok(2));
        assert_eq!(found("3"), Ok(3));
        assert_eq!(found("n1"), Ok(1));
        assert_eq!(found("leader"), Err("OB5001"));
        assert_eq!(found("n9"), Err("OB2004"));
    }

    #[test]
    fn a_dry_run_refuses_a_leader_that_the_cluster_would_refuse() {
        let status = status();
        let told = |status: &ClusterStatus, to| check_transfer(status, to).expect_err("refused").message;
        assert_eq!(told(&status, None), "there is no leader");
        let led = crate::commands::status::tests::cluster();
        assert!(check_transfer(&led, None).is_ok() && check_transfer(&led, led.members.last()).is_ok());
        assert_eq!(told(&led, status.members.first()), "oslo does not respond");
        let learner = MemberStatus { voter: false, ..status.members[0].clone() };
        assert_eq!(told(&led, Some(&learner)), "oslo is not a voter");
    }

    #[test]
    fn a_mistyped_node_gets_the_nearest_suggested() {
        let error = find_node(&status(), "olso").expect_err("no such node");
        assert!(error.help.expect("a suggestion").contains("did you mean oslo?"));
    }

    #[test]
    fn an_unknown_node_name_gets_a_suggestion_or_the_list_of_nodes() {
        let help = |text: &str, names: &[&str]| no_such_node(text, names.iter().copied()).help.unwrap_or_default();
        assert_eq!(help("oslp", &["oslo", "rome"]), "did you mean oslo? The nodes are oslo, rome");
        assert_eq!(help("n9", &["n1", "n2"]), "the nodes are n1, n2");
        assert_eq!(help("n9", &["n1"]), "the only node is n1");
    }
}
