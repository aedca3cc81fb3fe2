//! Decides when a node with `--peers` tries to restore the cluster from its own archive: all peers have
//! answered that they are empty, and its name is the first. `backup::resume` decides about the rest.

use super::messages::{Standing, resolve};
use super::survey::Survey;
use crate::commands::backup::resume::Mandate;
use crate::error::{CliError, Code};
use outboard_identity::ClusterId;
use outboard_node::backup::archive::{Clusters, Location};
use std::time::{Duration, Instant};

/// Pause after a failed attempt, unless more peers appear. The node can join a cluster meanwhile.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

pub(super) struct Resuming {
    archive: Location,
    only_restores: bool,
    failure: Option<Failure>,
}

struct Failure {
    mandate: Mandate,
    error: CliError,
    at: Instant,
}

impl Resuming {
    pub(super) fn new(archive: Location, only_restores: bool) -> Resuming {
        Resuming { archive, only_restores, failure: None }
    }

    /// Returns the mandate of this node, or why it waits. No node in the survey belongs to a cluster.
    pub(super) async fn mandate(
        &self,
        own_name: &str,
        peers: &[String],
        (survey, failures): (&Survey, &[CliError]),
    ) -> Result<Mandate, CliError> {
        // A peer that does not answer may have the data.
        if let Some(failure) = failures.first() {
            return Err(wait(&failure.message));
        }
        for peer in peers {
            if resolve(std::slice::from_ref(peer)).await.is_empty() {
                return Err(wait(&format!("cannot resolve {peer}")));
            }
        }

        let empty = count_empty(own_name, survey)?;
        let mandate = Mandate::FirstPeer { empty, only_restores: self.only_restores };
        match self.failure.as_ref().filter(|failure| failure.mandate == mandate && failure.at.elapsed() < RETRY_PAUSE) {
            Some(failure) => Err(failure.error.clone()),
            None => Ok(mandate),
        }
    }

    pub(super) fn on_failure(&mut self, mandate: Mandate, error: CliError) {
        self.failure = Some(Failure { mandate, error, at: Instant::now() });
    }

    /// Whether the archive says that the cluster of the peers has replaced the one of this machine.
    pub(super) async fn has_replaced(&self, theirs: &str, own: ClusterId) -> Result<bool, CliError> {
        let Ok(theirs) = theirs.parse() else { return Ok(false) };
        let archive = self.archive.clone();

        let looked = tokio::task::spawn_blocking(move || Clusters::list(&archive)?.has_succeeded(theirs, own)).await;
        looked.expect("reading an archive doesn't panic").map_err(|error| {
            CliError::new(Code::StoreFailed, format!("cannot tell whether {theirs} has replaced {own}: {error}"))
        })
    }
}

/// Counts the nodes, if all are empty and this one is the first.
fn count_empty(own_name: &str, survey: &Survey) -> Result<usize, CliError> {
    let greetings = || survey.0.iter().map(|(_, greeting)| greeting);
    if let Some(other) = greetings().find(|greeting| greeting.standing != Standing::Empty) {
        let what = if other.standing == Standing::Busy { "is starting or restoring" } else { "has old data" };
        return Err(wait(&format!("{} {what}", other.name)));
    }

    // A node can answer at several addresses. Only nodes without a name cannot be told apart.
    let mut names: Vec<&str> = greetings().map(|greeting| greeting.name.as_str()).collect();
    names.sort_unstable();
    names.dedup_by(|one, other| one == other && !one.is_empty());

    match names.first() {
        Some(first) if *first == own_name => Ok(names.len()),
        Some(first) if *first < own_name => Err(wait(&format!("{first} is to restore it; its log says more"))),
        Some(_) | None => Err(wait("--peers does not lead to this node")),
    }
}

fn wait(why: &str) -> CliError {
    CliError::new(Code::Unavailable, format!("no peer has a cluster, and none is restored yet: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::discovery::messages::Greeting;

    fn count(own_name: &str, nodes: &[(&str, Standing)]) -> Option<usize> {
        let greeting = |(name, standing): &(&str, Standing)| {
            (([127, 0, 0, 1], 1).into(), Greeting { name: (*name).to_owned(), standing: standing.clone() })
        };
        count_empty(own_name, &Survey(nodes.iter().map(greeting).collect())).ok()
    }

    #[test]
    fn only_the_first_node_restores_and_only_if_all_are_empty() {
        let empty = [("b", Standing::Empty), ("a", Standing::Empty), ("b", Standing::Empty)];
        assert_eq!([count("a", &empty), count("b", &empty), count("0", &empty)], [Some(2), None, None]);

        for other in [Standing::Busy, Standing::Fenced, Standing::Removed] {
            assert_eq!(count("a", &[("a", Standing::Empty), ("b", other)]), None);
        }
    }
}
