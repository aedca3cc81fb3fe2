//! The Redis commands for keys, strings, counters and expiry, which `engines/kv-commands` defines.

outboard_sdk::engine! {
    name: "kv",
    version: "0.1.0",
    layout: "kv/1",
    // The first release of `kv-basic` named its layout after itself, although it is the same.
    reads: ["kv-basic/1"],
    reports_keys: true,
    commands: kv_commands::COMMANDS,
}
