//! RESP, the protocol in which Redis encodes values. Engines encode their replies in RESP3, and
//! Redis clients receive them in RESP2 or RESP3.
//!
//! | module | content | used by |
//! | --- | --- | --- |
//! | `token` | splits encoded values into tokens; all other modules build on it | |
//! | `check` | whether an engine's reply is one valid value | the sandbox |
//! | `reply` | a value as a tree | the client library |
//! | `writer` | encodes values in both versions | the Redis listener |
//! | `convert` | converts RESP3 into RESP2 | the Redis listener |
//!
//! Invariants: no input causes a panic, recursion is bounded, and no memory is reserved for a
//! length that exceeds the input.

mod check;
mod convert;
mod reply;
mod token;
mod writer;

pub use check::{first_value_bytes, is_one_reply, is_one_value};
pub use convert::{convert, convert_part, is_resp2};
pub use reply::{Reply, ReplyError};
pub use writer::{Protocol, Writer};

/// Maximum nesting depth of a value.
const DEPTH_MAX: usize = 32;
