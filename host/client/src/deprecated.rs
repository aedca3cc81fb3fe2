//! The names of release cf07655, for programs that were written against it.

use crate::client::Client;
use crate::error::ClientError;
use crate::transaction::{Transaction, Watch};

// The variants of an enum cannot be imported through a type alias.
#[deprecated(note = "use `Ttl`")]
pub use crate::kv::Ttl as Lifetime;

impl ClientError {
    /// The same as [`ClientError::WatchFailed`], also in patterns.
    #[deprecated(note = "use `ClientError::WatchFailed`")]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const WatchBroken: ClientError = ClientError::WatchFailed;
}

impl Client {
    /// The same as [`Client::avoid_node`].
    #[deprecated(note = "use `avoid_node`")]
    pub fn leave(&self, address: &str) {
        self.avoid_node(address);
    }
}

impl Transaction<'_> {
    /// The same as [`Transaction::if_unchanged`].
    #[deprecated(note = "use `if_unchanged`")]
    pub fn only_if(self, watch: Watch) -> Self {
        self.if_unchanged(watch)
    }
}
