//! Builds the embedded engines as components, with the same cargo that builds the program.
//!
//! The inner cargo has its own target directory beside the profile directories of the outer one. So
//! neither waits for the lock of the other, and debug and release builds of the program share one
//! build of the engines.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use outboard_component::Build;

/// The packages of the engines, and their directories below `engines`.
const ENGINES: [(&str, &str); 7] = [
    ("redis-engine", "redis"),
    ("kv", "kv"),
    ("kv-basic", "kv-basic"),
    ("redb-engine", "redb"),
    ("chaos", "chaos"),
    ("chaos-2", "chaos-2"),
    ("chaos-cache", "chaos-cache"),
];
/// What several engines use.
const SHARED: [&str; 2] = ["kv-commands", "redis-commands"];

fn main() -> Result<()> {
    // Read this at run time: if a checkout is moved, cargo keeps using its compiled build scripts.
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").context("cargo sets CARGO_MANIFEST_DIR")?);
    let workspace = package.join("../..").canonicalize().context("failed to find the workspace")?;
    let out_dir = PathBuf::from(std::env::var_os("OUT_DIR").context("cargo sets OUT_DIR")?);
    rerun_when_sources_change();

    let build = Build {
        manifest: workspace.join("Cargo.toml"),
        packages: ENGINES.map(|(package, _)| package.to_owned()).to_vec(),
        target_dir: guest_target_dir(&out_dir)?,
        locked: true,
    };
    let built = build.run()?;
    ensure!(built.len() == ENGINES.len(), "cargo built {} modules for {} engines", built.len(), ENGINES.len());
    for engine in built {
        std::fs::write(out_dir.join(format!("{}.wasm", engine.name)), &engine.component)?;
    }
    Ok(())
}

/// Returns the target directory for engines. `OUT_DIR` is `<target>/<profile>/build/<package>/out`.
fn guest_target_dir(out_dir: &Path) -> Result<PathBuf> {
    let target = out_dir.ancestors().nth(4).context("OUT_DIR is four directories below the target directory")?;
    Ok(target.join("engines"))
}

/// The paths are relative, so that a copy of a checkout with its target directory watches its own
/// files.
fn rerun_when_sources_change() {
    let sources = [
        "Cargo.lock",
        "rust-toolchain.toml",
        "wit",
        "sdk/Cargo.toml",
        "sdk/src",
        "sdk/macros/Cargo.toml",
        "sdk/macros/src",
    ];
    for source in sources {
        println!("cargo::rerun-if-changed=../../{source}");
    }
    for engine in ENGINES.iter().map(|(_, folder)| folder).chain(&SHARED) {
        for source in ["Cargo.toml", "src"] {
            println!("cargo::rerun-if-changed=../{engine}/{source}");
        }
    }
    println!("cargo::rerun-if-changed=build.rs");
}
