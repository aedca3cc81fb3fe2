//! The client protocol of release cf07655.
//!
//! A node translates the requests for data into today's, and their responses back: commands,
//! transactions, watches, sessions, the status, and the renewal of the client's certificate. It
//! answers every other request with an error in the old encoding.
//!
//! The types here are frozen copies, so that a change of today's messages cannot change this
//! protocol. The numbers of their variants are those of that release.

mod status;

use crate::client::{
    CommandRequest, Consistency, LocalRequest, Request, RequestBody, RequestId, Response, ResponseFrame,
    TransactionRequest, UpdateRequest,
};
use crate::codec::{self, CodecError};
use crate::numbered;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use status::{OldClusterStatus, OldNodeStatus};

/// The first byte of the messages of this protocol.
pub const VERSION: u8 = 1;

/// Why a request of protocol 1 is not served.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum NotServed {
    /// The request is not one for data or the status.
    #[error(
        "this client speaks protocol {VERSION}, and the node runs outboard {}, which serves only data and status \
         in that protocol: upgrade the client",
        crate::version_text()
    )]
    NotForData,
    /// The request cannot be decoded.
    #[error(transparent)]
    Undecodable(#[from] CodecError),
}

enum OldRequest {
    Command { arguments: Vec<Bytes>, consistency: OldConsistency, id: Option<OldRequestId> },
    Status,
    NodeStatus,
    Transaction { commands: Vec<Vec<Bytes>>, watcher: Option<u64>, id: Option<OldRequestId> },
    Watch { watcher: Option<u64>, keys: Vec<Bytes> },
    Unwatch { watcher: u64 },
    SessionOpen,
    SessionClose { session: u64 },
    Renew { request: Bytes },
}

numbered!(OldRequest {
    0 => Command { arguments, consistency, id },
    1 => Status,
    2 => NodeStatus,
    7 => Transaction { commands, watcher, id },
    8 => Watch { watcher, keys },
    9 => Unwatch { watcher },
    10 => SessionOpen,
    11 => SessionClose { session },
    16 => Renew { request },
});

/// Whether this is the number of a request for engines, leadership, members or access.
fn is_administrative(number: u8) -> bool {
    matches!(number, 3..=6 | 12..=15)
}

#[derive(Serialize, Deserialize)]
enum OldConsistency {
    Linearizable,
    Stale,
    Follower,
}

#[derive(Serialize, Deserialize)]
struct OldRequestId {
    session: u64,
    sequence: u64,
    acked_below: u64,
}

enum OldResponse {
    Reply(Bytes),
    Rejected(String),
    Failed(String),
    NotDone(String),
    Overloaded,
    Unknown(String),
    Invalid(String),
    Status(OldClusterStatus),
    NodeStatus(Box<OldNodeStatus>),
    Done,
    Replies(Vec<Bytes>),
    WatchFailed,
    Watching { watcher: u64 },
    SessionOpened { session: u64 },
    SessionExpired,
    ReplyEvicted,
    ChangeRefused { reason: String, can_be_forced: bool },
    Forbidden(String),
    Certificate { certificate: String, authority: String },
}

numbered!(OldResponse {
    0 => Reply(reply),
    1 => Rejected(why),
    2 => Failed(why),
    3 => NotDone(why),
    4 => Overloaded,
    5 => Unknown(why),
    6 => Invalid(why),
    7 => Status(status),
    8 => NodeStatus(status),
    13 => Done,
    14 => Replies(replies),
    15 => WatchFailed,
    16 => Watching { watcher },
    17 => SessionOpened { session },
    18 => SessionExpired,
    19 => ReplyEvicted,
    23 => ChangeRefused { reason, can_be_forced },
    25 => Forbidden(why),
    26 => Certificate { certificate, authority },
});

/// The number of the reply that forbids a transfer. After a refusal, the old client would say that
/// the file is not an engine.
const TRANSFER_FORBIDDEN: u8 = 4;

/// Whether a message belongs to this protocol.
pub fn is_used_by(message: &[u8]) -> bool {
    message.first() == Some(&VERSION)
}

