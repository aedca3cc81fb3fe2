//! What the listeners of two nodes say to each other, so that a command about connections covers the
//! cluster. The nodes only carry the bytes.
//!
//! The encoding is postcard, so a later release may only add variants at the end. A listener does not
//! answer a request that it cannot decode.

use super::clients::Wanted;
use crate::access::user::UserId;
use crate::features::redirects::{Batch, Route};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A request about the connections of the receiver.
#[derive(Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) enum PeerRequest {
    /// The reply is [`PeerReply::Lines`].
    List(Wanted),
    /// The client with the ID `by` closes connections. The reply is their number.
    Kill { wanted: Wanted, by: u64 },
    /// The reply is 1 if the client was blocked, and otherwise 0.
    Unblock { id: u64, only_user: Option<UserId>, with_error: bool },
    /// Invalidations for this connection will follow. The reply is 1 if it exists, and otherwise 0.
    Redirect { target: u64, only_user: Option<UserId> },
    /// The reply is [`PeerReply::Broken`].
    Invalidate(Batch),
    /// The reply is 0, once the receiver follows the pause of the entry with this index.
    AwaitPause { index: u64 },
}

/// The reply to a [`PeerRequest`].
#[derive(Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) enum PeerReply {
    /// The lines of CLIENT LIST, in the order of their IDs.
    Lines(String),
    Count(u64),
    /// The routes whose targets do not exist.
    Broken(Vec<Route>),
}

impl PeerReply {
    /// Returns the number, or 0 for another reply.
    pub(crate) fn count(&self) -> u64 {
        if let PeerReply::Count(count) = self { *count } else { 0 }
    }
}

pub(crate) fn encode(message: &impl Serialize) -> Bytes {
    postcard::to_stdvec(message).expect("a vector has room").into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::user::User;
    use crate::state::clients::ClientType;
    use std::time::Duration;

    #[test]
    fn the_encoding_is_that_of_format_level_8() {
        let wanted = Wanted {
            ids: Some([7].into()),
            except_id: Some(8),
            kind: Some(ClientType::Subscriber),
            user: None,
            peer: Some("p".into()),
            local: Some("l".into()),
            age_min: Duration::from_secs(9),
        };
        let route = Route { tracker: 1, target: 2, only_user: None };
        let requests: [(PeerRequest, &[u8]); 5] = [
            (PeerRequest::List(wanted), b"\0\x01\x01\x07\x01\x08\x01\x01\0\x01\x01p\x01\x01l\x09\0"),
            (PeerRequest::Kill { wanted: Wanted::default(), by: 5 }, b"\x01\0\0\0\0\0\0\0\0\x05"),
            (PeerRequest::Unblock { id: 5, only_user: None, with_error: true }, b"\x02\x05\0\x01"),
            (PeerRequest::Redirect { target: 5, only_user: None }, b"\x03\x05\0"),
            (
                PeerRequest::Invalidate([(route, vec![Some(b"k".to_vec()), None])].into()),
                b"\x04\x01\x01\x02\0\x02\x01\x01k\0",
            ),
        ];
        for (request, bytes) in requests {
            assert_eq!((&encode(&request)[..], decode(bytes)), (bytes, Some(request)));
        }
        let replies: [(PeerReply, &[u8]); 3] = [
            (PeerReply::Lines("a".into()), b"\0\x01a"),
            (PeerReply::Count(3), b"\x01\x03"),
            (PeerReply::Broken(vec![route]), b"\x02\x01\x01\x02\0"),
        ];
        for (reply, bytes) in replies {
            assert_eq!((&encode(&reply)[..], decode(bytes)), (bytes, Some(reply)));
        }
        assert_eq!(encode(&User::new("ana").id()), blake3::hash(b"ana").as_bytes()[..16]);
    }
}
