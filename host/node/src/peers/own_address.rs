//! The address at which others reach this node. If the node is started with another one than
//! before, it tells the cluster, which replicates the change through the log.
//!
//! The other nodes do not know the new address yet. They reach this node anyway, because they dial
//! the address from which it has dialled them (`dial.rs` of `outboard_net`). So it learns who
//! leads, and can send the request.

use crate::data_dir::addresses::{MOVING_FILE, resolve, save_listen};
use crate::data_dir::folder;
use crate::files::remove_leftover;
use crate::task_context::{Stopping, TaskContext};
use crate::threads::blocking;
use outboard_state::control::Member;
use outboard_wire::access::AccessCommand;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two requests.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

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
        let error = match request(&context, address.clone()).await {
            Ok(Response::Done) => break,
            // Nodes that have swapped their addresses would wait for each other. So this one gives up
            // its old address first. Its peers keep their connections, since that name has no address.
            Ok(Response::ChangeRefused { reason, .. }) if has_holder_moved(&context, &address).await => {
                // The next turn repeats this, whatever the outcome is.
                drop(request(&context, format!("moving-{}.invalid:1", context.id.0)).await);
                reason
            }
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
        folder::set_own_address(&dir, &own).map(|()| {
            save_listen(&dir, listen);
            // If the file stays, the next start only repeats the request.
            remove_leftover(&moving);
        })
    };
    if let Err(error) = blocking(save).await {
        tracing::warn!(%error, "cannot save the new address; start the node with the same flags again");
    }
}

async fn request(context: &TaskContext, address: String) -> Result<Response, Stopping> {
    let command = AccessCommand::MemberAddress { node: context.id.0, address };
    context.request(RequestBody::Update(UpdateRequest::Access(command)), REQUEST_TIMEOUT).await
}

/// Whether the member that has registered this address answers at another one.
async fn has_holder_moved(context: &TaskContext, address: &str) -> bool {
    let holder = context.control.borrow().directory.iter().find(|(_, it)| it.address == address).map(|(id, _)| id);
    let Some(reached) = holder.and_then(|holder| context.net.reached_peers().remove(&holder)) else { return false };
    let address = address.to_owned();
    blocking(move || resolve(&address)).await.is_ok_and(|registered| !registered.contains(&reached))
}
