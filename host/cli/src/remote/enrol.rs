//! Joining a cluster with a token, for nodes and clients: reads the token, finds a node to contact,
//! and converts errors.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::error::node::not_formed;
use crate::error::{CliError, Code, unreadable};
use crate::hint::hint;
use crate::input::address;
use outboard_identity::Token;
use outboard_identity::join::JoinRejection;
use outboard_interchange::text;
use outboard_net::{JoinError, is_port_closed, local_address_for};
use outboard_node::enrolment::{self, EnrolError};
use outboard_node::formation;

/// Pause between two attempts while the cluster cannot accept a join.
const PAUSE: Duration = Duration::from_secs(1);
/// Pause between two attempts to resolve a name.
pub(crate) const RESOLVE_PAUSE: Duration = Duration::from_millis(500);
/// Hint after a temporary error.
const RUN_AGAIN: &str = "run the same command again; it continues where it stopped";
/// Hint for a machine that may have been a member before it lost its data.
pub(crate) const REPLACE_HELP: &str = "to take the place of a dead node: outboard member replace NODE";

/// Parses a token from the command line; `-` reads it from stdin.
pub(crate) fn token(argument: &str) -> Result<Token, CliError> {
    let read = if argument == "-" { text::read_all(std::io::stdin()) } else { text::read_all(argument.as_bytes()) };
    parse_token(&read.map_err(|error| unreadable(Path::new("stdin"), &error))?)
}

/// Reads a token from a file.
pub(crate) fn token_file(path: &Path) -> Result<Token, CliError> {
    parse_token(&text::read_file(path).map_err(|error| unreadable(path, &error))?)
}

fn parse_token(text: &str) -> Result<Token, CliError> {
    Token::parse(text).map_err(|error| CliError::new(Code::Token, error.to_string()).help("outboard token create"))
}

/// Enrols a node through one of the given nodes and writes its data directory. `advertised` returns
/// the node's address, given that of the contacted node.
pub(crate) async fn node(
    seeds: &[String],
    token: &Token,
    dir: &Path,
    name: &str,
    advertised: impl Fn(SocketAddr) -> String,
    timeout: Duration,
) -> Result<(), CliError> {
    let join = async |seed| enrolment::join_node(seed, token, dir, name, &advertised(seed)).await;
    let (seed, ()) = contact(seeds, timeout, join).await?.map_err(not_joined)?;
    hint!("enrolled in the cluster through {seed}");
    Ok(())
}

