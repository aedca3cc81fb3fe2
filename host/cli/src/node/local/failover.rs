//! Kills a node of a demo and measures how long writes are unavailable.
//!
//! From the moment of the kill, a probe repeatedly sends a write that changes nothing (it deletes a
//! key that does not exist) to every remaining node, until one write is acknowledged.

use std::time::{Duration, Instant};

use super::nodes::Nodes;
use crate::error::{CliError, Code};
use crate::units;
use outboard_client::{Client, ClientError, Context, Options};
use outboard_wire::status::{ClusterStatus, NodeStatus};
use serde_json::{Value, json};
use tokio::task::{JoinSet, spawn_blocking};

/// Timeout of one attempt of the probe. It is short, because a node may have forwarded the request
/// to the killed leader.
const ATTEMPT: Duration = Duration::from_millis(100);
/// Maximum duration of the probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);
/// The key that the probe deletes. Users have no reason to use it.
const PROBE_KEY: &[u8] = b"\0outboard demo probe";

impl Nodes {
    /// Kills a node without notifying the others, and waits until the remaining nodes accept
    /// writes.
    pub(crate) async fn kill(&mut self, client: &Client, text: &str) -> Result<Killed, CliError> {
        let status = client.status().await.ok();
        let victim = self.find(text, status.as_ref())?;
        let name = self.slots[victim].name.clone();
        let Some(node) = self.slots[victim].node.take() else {
            return Err(CliError::new(Code::Usage, format!("{name} is not running")).help(format!(":start {name}")));
        };
        let was_leader = status.as_ref().and_then(ClusterStatus::leader).is_some_and(|leader| leader.name == name);
        let address = self.slots[victim].address;
        let left: Vec<String> =
            self.slots.iter().filter(|slot| slot.node.is_some()).map(|slot| slot.address.to_string()).collect();
        let has_majority = left.len() > self.slots.len() / 2;
        let probes = if has_majority { connect(&self.context, &left).await } else { Vec::new() };

        let began = Instant::now();
        spawn_blocking(move || node.kill()).await.expect("killing a node doesn't panic");
        client.avoid_node(&address.to_string());
        let outcome = match (has_majority, probe(probes, began).await) {
            (false, _) => FailoverOutcome::NoMajority { left: left.len(), of: self.slots.len() },
            (true, Some((paused, view))) => {
                FailoverOutcome::Served { leader: self.leader_name(&view), term: view.term, paused }
            }
            (true, None) => {
                return Err(CliError::new(
                    Code::Unavailable,
                    format!("{name} stopped; no write succeeded within {}", units::short(PROBE_TIMEOUT)),
                )
                .help(":status"));
            }
        };
        Ok(Killed { name, was_leader, outcome })
    }

    /// Returns the name of the leader. Node numbers start at 1 and follow the order of `slots`.
    fn leader_name(&self, view: &NodeStatus) -> String {
        let leader = (1..).zip(&self.slots).find(|(number, _)| Some(*number) == view.leader);
        leader.map_or("an unknown node", |(_, slot)| &slot.name).to_owned()
    }
}

/// Connects to each remaining node before the kill, so that connecting does not count as downtime.
async fn connect(context: &Context, addresses: &[String]) -> Vec<Client> {
    let mut clients = Vec::new();
    for address in addresses {
        let context = Context { endpoints: vec![address.clone()], ..context.clone() };
        let options = Options { timeout: Duration::from_secs(2), pinned: true, ..Options::default() };
        if let Ok(client) = Client::connect_with(&context, options).await {
            clients.push(client);
        }
    }
    clients
}

/// Returns the time until the first successful write, and the status of the node that accepted it.
async fn probe(clients: Vec<Client>, began: Instant) -> Option<(Duration, NodeStatus)> {
    let mut attempts = JoinSet::new();
    for client in clients {
        attempts.spawn(async move {
            while began.elapsed() < PROBE_TIMEOUT {
                match client.command([b"DEL", PROBE_KEY]).idempotent(true).timeout(ATTEMPT).await {
                    // An engine without DEL rejects the command, which also needs a working
                    // cluster.
                    Ok(_) | Err(ClientError::Rejected(_)) => {
                        let paused = began.elapsed();
                        return client.node_status().await.ok().map(|status| (paused, status));
                    }
                    Err(_) => {}
                }
            }
            None
        });
    }
    while let Some(attempt) = attempts.join_next().await {
        if let Some(found) = attempt.expect("probing doesn't panic") {
            return Some(found);
        }
    }
    None
}

/// The result of killing a node.
pub(crate) struct Killed {
    name: String,
    was_leader: bool,
    outcome: FailoverOutcome,
}

enum FailoverOutcome {
    Served { leader: String, term: u64, paused: Duration },
    NoMajority { left: usize, of: usize },
}

impl Killed {
    pub(crate) fn text(&self) -> String {
        let name = &self.name;
        let role = if self.was_leader { "leader" } else { "follower" };
        match &self.outcome {
            FailoverOutcome::Served { leader, term, paused } => {
                let verb = if self.was_leader { "elected" } else { "still leads" };
                format!(
                    "{name} stopped (was {role}); {leader} {verb} in term {term}, writes paused {}",
                    units::short(*paused)
                )
            }
            FailoverOutcome::NoMajority { left, of } => {
                format!(
                    "{name} stopped (was {role}); no majority ({left} of {of} nodes), so writes wait for :start {name}"
                )
            }
        }
    }

    pub(crate) fn document(&self) -> Value {
        match &self.outcome {
            FailoverOutcome::Served { leader, term, paused } => json!({
                "killed": self.name,
                "was_leader": self.was_leader,
                "leader": leader,
                "term": term,
                "writes_paused_ms": paused.as_millis() as u64,
            }),
            FailoverOutcome::NoMajority { left, of } => {
                json!({ "killed": self.name, "was_leader": self.was_leader, "nodes_left": left, "nodes": of })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_of_a_failover() {
        let outcome = FailoverOutcome::Served { leader: "n3".into(), term: 2, paused: Duration::from_millis(392) };
        let killed = Killed { name: "n1".into(), was_leader: true, outcome };
        assert_eq!(killed.text(), "n1 stopped (was leader); n3 elected in term 2, writes paused 392 ms");
        assert_eq!(killed.document()["writes_paused_ms"], 392);
    }

    #[test]
    fn without_a_majority_it_says_what_to_type() {
        let outcome = FailoverOutcome::NoMajority { left: 1, of: 3 };
        let killed = Killed { name: "n2".into(), was_leader: false, outcome };
        assert!(killed.text().ends_with("no majority (1 of 3 nodes), so writes wait for :start n2"));
    }
}
