//! The images that pods can name. Like the real image, they have the engines already compiled.

use super::site::Site;
use crate::OUTBOARD;
use crate::deploying::container::{Mount, PROGRAM};
use crate::deploying::write;
use std::os::unix::fs::PermissionsExt;

/// Two names of the program under test.
pub(in super::super) const FIRST: &str = "registry.example/outboard:1";
pub(in super::super) const SECOND: &str = "registry.example/outboard:2";
/// Its nodes fail when they start. All other commands work.
pub(in super::super) const CRASHING: &str = "registry.example/outboard:crashing";
/// It cannot be pulled.
pub(in super::super) const MISSING: &str = "registry.example/outboard:missing";

pub(super) fn prepare(site: &Site) {
    outboard_test_engines::compiled_file(outboard_embedded::REDIS);
    let script = "#!/bin/sh
        [ \"$1\" != start ] || { echo 'this image is broken' >&2; exit 101; }
        exec /opt/bin/intact \"$@\"";
    let crashing = site.network.path("crashing");
    write(&crashing, script);
    std::fs::set_permissions(crashing, PermissionsExt::from_mode(0o755)).expect("the file exists");
}

/// Returns the files of an image, or `None` if the registry does not have it.
pub(super) fn pull(site: &Site, image: &str) -> Option<Vec<Mount>> {
    let mut files = vec![Mount::read_only(outboard_test_engines::CACHE, "/opt/lib/outboard")];
    match image {
        FIRST | SECOND => files.push(Mount::read_only(OUTBOARD, PROGRAM)),
        CRASHING => {
            files.push(Mount::read_only(site.network.path("crashing"), PROGRAM));
            files.push(Mount::read_only(OUTBOARD, "/opt/bin/intact"));
        }
        _ => return None,
    }
    Some(files)
}
