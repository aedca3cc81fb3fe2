//! Fuzz targets for every decoder of untrusted bytes. A target accepts any bytes. It panics if the
//! decoder panics, or if encoding the decoded value again gives a different result.
//!
//! | target | decoder | file |
//! | --- | --- | --- |
//! | `peer` | frames between nodes | [`messages`] |
//! | `client` | requests and responses, as a node and as a client reads them | [`messages`] |
//! | `protocol_1` | requests of the oldest client protocol, and the translation of responses | [`messages`] |
//! | `entry` | commands in log entries | [`messages`] |
//! | `bulk` | the first frame of a stream, and its response | [`messages`] |
//! | `join` | tokens, join requests, responses and certificate requests | [`messages`] |
//! | `redis` | commands of Redis clients, in pieces of any size | [`messages`] |
//! | `log` | recovery of a log that was modified | [`log`] |
//! | `snapshot` | the frames, manifest and chunks of a received snapshot | [`snapshot`] |
//! | `table_files` | a snapshot that arrives as sorted files | [`table_files`] |
//! | `archive` | the files of `backup follow` | [`archive`] |
//! | `component` | the admission check of an engine | [`component`] |
//! | `json` | `cjson.decode` in scripts | [`engine`] |
//! | `msgpack` | `cmsgpack.unpack` in scripts | [`engine`] |
//! | `structs` | `struct.unpack` in scripts, with any format | [`engine`] |
//! | `pattern` | Lua's patterns and formats | [`engine`] |
//! | `lua` | the source of scripts, which then run | [`engine`] |
//! | `compiler` | the compiler of Lua alone | [`compiler`] |
//! | `hyperloglog` | strings that are used as HyperLogLogs | [`engine`] |
//! | `restore` | the payloads of RESTORE | [`rdb`] |
//! | `rdb` | the RDB files that import reads | [`rdb`] |
//! | `indexes` | the definitions of search indexes that import reads | [`rdb`] |
//!
//! The modules for JSON and search have their own targets, which `libfuzzer/main.rs` lists.
//!
//! `cargo test -p outboard-fuzz` runs every target briefly on `corpus/` and on random modifications
//! of it. For longer runs with libFuzzer, install a C++ compiler and a nightly Rust compiler
//! (`rustup toolchain install nightly --target wasm32-unknown-unknown`). libFuzzer writes new
//! inputs to the first directory:
//!
//! ```text
//! cd tests/fuzz/libfuzzer
//! mkdir -p /tmp/peer
//! FUZZ_TARGET=peer cargo +nightly run --release --features libfuzzer --bin libfuzzer -- \
//!     /tmp/peer ../corpus/peer -max_total_time=60
//! ```
//!
//! Add an input that finds a bug to `corpus/`, and name the file after the bug. `cargo run --bin
//! outboard-fuzz` generates the sample inputs there.

pub mod archive;
pub mod compiler;
pub mod component;
pub mod engine;
pub mod log;
pub mod messages;
pub mod rdb;
pub mod samples;
pub mod short_run;
pub mod snapshot;
pub mod table_files;

/// A fuzz target.
pub struct Target {
    /// Name of the target and of its directory in `corpus/`.
    pub name: &'static str,
    /// Decodes any bytes. Returns whether they were valid.
    pub read: fn(&[u8]) -> bool,
    /// Number of random modifications in a short run.
    pub tries: u32,
}

/// All targets.
pub const TARGETS: [Target; 22] = [
    Target { name: "peer", read: messages::peer, tries: 20_000 },
    Target { name: "client", read: messages::client, tries: 20_000 },
    Target { name: "protocol_1", read: messages::protocol_1, tries: 20_000 },
    Target { name: "entry", read: messages::entry, tries: 20_000 },
    Target { name: "bulk", read: messages::bulk, tries: 10_000 },
    Target { name: "join", read: messages::join, tries: 10_000 },
    Target { name: "redis", read: messages::redis, tries: 20_000 },
    Target { name: "log", read: log::recover, tries: 1_500 },
    Target { name: "snapshot", read: snapshot::receive, tries: 3_000 },
    Target { name: "table_files", read: table_files::receive, tries: 600 },
    Target { name: "archive", read: archive::read, tries: 10_000 },
    Target { name: "component", read: component::admit, tries: 60 },
    Target { name: "json", read: engine::json, tries: 1_500 },
    Target { name: "msgpack", read: engine::msgpack, tries: 1_500 },
    Target { name: "structs", read: engine::structs, tries: 1_500 },
    Target { name: "pattern", read: engine::pattern, tries: 1_500 },
    Target { name: "lua", read: engine::lua, tries: 2_000 },
    Target { name: "compiler", read: compiler::chunk, tries: 10_000 },
    Target { name: "hyperloglog", read: engine::hyperloglog, tries: 500 },
    Target { name: "restore", read: rdb::restore, tries: 6_000 },
    Target { name: "rdb", read: rdb::file, tries: 10_000 },
    Target { name: "indexes", read: rdb::indexes, tries: 10_000 },
];
