//! What was written against a release keeps working. `tests/fixtures/releases/README.md` describes
//! the fixtures.

mod interface;
mod programs;
mod protocol_1;

use std::path::{Path, PathBuf};

/// All releases, the oldest first.
const RELEASES: [&str; 2] = ["cf07655", "654df0a"];

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/releases").join(release).join(name)
}
