//! The requests and replies of the discovery port, in JSON. The nodes of a rolling upgrade have
//! different versions, so a later version may add fields and requests, but must not change any.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use crate::error::{CliError, Code};
use outboard_identity::SharedSecret;
use outboard_net::discovery::{self, CallError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Time in which a node must answer a greeting.
const GREETING_TIMEOUT: Duration = Duration::from_secs(4);

/// A request. Its reply is a `Result` of what its comment says, or else of nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// A [`Greeting`].
    Greet,
    /// An [`Admission`] for a node with this name, which may be empty, and this address.
    Admit { name: String, address: String },
    /// An [`AdminAccess`]. It takes the admin secret.
    Admin,
    /// It takes the admin secret.
    Order(Directive),
}

/// A decision that no node makes by itself.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Directive {
    /// To an empty node: create a cluster, with this engine instead of that of `--engine`.
    Found { engine: Option<String> },
    /// To a survivor: restart, and continue alone after the loss with this name.
    Recover { loss: String },
    /// To a node that was removed, or left out of a recovery: give up the data, and join again.
    Rejoin,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) name: String,
    pub(crate) standing: Standing,
}

/// What a node's data directory holds.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Standing {
    Empty,
    /// The data of a node that its cluster has removed.
    Removed,
    /// The data of a node that was left out of a recovery.
    Fenced,
    Member(Member),
    /// It is about to change: the node joins, restores, recovers or stops.
    #[serde(other)]
    Busy,
}

#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) cluster: String,
    /// How often the cluster was recovered.
    pub(crate) incarnation: u64,
    /// `None` while the node starts.
    pub(crate) view: Option<View>,
}

/// What a running node knows about its cluster.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct View {
    pub(crate) has_leader: bool,
    pub(crate) is_voter: bool,
    /// Whether the node has all that it has ever acknowledged.
    pub(crate) is_intact: bool,
    /// The term and the index of the last entry of its log.
    pub(crate) last: (u64, u64),
    pub(crate) voters: usize,
    /// The names of the voters and the learners.
    pub(crate) members: Vec<String>,
    /// The port on which other nodes reach it. Earlier releases do not tell.
    pub(crate) port: Option<u16>,
}

impl Member {
    /// The name of the next loss of a majority. Accepting one loss thus accepts no later one.
    pub(crate) fn next_loss(&self) -> String {
        format!("{}/{}", self.cluster, self.incarnation + 1)
    }

    /// The name of the loss from which the cluster was last recovered.
    pub(crate) fn last_loss(&self) -> String {
        format!("{}/{}", self.cluster, self.incarnation)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Admission {
    pub(super) token: String,
    /// The address of a node that accepts the token.
    pub(super) seed: String,
}

/// The parts of an admin context.
#[derive(Serialize, Deserialize)]
pub(crate) struct AdminAccess {
    pub(crate) endpoints: Vec<String>,
    pub(crate) certificate: String,
    pub(crate) key: String,
    pub(crate) authority: String,
}

#[derive(Serialize, Deserialize)]
struct Refusal {
    code: String,
    message: String,
    help: Option<String>,
}

pub(super) fn encode_reply<T: Serialize>(result: Result<T, CliError>) -> Vec<u8> {
    let refusal = |CliError { code, message, help }| Refusal { code: code.text().to_owned(), message, help };
    serde_json::to_vec(&result.map_err(refusal)).expect("JSON can represent every reply")
}

/// Sends a request. Without an answer, the error has the code [`Code::Unavailable`].
pub(crate) async fn ask<T: DeserializeOwned>(
    address: SocketAddr,
    secret: &SharedSecret,
    request: &Request,
) -> Result<T, CliError> {
    let request = serde_json::to_vec(request).expect("JSON can represent every request");
    let reply = discovery::call(address, secret, &request).await.map_err(unanswered)?;
    // The parser's error could quote a secret.
    let reply: Result<T, Refusal> = serde_json::from_slice(&reply)
        .map_err(|_| CliError::new(Code::Protocol, format!("{address} runs a version that this one cannot read")))?;
    reply.map_err(|Refusal { code, message, help }| CliError {
        code: Code::all().find(|known| known.text() == code).unwrap_or(Code::Other),
        message,
        help,
    })
}

fn unanswered(error: CallError) -> CliError {
    match error {
        CallError::NoAnswer(_) => CliError::new(Code::Unavailable, error.to_string()),
        CallError::OtherSecret(_) => CliError::new(Code::Refused, error.to_string()),
    }
}

/// Returns all addresses of these names. A name that does not resolve is a node that does not run.
pub(crate) async fn resolve(peers: &[String]) -> BTreeSet<SocketAddr> {
    let mut addresses = BTreeSet::new();
    for peer in peers {
        addresses.extend(tokio::net::lookup_host(peer).await.into_iter().flatten());
    }
    addresses
}

/// Greets all these nodes at once. The results are ordered by address.
pub(crate) async fn greet(
    addresses: impl IntoIterator<Item = SocketAddr>,
    secret: &SharedSecret,
) -> Vec<(SocketAddr, Result<Greeting, CliError>)> {
    let one = |address| {
        let secret = secret.clone();
        async move {
            let silent = || Err(unanswered(CallError::NoAnswer(address)));
            if outboard_net::is_port_closed(address).await {
                return (address, silent());
            }
            let answer = timeout(GREETING_TIMEOUT, ask(address, &secret, &Request::Greet)).await;
            (address, answer.unwrap_or_else(|_| silent()))
        }
    };
    let mut answers = JoinSet::from_iter(addresses.into_iter().map(one)).join_all().await;
    answers.sort_by_key(|(address, _)| *address);
    answers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_messages_of_this_version_stay_readable_and_so_do_those_of_a_later_one() {
        let requests = r#"["greet",{"admit":{"name":"n1","address":"db1:4410"}},"admin",
            {"order":{"found":{"engine":null}}},{"order":{"recover":{"loss":"c/1"}}},{"order":"rejoin"}]"#;
        assert_eq!(serde_json::from_str::<Vec<Request>>(requests).expect("readable").len(), 6);
        let standings = r#"["empty","removed","fenced","busy","asleep",{"member":{"cluster":"c","incarnation":0,
            "view":{"has_leader":true,"is_voter":true,"is_intact":true,"last":[2,9],"voters":1,"members":["n1"]},
            "zone":"a"}}]"#;
        let standings: Vec<Standing> = serde_json::from_str(standings).expect("readable");
        assert_eq!(standings[4], Standing::Busy);
        assert!(matches!(&standings[5], Standing::Member(member) if member.next_loss() == "c/1"));
    }
}
