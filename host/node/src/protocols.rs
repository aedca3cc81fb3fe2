//! Decodes a client's request in the protocol that the client speaks. The rest of the node sees
//! only the current one.

use bytes::Bytes;
use outboard_net::Responder;
use outboard_wire::client::Request;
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
