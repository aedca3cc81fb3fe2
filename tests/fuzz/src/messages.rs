//! Targets for decoders that depend only on their input. Each target encodes the decoded value and
//! decodes it again; the result must be the same.

use bytes::Bytes;
use outboard_client::Reply;
use outboard_identity::join::fuzz;
use outboard_raft::NodeId;
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::client::{Request, RequestBody, ResponseFrame};
use outboard_wire::command::TimestampedCommand;
use outboard_wire::context::Context;
use outboard_wire::peer::PeerMessage;

/// The rule that every decoder must follow.
const ROUND_TRIP: &str = "a decoded value is the same after it is encoded and decoded again";

/// Decodes a frame of a peer.
pub fn peer(bytes: &[u8]) -> bool {
    let from = NodeId(1);
    let to = NodeId(2);
    let Ok(message) = PeerMessage::decode(bytes, from, to) else { return false };
    let again = PeerMessage::decode(&message.encode(), from, to);
    assert_eq!(again.as_ref(), Ok(&message), "{ROUND_TRIP}");
    true
}

/// Decodes a client's request, a node's response, and the engine's reply in it.
pub fn client(bytes: &[u8]) -> bool {
    let request = Request::decode(bytes);
    if let Ok(request) = &request {
        assert_eq!(Request::decode(&request.encode()).as_ref(), Ok(request), "{ROUND_TRIP}");
        if let RequestBody::Command(command) = &request.body {
            let (context, words) = Context::split(&command.arguments);
            assert_eq!(Context::split(&context.attach(words.to_vec())), (context, words), "{ROUND_TRIP}");
        }
    }
    let response = ResponseFrame::decode(bytes);
    if let Ok(response) = &response {
        assert_eq!(ResponseFrame::decode(&response.encode()).as_ref(), Ok(response), "{ROUND_TRIP}");
    }
    let reply = Reply::parse(&Bytes::copy_from_slice(bytes));
    request.is_ok() || response.is_ok() || reply.is_ok()
}

/// Decodes a request of protocol 1, and translates a response into that protocol.
pub fn protocol_1(bytes: &[u8]) -> bool {
    let response = outboard_wire::protocol_1::translate_response(Bytes::copy_from_slice(bytes));
    assert!(outboard_wire::protocol_1::is_used_by(&response), "every response is translated");
    let request = outboard_wire::protocol_1::decode_request(bytes);
    if let Ok(request) = &request {
        assert_eq!(Request::decode(&request.encode()).as_ref(), Ok(request), "{ROUND_TRIP}");
    }
    request.is_ok()
}

/// Decodes a command in a log entry.
pub fn entry(bytes: &[u8]) -> bool {
    let command = TimestampedCommand::decode(bytes);
    if let Ok(command) = &command {
        let encoded = command.to_payload(TimestampedCommand::level_of(bytes));
        assert_eq!(TimestampedCommand::decode(&encoded).as_ref(), Ok(command), "{ROUND_TRIP}");
    }
    command.is_ok()
}

/// Decodes the first frame of a stream and its response.
pub fn bulk(bytes: &[u8]) -> bool {
    let header = BulkHeader::decode(bytes);
    if let Ok(header) = &header {
        assert_eq!(BulkHeader::decode(&header.encode()).as_ref(), Ok(header), "{ROUND_TRIP}");
    }
    let reply = BulkReply::decode(bytes);
    if let Ok(reply) = &reply {
        assert_eq!(BulkReply::decode(&reply.encode()).as_ref(), Ok(reply), "{ROUND_TRIP}");
    }
    header.is_ok() || reply.is_ok()
}

/// Decodes tokens and the messages of the join protocol.
pub fn join(bytes: &[u8]) -> bool {
    let is_valid = [
        fuzz::token(bytes).is_ok(),
        fuzz::join_request(bytes).is_ok(),
        fuzz::join_statement(bytes).is_ok(),
        fuzz::join_answer(bytes).is_ok(),
        fuzz::certificate_request(bytes).is_ok(),
    ];
    is_valid.contains(&true)
}

/// Decodes the commands of a Redis client.
pub fn redis(bytes: &[u8]) -> bool {
    outboard_redis::fuzz_requests(bytes).is_ok_and(|requests| requests > 0)
}
