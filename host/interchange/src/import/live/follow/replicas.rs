//! Asks Sentinels which replicas they know, and replicas what they could become or have become.
//! Every function blocks.
//!
//! The password goes only to the addresses that the source lists as its replicas. Any client that
//! may publish can forge a greeting, so neither a Sentinel nor a replica that only a Sentinel names
//! gets the password.

use std::io::{self, ErrorKind};
use std::thread;
use std::time::Duration;

use crate::import::error::Promotion;
use crate::import::live::access::Access;
use crate::import::live::info::Info;
use crate::import::live::server::{Server, Value, unexpected};
use crate::import::live::url::Address;

/// The time in which a replica must answer. The writers may be paused meanwhile.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(5);
/// The time in which a Sentinel must answer.
const SENTINEL_TIMEOUT: Duration = Duration::from_secs(3);

/// A Sentinel, as its greeting describes it.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) struct Sentinel {
    pub(super) address: Address,
    /// The name under which it knows the source.
    pub(super) master_name: String,
}

/// A replica that a Sentinel knows.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) struct Listed {
    pub(super) address: Address,
    /// Identifies the process, if the Sentinel has another address for it than the source.
    pub(super) run_id: String,
}

/// The replicas that a Sentinel could choose from.
#[derive(Default, Debug)]
pub(super) struct Candidates {
    /// Those that the source lists now.
    pub(super) connected: Vec<Address>,
    /// Those that it has listed lately.
    pub(super) departed: Vec<Address>,
    /// Those that only Sentinels list.
    pub(super) others: Vec<Listed>,
    /// Whether every Sentinel has said which replicas it knows.
    pub(super) is_complete: bool,
}

/// Asks all Sentinels at once for their replicas. An error is its description.
pub(super) fn survey(access: &Access, sentinels: &[Sentinel]) -> Vec<Result<Vec<Listed>, String>> {
    thread::scope(|scope| {
        let ask = |sentinel| scope.spawn(move || listed_by(access, sentinel).map_err(|error| describe(&error)));
        let threads: Vec<_> = sentinels.iter().map(ask).collect();
        threads.into_iter().map(|thread| thread.join().expect("a source doesn't panic")).collect()
    })
}

fn listed_by(access: &Access, sentinel: &Sentinel) -> io::Result<Vec<Listed>> {
    let mut server = Server::connect(&sentinel.address, access.tls.as_ref(), SENTINEL_TIMEOUT)?;
    let parse = |entry: &Value| {
        let text = |name| String::from_utf8(entry.field(name)?.to_word()?.to_vec()).ok();
        let address = Address { host: text("ip")?, port: text("port")?.parse().ok()? };
        Some(Listed { address, run_id: text("runid").unwrap_or_default() })
    };
    let entries = server.call(["SENTINEL", "REPLICAS", &sentinel.master_name])?.into_array();
    let listed = entries.and_then(|entries| entries.iter().map(parse).collect::<Option<Vec<_>>>());
    let mut listed = listed.ok_or_else(|| unexpected("SENTINEL REPLICAS"))?;
    // An import has no port.
    listed.retain(|replica| replica.address.port != 0);
    Ok(listed)
}

/// Finds a replica that a Sentinel could promote. `history` is the source's replication id.
pub(super) fn promotion(access: &Access, candidates: &Candidates, history: &str) -> Option<Promotion> {
    let Candidates { connected, departed, others, is_complete } = candidates;
    if connected.is_empty() && departed.is_empty() && others.is_empty() && !is_complete {
        return Some(Promotion::OfAbsent);
    }
    let mut harmless = Vec::new();
    for address in connected.iter().chain(departed) {
        let replica = address.to_string();
        let answer = access.connect_within(address, REPLICA_TIMEOUT).and_then(|mut server| {
            Ok((Info::required(&mut server, "replication")?, Info::required(&mut server, "server")?))
        });
        let why = match answer {
            // An address may mean another server on this machine than at the source.
            Ok((info, _)) if info.get("master_replid") != Some(history) => {
                "it does not have the source's data".to_owned()
            }
            Ok((info, process)) if info.get("slave_priority") == Some("0") => {
                harmless.extend(process.get("run_id").map(str::to_owned));
                continue;
            }
            Ok(_) => return Some(Promotion::Of(replica)),
            Err(error) if departed.contains(address) && !is_answer(&error) => return Some(Promotion::OfDown(replica)),
            Err(error) => describe(&error),
        };
        return Some(Promotion::OfUnknown { replica, why });
    }
    let down = others.iter().find(|replica| !harmless.contains(&replica.run_id))?;
    Some(Promotion::OfDown(down.address.to_string()))
}

/// Finds the replica that has become a primary after it has followed this history.
pub(super) fn successor(access: &Access, replicas: &[Address], history: &str) -> Option<String> {
    let has_taken_over = |address: &&Address| {
        let connected = access.connect_within(address, REPLICA_TIMEOUT);
        let info = connected.and_then(|mut server| Info::required(&mut server, "replication"));
        info.is_ok_and(|info| info.get("role") == Some("master") && info.get("master_replid2") == Some(history))
    };
    replicas.iter().find(has_taken_over).map(ToString::to_string)
}

/// Whether an error comes from a server that runs, such as a refused login or certificate.
fn is_answer(error: &io::Error) -> bool {
    [ErrorKind::Other, ErrorKind::InvalidData].contains(&error.kind())
}

fn describe(error: &io::Error) -> String {
    if error.kind() == ErrorKind::WouldBlock { "it does not answer".to_owned() } else { error.to_string() }
}
