//! Builds the embedded engines as components, with the same cargo that builds the program, and
//! lists the sources that the program carries for authors of engines.
//!
//! The inner cargo has its own target directory beside the profile directories of the outer one. So
//! neither waits for the lock of the other.
//!
//! Only release builds use link-time optimization. It makes an engine about 2 % faster, but the
//! engines of the tests could not share its libraries.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use outboard_component::Build;

/// The packages of the engines, and their directories below `engines`.
const ENGINES: [(&str, &str); 4] =
    [("redis-engine", "redis"), ("kv", "kv"), ("kv-basic", "kv-basic"), ("redb-engine", "redb")];
/// What several engines use.
const SHARED: [&str; 3] = ["kv-commands", "lua", "redis-commands"];
/// The name of each engine, and the directory of the crate with its `engine!`.
const DEFINITIONS: [(&str, &str); 4] =
    [("redis", "redis-commands"), ("kv", "kv-commands"), ("kv-basic", "kv-basic"), ("redb", "redb")];
/// The crates that an author's engine can depend on, and those of `redis-stack`.
const CARRIED_CRATES: &[&str] = &[
    "sdk",
    "sdk/access",
    "sdk/macros",
    "sdk/tables",
    "engines/kv-commands",
    "engines/lua",
    "engines/modules/bloom",
    "engines/modules/json",
    "engines/modules/search",
    "engines/modules/timeseries",
    "engines/redis-commands",
    "engines/redis-rdb",
    "engines/redis-stack",
];
/// The other files and directories that the program carries.
const CARRIED: [&str; 13] = [
    "Cargo.toml",
    "Cargo.lock",
    "engines/examples/job-queue/src",
    "engines/examples/ledger/src",
    "engines/examples/ledger-2/src",
    "engines/examples/orders/src",
    "engines/examples/rate-limiter/src",
    "sdk/LICENSE",
    "sdk/README.md",
    "sdk/engine.wit",
    "sdk/js",
    "sdk/python",
    "sdk/templates",
];

fn main() -> Result<()> {
    // Read this at run time: if a checkout is moved, cargo keeps using its compiled build scripts.
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").context("cargo sets CARGO_MANIFEST_DIR")?);
    let workspace = package.join("../..").canonicalize().context("failed to find the workspace")?;
    let out_dir = PathBuf::from(std::env::var_os("OUT_DIR").context("cargo sets OUT_DIR")?);
    rerun_when_sources_change();
    let sources = list_sources(&workspace, &out_dir)?;
    list_versions(&workspace, &out_dir)?;

    let is_release = std::env::var("PROFILE").context("cargo sets PROFILE")? == "release";
    let engines_dir = if is_release { "engines-lto" } else { "engines" };
    let mut id = DefaultHasher::new();
    (sources, is_release).hash(&mut id);
    println!("cargo::rustc-env=BUILD_ID={:016x}", id.finish());
    println!("cargo::rustc-env=ENGINES_DIR={engines_dir}");
    std::fs::write(out_dir.join("is_optimized.rs"), is_release.to_string())?;

    let build = Build {
        manifest: workspace.join("Cargo.toml"),
        packages: ENGINES.map(|(package, _)| package.to_owned()).to_vec(),
        target_dir: target_dir(&out_dir)?.join(engines_dir),
        locked: true,
    };
    let built = if is_release { build.run_optimized()? } else { build.run()? };
    ensure!(built.len() == ENGINES.len(), "cargo built {} modules for {} engines", built.len(), ENGINES.len());
    for engine in built {
        std::fs::write(out_dir.join(format!("{}.wasm", engine.name)), &engine.component)?;
    }
    Ok(())
}

/// Writes the expression for `SOURCES`, and returns it.
fn list_sources(workspace: &Path, out_dir: &Path) -> Result<String> {
    let crates = CARRIED_CRATES.iter().flat_map(|folder| [format!("{folder}/Cargo.toml"), format!("{folder}/src")]);
    let mut pending: Vec<String> = crates.chain(CARRIED.map(str::to_owned)).collect();
    pending.iter().for_each(|path| println!("cargo::rerun-if-changed=../../{path}"));
    let mut entries = Vec::new();
    while let Some(path) = pending.pop() {
        let file = workspace.join(&path);
        if file.is_file() {
            let text = std::fs::read_to_string(&file).with_context(|| format!("failed to read {path}"))?;
            entries.push(format!("({path:?}, {text:?}),\n"));
            continue;
        }
        for entry in std::fs::read_dir(&file).with_context(|| format!("failed to list {path}"))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            // Editors and linters leave such files.
            if !name.starts_with('.') && !["__pycache__", "node_modules"].contains(&name.as_str()) {
                pending.push(format!("{path}/{name}"));
            }
        }
    }
    entries.sort();
    let expression = format!("&[\n{}]", entries.concat());
    std::fs::write(out_dir.join("sources.rs"), &expression)?;
    Ok(expression)
}

/// Writes the expression for `VERSIONS`.
fn list_versions(workspace: &Path, out_dir: &Path) -> Result<()> {
    let mut versions = Vec::new();
    for (name, folder) in DEFINITIONS {
        let source = std::fs::read_to_string(workspace.join("engines").join(folder).join("src/lib.rs"))?;
        let version = source.lines().find_map(|line| line.trim().strip_prefix("version: \"")?.split('"').next());
        versions.push((name, version.with_context(|| format!("{folder} has no line with its version"))?.to_owned()));
    }
    Ok(std::fs::write(out_dir.join("versions.rs"), format!("{versions:?}"))?)
}

/// Returns the target directory. `OUT_DIR` is `<target>/<profile>/build/<package>/<hash>/out`.
fn target_dir(out_dir: &Path) -> Result<&Path> {
    out_dir.ancestors().nth(5).context("OUT_DIR is five directories below the target directory")
}

/// The paths are relative, so that a copy of a checkout with its target directory watches its own
/// files.
fn rerun_when_sources_change() {
    // `list_sources` adds the SDK and the lock file.
    for source in ["rust-toolchain.toml", "wit"] {
        println!("cargo::rerun-if-changed=../../{source}");
    }
    for engine in ENGINES.iter().map(|(_, folder)| folder).chain(&SHARED) {
        for source in ["Cargo.toml", "src"] {
            println!("cargo::rerun-if-changed=../{engine}/{source}");
        }
    }
    println!("cargo::rerun-if-changed=build.rs");
}
