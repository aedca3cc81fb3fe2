//! The address at which others reach this node. If the node is started with another one than
//! before, it tells the cluster, which replicates the change through the log.
//!
//! The other nodes do not know the new address yet. They reach this node anyway, because they dial
//! the address from which it has dialled them (`dial.rs` of `outboard_net`). So it learns who
//! leads, and can send the request.
//!
//! The address in `node.toml` is the one that this node has last told the cluster. It is compared
//! with that, and not with the directory. Otherwise, each restart would undo a change by hand.
//!
//! A node behind a router or in a container listens on another address than the one that it
//! advertises. So a listen address counts only if it differs from that of the last start, which is
//! in the file `listen`.

use crate::error::StartError;
use crate::formation::{self, resolve};
use crate::settings::NodeSettings;
use crate::task_context::{TaskContext, blocking};
use outboard_state::control::Member;
use outboard_wire::access::AccessCommand;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two requests.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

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
pub(crate) fn new_address(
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
const MOVING_FILE: &str = "moving";

/// Whether the node has stopped before the cluster confirmed its new address. It then has to
/// register its address even if that is the old one again.
pub(crate) fn was_moving(dir: &Path) -> bool {
    dir.join(MOVING_FILE).exists()
}

/// Tells the cluster the new address of this node. Repeats the request until it is accepted or
/// the node stops: if the address is refused because another node has it, that one may be moving,
/// too.
pub(crate) async fn register(context: TaskContext, dir: PathBuf, own: Member, listen: Option<SocketAddr>) {
    let address = own.address.clone();
    let moving = dir.join(MOVING_FILE);
    if let Err(error) = std::fs::write(&moving, "") {
        tracing::warn!(%error, "cannot record that this node is moving");
    }
    let mut last_error = String::new();
    loop {
        let command = AccessCommand::MemberAddress { node: context.id.0, address: address.clone() };
        let body = RequestBody::Update(UpdateRequest::Access(command));
        let error = match context.request(body, REQUEST_TIMEOUT).await {
            Ok(Response::Done) => break,
            Ok(
                Response::ChangeRefused { reason: why, .. }
                | Response::NotDone(why)
                | Response::Unknown(why)
                | Response::Invalid(why),
            ) => why,
            Ok(_) => "unexpected response".to_owned(),
            // The node is stopping. It tries again at its next start.
            Err(_) => return,
        };
        if error != last_error {
            tracing::warn!(address, "cannot tell the cluster the new address of this node yet: {error}");
            last_error = error;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    tracing::info!(address, "the cluster knows the new address of this node");
    let save = move || {
        formation::set_own_address(&dir, &own).map(|()| {
            save_listen(&dir, listen);
            // If the file stays, the next start only repeats the request.
            std::fs::remove_file(moving).unwrap_or_default();
        })
    };
    if let Err(error) = blocking(save).await {
        tracing::warn!(%error, "cannot save the new address; start the node with the same flags again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_new_if_the_node_listens_or_is_reached_elsewhere() {
        let new = |own: &str, listen: &str, advertise| {
            new_address(own, None, listen.parse().ok(), advertise).unwrap_or_default()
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
        assert_eq!(new_address("203.0.113.5:1", private, private, None), None, "it has not moved");
    }
}
