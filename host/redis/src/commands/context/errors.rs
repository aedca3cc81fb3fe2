//! The errors that several commands share, and those for a response that is not a reply.

use crate::backend::DynBackend;
use outboard_wire::client::Response;
use outboard_wire::failure::Failure;

pub(crate) const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";
pub(crate) const SYNTAX: &str = "ERR syntax error";
/// The error while the node has no engine, and of PING while it is loading.
pub(crate) const LOADING: &str = "LOADING the node is starting or does not have its engine yet";
pub(crate) const LOGINS_BUSY: &str = "TRYAGAIN too many clients are logging in";

/// Returns the error for a wrong number of arguments. The name must be in lower case.
pub(crate) fn wrong_number(name: &str) -> Vec<u8> {
    format!("ERR wrong number of arguments for '{name}' command").into_bytes()
}

/// Returns the error of Redis for a subcommand with too many optional arguments.
pub(crate) fn wrong_arguments(container: &str, subcommand: &[u8]) -> String {
    let subcommand = String::from_utf8_lossy(subcommand);
    format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {container} HELP.")
}

/// Like [`failure`], for a command that changes no data.
pub(crate) fn read_failure(response: &Response, backend: &dyn DynBackend) -> String {
    let Response::Unknown(text) = response else { return failure(response, backend) };
    format!("TRYAGAIN the request failed and changed nothing: {text}")
}

/// Returns the error for a response that is not a reply.
pub(crate) fn failure(response: &Response, backend: &dyn DynBackend) -> String {
    let unknown = |why| format!("UNKNOWN the write may have been applied; read the key before you retry: {why}");
    match response.failure() {
        Some(Failure::Rejected(text)) => text.to_owned(),
        Some(Failure::Failed(text) | Failure::Invalid(text)) => format!("ERR {text}"),
        Some(Failure::NotDone(_)) if backend.manifest().is_none() => LOADING.to_owned(),
        Some(Failure::NotDone(text)) => format!("CLUSTERDOWN {text}"),
        Some(Failure::Overloaded) => {
            "TRYAGAIN this node has too many pending requests, or waits for a long command; nothing was changed"
                .to_owned()
        }
        Some(Failure::Unknown(text)) => unknown(text),
        Some(Failure::ReplyEvicted) => unknown("the cluster no longer has the reply"),
        Some(Failure::SessionExpired) => unknown("the session of this node has expired"),
        Some(Failure::WatchFailed | Failure::Forbidden(_) | Failure::Refused(_)) | None => {
            tracing::error!("the node sent a response that does not fit the request");
            "ERR the node sent a response that does not fit the request".to_owned()
        }
    }
}
