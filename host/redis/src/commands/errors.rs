//! The errors that several commands share, and those for a response that is not a reply.

use super::expected::ReplyKind;
use super::spec::Need;
use crate::access::logins::LoginOutcome;
use crate::replies::inbox::Completion;
use crate::state::ListenerState;
use outboard_wire::client::Response;

pub(super) const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";
pub(super) const SYNTAX: &str = "ERR syntax error";
/// The error while the node has no engine.
pub(super) const LOADING: &str = "LOADING the node is starting or does not have its engine yet";
pub(super) const LOGINS_BUSY: &str = "TRYAGAIN too many clients are logging in";

/// Returns the error for a wrong number of arguments. The name must be in lower case.
pub(super) fn wrong_number(name: &str) -> Vec<u8> {
    format!("ERR wrong number of arguments for '{name}' command").into_bytes()
}

/// Returns the error of Redis for a subcommand with too many optional arguments.
pub(super) fn wrong_arguments(container: &str, subcommand: &[u8]) -> String {
    let subcommand = String::from_utf8_lossy(subcommand);
    format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {container} HELP.")
}

/// Returns the client's error if it says that nothing was changed, and that a retry may succeed.
pub(crate) fn retryable_error(kind: &ReplyKind, completion: &Completion, listener: &ListenerState) -> Option<String> {
    let reads = match kind {
        ReplyKind::Read(..) | ReplyKind::ReadInLog | ReplyKind::Watch | ReplyKind::Channels => true,
        ReplyKind::Write | ReplyKind::Publish(_) | ReplyKind::Transaction(_) => false,
        ReplyKind::Consulted(consultation) if consultation.need != Need::Glance => consultation.need == Need::Read,
        ReplyKind::Blocking { writes } => !writes,
        ReplyKind::Login(..) => {
            return matches!(completion, Completion::Login(LoginOutcome::Busy)).then(|| LOGINS_BUSY.to_owned());
        }
        ReplyKind::Info(_)
        | ReplyKind::Consulted(_)
        | ReplyKind::MemoryStats
        | ReplyKind::Text
        | ReplyKind::RdbFile
        | ReplyKind::Muted(_)
        | ReplyKind::Ignored => {
            return None;
        }
    };
    let (Completion::Answer(response) | Completion::Read(response, _)) = completion else { return None };
    (response.is_safe_to_retry() || reads && matches!(response, Response::Unknown(_)))
        .then(|| read_failure(response, listener))
}

/// Like [`failure`], for a command that changes no data.
pub(super) fn read_failure(response: &Response, listener: &ListenerState) -> String {
    let Response::Unknown(text) = response else { return failure(response, listener) };
    format!("TRYAGAIN the request failed and changed nothing: {text}")
}

/// Returns the error for a response that is not a reply.
pub(super) fn failure(response: &Response, listener: &ListenerState) -> String {
    match response {
        Response::Rejected(text) => text.clone(),
        Response::Failed(text) | Response::Invalid(text) => format!("ERR {text}"),
        Response::NotDone(_) if listener.backend.manifest().is_none() => LOADING.to_owned(),
        Response::NotDone(text) => format!("CLUSTERDOWN {text}"),
        Response::Overloaded => {
            "TRYAGAIN this node has too many pending requests, or waits for a long command; nothing was changed"
                .to_owned()
        }
        Response::Unknown(text) => {
            format!("UNKNOWN the write may have been applied; read the key before you retry: {text}")
        }
        Response::ReplyEvicted => failure(&Response::Unknown("the cluster no longer has the reply".into()), listener),
        Response::SessionExpired => {
            failure(&Response::Unknown("the session of this node has expired".into()), listener)
        }
        Response::Reply(_)
        | Response::Status(_)
        | Response::NodeStatus(_)
        | Response::Engines(_)
        | Response::EngineChanges(_)
        | Response::EngineCommands(_)
        | Response::EngineLogs(_)
        | Response::EngineConverting(_)
        | Response::Upgraded(_)
        | Response::UpgradeRefused(_)
        | Response::Transferred { .. }
        | Response::Done
        | Response::Replies(_)
        | Response::WatchFailed
        | Response::Watching { .. }
        | Response::SessionOpened { .. }
        | Response::Members(_)
        | Response::Enrolled(_)
        | Response::EnrolRefused(_)
        | Response::ChangeRefused { .. }
        | Response::AccessLists(_)
        | Response::Forbidden(_)
        | Response::Changes(_)
        | Response::LogTime(_)
        | Response::ChangesGone { .. }
        | Response::Blocked(_)
        | Response::Turn(_)
        | Response::HousekeepingFaults(_)
        | Response::MemberFaults(_)
        | Response::Reports(_)
        | Response::Limits(_)
        | Response::Certificate { .. } => {
            tracing::error!("the node sent a response that does not fit the request");
            "ERR the node sent a response that does not fit the request".to_owned()
        }
    }
}
