//! `member add`: enrols a node from here, and creates its data directory.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::change::change_error;
use crate::commands::token;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::node::new_node;
use crate::node::owner::KeepOwner;
use crate::output::Output;
use crate::remote::{enrol, session};
use clap::Args;
use outboard_client::{Client, Context};
use outboard_wire::access::{MemberInfo, NodeRole, TokenPurpose};
use serde_json::json;

/// Lifetime of the token that `member add` creates. It is used immediately.
const ADD_TOKEN_TTL: Duration = Duration::from_secs(600);

/// Flags of `member add`.
#[derive(Args, Debug)]
pub(crate) struct AddArgs {
    /// Name and address of the new node
    #[arg(value_name = "NAME=HOST:PORT", value_parser = parse_new)]
    node: (String, String),
    /// New or empty directory for the data of the node
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Add the node as a learner, without a vote
    #[arg(long)]
    learner: bool,
    /// Add the node as a standby, which is a learner in another region that can be promoted
    #[arg(long, conflicts_with = "learner")]
    standby: bool,
    /// Check the request; create nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(global: &Global, args: AddArgs, out: &mut Output) -> Result<(), CliError> {
    let (name, address) = &args.node;
    let wish = match (args.standby, args.learner) {
        (true, _) => NodeRole::Standby,
        (false, true) => NodeRole::Learner,
        (false, false) => NodeRole::Voter,
    };
    new_node::check_vacant(&args.out)?;
    let context = session::context(global)?;
    let client = session::connect(global).await?;
    check_free(&client.members().await.map_err(change_error)?, name, address)?;
    let dir = args.out.display().to_string();
    let document = json!({ "$type": "member_added", "name": name, "address": address, "data_dir": dir });
    if args.dry_run {
        // Listing tokens needs the same role as creating them.
        client.access_lists().await.map_err(change_error)?;
        let role = TokenPurpose::Node(wish);
        let text = format!("would enrol {name} at {address} as a {role} and create its data directory in {dir}");
        return out.plan([text], document);
    }
    create_node(global, &client, &context, &args.node, wish, &args.out).await?;
    out.report([format!("{name} is enrolled")], document)?;
    hint!("next, copy the data directory to its machine (it contains a private key) and start the node there:");
    hint!("  outboard start --data-dir {}", args.out.display());
    Ok(())
}

/// Enrols a node with this name and address, and writes its data directory.
pub(super) async fn create_node(
    global: &Global,
    client: &Client,
    context: &Context,
    (name, address): &(String, String),
    role: NodeRole,
    dir: &Path,
) -> Result<(), CliError> {
    let _owner = KeepOwner::of(dir);
    let token = token::create(client, context, TokenPurpose::Node(role), ADD_TOKEN_TTL, 1).await?;
    let enrolled = enrol::node(&context.endpoints, &token, dir, name, |_| address.clone(), global.timeout).await;
    if let Err(error) = enrolled {
        // Nobody else should be able to use the token.
        if let Err(error) = client.revoke_token(token.id().0).await {
            tracing::error!(%error, "cannot revoke the token {}, which expires within minutes", token.id());
        }
        let is_refused = error.code == Code::NotJoined;
        return Err(error.help_if(is_refused, "outboard member add NAME=HOST:PORT --out DIR"));
    }
    Ok(())
}

fn parse_new(text: &str) -> Result<(String, String), String> {
    let expected = "expected NAME=HOST:PORT, such as n4=10.0.0.8:4410";
    let (name, address) = text.split_once('=').ok_or(expected)?;
    let name = name.trim();
    if name.is_empty() {
        return Err(expected.to_owned());
    }
    Ok((name.to_owned(), crate::input::address::node(address)?))
}

/// Checks that the name and the address are free, before a token is created. The cluster checks
/// them again.
pub(super) fn check_free(members: &[MemberInfo], name: &str, address: &str) -> Result<(), CliError> {
    let Some(member) = members.iter().find(|member| member.name == name || member.address == address) else {
        return Ok(());
    };
    let taken = CliError::conflict(if member.name == name {
        format!("another node is called {name}")
    } else {
        format!("{} has the address {address} already", member.name)
    });
    let replace = format!("to take the place of this dead node: outboard member replace {}", member.name);
    Err(if member.is_reachable { taken } else { taken.help(replace) })
}

#[cfg(test)]
mod tests {
    use super::super::tests::member;
    use super::*;
    use outboard_wire::access::MemberState;

    #[test]
    fn a_newcomer_has_a_name_and_an_address_of_its_own() {
        assert_eq!(parse_new("n4=db4:99"), Ok(("n4".into(), "db4:99".into())));
        assert_eq!(parse_new(" n4 = 10.0.0.8 "), Ok(("n4".into(), "10.0.0.8:4410".into())));
        assert_eq!(parse_new("n4=::1"), Ok(("n4".into(), "[::1]:4410".into())));
        for wrong in ["n4", "=db4:99", "n4=", "n4=db4:x", "n4=db4:99999"] {
            assert!(parse_new(wrong).expect_err(wrong).contains("HOST:PORT"));
        }
        let there = MemberInfo { address: "db1:4410".into(), ..member(1, "oslo", MemberState::Voter) };
        let refused = |name, address| check_free(std::slice::from_ref(&there), name, address).err();
        assert!(refused("rome", "db2:4410").is_none());
        assert_eq!(refused("oslo", "db2:4410").map(|error| error.code), Some(Code::Conflict));
        assert!(refused("rome", "db1:4410").is_some_and(|error| error.message.contains("oslo has the address")));
    }
}
