//! Typed tables and the derives, used as the author of an engine would.

#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod changed_types;
mod described;
mod encodings;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod indexes;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod words;
