//! Certificates: signs them on this node or requests them from one that can sign, and renews this
//! node's own certificate.

use super::CHANGING_AUTHORITY;
use super::authority::{NO_SIGNER, SIGN_TIMEOUT};
use crate::data_dir::folder::IDENTITY;
use crate::task_context::{Stopping, TaskContext};
use crate::threads::blocking;
use bytes::Bytes;
use outboard_identity::{Authority, CertificateRequest, Credentials, Principal, TokenId, Validity};
use outboard_net::Responder;
use outboard_raft::NodeId;
use outboard_state::control::Control;
use outboard_wire::bulk::{BulkHeader, BulkReply, CertificateSubject, SigningRequest};
use outboard_wire::client::{Response, ResponseFrame};
use std::path::Path;
use std::time::{Duration, SystemTime};
use tokio::time::timeout;

/// How long to wait for this node to apply what another one has already applied.
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// A signed certificate and that of the authority, both in PEM format.
pub(super) struct Certified {
    pub(super) certificate: String,
    pub(super) authority: String,
}

/// Without a reliable clock no certificate is signed, because the other nodes would refuse one with
/// wrong dates.
const TIME_UNKNOWN: &str = "this node has no recent clock readings from a majority of the voters";

impl Certified {
    fn by(
        context: &TaskContext,
        authority: &Authority,
        request: &CertificateRequest,
        principal: &Principal,
    ) -> Result<Certified, SigningError> {
        let now =
            context.real_time.now().ok_or_else(|| SigningError { why: TIME_UNKNOWN.to_owned(), is_passing: true })?;
        let signed = authority.sign(request, principal, Validity::usual_from(now));
        let certificate = signed.map_err(|error| SigningError { why: error.to_string(), is_passing: false })?;
        Ok(Certified { certificate, authority: authority.certificate_pem().to_owned() })
    }
}

/// Signs a certificate on this node if it has the authority's key, otherwise on another node.
pub(super) async fn sign(
    context: &TaskContext,
    request: &CertificateRequest,
    subject: CertificateSubject,
    principal: &Principal,
) -> Result<Certified, SigningError> {
    if context.net.credentials().is_changing_authority() {
        return Err(SigningError { why: CHANGING_AUTHORITY.to_owned(), is_passing: false });
    }
    if let Some(authority) = context.signer.get() {
        return Certified::by(context, &authority, request, principal);
    }
    let mut error = SigningError { why: NO_SIGNER.to_owned(), is_passing: false };
    for peer in context.peers() {
        let signing_request = SigningRequest { request: request.der().to_vec(), subject: subject.clone() };
        match timeout(SIGN_TIMEOUT, context.request_peer(peer, BulkHeader::Certify(signing_request))).await {
            Ok(Ok((BulkReply::Certified { certificate, authority }, _))) => {
                return Ok(Certified { certificate, authority });
            }
            Ok(Ok((BulkReply::NoAuthority, _))) => {}
            Ok(Ok((other, _))) => {
                let why = format!("{}: {}", context.name_of(peer), other.into_refusal());
                error = SigningError { why, is_passing: true };
            }
            // An unreachable node may be able to sign later.
            Ok(Err(_)) | Err(_) => error.is_passing = true,
        }
    }
    Err(error)
}

/// The reason why a certificate could not be signed.
pub(super) struct SigningError {
    pub(super) why: String,
    /// Whether a later attempt may succeed.
    is_passing: bool,
}

/// Signs a certificate at the request of another node.
pub(crate) async fn on_certify(context: &TaskContext, from: NodeId, request: SigningRequest) -> BulkReply {
    let Some(authority) = context.signer.get() else { return BulkReply::NoAuthority };
    match try_certify(context, &authority, from, request).await {
        Ok(Certified { certificate, authority }) => BulkReply::Certified { certificate, authority },
        Err(reason) => BulkReply::Refused(reason),
    }
}

