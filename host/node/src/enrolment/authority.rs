//! Distribution of the authority's key. Voters and standbys have a copy, other nodes delete
//! theirs, and the last copy is never deleted automatically.

use crate::data_dir::folder::AUTHORITY;
use crate::signer::Signer;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use outboard_identity::Authority;
use outboard_raft::NodeId;
use outboard_state::control::Control;
use outboard_wire::bulk::{BulkHeader, BulkReply, SecretPem};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for another node to sign, or to send the authority's key.
pub(super) const SIGN_TIMEOUT: Duration = Duration::from_secs(5);
/// The reason why a certificate could not be signed.
pub(super) const NO_SIGNER: &str = "no reachable node has the certificate authority's key";

/// Sends the authority's key to a voter that asks for it.
pub(crate) fn on_authority(context: &TaskContext, from: NodeId) -> BulkReply {
    let Some(authority) = context.signer.get() else { return BulkReply::NoAuthority };
    if !should_sign(&context.control.borrow(), from) {
        return BulkReply::NoVoter;
    }
    tracing::info!(to = %context.name_of(from), "sending the certificate authority's key to a voter");
    context.signer.on_other_copy();
    BulkReply::Authority { certificate: authority.certificate_pem().to_owned(), key: SecretPem(authority.key_pem()) }
}

/// Whether this node should have the key: it is a voter, about to become one, or a standby.
fn should_sign(control: &Control, node: NodeId) -> bool {
    control.voters.contains(&node)
        || control.membership.outgoing.contains(&node)
        || control.membership.joining.contains_key(&node)
        || control.directory.is_standby(node)
}

/// Gets or deletes the authority's key, depending on whether this node should have it. Returns
/// false if this has to be tried again soon.
pub(super) async fn maintain_key(context: &TaskContext, dir: &Path) -> bool {
    let (signs, is_learner) = {
        let control = context.control.borrow();
        let signs = should_sign(&control, context.id);
        (signs, !signs && control.membership.learners.contains(&context.id))
    };
    match context.signer.get() {
        None if signs => get_authority(context, dir).await,
        Some(_) if signs => has_other_copy(context).await,
        Some(_) if is_learner => delete_authority_key(context, dir).await,
        Some(_) | None => true,
    }
}

/// Finds out whether another node has a copy of the key, and remembers if so. Returns true also if
/// there is no other voter.
async fn has_other_copy(context: &TaskContext) -> bool {
    let others = context.control.borrow().voters.iter().any(|node| *node != context.id);
    if !others || context.signer.has_other_copy() {
        return true;
    }
    let found = other_voter_has_key(context).await;
    if found {
        context.signer.on_other_copy();
    }
    found
}

/// Whether another voter has the key. A node that has it either sends it, or replies that it sends
/// it to voters only.
pub(super) async fn other_voter_has_key(context: &TaskContext) -> bool {
    let voters: Vec<NodeId> =
        context.control.borrow().voters.iter().copied().filter(|node| *node != context.id).collect();
    for peer in voters {
        let asked = timeout(SIGN_TIMEOUT, context.request_peer(peer, BulkHeader::Authority)).await;
        if let Ok(Ok((BulkReply::Authority { .. } | BulkReply::NoVoter, _))) = asked {
            return true;
        }
    }
    false
}

/// Deletes this node's copy of the key because it is no longer a voter, unless it may be the last
/// copy.
async fn delete_authority_key(context: &TaskContext, dir: &Path) -> bool {
    if !other_voter_has_key(context).await {
        tracing::info!(
            "this node is no longer a voter; it keeps the certificate authority's key until a voter has a copy"
        );
        return false;
    }
    let home = dir.join(AUTHORITY);
    match blocking(move || Authority::delete(&home)).await {
        Ok(()) => {
            context.signer.on_deleted();
            tracing::info!(
                "this node is no longer a voter and has deleted its copy of the certificate authority's key"
            );
            true
        }
        Err(error) => {
            tracing::warn!(%error, "the certificate authority's key cannot be deleted");
            false
        }
    }
}

/// Deletes the key of a node that was removed from the cluster, unless it may be the last copy.
pub(crate) fn delete_on_removal(signer: &Signer, dir: &Path) {
    let home = dir.join(AUTHORITY);
    if signer.get().is_some() && !signer.has_other_copy() {
        let home = home.display();
        tracing::warn!(
            "{home} is kept because no other node is known to have the certificate authority's key; if joins fail \
             without it, stop a voter, move this directory into its data directory, and start it"
        );
    } else if let Err(error) = Authority::delete(&home) {
        tracing::warn!(%error, "the certificate authority's key cannot be deleted");
    }
}

async fn get_authority(context: &TaskContext, dir: &Path) -> bool {
    let mut away = false;
    for peer in context.peers() {
        match timeout(SIGN_TIMEOUT, context.request_peer(peer, BulkHeader::Authority)).await {
            Ok(Ok((BulkReply::Authority { certificate, key: SecretPem(key) }, _))) => {
                match save_authority(context, dir, &certificate, &key).await {
                    Ok(()) => return true,
                    Err(why) => {
                        let peer = context.name_of(peer);
                        tracing::warn!(%peer, why, "the certificate authority's key could not be saved");
                    }
                }
            }
            Ok(Ok((BulkReply::NoAuthority, _))) => {}
            // The peer is unreachable, or does not know yet that this node is a voter.
            Ok(Ok(_) | Err(_)) | Err(_) => away = true,
        }
    }
    !away
}

async fn save_authority(context: &TaskContext, dir: &Path, certificate: &str, key: &str) -> Result<(), String> {
    let authority = Authority::from_pem(certificate, key).map_err(|error| error.to_string())?;
    if authority.pin() != context.net.credentials().authority_pin() {
        return Err("the key belongs to another cluster".to_owned());
    }
    let home = dir.join(AUTHORITY);
    let authority =
        blocking(move || authority.save(&home).map(|()| authority)).await.map_err(|error| error.to_string())?;
    context.signer.set(authority);
    tracing::info!("this node can now sign certificates");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_identity::ClusterId;
    use std::sync::Arc;

    #[test]
    fn a_node_that_leaves_deletes_its_copy_of_the_authority_but_not_the_last_one() {
        let folder = tempfile::tempdir().expect("a directory");
        let home = folder.path().join(AUTHORITY);
        let authority = Arc::new(Authority::create(ClusterId::random()).expect("an authority"));
        authority.save(&home).expect("writable");
        delete_on_removal(&Signer::new(Some(authority.clone()), false), folder.path());
        assert!(Authority::is_kept_in(&home), "the last copy must be kept");
        delete_on_removal(&Signer::new(Some(authority), true), folder.path());
        assert!(!home.exists());
        // A node without a copy has nothing to delete.
        delete_on_removal(&Signer::new(None, false), folder.path());
    }
}
