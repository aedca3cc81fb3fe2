//! Asks a cluster for its status, and waits for a leader or for equal states.

use super::Cluster;
use crate::{POLL_INTERVAL, Status, TEST_TIMEOUT, runtime, wait_for};
use outboard_client::{Client, Context, Options};
use outboard_wire::status::{ClusterStatus, NodeStatus};
use std::time::{Duration, Instant};

/// Longest time between two runs of `status` during a wait.
const WATCH_TIME: Duration = Duration::from_secs(2);

impl Cluster {
    /// Starts all nodes, and waits until each of them follows the leader and runs the engine.
    pub fn started(mut self) -> Cluster {
        self.start_all();
        wait_for("all nodes to follow a leader", || {
            self.watch_until(|node, leader| node.term == leader.term && node.engine.is_some());
            self.try_status().filter(Status::is_formed)
        });
        self
    }

    /// Returns the status of the cluster, or `None` if the command fails.
    pub fn try_status(&self) -> Option<Status> {
        let result = self.run(["status", "-o", "json", "--timeout", "5s"]);
        // Exit code 10 means that the cluster is not healthy; the status is still printed.
        matches!(result.code, Some(0 | 10)).then(|| Status(result.document()))
    }

    /// Returns the status of the cluster.
    pub fn status(&self) -> Status {
        wait_for("a response to `status`", || self.try_status())
    }

    /// Waits for a leader and returns its number.
    pub fn leader(&self) -> usize {
        wait_for("a leader", || self.try_leader())
    }

    /// Returns the number of the leader, if it is known.
    pub fn try_leader(&self) -> Option<usize> {
        let status = self.try_status()?;
        let leader = status.leader()?;
        self.all().into_iter().find(|n| self.node(*n).name == leader)
    }

    /// Makes a node the leader. A transfer fails while that node starts or lags, so this repeats
    /// it.
    pub fn make_leader(&self, n: usize) {
        wait_for(&format!("n{n} to lead"), || {
            self.run(["leader", "transfer", &self.node(n).name, "--timeout", "10s"]);
            self.try_leader().filter(|leader| *leader == n)
        });
    }

    /// Waits until all nodes are reachable, have applied every entry, and `status` reports equal
    /// states. While clients write, that is a matter of luck: use [`Cluster::caught_up`] then.
    pub fn settled(&self) -> Status {
        let has_applied_all = |node: &NodeStatus, leader: &NodeStatus| node.applied == leader.commit && !node.suspended;
        self.wait_for_status("equal states on all nodes", has_applied_all, Status::is_settled)
    }

    /// Waits until the cluster is healthy, and all nodes have applied what is committed now.
    pub fn caught_up(&self) -> Status {
        let commit = self.status().commit();
        let follows = |node: &NodeStatus, leader: &NodeStatus| node.term == leader.term && !node.suspended;
        self.wait_for_status("all nodes to catch up", follows, |status| {
            let is_healthy = status.is_formed() && status.health() == "healthy";
            is_healthy && status.nodes().iter().all(|node| node.applied() >= commit)
        })
    }

    /// Waits for a status that `holds`, and fails if the replicas differ. After a timeout, the
    /// message shows whether the log has stopped, or whether it kept growing.
    fn wait_for_status(
        &self,
        what: &str,
        agrees: fn(&NodeStatus, &NodeStatus) -> bool,
        holds: impl Fn(&Status) -> bool,
    ) -> Status {
        let (deadline, mut first_commit) = (Instant::now() + TEST_TIMEOUT, None);
        wait_for(what, || {
            self.watch_until(agrees);
            let status = self.try_status()?;
            assert_ne!(status.comparison(), "differs", "the replicas have diverged: {}", status.0);
            if holds(&status) {
                return Some(status);
            }
            let last = &status.0["commit"];
            let first = first_commit.get_or_insert_with(|| last.clone());
            let is_early = Instant::now() < deadline;
            assert!(
                is_early,
                "timed out waiting for {what}; the commit index went from {first} to {last}: {}",
                status.0
            );
            None
        })
    }

    /// Polls with one client until there is a leader and every node `agrees` with it, or for
    /// [`WATCH_TIME`]. A process for each poll would take most of a core from the nodes.
    fn watch_until(&self, agrees: fn(&NodeStatus, &NodeStatus) -> bool) {
        let holds = |status: ClusterStatus| {
            let leader = status.leader().and_then(|leader| leader.status.as_ref());
            let mut nodes = status.members.iter().map(|member| member.status.as_ref().zip(leader));
            leader.is_some() && nodes.all(|pair| pair.is_some_and(|(node, leader)| agrees(node, leader)))
        };
        let watch = || async {
            // If this fails, the next run of `status` says why.
            let client = Client::new(&Context::load_file(&self.context).ok()?, Options::default()).ok()?;
            let poll = async {
                while !client.status().await.is_ok_and(holds) {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            };
            let held = tokio::time::timeout(WATCH_TIME, poll).await;
            client.close().await;
            held.ok()
        };
        // The caller may be inside a runtime.
        std::thread::scope(|scope| drop(scope.spawn(|| runtime().block_on(watch()))));
    }
}
