//! `cargo test` needs only Rust, a C compiler and the basic tools of Unix. A test that needs
//! another program, a library from a registry or the rights of root has a name that begins with
//! `outside_` and the attribute `#[ignore = "needs outside programs"]`. The full tier runs it.
//!
//! Such a test fails if something is missing. `tests/tiers.rs` checks the names and attributes.

/// Fails the test unless `is_met`. `requirement` says what to install. Also fails a test that is
/// not ignored, so that a machine which has everything notices the missing mark.
#[track_caller]
pub fn require(is_met: bool, requirement: &str) {
    let runs_ignored = std::env::args_os().any(|word| word == "--ignored" || word == "--include-ignored");
    assert!(runs_ignored, "this test needs {requirement}: mark it as tests/support/src/outside.rs describes");
    assert!(is_met, "this test needs {requirement}");
}

/// Fails the test unless the program `name`, from this package of Debian, is on the PATH.
#[track_caller]
pub fn require_program(name: &str, package: &str) {
    require(is_installed(name), &format!("{name} (apt-get install {package})"));
}

/// Returns whether a program with this name is on the PATH.
pub fn is_installed(name: &str) -> bool {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&folders).any(|folder| folder.join(name).is_file())
}
