//! The names of release cf07655 for the credentials of a client's context, and for tokens.

#[deprecated(note = "use the item of `outboard_identity`")]
pub use outboard_identity::{
    AuthorityPin, ClusterId, Credentials, CredentialsError, IdentityError, KeyHash, Principal, Serial, Token,
    TokenError, TokenId,
};
