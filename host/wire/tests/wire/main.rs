//! Compares what this crate encodes with the bytes of earlier releases.

mod formats;
mod protocol_1;
