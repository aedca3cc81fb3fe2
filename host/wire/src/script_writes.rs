//! How FCALL_RO stores what its function changes in the variables of its library.
//!
//! The engine `redis` rejects such a read with the error `NOTSTORED`, once it has checked that the
//! function writes no key.
//!
//! - In a transaction, the node then runs the command again as [`WRITE`], with the same limits.
//! - A client that gets the error sends [`in_log`]. That request is a write, so it must not be repeated
//!   blindly.

use crate::client::{RequestBody, TransactionRequest};
use crate::context::Context;
use crate::invocation::{OwnedInvocation, Preamble};

/// The command that does the same as FCALL_RO, and stores the changes.
pub const WRITE: &[u8] = b"FCALL";

/// Whether a command with this name can ask for a write.
pub fn may_need_write(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"FCALL_RO")
}

/// Whether the error of such a command asks for a write.
pub fn asks_for_write(error: &str) -> bool {
    error.starts_with("NOTSTORED ")
}

/// Returns the transaction that runs a read in the log. Like the [commit](crate::commit) of a read, it
/// has some room on a full disk.
pub fn in_log(read: OwnedInvocation) -> RequestBody {
    let context = Context { may_wait: false, has_waited: true, ..read.view().context() };
    let preamble = Preamble::new(context, read.view().sender().unwrap_or_default());
    RequestBody::Transaction(TransactionRequest::new(vec![OwnedInvocation { preamble, words: read.words }], None))
}
