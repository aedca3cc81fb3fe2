//! An engine whose commands ask for their callers. It has the layout of `kv`, and leaves its keys
//! alone.

mod commands;

use commands::*;

outboard_sdk::engine! {
    name: "notary",
    version: "0.1.0",
    layout: "kv/1",
    commands: [who, sign, signer, cosign, spare, spare_now, due, housekeeping],
}
