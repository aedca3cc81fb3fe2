//! Tells a node where its peers listen.
//!
//! An old copy of a node knows only the members of its time, and those of today may not know its
//! address. Their discovery ports have not changed, so the node learns there whom to call.

use super::args::{DiscoveryArgs, read_secret};
use super::messages::{Standing, greet, resolve};
use outboard_identity::SharedSecret;
use outboard_node::Node;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinSet;

/// Pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);

/// Introduces the peers at the start, and whenever the node has no connection. Never returns.
pub(crate) async fn introduce_peers(args: &DiscoveryArgs, node: &Node) {
    let Some(secret) = args.join_secret.as_deref().filter(|_| !args.peers().is_empty()) else {
        return std::future::pending().await;
    };
    let (gateway, cluster) = (node.gateway(), node.cluster().to_string());

    loop {
        // The port reports a secret that cannot be read.
        if let Ok(secret) = read_secret(secret) {
            // A silent peer must not delay the others.
            let ask = |peer| node_address(peer, secret.clone(), cluster.clone());
            let mut answers = JoinSet::from_iter(resolve(args.peers()).await.into_iter().map(ask));
            while let Some(answer) = answers.join_next().await {
                if let Ok(Some(address)) = answer {
                    node.introduce(address);
                }
            }
        }

        tokio::time::sleep(PAUSE).await;
        while gateway.report().is_some_and(|(report, ..)| report.connected_peers > 0) {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// The address of the node behind a discovery port, if it belongs to this cluster.
async fn node_address(peer: SocketAddr, secret: SharedSecret, cluster: String) -> Option<SocketAddr> {
    let (_, greeting) = greet([peer], &secret).await.pop()?;
    let Standing::Member(member) = greeting.ok()?.standing else { return None };
    let port = member.view.filter(|_| member.cluster == cluster)?.port?;
    Some(SocketAddr::new(peer.ip(), port))
}
