//! Clients that this node does not know. One may have joined through another node a moment ago, or
//! this node may still be applying its log after a restart. A client does not retry a refusal, so
//! the node catches up before it refuses.

use super::certificates::CATCH_UP_TIMEOUT;
use crate::task_context::TaskContext;
use outboard_identity::Principal;
use outboard_wire::client::Response;

/// Whether `principal` is a client that has no role in this node's state.
pub(crate) fn is_unknown_client(context: &TaskContext, principal: &Principal) -> bool {
    matches!(principal, Principal::Client { name } if context.control.borrow().access_state.role_of(name).is_none())
}

/// Waits until this node knows every client that has joined so far. The error is the reason why
/// that could not be confirmed.
pub(crate) async fn await_clients(context: &TaskContext) -> Result<(), String> {
    context.await_read_index(CATCH_UP_TIMEOUT).await
}

/// Answers a request of an unknown client: with `denial` if the cluster does not know it either,
/// and otherwise with the request to try again.
pub(crate) async fn answer_unknown_client(context: &TaskContext, principal: &Principal, denial: String) -> Response {
    match await_clients(context).await {
        Ok(()) if is_unknown_client(context, principal) => Response::Forbidden(denial),
        Ok(()) => Response::NotDone("this node has only now learned of the client".into()),
        Err(why) => Response::NotDone(format!("this node cannot tell whether the client has a role: {why}")),
    }
}
