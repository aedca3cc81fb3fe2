//! What was written against a release keeps working. `tests/fixtures/releases/README.md` describes
//! the fixtures.

mod engine_sources;
mod interface;
mod programs;
mod protocol_1;

use outboard_tests::{read_bytes, root};
use std::io::Read;
use std::path::PathBuf;

/// All releases, the oldest first.
const RELEASES: [&str; 7] = ["cf07655", "654df0a", "e7a8f6e", "7c94ccb", "7c4f287", "2fe0645b", "bc655f1f"];

/// The crates in and below these folders share one version.
const LIBRARIES: [&str; 7] = [
    "sdk",
    "host/client",
    "host/raft",
    "engines/kv-commands",
    "engines/redis-commands",
    "engines/modules/json",
    "engines/modules/search",
];

fn fixture(release: &str, name: &str) -> PathBuf {
    root().join("tests/fixtures/releases").join(release).join(name)
}

/// Returns the engine `redis` that a release has built.
pub(crate) fn built_redis(release: &str) -> Vec<u8> {
    unpacked(release, "redis.wasm.gz")
}

pub(crate) fn unpacked(release: &str, name: &str) -> Vec<u8> {
    let file = std::fs::File::open(fixture(release, name)).expect("the fixture exists");
    let mut component = Vec::new();
    flate2::read::GzDecoder::new(file).read_to_end(&mut component).expect("the fixture is intact");
    component
}

/// Returns the engine `kv-basic` that a release has built.
pub(crate) fn built_kv_basic(release: &str) -> Vec<u8> {
    read_bytes(fixture(release, "kv-basic.wasm"))
}
