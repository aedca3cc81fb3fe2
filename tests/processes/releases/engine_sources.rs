//! An embedded engine whose source differs from that of the last release has a higher version, so
//! that `status` tells clusters about it. The same holds for the libraries, which share one version.

use super::{LIBRARIES, RELEASES, fixture};
use outboard_sandbox::Digest;
use outboard_tests::{files_below, root, write_file};
use outboard_wire::engine_version::is_older;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The folder of each engine's `engine!`. The crate of its component has the engine's name.
const ENGINES: [(&str, &str); 4] =
    [("redis", "redis-commands"), ("kv", "kv-commands"), ("kv-basic", "kv-basic"), ("redb", "redb")];

fn read(file: &Path) -> String {
    outboard_tests::read(file).replace("\r\n", "\n")
}

fn parsed(file: &Path) -> Table {
    read(file).parse().expect("cargo has read this file")
}

/// Hashes `src` of the crates in these folders and of those that they use, and the versions of
/// other crates.
fn source_hash(root: &Path, folders: &[&str]) -> String {
    let (workspace, lock) = (parsed(&root.join("Cargo.toml")), parsed(&root.join("Cargo.lock")));
    let (mut parts, mut crates) = (BTreeSet::new(), Vec::from_iter(folders.iter().map(PathBuf::from)));
    let mut others = Vec::new();
    while let Some(folder) = crates.pop() {
        let manifest = parsed(&root.join(&folder).join("Cargo.toml"));
        for (used, own) in manifest.get("dependencies").and_then(Value::as_table).into_iter().flatten() {
            let entry =
                if own.get("workspace").is_some() { &workspace["workspace"]["dependencies"][used] } else { own };
            match entry.get("path").and_then(Value::as_str) {
                Some(path) => crates.push(path.into()),
                None => others.push(used.clone()),
            }
        }
        for file in files_below(&root.join(folder).join("src")) {
            if file.extension().is_some_and(|extension| extension == "rs" || extension == "lua") {
                let name = file.strip_prefix(root).expect("it was found there").display();
                parts.insert(format!("{name} {}", Digest::of(read(&file).as_bytes())));
            }
        }
    }
    // The lock file names a crate with its version if it has several.
    while let Some(used) = others.pop() {
        for package in lock["package"].as_array().expect("a list") {
            let title = ["name", "version"].map(|field| package[field].as_str().expect("a text")).join(" ");
            if format!("{title} ").starts_with(&format!("{used} ")) && parts.insert(title) {
                let more = package.get("dependencies").and_then(Value::as_array).into_iter().flatten();
                others.extend(more.filter_map(Value::as_str).map(str::to_owned));
            }
        }
    }
    Digest::of(Vec::from_iter(parts).join("\n").as_bytes()).to_string()
}

#[test]
fn an_engine_that_has_changed_since_the_last_release_has_a_higher_version() {
    let released = read(&fixture(RELEASES[RELEASES.len() - 1], "engines.txt"));
    assert_eq!(ENGINES.map(|(name, _)| name), outboard_embedded::VERSIONS.map(|(name, _)| name));
    assert!(!released.is_empty());
    for line in released.lines() {
        let [name, old, hash] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let version = outboard_embedded::version(name).expect("an engine stays");
        let is_unchanged = version == old && source_hash(&root(), &[&format!("engines/{name}")]) == hash;
        assert!(
            is_unchanged || is_older(old, version),
            "{name} has changed since its release: raise its version {old}"
        );
    }
}

/// Returns a line with the version of the libraries, and the hash of their sources.
fn libraries(root: &Path) -> String {
    let version = &parsed(&root.join("Cargo.toml"))["workspace"]["package"]["version"];
    let hash = source_hash(root, &[&LIBRARIES[..], &["sdk/component"]].concat());
    format!("{} {hash}\n", version.as_str().expect("a text"))
}

#[test]
fn libraries_that_have_changed_since_the_last_release_have_a_higher_and_compatible_version() {
    let (released, present) = (read(&fixture(RELEASES[RELEASES.len() - 1], "libraries.txt")), libraries(&root()));
    let [old, new] = [&released, &present].map(|line| line.split_once(' ').expect("two words").0);
    assert!(present == released || is_older(old, new), "a library has changed: raise every {old} in Cargo.toml");
    let required = semver::VersionReq::parse(old).expect("a version");
    assert!(required.matches(&new.parse().expect("a version")), "a project that requires {old} cannot use {new}");
}

#[test]
fn the_program_knows_the_versions_in_the_manifests_of_its_engines() {
    for (name, version) in outboard_embedded::VERSIONS {
        let component = outboard_test_engines::sandbox().admit(outboard_embedded::by_name(name).expect("embedded"));
        assert_eq!(component.expect("an engine").manifest().version, version);
    }
}

#[test]
#[ignore = "writes a fixture: see tests/fixtures/releases/README.md"]
fn record_manually() {
    let variable = |name: &str| std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"));
    let root = PathBuf::from(variable("CHECKOUT"));
    let lines = ENGINES.map(|(name, folder)| {
        let source = read(&root.join("engines").join(folder).join("src/lib.rs"));
        let version = source.lines().find_map(|line| line.trim().strip_prefix("version: \"")?.split('"').next());
        let hash = source_hash(&root, &[&format!("engines/{name}")]);
        format!("{name} {} {hash}\n", version.expect("an engine has a version"))
    });
    write_file(fixture(&variable("RELEASE"), "engines.txt"), lines.concat());
    write_file(fixture(&variable("RELEASE"), "libraries.txt"), libraries(&root));
}
