//! What the commands of a batch have changed, for clients that follow the changes.

use outboard_wire::changes::Change;
use serde::Serialize;

/// Changes in their encoded form, one after the other.
#[derive(Default)]
pub struct EncodedChanges {
    /// Each change in the encoding of postcard.
    pub encoded: Vec<u8>,
    /// The memory that they occupy when they are decoded, in bytes.
    pub bytes: usize,
}

impl EncodedChanges {
    /// Appends a change.
    pub fn push<B: AsRef<[u8]> + Serialize>(&mut self, change: &Change<B>) {
        self.bytes += change.bytes();
        self.encoded = postcard::to_extend(change, std::mem::take(&mut self.encoded)).expect("a change can be encoded");
    }
}
