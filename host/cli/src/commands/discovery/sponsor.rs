//! A voter lets a node in: it removes the dead member that has the node's name or address, and
//! creates a token. It does what `member replace` does, as the client `admin` and with the same
//! checks.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::messages::Admission;
use crate::commands::decide::silence::Silence;
use crate::commands::token;
use crate::error::node::not_started;
use crate::error::{CliError, Code};
use crate::remote::session::poll;
use outboard_client::{Client, Context};
use outboard_identity::Authority;
use outboard_node::formation;
use outboard_wire::access::{MemberChange, MemberInfo, NodeRole, TokenPurpose};
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time in which a removal, which can take two entries, frees the name and the address.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Lifetime of a token. It is used at once.
const TOKEN_TTL: Duration = Duration::from_secs(600);

/// Creates an admin context with the authority's key in the data directory of a voter.
pub(super) fn admin_context(dir: &Path) -> Result<Context, CliError> {
    let home = dir.join("ca");
    if !Authority::is_kept_in(&home) {
        return Err(CliError::new(Code::Unavailable, "this node does not have the key of the certificate authority"));
    }
    let endpoints = formation::known_addresses(dir).map_err(not_started)?;
    Ok(Context::new(endpoints, Authority::load(&home)?.issue_client("admin")?))
}

#[derive(Default)]
pub(super) struct Sponsor {
    /// The last token for each address. A node that keeps failing must not fill the list of tokens.
    tokens: BTreeMap<String, u64>,
}

impl Sponsor {
    pub(super) async fn admit(&mut self, dir: &Path, name: &str, address: &str) -> Result<Admission, CliError> {
        let context = admin_context(dir)?;
        let client = Client::connect(&context).await?;
        let mut members = client.members().await?;
        members.retain(|member| member.name == name || member.address == address);
        for old in &members {
            check_dead(&client, old).await?;
        }
        let role = match members.first() {
            Some(old) => token::role_of_successor(&client, old).await?,
            None => NodeRole::Voter,
        };
        for old in &members {
            // The leader refuses this if no majority would remain.
            client.change_members(MemberChange::Remove { node: old.node }, false, false).await?;
            let is_gone = async || client.members().await.is_ok_and(|all| all.iter().all(|it| it.node != old.node));
            poll((REMOVAL_TIMEOUT, POLL_INTERVAL), is_gone, |is_gone| *is_gone).await;
            tracing::warn!(node = %old.name, "removed a dead member, because its successor has no data");
        }
        if let Some(earlier) = self.tokens.remove(address) {
            // Somebody may have revoked it already.
            client.revoke_token(earlier).await.ok();
        }
        let token = token::create(&client, &context, TokenPurpose::Node(role), TOKEN_TTL, 1).await?;
        self.tokens.insert(address.to_owned(), token.id().0);
        Ok(Admission { token: token.reveal(), seed: context.endpoints[0].clone() })
    }
}

async fn check_dead(client: &Client, old: &MemberInfo) -> Result<(), CliError> {
    let (start, mut silence) = (Instant::now(), Silence::default());
    loop {
        let is_reachable = client.members().await?.iter().any(|it| it.node == old.node && it.is_reachable);
        match silence.judge(is_reachable, start.elapsed()) {
            Some(true) => return Ok(()),
            Some(false) => return Err(is_running(&old.name)),
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

/// The refusal for a node that has the name or the address of a healthy member.
pub(super) fn is_running(name: &str) -> CliError {
    CliError::new(Code::Conflict, format!("the member {name} is running, and keeps its place"))
        .help("give this node another --name and --advertise, or stop that member")
}
