//! The protocol `outboard-join/1`: one stream with one request and one answer, after which the
//! connection ends.
//!
//! ```text
//!   joiner ──▶ node   [5][length u32 LE][token id, proof, statement]
//!   joiner ◀── node   [length u32 LE][accepted: certificate, authority, members | rejected: reason]
//! ```
//!
//! The proof is a signature of the statement and of a value that TLS derives from the connection.
//! The statement contains the data that the joining node or client provides, including its
//! certificate signing request. It is signed exactly as it is sent, so nothing in it can be changed
//! or reused on another connection. This module defines the messages; `outboard-net` exchanges
//! them.

use std::net::{IpAddr, Ipv6Addr};

use serde::{Deserialize, Serialize};

use crate::csr::{CertificateRequest, InvalidCsr};
use crate::principal::is_client_name;
use crate::proof::PROOF_BYTES;
use crate::token::TokenId;

/// Maximum size of a join request, in bytes.
pub const JOIN_REQUEST_BYTES_MAX: usize = 64 << 10;
/// Maximum size of the answer, including the member list, in bytes.
pub const JOIN_ANSWER_BYTES_MAX: usize = 1 << 20;
/// Maximum size of the opaque part of a request, in bytes.
pub const JOIN_DETAILS_BYTES_MAX: usize = 16 << 10;
/// Maximum length of an advertised address, in bytes: a DNS name, a colon and a port.
pub const ADVERTISED_BYTES_MAX: usize = 260;

/// The label with which both sides derive a value from their TLS connection (RFC 8446, section
/// 7.5).
pub const EXPORTER_LABEL: &[u8] = b"EXPORTER-outboard-join/1";

/// A join request as it is sent.
#[derive(Debug, Serialize, Deserialize)]
pub struct JoinFrame {
    /// The token's id.
    pub token: TokenId,
    /// The signature of [`signed_bytes`] with the token's secret.
    pub proof: Vec<u8>,
    /// An encoded [`Statement`].
    pub statement: Vec<u8>,
}

impl JoinFrame {
    /// Decodes a frame and checks the length of the proof.
    pub fn decode(bytes: &[u8]) -> Result<JoinFrame, DecodeError> {
        let frame: JoinFrame = decode(bytes, JOIN_REQUEST_BYTES_MAX)?;
        if frame.proof.len() == PROOF_BYTES { Ok(frame) } else { Err(DecodeError("the proof has the wrong length")) }
    }
}

/// The data that a joining node or client provides.
#[derive(Debug, Serialize, Deserialize)]
pub struct Statement {
    /// The cluster id, taken from the authority's certificate.
    pub cluster: u128,
    /// An encoded [`CertificateRequest`].
    pub request: Vec<u8>,
    /// The requested name. If it is empty, the cluster chooses one.
    pub name: String,
    /// The address at which other nodes can reach the sender. Empty for a client.
    pub advertised: String,
    /// Further data, which is opaque to this crate.
    pub details: Vec<u8>,
}

impl Statement {
    /// Decodes and validates a statement.
    pub fn decode(bytes: &[u8]) -> Result<(Statement, CertificateRequest), JoinRejection> {
        let bad = |what: String| JoinRejection::Invalid { what };
        let statement: Statement = decode(bytes, JOIN_REQUEST_BYTES_MAX).map_err(|error| bad(error.to_string()))?;
        let request = CertificateRequest::from_der(&statement.request);
        let request = request.map_err(|error: InvalidCsr| bad(error.to_string()))?;
        if !statement.name.is_empty() && !is_client_name(&statement.name) {
            return Err(JoinRejection::Name {
                what: "a name has 1 to 64 letters, digits, '.', '_' or '-'".to_string(),
            });
        }
        if statement.advertised.len() > ADVERTISED_BYTES_MAX || statement.advertised.contains(char::is_control) {
            return Err(bad("the advertised address is not valid".to_string()));
        }
        if statement.details.len() > JOIN_DETAILS_BYTES_MAX {
            return Err(bad("the details are too long".to_string()));
        }
        Ok((statement, request))
    }
}

