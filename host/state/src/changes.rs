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
        postcard::serialize_with_flavor(change, Appender(&mut self.encoded)).expect("a change can be encoded");
    }
}

/// Appends to a buffer. Most numbers and lengths have one byte, for which a copy would be slow.
struct Appender<'a>(&'a mut Vec<u8>);

impl postcard::ser_flavors::Flavor for Appender<'_> {
    type Output = ();

    #[inline(always)]
    fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
        match data {
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(data),
        }
        Ok(())
    }

    #[inline(always)]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}
