//! The node's side of a join. It reads the request of an unauthenticated connection within strict
//! limits and passes it to the node, which decides.
//!
//! A joining node or client has no certificate. Nothing that it sends is trusted until the node has
//! looked up the token and [`JoinRequest::check_token`] has checked the proof. A request may have
//! [`JOIN_REQUEST_BYTES_MAX`] bytes. [`Limits`](crate::Limits) bounds the number of joins and the
//! time for sending a request, and [`DECISION_TIMEOUT`] the time for the decision. When there are
//! too many connections, the oldest one from the source address with the most gives way.
//! Connections without a request are counted separately, so hundreds of them do not affect a node
//! or client that sends its request at once.
//!
//! This module never decides about a join and stores no token. Tests are in
//! `tests/net/enrolment.rs`.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use outboard_identity::join::{
    JOIN_ANSWER_BYTES_MAX, JOIN_REQUEST_BYTES_MAX, JoinAnswer, JoinFrame, JoinRejection, Statement, encode,
    is_local_only, signed_bytes,
};
use outboard_identity::{
    Authority, CertificateRequest, CredentialsError, KeyHash, Principal, TokenId, TokenRecord, TokenUse, Validity,
};
use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::counters::add;
use crate::error::NetError;
use crate::frame::read_frame;
use crate::lane::StreamKind;
use crate::refusal::CloseCode;
use crate::shared::Shared;
use crate::tls;

/// Time within which the node must decide. The use of a token must be committed to the log.
pub const DECISION_TIMEOUT: Duration = Duration::from_secs(30);
/// Time within which the answer must be delivered.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);

const TOO_MANY_JOINS: &str = "too many nodes and clients are joining; try again later, or use another node";

/// Serves one joining node or client, from its handshake to the answer.
pub(crate) async fn serve(shared: Arc<Shared>, connection: Connection) {
    let address = connection.remote_address();
    let mut place = shared.idle_joins.enter(address);
    let received = tokio::select! {
        received = timeout(shared.limits.join_request_timeout, read_join_frame(&connection)) => received,
        () = place.evicted() => return reject(&shared, &connection, CloseCode::Busy, TOO_MANY_JOINS),
    };
    drop(place);
    let (mut send, frame) = match received {
        Ok(Ok(received)) => received,
        Ok(Err(what)) => {
            add(&shared.counters.malformed, 1);
            return reject(&shared, &connection, CloseCode::Malformed, what);
        }
        Err(_) => return reject(&shared, &connection, CloseCode::TimedOut, "no join request arrived in time"),
    };
    let mut place = shared.joins_under_way.enter(address);
    let answer = tokio::select! {
        answer = decide(&shared, &connection, frame) => answer,
        () = place.evicted() => return reject(&shared, &connection, CloseCode::Busy, TOO_MANY_JOINS),
        // The sender no longer waits for the answer.
        _ = connection.closed() => return,
    };
    if let JoinAnswer::Refused(why) = &answer {
        tracing::debug!(%address, %why, "join rejected");
    }
    let say = async {
        let bytes = encode(&answer);
        let length = u32::try_from(bytes.len()).ok().filter(|_| bytes.len() <= JOIN_ANSWER_BYTES_MAX);
        let Some(length) = length else {
            tracing::error!(bytes = bytes.len(), "the answer to a join request is too long");
            return CloseCode::TooLarge.close(&connection, None);
        };
        let rest = async {
            send.write_all(&length.to_le_bytes()).await.ok()?;
            send.write_all(&bytes).await.ok()?;
            send.finish().ok()?;
            send.stopped().await.ok()
        };
        rest.await;
    };
    // A caller that gets no answer can retry with the same key.
    timeout(DELIVERY_TIMEOUT, say).await.ok();
    CloseCode::Done.close(&connection, None);
}

fn reject(shared: &Shared, connection: &Connection, code: CloseCode, what: &str) {
    add(&shared.counters.joins_refused, 1);
    let address = connection.remote_address();
    tracing::debug!(%address, what, "join failed");
    if let Some(held) = shared.counters.refusals.pass() {
        tracing::warn!(%address, suppressed = held, "join failed: {what}");
    }
    code.close(connection, Some(&what));
}

/// Reads the first stream's only frame.
async fn read_join_frame(connection: &Connection) -> Result<(SendStream, JoinFrame), &'static str> {
    let (send, mut receive) = connection.accept_bi().await.map_err(|_| "the connection ended")?;
    let frame = read_request(&mut receive).await?;
    Ok((send, JoinFrame::decode(&frame).map_err(|error| error.0)?))
}

async fn read_request(receive: &mut RecvStream) -> Result<bytes::Bytes, &'static str> {
    let mut kind = [0];
    receive.read_exact(&mut kind).await.map_err(|_| "the stream ended")?;
    if StreamKind::parse(kind[0]) != Ok(StreamKind::Join) {
        return Err("the stream is not a join stream");
    }
    match read_frame(receive, JOIN_REQUEST_BYTES_MAX).await {
        Ok(Some(frame)) => Ok(frame),
        Ok(None) => Err("the stream ended"),
        Err(NetError::TooLarge { .. }) => Err("the join request is too long"),
        Err(_) => Err("the stream ended inside the request"),
    }
}

