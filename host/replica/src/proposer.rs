//! What travels with a proposed entry until it is applied.

use crate::reply::ReplyHandle;
use outboard_state::awaited::AwaitedReply;
use outboard_wire::audit::Actor;
use outboard_wire::client::Response;
use outboard_wire::invocation::Preamble;
use outboard_wire::limits::SESSION_REPLY_BYTES_MAX;
use std::sync::Arc;

/// Who waits on this node for the outcome of an entry.
pub struct Proposer {
    /// Who gets the response.
    pub reply: ReplyHandle,
    /// Whether the request has an id.
    pub(crate) has_id: bool,
    pub(crate) received_us: u64,
    pub(crate) deadline_us: u64,
    pub(crate) maybe_applied: bool,
    pub(crate) awaited: Option<AwaitedReply>,
    pub(crate) preamble: Preamble,
    pub(crate) actor: Option<Arc<Actor>>,
}

impl Proposer {
    /// Pairs the receiver with what it gets when the entry has this response. `peers_keep_replies`
    /// says whether every member keeps the replies for its own clients.
    pub fn answer(self, response: Response, peers_keep_replies: bool) -> (ReplyHandle, Response) {
        let response = self.awaited.as_ref().and_then(AwaitedReply::get).cloned().unwrap_or(response);
        // That node applies the entry too, so a long reply need not cross the network.
        let is_known_there =
            peers_keep_replies && self.has_id && matches!(&self.reply, ReplyHandle::Peer(peer) if peer.follows_log);
        let is_omitted = is_known_there && response.reply_bytes() > SESSION_REPLY_BYTES_MAX;
        (self.reply, if is_omitted { Response::ReplyEvicted } else { response })
    }
}
