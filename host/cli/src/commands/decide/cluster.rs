//! What the answers of the single nodes say about the whole cluster.

use crate::error::{CliError, Code};
use outboard_wire::bulk::Readiness;
use outboard_wire::client::{EngineInfo, engine_title};
use outboard_wire::command::{Digest, EngineRecord};
use outboard_wire::status::{ClusterStatus, NodeStatus, StateComparison};

/// The members that have responded.
pub(crate) fn nodes(status: &ClusterStatus) -> impl Iterator<Item = &NodeStatus> {
    status.members.iter().filter_map(|member| member.status.as_ref())
}

/// The node that has applied the most entries. It speaks for the replicated state.
pub(crate) fn latest(status: &ClusterStatus) -> Option<&NodeStatus> {
    nodes(status).max_by_key(|node| node.applied)
}

pub(crate) fn format_level(status: &ClusterStatus) -> u8 {
    latest(status).map_or(0, |node| node.format_level)
}

/// Returns the engine of the leader or, if there is no leader, of any node.
pub(crate) fn engine(status: &ClusterStatus) -> Option<&EngineRecord> {
    let leader = status.leader().and_then(|leader| leader.status.as_ref());
    leader.into_iter().chain(nodes(status)).find_map(|node| node.engine.as_ref())
}

/// Describes the result of comparing the state hashes of the nodes.
pub(crate) fn comparison(status: &ClusterStatus) -> String {
    match status.comparison() {
        StateComparison::Equal(index) => format!("state equal at {index}"),
        StateComparison::Differs(index) => format!("state differs at {index}"),
        StateComparison::NoCommonIndex => "state not compared yet".to_owned(),
    }
}

/// Returns the name of a node.
pub(crate) fn name_of(status: &ClusterStatus, node: u64) -> String {
    let member = status.members.iter().find(|member| member.node == node);
    member.map_or_else(|| format!("#{node}"), |member| member.name.clone())
}

/// Finds an engine of the cluster by its digest, name or title. Returns `None` for an unknown name.
pub(crate) fn find_staged(text: &str, staged: &[EngineInfo]) -> Result<Option<EngineRecord>, CliError> {
    let is_digest = text.len() >= 4 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let fits = |info: &&EngineInfo| {
        let engine = &info.engine;
        (is_digest && Digest::starts_with(&engine.digest, text)) || engine.name == text || engine.title() == text
    };
    let found: Vec<&EngineInfo> = staged.iter().filter(fits).collect();
    match found.as_slice() {
        [one] => Ok(Some(one.engine.clone())),
        [] if is_digest => {
            Err(CliError::new(Code::EngineNotFound, format!("no engine has a digest that begins with {text}"))
                .help("outboard engine list"))
        }
        [] => Ok(None),
        several => {
            let titles: Vec<String> = several.iter().map(|info| engine_title(&info.engine)).collect();
            let message = format!("more than one engine matches {text}: {}", titles.join(", "));
            Err(CliError::new(Code::UnknownEngine, message).help("use the digest; see outboard engine list"))
        }
    }
}

/// The nodes that have this readiness.
pub(crate) fn nodes_with(nodes: &[(u64, Readiness)], wanted: &Readiness) -> Vec<u64> {
    nodes.iter().filter(|(_, readiness)| readiness == wanted).map(|(node, _)| *node).collect()
}

/// Fails if a node has refused an engine.
pub(crate) fn check_readiness(status: &ClusterStatus, nodes: &[(u64, Readiness)]) -> Result<(), CliError> {
    let refusal = |(node, readiness): &(u64, Readiness)| {
        let Readiness::Refused(why) = readiness else { return None };
        Some(format!("{} cannot run the engine: {why}", name_of(status, *node)))
    };
    let refusals: Vec<String> = nodes.iter().filter_map(refusal).collect();
    if refusals.is_empty() { Ok(()) } else { Err(CliError::new(Code::UpgradeRefused, refusals.join("; "))) }
}
