//! Decodes a client's request in the protocol that the client speaks. The rest of the node sees
//! only the current one.

use bytes::Bytes;
use outboard_net::Responder;
use outboard_wire::client::{Request, RequestBody, Response, UpdateRequest};
use outboard_wire::protocol_1;

/// Returns the request, with its encoding if the leader can be sent that as it is, or the text of
/// an error. Makes the responder answer in the protocol of the request.
pub(crate) fn decode_request(frame: Bytes, responder: &mut Responder) -> Result<(Request, Option<Bytes>), String> {
    if protocol_1::is_used_by(&frame) {
        responder.translate_with(protocol_1::translate_response);
        return Ok((protocol_1::decode_request(&frame).map_err(|error| error.to_string())?, None));
    }
    Ok((Request::decode(&frame).map_err(|error| error.to_string())?, Some(frame)))
}

/// The number of the session that a reader of protocol 1 believes to have.
const NO_SESSION: u64 = u64::MAX;

/// Serves a reader of protocol 1, which asks for a session before any command, although only
/// writers get one. Returns the response if the request needs no more than that.
pub(crate) fn pretend_session(body: &mut RequestBody, may_open_sessions: impl FnOnce() -> bool) -> Option<Response> {
    if *body == RequestBody::Update(UpdateRequest::SessionOpen) {
        return (!may_open_sessions()).then_some(Response::SessionOpened { session: NO_SESSION });
    }
    if *body == RequestBody::Update(UpdateRequest::SessionClose { session: NO_SESSION }) {
        return Some(Response::Done);
    }
    if body.id().is_some_and(|id| id.session == NO_SESSION) {
        // A reader that has become a writer needs a real session, or a retry could write twice.
        if may_open_sessions() {
            return Some(Response::SessionExpired);
        }
        body.set_id(None);
    }
    None
}