/// A node's answer to a join request.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum JoinAnswer {
    /// The join was accepted. The certificate contains the id of the cluster and of the node or
    /// client.
    Admitted {
        /// The new certificate, for the key of the request, in PEM.
        certificate_pem: String,
        /// The certificate of the cluster's authority, in PEM.
        ca_pem: String,
        /// The member list, which is opaque to this crate.
        members: Vec<u8>,
    },
    /// The join was rejected.
    Refused(JoinRejection),
}

/// Why a node rejected a join.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum JoinRejection {
    /// There is no such token: it was never created, was revoked, or was deleted after it had
    /// expired.
    #[error("unknown token: it was revoked or has expired")]
    UnknownToken,
    /// The proof does not match this token and this connection.
    #[error("the token's secret is wrong: the cluster did not create this token")]
    WrongProof,
    /// The token has expired.
    #[error("the token has expired")]
    Expired,
    /// The token has no uses left, and this key has not joined before.
    #[error("the token has no uses left: other nodes, or earlier keys of this machine, have joined with it")]
    UsedUp,
    /// The request is for another cluster.
    #[error("the node belongs to another cluster, {cluster}")]
    WrongCluster {
        /// The cluster of the node that answered.
        cluster: String,
    },
    /// The other nodes cannot reach the advertised address.
    #[error("{advertised} is reachable only from this machine: advertise an address that the other nodes can reach")]
    Loopback {
        /// The advertised address.
        advertised: String,
    },
    /// The name is invalid or taken.
    #[error("{what}")]
    Name {
        /// The cause.
        what: String,
    },
    /// The node or client that joined earlier with this key was removed or revoked.
    #[error("this node or client was removed from the cluster: join again as a new member, with a new key")]
    Removed,
    /// The version, the execution environment or another property does not match the cluster.
    #[error("{what}")]
    Incompatible {
        /// The cause.
        what: String,
    },
    /// The request is invalid.
    #[error("the join request is invalid: {what}")]
    Invalid {
        /// The cause.
        what: String,
    },
    /// Only the leader can decide.
    #[error("only the leader can admit you{}", hint.as_ref().map_or_else(String::new, |hint| format!(": ask {hint}")))]
    NotLeader {
        /// The leader's address, if it is known.
        hint: Option<String>,
    },
    /// The cluster cannot decide now, because there is no leader, a membership change is in
    /// progress or too many are joining. The same request can be retried.
    #[error("the cluster cannot admit you now: {what}; run the same command again")]
    Unavailable {
        /// The cause.
        what: String,
    },
}

/// Whether other machines cannot reach this address (`host:port`): it is a loopback address,
/// unspecified, or `localhost`.
pub fn is_local_only(advertised: &str) -> bool {
    let host = advertised.rsplit_once(':').map_or(advertised, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']').trim_end_matches('.');
    let is_local = |address: IpAddr| {
        let address = address.to_canonical();
        address.is_loopback() || address.is_unspecified()
    };
    match (host.parse::<IpAddr>(), advertised.parse::<Ipv6Addr>()) {
        (Ok(address), _) => is_local(address),
        (Err(_), Ok(address)) => is_local(address.into()),
        (Err(_), Err(_)) => {
            let host = host.to_ascii_lowercase();
            host == "localhost" || host.ends_with(".localhost")
        }
    }
}

/// Checks that the address of a member is `host:port`, with a DNS name or an IP address. The error
/// is a message for the user.
pub fn check_address(address: &str) -> Result<(), String> {
    let wrong = |why: &str| Err(format!("{address:?} is not HOST:PORT: {why}"));
    if address.contains("://") {
        return wrong("nodes speak QUIC, so their addresses have no scheme such as http://");
    }
    let Some((host, port)) = address.rsplit_once(':') else { return wrong("the port is missing") };
    let is_name = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    let is_ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).is_some_and(|host| {
        let (ip, zone) = host.split_once('%').unwrap_or((host, ""));
        ip.parse::<Ipv6Addr>().is_ok() && zone.bytes().all(|byte| byte.is_ascii_alphanumeric())
    });
    if !is_name && !is_ipv6 {
        wrong("the host is neither a DNS name nor an IP address")
    } else if !port.parse::<u16>().is_ok_and(|port| port > 0) {
        wrong("the port is not a number from 1 to 65535")
    } else {
        Ok(())
    }
}