/// Decodes a request of protocol 1 into today's form.
pub fn decode_request(message: &[u8]) -> Result<Request, NotServed> {
    let body = match message.split_first() {
        Some((&VERSION, body)) => body,
        Some((&other, _)) => return Err(CodecError::Version(other).into()),
        None => return Err(CodecError::Empty.into()),
    };
    if postcard::take_from_bytes::<(u32, u8)>(body).is_ok_and(|((_, number), _)| is_administrative(number)) {
        return Err(NotServed::NotForData);
    }
    let (timeout_ms, request): (u32, OldRequest) = codec::decode_body(body)?;
    Ok(Request { timeout_ms, body: request.into() })
}

/// Translates an encoded [`ResponseFrame`] into protocol 1.
pub fn translate_response(frame: Bytes) -> Bytes {
    let (leader, response) = match ResponseFrame::decode_shared(&frame) {
        Ok(ResponseFrame { leader, response }) => (leader.map(|leader| (leader.node, leader.address)), response.into()),
        Err(error) => (None, OldResponse::Unknown(format!("cannot decode the leader's response: {error}"))),
    };
    codec::encode_version(VERSION, &(leader, response), Vec::with_capacity(frame.len())).into()
}

/// The reply to a client of protocol 1 that begins a transfer, such as the push of an engine.
pub fn refuse_transfer() -> Bytes {
    codec::encode_version(VERSION, &(TRANSFER_FORBIDDEN, NotServed::NotForData.to_string()), Vec::new()).into()
}

impl From<OldRequest> for RequestBody {
    fn from(request: OldRequest) -> RequestBody {
        let new_id = |OldRequestId { session, sequence, acked_below }| RequestId { session, sequence, acked_below };
        match request {
            OldRequest::Command { arguments, consistency, id } => {
                let consistency = match consistency {
                    OldConsistency::Linearizable => Consistency::Linearizable,
                    OldConsistency::Stale => Consistency::Stale,
                    OldConsistency::Follower => Consistency::Follower,
                };
                RequestBody::Command(CommandRequest { arguments, consistency, id: id.map(new_id) })
            }
            OldRequest::Status => RequestBody::Local(LocalRequest::Status),
            OldRequest::NodeStatus => RequestBody::Local(LocalRequest::NodeStatus),
            OldRequest::Transaction { commands, watcher, id } => {
                RequestBody::Transaction(TransactionRequest { commands, watcher, id: id.map(new_id) })
            }
            OldRequest::Watch { watcher, keys } => RequestBody::Update(UpdateRequest::Watch { watcher, keys }),
            OldRequest::Unwatch { watcher } => RequestBody::Update(UpdateRequest::Unwatch { watcher }),
            OldRequest::SessionOpen => RequestBody::Update(UpdateRequest::SessionOpen),
            OldRequest::SessionClose { session } => RequestBody::Update(UpdateRequest::SessionClose { session }),
            OldRequest::Renew { request } => RequestBody::Local(LocalRequest::Renew { request }),
        }
    }
}

impl From<Response> for OldResponse {
    #[allow(clippy::wildcard_enum_match_arm, reason = "protocol 1 gets no further responses")]
    fn from(response: Response) -> OldResponse {
        match response {
            Response::Reply(reply) => OldResponse::Reply(reply),
            Response::Rejected(why) => OldResponse::Rejected(why),
            Response::Failed(why) => OldResponse::Failed(why),
            Response::NotDone(why) => OldResponse::NotDone(why),
            Response::Overloaded => OldResponse::Overloaded,
            Response::Unknown(why) => OldResponse::Unknown(why),
            Response::Invalid(why) => OldResponse::Invalid(why),
            Response::Status(status) => OldResponse::Status((*status).into()),
            Response::NodeStatus(status) => OldResponse::NodeStatus(Box::new((*status).into())),
            Response::Done => OldResponse::Done,
            Response::Replies(replies) => OldResponse::Replies(replies),
            Response::WatchFailed => OldResponse::WatchFailed,
            Response::Watching { watcher } => OldResponse::Watching { watcher },
            Response::SessionOpened { session } => OldResponse::SessionOpened { session },
            Response::SessionExpired => OldResponse::SessionExpired,
            Response::ReplyEvicted => OldResponse::ReplyEvicted,
            Response::ChangeRefused { reason, can_be_forced } => OldResponse::ChangeRefused { reason, can_be_forced },
            Response::Forbidden(why) => OldResponse::Forbidden(why),
            Response::Certificate { certificate, authority } => OldResponse::Certificate { certificate, authority },
            _ => OldResponse::Unknown(format!("the response does not exist in protocol {VERSION}: upgrade the client")),
        }
    }
}