async fn decide(shared: &Shared, connection: &Connection, frame: JoinFrame) -> JoinAnswer {
    let address = connection.remote_address();
    let checked = Statement::decode(&frame.statement).and_then(|(statement, request)| {
        if statement.cluster != shared.cluster.0 {
            return Err(JoinRejection::WrongCluster { cluster: shared.cluster.to_string() });
        }
        check_reach(&statement.advertised, !address.ip().to_canonical().is_loopback())?;
        Ok((statement, request))
    });
    let (statement, request) = match checked {
        Ok(checked) => checked,
        Err(refusal) => {
            add(&shared.counters.joins_refused, 1);
            return JoinAnswer::Refused(refusal);
        }
    };
    let (answer, answered) = oneshot::channel();
    let signed = signed_bytes(&tls::join_binding(connection), &frame.statement);
    let JoinFrame { token, proof, statement: _ } = frame;
    let join = JoinRequest { token, address, proof, signed, statement, request, answer };
    let asked = async {
        shared.joins.as_ref()?.send(join).await.ok()?;
        add(&shared.counters.joins, 1);
        answered.await.ok()
    };
    match timeout(DECISION_TIMEOUT, asked).await {
        Ok(Some(answer)) => answer,
        Ok(None) => JoinAnswer::Refused(JoinRejection::Unavailable { what: "this node cannot decide".to_string() }),
        Err(_) => JoinAnswer::Refused(JoinRejection::Unavailable { what: "the decision timed out".to_string() }),
    }
}

/// A request to join. It has been decoded, and the sender has proved that it has the private key.
/// The node still has to check the token.
///
/// The node looks up the [`TokenRecord`] of [`token`](JoinRequest::token), checks it with
/// [`check_token`](JoinRequest::check_token) at the current log time, and proposes the use of the
/// token with [`key_hash`](JoinRequest::key_hash). When the entry is applied, it calls
/// [`admit`](JoinRequest::admit) or [`refuse`](JoinRequest::refuse). If the request is dropped, the
/// sender gets an error that the node cannot decide.
pub struct JoinRequest {
    token: TokenId,
    address: SocketAddr,
    proof: Vec<u8>,
    /// The bytes that the proof must have signed.
    signed: Vec<u8>,
    statement: Statement,
    request: CertificateRequest,
    answer: oneshot::Sender<JoinAnswer>,
}

impl JoinRequest {
    /// The token's id.
    pub fn token(&self) -> TokenId {
        self.token
    }

    /// The hash of the sender's public key, which identifies the sender. The same key gets the same
    /// answer.
    pub fn key_hash(&self) -> KeyHash {
        self.request.key_hash()
    }

    /// The certificate signing request, to be sent to another node if this one cannot sign.
    pub fn certificate_request(&self) -> &CertificateRequest {
        &self.request
    }

    /// The requested name. If it is empty, the cluster chooses one.
    pub fn name(&self) -> &str {
        &self.statement.name
    }

    /// The address at which other nodes can reach the sender, as the sender claims. Empty for a
    /// client. See [`is_local_only`].
    pub fn advertised(&self) -> &str {
        &self.statement.advertised
    }

    /// Further data from the sender, which is opaque to this crate.
    pub fn details(&self) -> &[u8] {
        &self.statement.details
    }

    /// The sender's network address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Checks whether the token allows this key to join at this log time. This is a pure function.
    /// When the entry is applied, [`TokenRecord::check_use`] repeats the check.
    pub fn check_token(&self, record: Option<&TokenRecord>, now_ms: u64) -> Result<TokenUse, JoinRejection> {
        let record = record.filter(|record| record.id == self.token).ok_or(JoinRejection::UnknownToken)?;
        if !record.public_key.verify(&self.signed, &self.proof) {
            return Err(JoinRejection::WrongProof);
        }
        if record.purpose.is_node() && self.statement.advertised.is_empty() {
            return Err(JoinRejection::Invalid { what: "a node must advertise an address".to_string() });
        }
        record.check_use(now_ms, &self.key_hash())
    }

    /// Rejects an address that only the sender's own machine can reach, if a member is on another
    /// machine.
    pub fn check_reach<'a>(&self, members: impl IntoIterator<Item = &'a str>) -> Result<(), JoinRejection> {
        let elsewhere = members.into_iter().any(|member| !is_local_only(member));
        check_reach(self.advertised(), elsewhere)
    }

    /// Signs the certificate and accepts the join. `members` is sent unchanged. It can have
    /// [`JOIN_ANSWER_BYTES_MAX`] bytes minus a few KiB for the certificates.
    pub fn admit(self, authority: &Authority, principal: &Principal, members: Vec<u8>) -> Result<(), CredentialsError> {
        let certificate_pem = authority.sign(&self.request, principal, Validity::usual())?;
        let ca_pem = authority.certificate_pem().to_string();
        self.answer(JoinAnswer::Admitted { certificate_pem, ca_pem, members });
        Ok(())
    }

    /// Rejects the join.
    pub fn refuse(self, rejection: JoinRejection) {
        self.answer(JoinAnswer::Refused(rejection));
    }

    /// Sends the answer without blocking. If the connection is lost, the sender can retry with the
    /// same key.
    pub fn answer(self, answer: JoinAnswer) {
        self.answer.send(answer).ok();
    }
}

impl fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinRequest")
            .field("token", &self.token)
            .field("address", &self.address)
            .field("name", &self.statement.name)
            .field("advertised", &self.statement.advertised)
            .finish_non_exhaustive()
    }
}

fn check_reach(advertised: &str, others_are_elsewhere: bool) -> Result<(), JoinRejection> {
    if others_are_elsewhere && is_local_only(advertised) {
        return Err(JoinRejection::Loopback { advertised: advertised.to_string() });
    }
    Ok(())
}
