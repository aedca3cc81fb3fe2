//! Compact JSON text, which is the only form of a document. A tree of values would need 20 to 50
//! times as much memory, and would have to be built for every command.
//!
//! Compact text has no white space and no duplicate names, and each string and number has exactly
//! one spelling. So two names are equal if their bytes are.
//!
//! - `compact` checks any text and makes it compact, and `names` removes its duplicate members.
//! - `scan` finds values in compact text.
//! - `number` and `string` read and write single values.
//! - `pretty` adds white space, and `merge` applies a patch.
//!
//! Invariant: only `compact` rejects malformed text. The other functions give a meaningless result
//! for it, but they end and do not panic, because RESTORE can store any bytes.

mod compact;
mod merge;
mod names;
mod number;
mod pretty;
mod scan;
pub(crate) mod string;

pub use compact::Document;
pub(crate) use compact::check_levels;
pub(crate) use merge::Patch;
pub(crate) use number::Number;
pub(crate) use pretty::{Format, push};
pub(crate) use scan::{Kind, children, equal, next_child, value_at, value_end, value_start};
