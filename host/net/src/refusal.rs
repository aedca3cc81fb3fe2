//! Why a connection ended or failed: the codes with which this program closes connections, and the
//! meaning of the peer's codes and TLS alerts.

use std::fmt;

use quinn::{Connection, ConnectionError, VarInt};

use crate::counters::{AtomicCounters, add};

/// The reasons for which this program closes a connection. The numbers are part of the protocol.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum CloseCode {
    /// The connection is no longer needed.
    Done,
    /// The node is stopping.
    Stopping,
    /// The same peer has opened a newer connection.
    Replaced,
    /// The peer or client violated the format.
    Malformed,
    /// The certificate is valid, but not for this purpose.
    Role,
    /// The client does not read its responses.
    Slow,
    /// A response is too long to be sent.
    TooLarge,
    /// There are too many connections.
    Busy,
    /// A certificate is required, and none was presented.
    NoCertificate,
    /// The certificate was revoked.
    Revoked,
    /// The node was removed from the cluster.
    Removed,
    /// The expected data did not arrive before the timeout.
    TimedOut,
    /// The connection was idle, and its place is needed.
    Unused,
    /// The cluster was recovered without the peer.
    Recovered,
    /// The cluster has a later incarnation, of which the peer is still a member.
    Superseded,
    /// The peer belongs to a later incarnation of the cluster.
    Outdated,
}

impl CloseCode {
    const ALL: [CloseCode; 16] = [
        CloseCode::Done,
        CloseCode::Stopping,
        CloseCode::Replaced,
        CloseCode::Malformed,
        CloseCode::Role,
        CloseCode::Slow,
        CloseCode::TooLarge,
        CloseCode::Busy,
        CloseCode::NoCertificate,
        CloseCode::Revoked,
        CloseCode::Removed,
        CloseCode::TimedOut,
        CloseCode::Unused,
        CloseCode::Recovered,
        CloseCode::Superseded,
        CloseCode::Outdated,
    ];

    fn text(self) -> &'static str {
        match self {
            CloseCode::Done => "closed",
            CloseCode::Stopping => "the node is stopping",
            CloseCode::Replaced => "replaced by a newer connection",
            CloseCode::Malformed => "malformed data",
            CloseCode::Role => "this certificate is not for this purpose",
            CloseCode::Slow => "the client does not read its responses",
            CloseCode::TooLarge => "the response is too long for a frame",
            CloseCode::Busy => "too many connections",
            CloseCode::NoCertificate => "no certificate was presented",
            CloseCode::Revoked => "this certificate was revoked",
            CloseCode::Removed => "this node was removed from the cluster",
            CloseCode::TimedOut => "the peer sent no data before the timeout",
            CloseCode::Unused => "there are too many connections, and this one was idle for longest",
            CloseCode::Recovered => "the cluster was recovered without this node, which must not run again",
            CloseCode::Superseded => "a promoted standby has taken the place of this node's cluster",
            CloseCode::Outdated => "the peer has not rejoined since the promotion of the standby",
        }
    }

    /// Returns the rejection that the code means for the other side. Returns None if the code does
    /// not reject it.
    fn reject_reason(self) -> Option<RejectReason> {
        match self {
            CloseCode::Role => Some(RejectReason::Role),
            CloseCode::Busy => Some(RejectReason::Busy),
            CloseCode::NoCertificate => Some(RejectReason::NoCertificate),
            CloseCode::Revoked => Some(RejectReason::Revoked),
            CloseCode::Removed => Some(RejectReason::Removed),
            CloseCode::Recovered | CloseCode::Superseded | CloseCode::Outdated => Some(RejectReason::Protocol),
            CloseCode::Done
            | CloseCode::Stopping
            | CloseCode::Replaced
            | CloseCode::Malformed
            | CloseCode::Slow
            | CloseCode::TooLarge
            | CloseCode::TimedOut
            | CloseCode::Unused => None,
        }
    }

    pub(crate) fn number(self) -> VarInt {
        VarInt::from_u32(self as u32)
    }

    /// Whether the other side has closed a connection with this code.
    pub(crate) fn has_ended(self, error: &ConnectionError) -> bool {
        matches!(error, ConnectionError::ApplicationClosed(close) if close.error_code == self.number())
    }

    /// Closes the connection, with the code's own text unless `detail` is given. A connection that
    /// has already ended keeps its original cause.
    pub(crate) fn close(self, connection: &Connection, detail: Option<&dyn fmt::Display>) {
        if connection.close_reason().is_some() {
            return;
        }
        let text = detail.map_or_else(|| self.text().to_string(), ToString::to_string);
        connection.close(self.number(), text.as_bytes());
    }
}

