//! Builds the test engines as components. The inner cargo shares its target directory with that of
//! `engines/embedded` in a debug build, so the libraries are compiled once.

use anyhow::{Context, Result, ensure};
use outboard_component::Build;
use std::path::PathBuf;

/// The packages of the engines, which are also their directories.
const ENGINES: [&str; 14] = [
    "any-tables",
    "module-lists",
    "module-versions",
    "shop-versions",
    "chaos",
    "chaos-2",
    "chaos-cache",
    "chores",
    "chores-kv",
    "notary",
    "notary-redis",
    "relay",
    "stock",
    "stock-kv",
];
/// What they depend on, from the top of the workspace.
const SHARED: [&str; 14] = [
    "Cargo.toml",
    "Cargo.lock",
    "rust-toolchain.toml",
    "sdk/Cargo.toml",
    "sdk/engine.wit",
    "sdk/access",
    "sdk/macros",
    "sdk/src",
    "sdk/tables",
    "sdk/tests/modules/engines.rs",
    "engines/kv-commands",
    "engines/lua",
    "engines/redis-commands",
    "engines/redis-rdb",
];

fn main() -> Result<()> {
    // Relative paths, so that a copy of a checkout with its target directory watches its own files.
    ENGINES.iter().for_each(|engine| println!("cargo::rerun-if-changed={engine}"));
    SHARED.iter().for_each(|source| println!("cargo::rerun-if-changed=../../{source}"));

    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").context("cargo sets CARGO_MANIFEST_DIR")?);
    let out_dir = PathBuf::from(std::env::var_os("OUT_DIR").context("cargo sets OUT_DIR")?);
    let target = out_dir.ancestors().nth(5).context("OUT_DIR is five directories below the target directory")?;
    println!("cargo::rustc-env=COMPILED_DIR={}", target.join("lib/outboard").display());

    let build = Build {
        manifest: package.join("../../Cargo.toml"),
        packages: ENGINES.map(str::to_owned).to_vec(),
        target_dir: target.join("engines"),
        locked: true,
    };
    let built = build.run()?;
    ensure!(built.len() == ENGINES.len(), "cargo built {} modules for {} engines", built.len(), ENGINES.len());
    for engine in built {
        std::fs::write(out_dir.join(format!("{}.wasm", engine.name)), &engine.component)?;
    }
    Ok(())
}
