//! The users of the Redis listeners.

use crate::call::unexpected_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::redis_users::{AclCommand, NO_LISTENER};

impl Client {
    /// Lets the Redis listener of one node run `ACL` with these further words, such as `GETUSER app`.
    /// Returns `None` if that node has no listener. Only an admin may do this. Nodes of earlier
    /// releases answer with [`ClientError::Invalid`].
    pub async fn redis_acl<W: AsRef<[u8]>>(
        &self,
        words: impl IntoIterator<Item = W>,
    ) -> Result<Option<Reply>, ClientError> {
        let words: Vec<Bytes> = words.into_iter().map(|word| Bytes::copy_from_slice(word.as_ref())).collect();
        let changes = words.first().is_some_and(|it| matches!(&it.to_ascii_lowercase()[..], b"setuser" | b"deluser"));
        let policy = if changes { RetryPolicy::Never } else { RetryPolicy::Idempotent };
        let request = RequestBody::Local(LocalRequest::RedisAcl(AclCommand(words)));
        match self.call_admin(request, policy).await {
            Ok(Response::Reply(bytes)) if let Ok(reply) = Reply::parse(&bytes) => Ok(Some(reply)),
            Ok(other) => Err(unexpected_response("an ACL command", &other)),
            Err(ClientError::Invalid(text)) if text == NO_LISTENER => Ok(None),
            Err(error) => Err(error),
        }
    }
}
