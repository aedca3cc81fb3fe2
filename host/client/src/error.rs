//! Errors of a call, sorted by what the caller may do next.

/// Why a call failed.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum ClientError {
    /// Nothing was changed: until the deadline, no node was reachable or there was no leader. Safe
    /// to retry.
    #[error("{0}")]
    Unavailable(String),
    /// There was no response before the deadline to a request that is safe to repeat. Contains the
    /// timeout in milliseconds.
    #[error("no response within {0} ms")]
    Timeout(u64),
    /// The request was sent, but its outcome is unknown: it may have been applied. With sessions
    /// ([`crate::Options::sessions`]), this happens only if no node answered a retry before the
    /// deadline, or if the cluster no longer had the reply.
    #[error("{0}")]
    Unknown(String),
    /// Final: the engine or a limit rejected the command, and nothing was changed. Contains the
    /// text of a Redis error without the leading `-`.
    #[error("{0}")]
    Rejected(String),
    /// Final: the engine failed while it executed the command, and nothing was changed.
    #[error("{0}")]
    Failed(String),
    /// Final: a watched key was written, or the watch has expired. No command of the transaction
    /// was executed.
    #[error("a watched key was modified; the transaction was not executed")]
    WatchFailed,
    /// The request is invalid; the caller has to change it.
    #[error("{0}")]
    Invalid(String),
    /// The cluster rejects these credentials, or the client rejects the cluster's certificate.
    #[error("{0}")]
    Auth(String),
    /// Nothing was changed: the change conflicts with the current state, for example because a node
    /// is not a member or a name is taken. Retrying cannot help until that state has changed.
    #[error("{0}")]
    Conflict(String),
    /// Nothing was changed: the change is risky, for the given reason. It can be forced.
    #[error("{0}")]
    AtRisk(String),
    /// Nothing was changed: the role of this client does not permit the request.
    #[error("{0}")]
    Forbidden(String),
    /// The cluster refused a component or an engine upgrade, for the given reason. The active
    /// engine stays in use.
    #[error("{0}")]
    Refused(String),
    /// No node has all changes from the requested index on: it is too old, or from another history
    /// of the cluster. The client has to read the data again, and can then follow the changes from
    /// `oldest` on.
    #[error(
        "the nodes no longer have all of these changes, or the index is from another history of the cluster; the \
         oldest changes are those of index {oldest}"
    )]
    ChangesGone {
        /// The index from which on a node has all changes.
        oldest: u64,
    },
    /// The client cannot decode the response, most likely because the node runs another version.
    #[error("{0}")]
    Protocol(String),
}

impl ClientError {
    /// Returns whether the same call can be repeated without the risk of executing it twice.
    pub fn is_safe_to_retry(&self) -> bool {
        match self {
            ClientError::Unavailable(_) | ClientError::Timeout(_) => true,
            ClientError::Unknown(_)
            | ClientError::Rejected(_)
            | ClientError::Failed(_)
            | ClientError::WatchFailed
            | ClientError::Invalid(_)
            | ClientError::Auth(_)
            | ClientError::Conflict(_)
            | ClientError::AtRisk(_)
            | ClientError::Forbidden(_)
            | ClientError::Refused(_)
            | ClientError::ChangesGone { .. }
            | ClientError::Protocol(_) => false,
        }
    }

    /// If the command was rejected as unknown, returns the name that the rejection quotes, which
    /// may be empty or cut short.
    ///
    /// A rejection carries only the text of a Redis error, so this reads the text that Redis
    /// defines. [`crate::Client::lacks_command`] asks the cluster instead.
    pub fn unknown_command(&self) -> Option<&str> {
        let ClientError::Rejected(text) = self else { return None };
        let quoted = text.strip_prefix("ERR unknown command")?.strip_prefix(" '");
        Some(quoted.and_then(|rest| rest.split_once('\'')).map_or("", |(name, _)| name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rejection_of_an_unknown_command_names_one() {
        let name = |text: &str| ClientError::Rejected(text.into()).unknown_command().map(str::to_owned);
        assert_eq!(name("ERR unknown command 'lpush', with args beginning with: 'q' ").as_deref(), Some("lpush"));
        assert_eq!(name("ERR unknown command '', with args beginning with: 'BLPOP' ").as_deref(), Some(""));
        assert_eq!(name("ERR unknown command: a context needs format level 4").as_deref(), Some(""));
        assert_eq!(name("ERR no such key 'unknown command'"), None);
        assert_eq!(ClientError::Failed("ERR unknown command 'x'".into()).unknown_command(), None);
    }
}