async fn try_certify(
    context: &TaskContext,
    authority: &Authority,
    from: NodeId,
    signing_request: SigningRequest,
) -> Result<Certified, String> {
    let request = CertificateRequest::from_der(&signing_request.request).map_err(|error| error.to_string())?;
    let mut control = context.control.clone();
    let principal = match signing_request.subject {
        CertificateSubject::Requester if control.borrow().directory.get(from).is_some() => Principal::Node(from),
        CertificateSubject::Requester => return Err(format!("{from} is not a member of the cluster")),
        CertificateSubject::Client { name } if control.borrow().access_state.role_of(&name).is_some() => {
            Principal::Client { name }
        }
        CertificateSubject::Client { name } => return Err(format!("there is no client {name}")),
        CertificateSubject::ByToken { token } => {
            let id = TokenId(token);
            let key = request.key_hash();
            let used = |control: &Control| control.access_state.token(id)?.used_by.get(&key).cloned();
            let seen = control.wait_for(|control| used(control).is_some());
            let control = timeout(CATCH_UP_TIMEOUT, seen)
                .await
                .map_err(|_| "this node has not applied the enrolment yet".to_owned())?;
            let control = control.map_err(|_| Stopping.to_string())?;
            used(&control).ok_or("no node or client has joined with this key")?
        }
    };
    Certified::by(context, authority, &request, &principal).map_err(|signing_error| signing_error.why)
}

/// Renews the certificate of a client that is authenticated with its current one.
pub(crate) async fn renew_client(context: TaskContext, principal: Principal, request: Bytes, responder: Responder) {
    let response = match CertificateRequest::from_der(&request) {
        Err(error) => Response::Invalid(error.to_string()),
        Ok(request) => {
            let subject = match &principal {
                Principal::Client { name } => CertificateSubject::Client { name: name.clone() },
                Principal::Node(_) => CertificateSubject::Requester,
            };
            match sign(&context, &request, subject, &principal).await {
                Ok(Certified { certificate, authority }) => Response::Certificate { certificate, authority },
                Err(SigningError { why, is_passing: true }) => {
                    Response::NotDone(format!("no certificate was signed: {why}"))
                }
                // A retry would not help, so the client gets an error that it does not retry.
                Err(SigningError { why, is_passing: false }) => {
                    let reason = format!("no certificate was signed: {why}");
                    Response::ChangeRefused { reason, can_be_forced: false }
                }
            }
        }
    };
    responder.send(ResponseFrame { leader: None, response }.encode().into());
}

/// Renews this node's own certificate after two thirds of its lifetime, or if it is not valid yet
/// because clocks were ahead when it was signed. Returns false if this has to be tried again soon.
pub(super) async fn renew(context: &TaskContext, dir: &Path) -> bool {
    let credentials = context.net.credentials();
    let Some(now) = context.real_time.now() else { return false };
    if credentials.check_date(now).is_ok() && !credentials.renewal_due(now) {
        return true;
    }
    match try_renew(context, &credentials, dir).await {
        Ok(until) => {
            tracing::info!(?until, "renewed this node's certificate");
            true
        }
        Err(why) => {
            tracing::warn!(until = ?credentials.valid_until(), why, "this node's certificate could not be renewed yet");
            false
        }
    }
}

async fn try_renew(context: &TaskContext, credentials: &Credentials, dir: &Path) -> Result<SystemTime, String> {
    let request = credentials.renewal_request().map_err(|error| error.to_string())?;
    let signed = sign(context, &request, CertificateSubject::Requester, credentials.principal()).await;
    let Certified { certificate, authority } = signed.map_err(|signing_error| signing_error.why)?;
    let renewed = credentials.renewed(&certificate, &authority).map_err(|error| error.to_string())?;
    let home = dir.join(IDENTITY);
    let renewed = blocking(move || renewed.save(&home).map(|()| renewed)).await.map_err(|error| error.to_string())?;
    let until = renewed.valid_until();
    context.net.set_credentials(renewed).map_err(|error| error.to_string())?;
    Ok(until)
}