/// Why bytes on the join stream could not be decoded.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct DecodeError(pub &'static str);

/// Returns the bytes that a proof signs. They identify the complete statement and the connection,
/// from which TLS has derived `exported` with [`EXPORTER_LABEL`].
pub fn signed_bytes(exported: &[u8; 32], statement: &[u8]) -> Vec<u8> {
    let mut signed = b"outboard join proof 1 ".to_vec();
    signed.extend_from_slice(exported);
    signed.extend_from_slice(blake3::hash(statement).as_bytes());
    signed
}

/// Encodes a message of this protocol.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(message).expect("postcard supports every message type")
}

/// Decodes a message of this protocol, which may have at most `bytes_max` bytes.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8], bytes_max: usize) -> Result<T, DecodeError> {
    if bytes.len() > bytes_max {
        return Err(DecodeError("the message is too long"));
    }
    match postcard::take_from_bytes(bytes) {
        Ok((message, [])) => Ok(message),
        Ok(_) => Err(DecodeError("there are unexpected bytes after the message")),
        Err(_) => Err(DecodeError("the message is malformed")),
    }
}

/// Entry points for fuzzing. They take untrusted bytes and return a value or an error, and never
/// panic.
pub mod fuzz {
    use super::{DecodeError, JOIN_ANSWER_BYTES_MAX, JoinAnswer, JoinFrame, Statement};
    use crate::csr::CertificateRequest;
    use crate::token::{Token, TokenError};

    /// Parses a token. A valid one is written and parsed again.
    pub fn token(bytes: &[u8]) -> Result<Token, TokenError> {
        let token = Token::parse(std::str::from_utf8(bytes).map_err(|_| TokenError::NotAToken)?)?;
        assert_eq!(Token::parse(&token.reveal()).as_ref(), Ok(&token), "a token is read back from its text");
        Ok(token)
    }

    /// Decodes a join request and everything in it.
    pub fn join_request(bytes: &[u8]) -> Result<(), String> {
        let frame = JoinFrame::decode(bytes).map_err(|error| error.to_string())?;
        Statement::decode(&frame.statement).map(drop).map_err(|error| error.to_string())
    }

    /// Decodes the signed part of a join request. A fuzzer would hardly find a way past the outer
    /// frame.
    pub fn join_statement(bytes: &[u8]) -> Result<(), String> {
        Statement::decode(bytes).map(drop).map_err(|error| error.to_string())
    }

    /// Decodes a certificate signing request.
    pub fn certificate_request(bytes: &[u8]) -> Result<(), String> {
        CertificateRequest::from_der(bytes).map(drop).map_err(|error| error.to_string())
    }

