//! What `status` tells about repairs: nodes that have replaced their tables because these had
//! diverged. One repair can be a fault of the hardware. Repeated ones point to the engine.

use super::cluster;
use outboard_wire::client::engine_title;
use outboard_wire::command::EngineRecord;
use outboard_wire::report::{REPAIRS_KEPT_MAX, Repair};
use outboard_wire::status::{ClusterStatus, Divergence, MemberStatus};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// How long a repair counts towards repeated ones, in milliseconds.
const RECENT_MS: u64 = 24 * 3_600_000;
/// Maximum number of commands that the warning names.
const COMMANDS_SHOWN_MAX: usize = 8;

/// The repairs that the nodes remember, by the number of the node, oldest first.
#[derive(Default)]
pub(crate) struct Repairs(pub(crate) BTreeMap<u64, Vec<Repair>>);

/// Two or more recent repairs under the engine that the cluster runs.
pub(crate) struct Repeated<'a> {
    engine: &'a EngineRecord,
    /// The names of the nodes, each with its repairs.
    pub(crate) nodes: Vec<(&'a str, Vec<&'a Repair>)>,
}

impl Repairs {
    pub(crate) fn of_node(&self, node: u64) -> &[Repair] {
        self.0.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Whether a node that had diverged has not reported. It may be restarting for its next repair.
    pub(crate) fn lacks_a_node(&self, status: &ClusterStatus) -> bool {
        !self.0.is_empty() && cluster::nodes(status).any(|it| it.diverged.is_some() && !self.0.contains_key(&it.node))
    }

    /// Names the commands with which a node has diverged, such as `command SET`, if it knows them.
    pub(crate) fn cause(&self, node: u64, found: &Divergence) -> Option<String> {
        match self.of_node(node).iter().rfind(|repair| repair.is_of(found))?.commands.as_slice() {
            [] => None,
            [name] => Some(format!("command {name}")),
            names => Some(format!("one of the commands {}", names.join(", "))),
        }
    }

    /// The recent repairs under the running engine, if there are several. The age of a repair is
    /// measured with the clock of its node, or of another one if the status lacks that node.
    pub(crate) fn repeated<'a>(&'a self, status: &'a ClusterStatus) -> Option<Repeated<'a>> {
        let engine = cluster::engine(status)?;
        let title = engine_title(engine);
        let clock = |member: &MemberStatus| member.status.as_ref().map(|node| node.wall_ms);
        let nodes = status.members.iter().filter_map(|member| {
            let now_ms = clock(member).or_else(|| status.members.iter().find_map(clock))?;
            let counts = |repair: &&Repair| repair.engine == title && now_ms.abs_diff(repair.at_ms) < RECENT_MS;
            let repairs: Vec<&Repair> = self.of_node(member.node).iter().filter(counts).collect();
            (!repairs.is_empty()).then_some((member.name.as_str(), repairs))
        });
        Some(Repeated { engine, nodes: nodes.collect() }).filter(|repeated| repeated.repairs().count() > 1)
    }
}

impl Repeated<'_> {
    pub(crate) fn repairs(&self) -> impl Iterator<Item = &Repair> {
        self.nodes.iter().flat_map(|(_, repairs)| repairs).copied()
    }

    /// The suspected commands, the most frequent first. Those of a transaction or of a range of
    /// entries count only if no repair has found a single one.
    pub(crate) fn commands(&self) -> Vec<&str> {
        let has_single = self.repairs().any(|repair| repair.commands.len() == 1);
        let mut counts = BTreeMap::<&str, usize>::new();
        for repair in self.repairs().filter(|repair| !has_single || repair.commands.len() == 1) {
            repair.commands.iter().for_each(|name| *counts.entry(name).or_default() += 1);
        }
        let mut names: Vec<&str> = counts.keys().copied().collect();
        names.sort_by_key(|name| Reverse(counts[name]));
        names.truncate(COMMANDS_SHOWN_MAX);
        names
    }

    /// What has happened, and its probable cause.
    pub(crate) fn warning(&self) -> String {
        let nodes: Vec<String> =
            self.nodes.iter().map(|(name, repairs)| format!("{name}: {}", repairs.len())).collect();
        let has_forgotten = self.nodes.iter().any(|(_, repairs)| repairs.len() >= REPAIRS_KEPT_MAX);
        let at_least = if has_forgotten { "at least " } else { "" };
        let (count, engine) = (self.repairs().count(), engine_title(self.engine));
        let memory = "depends on the engine's memory (a HashMap's order, a static)";
        let cause = match self.commands().as_slice() {
            [] => format!("the command is not known: a result {memory}, or the hardware is faulty"),
            names => format!("the result of {} probably {memory}", names.join(" or ")),
        };
        format!(
            "nodes diverged and were repaired {at_least}{count} times in 24 hours ({}) under the engine {engine}; \
             {cause}",
            nodes.join(", ")
        )
    }
}