/// Why one side rejected the other. Except for `Busy`, another attempt fails in the same way.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum RejectReason {
    /// The two sides have no TLS protocol name in common. One of them is another program or
    /// version, or the node does not offer this service.
    Protocol,
    /// The certificate is from another cluster's authority.
    Foreign,
    /// No certificate was presented.
    NoCertificate,
    /// The certificate has expired or is not valid yet, or a clock is wrong.
    Expired,
    /// The certificate belongs to someone else or is not for this purpose.
    WrongCertificate,
    /// The certificate is invalid.
    BadCertificate,
    /// The certificate is valid but not for this purpose.
    Role,
    /// The other side accepts no more connections at the moment.
    Busy,
    /// The certificate, or all certificates of its owner, were revoked.
    Revoked,
    /// The node was removed from the cluster.
    Removed,
}

impl RejectReason {
    /// Returns a word for the audit trail, if the reason is a client's certificate.
    pub(crate) fn of_credentials(self) -> Option<&'static str> {
        match self {
            RejectReason::Foreign => Some("foreign-certificate"),
            RejectReason::NoCertificate => Some("no-certificate"),
            RejectReason::Expired => Some("expired-certificate"),
            RejectReason::WrongCertificate | RejectReason::BadCertificate | RejectReason::Role => {
                Some("invalid-certificate")
            }
            RejectReason::Revoked => Some("revoked-certificate"),
            RejectReason::Protocol | RejectReason::Busy | RejectReason::Removed => None,
        }
    }

    /// Returns the code with which to close an established connection for this reason.
    pub(crate) fn close_code(self) -> CloseCode {
        match self {
            RejectReason::Busy => CloseCode::Busy,
            RejectReason::NoCertificate => CloseCode::NoCertificate,
            RejectReason::Revoked => CloseCode::Revoked,
            RejectReason::Removed => CloseCode::Removed,
            RejectReason::Protocol
            | RejectReason::Foreign
            | RejectReason::Expired
            | RejectReason::WrongCertificate
            | RejectReason::BadCertificate
            | RejectReason::Role => CloseCode::Role,
        }
    }

    /// Whether the rejected side was permanently excluded from the cluster.
    pub fn is_permanent(self) -> bool {
        matches!(self, RejectReason::Revoked | RejectReason::Removed)
    }
}

impl fmt::Display for RejectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RejectReason::Protocol => {
                "the two sides have no protocol in common: they run different versions, or the cluster was recovered \
                 without one of them, or its standby was promoted"
            }
            RejectReason::Foreign => "the certificate belongs to another cluster, or its authority was replaced",
            RejectReason::NoCertificate => CloseCode::NoCertificate.text(),
            RejectReason::Expired => "the certificate has expired or is not valid yet",
            RejectReason::WrongCertificate => "the certificate belongs to someone else or is not for this purpose",
            RejectReason::BadCertificate => "the certificate is not valid",
            RejectReason::Role => CloseCode::Role.text(),
            RejectReason::Busy => CloseCode::Busy.text(),
            RejectReason::Revoked => CloseCode::Revoked.text(),
            RejectReason::Removed => CloseCode::Removed.text(),
        })
    }
}

/// The cause of a failed or lost connection.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum CloseCause {
    /// One side rejected the other.
    Refused(RejectReason),
    /// The other side did not respond.
    TimedOut,
    /// The other side abandoned the handshake, because it is stopping or has started a new attempt.
    BrokenOff,
    /// Any other cause, as text.
    Other(String),
}

