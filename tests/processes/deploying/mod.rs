//! Nodes on machines of their own: names, a real network, volumes, and the files in
//! `host/cli/packaging`. `network.rs` and `container.rs` build these from namespaces, which needs
//! root. No container engine takes part.

mod compose;
mod container;
mod exposure;
mod failover;
mod installing;
mod kubernetes;
mod limits;
mod names;
mod network;
mod systemd;
mod temporary;

use outboard_tests::{read, utf8, write_file};
use std::path::{Path, PathBuf};

/// Returns the path of a file in `host/cli/packaging`.
fn packaging(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging").join(name)
}

fn write(path: impl AsRef<Path>, text: &str) {
    write_file(path, text);
}

/// Returns a setting of the systemd unit.
fn unit_setting(name: &str) -> String {
    let unit = read(packaging("outboard.service"));
    let value = unit.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    value.unwrap_or_else(|| panic!("the unit does not set {name}")).to_owned()
}