/// Runs `join` with each address of these nodes until one of them decides, and returns that
/// address. The outer error says that there is no address.
pub(crate) async fn contact<T>(
    seeds: &[String],
    timeout: Duration,
    join: impl AsyncFn(SocketAddr) -> Result<T, EnrolError>,
) -> Result<Result<(SocketAddr, T), EnrolError>, CliError> {
    let deadline = Instant::now() + timeout;
    loop {
        let (mut passing, mut silent) = (None, None);
        for address in addresses(seeds, deadline).await? {
            match join(address).await {
                Ok(joined) => return Ok(Ok((address, joined))),
                Err(error) if error.is_passing() => passing = Some(error),
                Err(error @ EnrolError::Join(JoinError::NoAnswer { .. } | JoinError::Socket { .. })) => {
                    silent.get_or_insert(error);
                }
                Err(error) => return Ok(Err(error)),
            }
        }
        let error = passing.or(silent).expect("there is at least one address");
        if Instant::now() >= deadline || matches!(error, EnrolError::Join(JoinError::Socket { .. })) {
            return Ok(Err(error));
        }
        crate::hint::say(&error.to_string());
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns the addresses of these nodes. Those without a route or with a closed port come last,
/// because a join waits seconds for each.
async fn addresses(seeds: &[String], deadline: Instant) -> Result<Vec<SocketAddr>, CliError> {
    let found = resolve(seeds, deadline).await?;
    if found.len() == 1 {
        return Ok(found);
    }
    let (mut likely, mut unlikely) = (Vec::new(), Vec::new());
    for address in found {
        let is_likely = local_address_for(address).is_some() && !is_port_closed(address).await;
        if is_likely { &mut likely } else { &mut unlikely }.push(address);
    }
    Ok([likely, unlikely].concat())
}

/// Resolves the names of nodes, until at least one has an address. The port is optional.
async fn resolve(seeds: &[String], deadline: Instant) -> Result<Vec<SocketAddr>, CliError> {
    let malformed = |why| CliError::new(Code::Usage, why).help("use HOST:PORT of any node of the cluster");
    let seeds: Vec<String> =
        seeds.iter().map(|seed| address::node(seed)).collect::<Result<_, _>>().map_err(malformed)?;
    let mut is_told = false;
    loop {
        let mut found = Vec::new();
        let mut why = "there is no node to contact".to_owned();
        for seed in &seeds {
            formation::resolve(seed).map_or_else(|error| why = error, |addresses| found.extend(addresses));
        }
        if !found.is_empty() {
            return Ok(found);
        }
        if Instant::now() >= deadline {
            return Err(CliError::new(Code::Unavailable, why).help("check the name, or wait longer with --timeout"));
        }
        if !std::mem::replace(&mut is_told, true) {
            hint!("{why}; trying again");
        }
        tokio::time::sleep(RESOLVE_PAUSE).await;
    }
}

/// Converts the error of a node or a client that could not join.
pub(crate) fn not_joined(error: EnrolError) -> CliError {
    let message = error.to_string();
    let refused = |help: &str| CliError::new(Code::NotJoined, message.clone()).help(help);
    let new_token = "outboard token create";
    match error {
        EnrolError::Folder(error) => not_formed(error),
        EnrolError::InvalidJoinInfo => CliError::new(Code::Protocol, message),
        EnrolError::Kind { .. } => CliError::new(Code::Usage, message).help(new_token),
        EnrolError::Join(error) => match error {
            JoinError::NoAnswer { .. } | JoinError::Busy { .. } | JoinError::Lost { .. } => {
                CliError::new(Code::Unavailable, message).help(RUN_AGAIN)
            }
            JoinError::WrongAuthority { .. } => refused("check the address, or create a token in that cluster"),
            JoinError::NodeCertificate { .. } => refused("check the clocks of both machines"),
            JoinError::NotEnrolling { .. } => refused("check the address and the version of the node"),
            JoinError::OtherCluster { .. } => refused("use --data-dir DIR with a new or empty directory"),
            JoinError::BadAnswer { .. } => CliError::new(Code::Protocol, message),
            JoinError::TooLarge { .. } => CliError::new(Code::Usage, message),
            JoinError::Socket { .. } => CliError::new(Code::Other, message),
            JoinError::Refused(why) => match why {
                JoinRejection::WrongProof => refused(new_token),
                JoinRejection::UnknownToken | JoinRejection::Expired | JoinRejection::UsedUp => {
                    refused(&format!("{new_token}; {REPLACE_HELP}"))
                }
                JoinRejection::Loopback { .. } => refused("use --advertise HOST:PORT"),
                JoinRejection::Name { .. } => refused(&format!("use --name NAME; {REPLACE_HELP}")),
                JoinRejection::Removed => refused("delete the data directory and join with a new token"),
                JoinRejection::Incompatible { .. } => refused(&format!("outboard member list; {REPLACE_HELP}")),
                JoinRejection::WrongCluster { .. } | JoinRejection::Invalid { .. } => refused("outboard member list"),
                JoinRejection::NotLeader { .. } | JoinRejection::Unavailable { .. } => {
                    CliError::new(Code::Unavailable, message).help(RUN_AGAIN)
                }
            },
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::address::PORT;

    #[tokio::test]
    async fn a_malformed_address_is_reported_at_once_with_the_expected_format() {
        let deadline = Instant::now() + Duration::from_secs(3_600);
        for seed in ["db1:x", "127.0.0.1:99999", "http://db1:4410", "db 1", ":4410"] {
            let failure = resolve(&[seed.to_owned()], deadline).await.expect_err(seed);
            assert_eq!(failure.code.exit(), 2, "{failure:?}");
            assert!(failure.help.is_some_and(|help| help.contains("HOST:PORT")));
        }
        assert_eq!(resolve(&["127.0.0.1".to_owned()], deadline).await.expect("an address")[0].port(), PORT);
    }
}
