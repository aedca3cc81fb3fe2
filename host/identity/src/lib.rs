//! Identities in a cluster: its certificate authority, the credentials of nodes and clients, and
//! the tokens with which they join.
//!
//! ```text
//!   Authority ──signs──▶ Credentials of a node or client (Principal)
//!       └─ pin ──▶ Token ──joins──▶ certificate signing request ──▶ Credentials
//! ```
//!
//! - Every cluster has its own [`Authority`]. A certificate names the cluster and the node or
//!   client ([`Principal`]). Network addresses do not identify anyone.
//! - A [`Token`] is one line of text that allows its holder to join. The cluster stores only its
//!   [`TokenRecord`], which does not allow anyone to join. [`Token::reveal`] shows the text to the
//!   operator once.
//! - To join, a new node or client creates its key with [`IdentityKey::load_or_create`] and sends a
//!   certificate signing request together with a proof that it knows the token's secret ([`join`]).
//!   It verifies the node that answers with [`NodeVerifier`].
//! - Machines that have no certificate yet can recognize each other by a [`SharedSecret`].
//! - A certificate is renewed after two thirds of its lifetime ([`Credentials::renewal_due`]), with
//!   the same key.
//!
//! A client's role is part of the replicated state, not of its certificate. Roles and the entries
//! that change them are in `outboard_wire::access`.
//!
//! The checks are pure functions: the node decides, at the log time that all nodes share. This
//! crate opens no connection, and writes no files except credentials and the authority. No secret
//! appears in `Debug` output or in errors.

mod authority;
mod base32;
mod credentials;
pub mod crypto;
mod csr;
mod files;
pub mod join;
mod node_verifier;
mod principal;
mod proof;
mod server_certificate;
mod shared_secret;
mod token;
mod token_record;

pub use authority::{AUTHORITY_LIFETIME, Authority, CERTIFICATE_LIFETIME, CLOCK_SKEW_MAX, Validity};
pub use credentials::Credentials;
pub use csr::{CertificateRequest, IdentityKey, InvalidCsr, REQUEST_BYTES_MAX};
pub use files::CredentialsError;
pub use node_verifier::{NodeCheck, NodeVerifier};
pub use principal::{
    CLIENT_NAME_BYTES_MAX, CertificateIdentity, ClusterId, IdentityError, JOIN_SERVER_NAME, KeyHash, Principal, Serial,
    cluster_server_name, date, first_expiry, node_server_name, parse_node_server_name,
};
pub use proof::TokenPublicKey;
pub use server_certificate::ServerCertificate;
pub use shared_secret::{SHARED_SECRET_CHARACTERS_MIN, SharedSecret, Side};
pub use token::{AuthorityPin, Token, TokenError, TokenId};
pub use token_record::{TokenRecord, TokenUse};
