//! How nodes and clients join a cluster: the node's side of a join, certificates and who signs
//! them, and the joiner's side.
//!
//! ```text
//! joiner ──proof of the token──▶ any node ──Enrol──▶ log: uses the token, assigns a number or name
//!                                any node ──Certify──▶ signing node ──certificate──▶ joiner
//!                                leader ──membership──▶ log: a learner, later a voter
//! ```
//!
//! # Which nodes sign
//!
//! Every voter has the key of the certificate authority, in `DIR/ca/`. A cluster that can commit
//! can therefore also enrol and renew, and it does not lose this ability with a single node. The
//! key determines who belongs to the cluster. It gives a voter no additional power, because a voter
//! already has all data and takes part in every decision. Learners get the key only if they are
//! about to become voters, or are standbys, which must be able to go on alone. A node without the key
//! asks one that has it, over a mutually authenticated connection. If a cluster was created with the key
//! kept offline, no node signs, and joins and renewals fail with that reason.
//!
//! A node that was demoted or removed deletes its copy, but only once another node is known to have
//! one, so the last copy is never deleted automatically. If a copy of the key may have leaked,
//! an operator replaces the authority (`outboard cluster authority`).
//!
//! A node that signs for another one relies on its own replicated state: a node gets a certificate
//! for itself, and a joiner for the key that used a token. The exception is the renewal of a
//! client's certificate, where the signing node trusts the requesting node that the client has
//! asked for it. Forwarded requests work in the same way: a member is trusted with everything that
//! its clients are allowed to do, including admins.
//!
//! | file | content |
//! | --- | --- |
//! | `joins` | decides whether a node or client can join |
//! | `newcomers` | catches up before a client that this node does not know is refused |
//! | `certificates` | signs for others, and renews this node's own certificate |
//! | `authority` | distributes and deletes copies of the authority's key |
//! | `join_info` | the information that a joiner gets about the cluster |
//! | `joiner` | the joiner's side |
//!
//! Invariants: the private key of a joiner never leaves its directory. Every step of a join can be
//! repeated with the same key. The tests are in `tests/processes/nodes/enrolment.rs`.

mod authority;
mod certificates;
mod join_info;
mod joiner;
mod joins;
mod newcomers;

pub(crate) use authority::{delete_on_removal, on_authority};
pub(crate) use certificates::{on_certify, renew_client};
pub use joiner::{EnrolError, JoinedClient, join_client, join_node};
pub(crate) use joins::{JOINS_MAX, serve_joins};
pub(crate) use newcomers::{answer_unknown_client, await_clients, is_unknown_client};

use crate::task_context::TaskContext;
use outboard_identity::first_expiry;
use outboard_wire::metrics::Moment;
use std::time::Duration;
use tokio::time::timeout;

/// How often a node checks whether its certificate is due for renewal, and whether it should have
/// the authority's key.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// The same interval while a renewal or a transfer of the key has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Why a node neither signs certificates nor asks others to.
const CHANGING_AUTHORITY: &str =
    "this node still trusts two certificate authorities; see `outboard cluster authority finish`";

/// Renews this node's certificate after two thirds of its lifetime, and ensures that this node has
/// the authority's key exactly while it is a voter.
pub(crate) async fn maintain_identity(context: TaskContext) {
    publish_expiry(&context);
    // The holder of a leaked key can still connect to this node, so it must not get the new one.
    while context.net.credentials().is_changing_authority() {
        tracing::warn!("{CHANGING_AUTHORITY}");
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let mut control = context.control.clone();
    loop {
        let renewed = certificates::renew(&context, &context.dir).await;
        publish_expiry(&context);
        let settled = authority::maintain_key(&context, &context.dir).await;
        let pause = if renewed && settled { CHECK_INTERVAL } else { RETRY_INTERVAL };
        // A change of the control state may have made this node a voter, or no longer one.
        if let Ok(Err(_)) = timeout(pause, control.changed()).await {
            return;
        }
    }
}

/// Tells the metrics when the certificates of this node and of its authority expire.
fn publish_expiry(context: &TaskContext) {
    let credentials = context.net.credentials();
    context.metrics.set_time(Moment::NodeCertificateExpiry, Some(credentials.valid_until()));
    context.metrics.set_time(Moment::AuthorityExpiry, first_expiry(credentials.ca_pem().as_bytes()));
}