impl CloseCause {
    /// Returns the cause, and whether the other side ended the connection.
    pub(crate) fn of(error: &ConnectionError) -> (CloseCause, bool) {
        match error {
            ConnectionError::TransportError(error) => (CloseCause::of_code(error.code.into(), &error.reason), false),
            ConnectionError::ConnectionClosed(close) => {
                let reason = String::from_utf8_lossy(&close.reason);
                (CloseCause::of_code(close.error_code.into(), &reason), true)
            }
            ConnectionError::ApplicationClosed(close) => {
                let known = CloseCode::ALL.into_iter().find(|code| code.number() == close.error_code);
                let cause = match (known.and_then(CloseCode::reject_reason), known) {
                    (Some(reject_reason), _) => CloseCause::Refused(reject_reason),
                    (None, Some(code)) if close.reason.is_empty() => CloseCause::Other(code.text().to_string()),
                    (None, _) => CloseCause::Other(String::from_utf8_lossy(&close.reason).into_owned()),
                };
                (cause, true)
            }
            ConnectionError::TimedOut => (CloseCause::TimedOut, false),
            ConnectionError::Reset => (CloseCause::Other("the other side was restarted".to_string()), true),
            ConnectionError::VersionMismatch | ConnectionError::LocallyClosed | ConnectionError::CidsExhausted => {
                (CloseCause::Other(error.to_string()), false)
            }
        }
    }

    /// Returns the reason if the other side rejected this side.
    pub(crate) fn peer_reject_reason(error: &ConnectionError) -> Option<RejectReason> {
        match CloseCause::of(error) {
            (CloseCause::Refused(reason), true) => Some(reason),
            (CloseCause::Refused(_) | CloseCause::TimedOut | CloseCause::BrokenOff | CloseCause::Other(_), _) => None,
        }
    }

    /// Interprets a QUIC transport error code. Codes from 0x100 on are TLS alerts.
    fn of_code(code: u64, reason: &str) -> CloseCause {
        match code {
            // QUIC refuses connections this way while a node stops. If there are too many, this
            // program closes them with `CloseCode::Busy` or ignores them.
            0x02 => CloseCause::Other("the other side is stopping".to_string()),
            // An application closed the connection during the handshake, when QUIC must not reveal
            // its code and text yet.
            0x0c => CloseCause::BrokenOff,
            0x178 => CloseCause::Refused(RejectReason::Protocol),
            0x130 => CloseCause::Refused(RejectReason::Foreign),
            0x174 => CloseCause::Refused(RejectReason::NoCertificate),
            0x12d => CloseCause::Refused(RejectReason::Expired),
            0x12a => CloseCause::Refused(RejectReason::WrongCertificate),
            0x12b..=0x133 => CloseCause::Refused(RejectReason::BadCertificate),
            _ => CloseCause::Other(if reason.is_empty() {
                format!("transport error {code:#x}")
            } else {
                reason.to_string()
            }),
        }
    }

    /// Counts a handshake that a node rejected or that failed.
    pub(crate) fn count(&self, counters: &AtomicCounters) {
        let counter = match self {
            CloseCause::Refused(reason) => match reason {
                RejectReason::Protocol => &counters.refused_protocol,
                RejectReason::Foreign => &counters.refused_foreign,
                RejectReason::NoCertificate
                | RejectReason::Expired
                | RejectReason::WrongCertificate
                | RejectReason::BadCertificate => &counters.refused_certificate,
                RejectReason::Role => &counters.refused_role,
                RejectReason::Busy => &counters.refused_busy,
                RejectReason::Revoked | RejectReason::Removed => &counters.refused_revoked,
            },
            CloseCause::TimedOut | CloseCause::BrokenOff | CloseCause::Other(_) => &counters.handshakes_failed,
        };
        add(counter, 1);
    }
}

impl fmt::Display for CloseCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CloseCause::Refused(reason) => fmt::Display::fmt(reason, f),
            CloseCause::TimedOut => f.write_str("no response"),
            CloseCause::BrokenOff => f.write_str("the other side abandoned the attempt"),
            CloseCause::Other(text) => f.write_str(text),
        }
    }
}

/// Describes why a connection ended.
pub(crate) fn describe(error: &ConnectionError) -> String {
    CloseCause::of(error).0.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_stops_is_not_reported_as_one_with_too_many_connections() {
        let stopping = CloseCause::of_code(0x02, "");
        assert_eq!(stopping.to_string(), "the other side is stopping");
    }
}
