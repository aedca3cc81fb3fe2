//! Decides about joins, on any node that a joiner contacts: checks the proof of the token, uses the
//! token through the log, and signs a certificate. Every step can be repeated with the same key.

use super::CHANGING_AUTHORITY;
use super::authority::{NO_SIGNER, other_voter_has_key};
use super::certificates::{CATCH_UP_TIMEOUT, Certified, sign};
use super::join_info::JoinInfo;
use crate::task_context::TaskContext;
use outboard_identity::Principal;
use outboard_identity::join::{JoinAnswer, JoinRejection};
use outboard_net::JoinRequest;
use outboard_state::control::{InitialMembers, principal_of};
use outboard_wire::access::{AccessCommand, EnrolRejection, Enrolled, Enrolment};
use outboard_wire::audit::{Action, Actor, ActorKind, Outcome};
use outboard_wire::bulk::CertificateSubject;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Maximum number of joins that wait for a decision.
pub(crate) const JOINS_MAX: usize = 16;
/// How long an enrolment can take to be committed. This is less than the timeout of the joiner.
const ENROL_TIMEOUT: Duration = Duration::from_secs(20);

/// Handles joins until the network is shut down.
pub(crate) async fn serve_joins(
    context: TaskContext,
    initial_members: InitialMembers,
    mut joins: mpsc::Receiver<JoinRequest>,
) {
    let initial_members = Arc::new(initial_members);
    while let Some(join) = joins.recv().await {
        let context = context.clone();
        let initial_members = initial_members.clone();
        tokio::spawn(async move {
            let address = join.address();
            match admit(&context, &initial_members, &join).await {
                Ok((answer, principal)) => {
                    tracing::info!(%address, %principal, "accepted a join request");
                    join.answer(answer);
                }
                Err(why) => {
                    tracing::warn!(%address, token = %join.token(), %why, "rejected a join request");
                    note_refusal(&context, &join, &why);
                    join.refuse(why);
                }
            }
        });
    }
}

/// Records a refused join. It names only a token that exists, because the joiner chooses the number.
fn note_refusal(context: &TaskContext, join: &JoinRequest, why: &JoinRejection) {
    if !matches!(why, JoinRejection::Unavailable { .. }) {
        let token = context.control.borrow().access_state.token(join.token()).map(|_| join.token().to_string());
        let attempt = Action::login().with(["token"]).with(token);
        context.notes.add(attempt.by(Actor::UNKNOWN.at(join.address()), Outcome::Denied));
    }
}

async fn admit(
    context: &TaskContext,
    initial_members: &InitialMembers,
    join: &JoinRequest,
) -> Result<(JoinAnswer, Principal), JoinRejection> {
    if context.net.credentials().is_changing_authority() {
        return Err(unavailable(CHANGING_AUTHORITY));
    }
    let is_here = context.control.borrow().access_state.token(join.token()).is_some();
    // This node may not have applied the token yet, even if it is the leader.
    if !is_here {
        let unconfirmed = |why| unavailable(format!("this node cannot tell whether the token exists: {why}"));
        context.await_read_index(CATCH_UP_TIMEOUT).await.map_err(unconfirmed)?;
    }
    let control = context.control.borrow().clone();
    // This only checks the proof. Expiry and uses are checked when the entry is applied.
    join.check_token(control.access_state.token(join.token()), 0)?;
    join.check_reach(control.directory.iter().map(|(_, listed)| listed.address.as_str()))?;
    // Check this first, so that nobody is enrolled without getting a certificate.
    if context.signer.get().is_none() && !other_voter_has_key(context).await {
        return Err(unavailable(NO_SIGNER));
    }
    let enrolled = enrol(context, join).await?;
    let holder = CertificateSubject::ByToken { token: join.token().0 };
    let principal = principal_of(&enrolled);
    let signed = sign(context, join.certificate_request(), holder, &principal).await;
    let Certified { certificate, authority } = signed.map_err(|unsigned| unavailable(unsigned.why))?;
    let control = context.control.borrow().clone();
    let members = JoinInfo::of(&enrolled, initial_members, context.incarnation, &control).encode();
    let answer = JoinAnswer::Admitted { certificate_pem: certificate, ca_pem: authority, members };
    Ok((answer, principal))
}

/// Enrols the joiner through the log.
async fn enrol(context: &TaskContext, join: &JoinRequest) -> Result<Enrolled, JoinRejection> {
    // A client has no address.
    if !join.advertised().is_empty() {
        outboard_identity::join::check_address(join.advertised()).map_err(|what| JoinRejection::Invalid { what })?;
    }
    let enrolment = Enrolment {
        token: join.token().0,
        key: join.key_hash().0,
        name: join.name().to_owned(),
        address: join.advertised().to_owned(),
    };
    let body = RequestBody::Update(UpdateRequest::Access(AccessCommand::Enrol(enrolment)));
    let actor = Actor::new(ActorKind::Token, join.token().to_string()).at(join.address());
    let response = context.request_as(Some(actor), body, ENROL_TIMEOUT).await.map_err(unavailable)?;
    if let Response::Enrolled(enrolled) = response {
        return Ok(enrolled);
    }
    if let Response::NotDone(why) | Response::Unknown(why) = response {
        return Err(unavailable(why));
    }
    let Response::EnrolRefused(why) = response else {
        return Err(unavailable("the cluster could not commit the enrolment"));
    };
    Err(match why {
        EnrolRejection::UnknownToken => JoinRejection::UnknownToken,
        EnrolRejection::Expired => JoinRejection::Expired,
        EnrolRejection::UsedUp => JoinRejection::UsedUp,
        EnrolRejection::Removed => JoinRejection::Removed,
        EnrolRejection::Name(what) => JoinRejection::Name { what },
        EnrolRejection::Full(what) => JoinRejection::Incompatible { what },
    })
}

/// A temporary refusal: the joiner can try again.
fn unavailable(what: impl fmt::Display) -> JoinRejection {
    JoinRejection::Unavailable { what: what.to_string() }
}
