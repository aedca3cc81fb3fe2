//! Tests of the SDK, used as the author of an engine would.

mod bench;
mod conversions;
mod modules;
mod readme;
mod rows;
mod timers;
