//! The addresses of a node: where it listens, where others reach it, and whether that has changed.
//!
//! The address in `node.toml` is the one that this node has last told the cluster. It is compared
//! with that, and not with the directory. Otherwise, each restart would undo a change by hand.
//!
//! A node behind a router or in a container listens on another address than the one that it
//! advertises. So a listen address counts only if it differs from that of the last start, which is
//! in the file `listen`.

use super::folder::DataFolder;
use crate::error::StartError;
use crate::settings::NodeSettings;
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;

/// Returns the addresses of `HOST:PORT`, at least one. This blocks, and may take long for a name.
pub fn resolve(address: &str) -> Result<Vec<SocketAddr>, String> {
    let unknown = |why: String| format!("cannot resolve {address}: {why}");
    let found: Vec<SocketAddr> = address.to_socket_addrs().map_err(|error| unknown(error.to_string()))?.collect();
    if found.is_empty() { Err(unknown("it has no address".into())) } else { Ok(found) }
}

/// The address of the node in this directory, and then those of the nodes that it knew when it was
/// created.
pub fn known_addresses(dir: &Path) -> Result<Vec<String>, StartError> {
    let DataFolder { node, own, known, .. } = DataFolder::open(dir)?;
    let others = known.into_iter().filter(|(other, member)| *other != node && member.address != own.address);
    Ok([own.address.clone()].into_iter().chain(others.map(|(_, member)| member.address)).collect())
}

/// The address that others know this node by, and the new one if it is started with these settings
/// and they lead to another one.
pub fn new_address(dir: &Path, listen: Option<SocketAddr>, advertise: Option<&str>) -> Option<(String, String)> {
    let before = DataFolder::open(dir).ok()?.own.address;
    let after = changed_address(&before, last_listen(dir), listen, advertise)?;
    Some((before, after))
}

/// The address on which the node listens: by default, the first one of its name that belongs to
/// this machine.
pub(crate) fn listen_address(own: &str, settings: &NodeSettings) -> Result<SocketAddr, StartError> {
    if let Some(listen) = settings.listen {
        return Ok(listen);
    }
    let found = resolve(settings.advertise.as_deref().unwrap_or(own)).map_err(StartError::Unresolved)?;
    Ok(*found.iter().find(|address| UdpSocket::bind((address.ip(), 0)).is_ok()).unwrap_or(&found[0]))
}

/// The new address of the node if it is started with another one than `own`. `last` is the address
/// on which it has listened before, if that is known.
pub(crate) fn changed_address(
    own: &str,
    last: Option<SocketAddr>,
    listen: Option<SocketAddr>,
    advertise: Option<&str>,
) -> Option<String> {
    let wanted = match (advertise, listen) {
        (Some(address), _) => address.to_owned(),
        // The system chooses the port, so it is another one after each start.
        (None, Some(listen)) if listen.port() == 0 || last == Some(listen) => return None,
        // The node keeps its host if it listens on all addresses of the machine, or if its address
        // is a name, which an operator has chosen.
        (None, Some(listen)) if listen.ip().is_unspecified() || own.parse::<SocketAddr>().is_err() => {
            let host = own.rsplit_once(':').map_or(own, |(host, _)| host);
            format!("{host}:{}", listen.port())
        }
        (None, Some(listen)) => listen.to_string(),
        (None, None) => return None,
    };
    (wanted != own).then_some(wanted)
}

/// The file with the address on which the node has last listened.
const LISTEN_FILE: &str = "listen";

/// The address on which the node has last listened, if it was started with `--listen`.
pub(crate) fn last_listen(dir: &Path) -> Option<SocketAddr> {
    std::fs::read_to_string(dir.join(LISTEN_FILE)).ok()?.trim().parse().ok()
}

/// Remembers the address on which the node listens, once the cluster knows how to reach it there.
pub(crate) fn save_listen(dir: &Path, listen: Option<SocketAddr>) {
    let Some(listen) = listen.filter(|listen| last_listen(dir) != Some(*listen)) else { return };
    if let Err(error) = std::fs::write(dir.join(LISTEN_FILE), listen.to_string()) {
        tracing::warn!(%error, "cannot save the address on which this node listens");
    }
}

/// The file that exists while the cluster may have another address than `node.toml`.
pub(crate) const MOVING_FILE: &str = "moving";

/// Whether the node has stopped before the cluster confirmed its new address. It then has to
/// register its address even if that is the old one again.
pub(crate) fn was_moving(dir: &Path) -> bool {
    dir.join(MOVING_FILE).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_new_if_the_node_listens_or_is_reached_elsewhere() {
        let new = |own: &str, listen: &str, advertise| {
            changed_address(own, None, listen.parse().ok(), advertise).unwrap_or_default()
        };
        assert_eq!(new("127.0.0.1:1", "", None), "");
        assert_eq!(new("127.0.0.1:1", "127.0.0.1:1", None), "");
        assert_eq!(new("db1:1", "10.0.0.9:1", None), "");
        assert_eq!(new("db1:1", "0.0.0.0:1", None), "");
        assert_eq!(new("127.0.0.1:1", "127.0.0.1:0", None), "", "a port that the system chooses");
        assert_eq!(new("127.0.0.1:1", "127.0.0.1:2", None), "127.0.0.1:2");
        assert_eq!(new("10.0.0.8:1", "10.0.0.9:1", None), "10.0.0.9:1");
        assert_eq!(new("db1:1", "0.0.0.0:2", None), "db1:2");
        assert_eq!(new("db1:1", "10.0.0.9:1", Some("db1:1")), "");
        assert_eq!(new("db1:1", "", Some("db2:1")), "db2:1");
        let private = "10.0.0.5:1".parse().ok();
        assert_eq!(changed_address("203.0.113.5:1", private, private, None), None, "it has not moved");
    }
}
