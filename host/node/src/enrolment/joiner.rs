//! The joiner's side: turns an empty directory into the data directory of a node, or gives a
//! program the credentials of a client. After an interruption, a join continues with the same key.

use super::join_info::JoinInfo;
use crate::data_dir::create::write_node_folder;
use crate::data_dir::folder::{FormError, IDENTITY};
use outboard_identity::join::JoinRejection;
use outboard_identity::{Credentials, IdentityKey, Token};
use outboard_net::{JoinError, JoinParams};
use outboard_state::control::Member;
use outboard_wire::access::TokenPurpose;
use std::net::SocketAddr;
use std::path::Path;

/// The reason why a join failed.
#[derive(Debug, thiserror::Error)]
pub enum EnrolError {
    /// The cluster was unreachable, or has refused the join.
    #[error("{0}")]
    Join(#[from] JoinError),
    /// The directory can't be used.
    #[error("{0}")]
    Folder(#[from] FormError),
    /// The token is for another kind of joiner. Nothing was sent.
    #[error("this token is for a {enrols} and cannot be used by {who}")]
    Kind {
        /// The kind of joiner that the token is for.
        enrols: TokenPurpose,
        /// The kind of joiner that tried to use it.
        who: &'static str,
    },
    /// The response lacks information that a joiner needs.
    #[error("the node's response cannot be decoded: use the same version of outboard on both sides")]
    InvalidJoinInfo,
}

impl EnrolError {
    /// Whether the same request may succeed if it is repeated.
    pub fn is_passing(&self) -> bool {
        match self {
            EnrolError::Join(JoinError::Refused(why)) => {
                matches!(why, JoinRejection::Unavailable { .. } | JoinRejection::NotLeader { .. })
            }
            EnrolError::Join(error) => matches!(error, JoinError::Busy { .. } | JoinError::Lost { .. }),
            EnrolError::Folder(_) | EnrolError::Kind { .. } | EnrolError::InvalidJoinInfo => false,
        }
    }
}

/// Joins a cluster as a node; `dir` becomes its data directory. After an interruption, call this
/// again with the same directory: it continues with the same key.
pub async fn join_node(
    seed: SocketAddr,
    token: &Token,
    dir: &Path,
    name: &str,
    advertised: &str,
) -> Result<(), EnrolError> {
    if !token.purpose().is_node() {
        return Err(EnrolError::Kind { enrols: token.purpose(), who: "a node" });
    }
    let home = dir.join(IDENTITY);
    let key = IdentityKey::load_or_create(&home).map_err(FormError::from)?;
    let params = JoinParams {
        key: &key,
        cluster: None,
        name: name.to_owned(),
        advertised: advertised.to_owned(),
        details: Vec::new(),
    };
    let admitted = outboard_net::join(seed, token, params).await?;
    let info = JoinInfo::decode(&admitted.members).ok_or(EnrolError::InvalidJoinInfo)?;
    admitted.credentials.save(&home).map_err(FormError::from)?;
    let own = Member { name: info.name.clone(), address: advertised.to_owned() };
    write_node_folder(dir, &admitted.credentials, own, &info.initial_members(), &info.members(), info.incarnation)?;
    Ok(())
}

/// A client that has joined a cluster.
#[derive(Debug)]
pub struct JoinedClient {
    /// The client's certificate and key.
    pub credentials: Credentials,
    /// Addresses of the nodes, as `host:port`.
    pub endpoints: Vec<String>,
}

/// Joins a cluster as a client. Its key is kept in `key_dir`, which the caller deletes after it has
/// saved the credentials.
pub async fn join_client(
    seed: SocketAddr,
    token: &Token,
    key_dir: &Path,
    name: &str,
) -> Result<JoinedClient, EnrolError> {
    if token.purpose().is_node() {
        return Err(EnrolError::Kind { enrols: token.purpose(), who: "a client" });
    }
    let key = IdentityKey::load_or_create(key_dir).map_err(FormError::from)?;
    let advertised = String::new();
    let details = Vec::new();
    let params = JoinParams { key: &key, cluster: None, name: name.to_owned(), advertised, details };
    let admitted = outboard_net::join(seed, token, params).await?;
    let info = JoinInfo::decode(&admitted.members).ok_or(EnrolError::InvalidJoinInfo)?;
    let endpoints = info.members().into_values().map(|member| member.address).collect();
    Ok(JoinedClient { credentials: admitted.credentials, endpoints })
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_identity::{Authority, ClusterId};
    use outboard_wire::access::{NodeRole, Role};

    #[tokio::test]
    async fn a_token_for_another_purpose_is_rejected_before_a_request_is_sent_or_a_key_is_created() {
        let authority = Authority::create(ClusterId::random()).expect("an authority");
        let token = |kind| Token::generate(kind, authority.pin());
        let folder = tempfile::tempdir().expect("a directory");
        let nobody = SocketAddr::from(([127, 0, 0, 1], 1));
        let dir = folder.path().join("new");
        let client = token(TokenPurpose::Client(Role::Admin));
        let refused = join_node(nobody, &client, &dir, "", "h:1").await.expect_err("a client's token");
        assert_eq!(refused.to_string(), "this token is for a client (admin) and cannot be used by a node");
        let refused = join_client(nobody, &token(TokenPurpose::Node(NodeRole::Learner)), &dir, "")
            .await
            .expect_err("a node's token");
        assert_eq!(refused.to_string(), "this token is for a learner and cannot be used by a client");
        assert!(!dir.exists() && !refused.is_passing());
    }
}