    /// Decodes a node's answer.
    pub fn join_answer(bytes: &[u8]) -> Result<JoinAnswer, DecodeError> {
        super::decode(bytes, JOIN_ANSWER_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::csr::IdentityKey;
    use outboard_wire::access::{NodeRole, TokenPurpose};

    fn statement(request: &CertificateRequest) -> Statement {
        Statement {
            cluster: 77,
            request: request.der().to_vec(),
            name: "n4".to_string(),
            advertised: "10.0.0.4:4410".to_string(),
            details: vec![1, 2, 3],
        }
    }

    #[test]
    fn addresses_that_only_the_machine_itself_reaches_are_known() {
        for local in [
            "127.0.0.1:4410",
            "127.9.9.9:1",
            "[::1]:4410",
            "::1",
            "0.0.0.0:4410",
            "[::]:4410",
            "[::ffff:127.0.0.1]:4410",
            "localhost:4410",
            "LOCALHOST",
            "a.localhost:1",
            "localhost.:1",
        ] {
            assert!(is_local_only(local), "{local}");
        }
        for reachable in ["10.0.0.4:4410", "host2:4410", "[2001:db8::1]:4410", "2001:db8::1", "localhost.example:1", ""]
        {
            assert!(!is_local_only(reachable), "{reachable}");
        }
    }

    #[test]
    fn a_request_that_is_damaged_or_too_much_is_refused_and_never_panics() {
        let request = IdentityKey::generate().expect("a key").request();
        let good = encode(&statement(&request));
        let frame = encode(&JoinFrame { token: TokenId(1), proof: vec![0; PROOF_BYTES], statement: good.clone() });
        fuzz::join_request(&frame).expect("the request is valid");
        for at in 0..frame.len() {
            assert!(fuzz::join_request(&frame[..at]).is_err(), "cut at {at}");
            let mut damaged = frame.clone();
            damaged[at] ^= 0x55;
            // Damage to some bytes leaves the request readable. It must only never cause a panic.
            let _ = fuzz::join_request(&damaged);
        }
        assert!(fuzz::join_request(&[&frame[..], &[0]].concat()).is_err());
        let short = encode(&JoinFrame { token: TokenId(1), proof: vec![0; 63], statement: good });
        assert!(fuzz::join_request(&short).is_err());
        type Damage = fn(&mut Statement);
        let spoils: [(Damage, &str); 5] = [
            (|statement| statement.name = "a b".to_string(), "name"),
            (|statement| statement.advertised = "x".repeat(261), "address"),
            (|statement| statement.advertised = "a\u{1b}[2J:1".to_string(), "address"),
            (|statement| statement.details = vec![0; JOIN_DETAILS_BYTES_MAX + 1], "too long"),
            (|statement| statement.request = vec![0x30; 10], "certificate"),
        ];
        for (spoil, expected) in spoils {
            let mut statement = statement(&request);
            spoil(&mut statement);
            let refused = fuzz::join_statement(&encode(&statement)).expect_err(expected);
            assert!(refused.contains(expected), "{refused}");
        }
    }

    #[test]
    fn random_damage_to_anything_from_outside_makes_errors_and_never_a_panic() {
        let mut random = outboard_raft::SplitMix64::new(11);
        let mut next = move || random.below(1 << 31) as usize;
        let key = IdentityKey::generate().expect("a key");
        let authority = crate::Authority::create(crate::ClusterId(7)).expect("an authority");
        let token = crate::Token::generate(TokenPurpose::Node(NodeRole::Voter), authority.pin()).reveal().into_bytes();
        let statement = encode(&statement(&key.request()));
        let proof = vec![3; PROOF_BYTES];
        let frame = encode(&JoinFrame { token: TokenId(1), proof, statement: statement.clone() });
        let answer = encode(&JoinAnswer::Refused(JoinRejection::Invalid { what: "x".to_string() }));
        let seeds = [token, statement, frame, answer, key.request().der().to_vec()];
        for round in 0..4_000 {
            let mut bytes = seeds[round % seeds.len()].clone();
            for _ in 0..1 + next() % 4 {
                let at = next() % bytes.len();
                match next() % 4 {
                    0 => bytes[at] = next() as u8,
                    1 => bytes.truncate(at + 1),
                    2 => drop(bytes.splice(at..at, [next() as u8; 3])),
                    _ => drop(bytes.remove(at)),
                }
                if bytes.is_empty() {
                    bytes.push(0);
                }
            }
            let read = [
                fuzz::token(&bytes).is_ok(),
                fuzz::join_request(&bytes).is_ok(),
                fuzz::join_statement(&bytes).is_ok(),
                fuzz::join_answer(&bytes).is_ok(),
                fuzz::certificate_request(&bytes).is_ok(),
            ];
            assert!(read.into_iter().filter(|read| *read).count() <= 1, "{bytes:02x?} is two things at once");
        }
    }

    #[test]
    fn answers_are_read_back_and_a_claimed_length_allocates_nothing() {
        let admitted =
            JoinAnswer::Admitted { certificate_pem: "c".to_string(), ca_pem: "a".to_string(), members: vec![1; 100] };
        for answer in [admitted, JoinAnswer::Refused(JoinRejection::NotLeader { hint: Some("a:1".to_string()) })] {
            assert_eq!(fuzz::join_answer(&encode(&answer)), Ok(answer));
        }
        // A string that claims to have four gigabytes.
        assert!(fuzz::join_answer(&[0, 0xff, 0xff, 0xff, 0xff, 0x0f, b'x']).is_err());
        assert!(fuzz::join_answer(&[99]).is_err());
    }
}
