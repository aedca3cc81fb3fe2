//! Builds engines with cargo, always in the same way, even if it runs inside another cargo build.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::Value;

use crate::{TARGET, boundary, componentize};

/// The build profile of engines, which replaces that of their workspace. It prefers speed over
/// size.
///
/// Integer overflow traps. The host then discards the command, while a wrapped number would be
/// written to the tables. The names of functions stay, for the backtraces in the logs of nodes.
const PROFILE: [(&str, &str); 9] = [
    ("OPT_LEVEL", "3"),
    ("LTO", "fat"),
    ("CODEGEN_UNITS", "1"),
    ("PANIC", "abort"),
    ("STRIP", "debuginfo"),
    ("DEBUG", "false"),
    ("DEBUG_ASSERTIONS", "false"),
    ("OVERFLOW_CHECKS", "true"),
    ("INCREMENTAL", "false"),
];

/// What differs for an author's own crates in a quick build. Rustc then compiles only the changed
/// parts again, and still optimizes them together with the rest of their crate. The debug
/// information gives backtraces their source lines and their inlined functions.
const EDITED_PROFILE: [&str; 4] = ["incremental=true", "codegen-units=256", "debug=\"limited\"", "strip=\"none\""];

/// Environment variables of a surrounding build that would change the engine's code, its location
/// or its compiler.
///
/// Others are kept on purpose. `CARGO_MAKEFLAGS` lets the inner cargo share the job slots of the
/// outer one. `CARGO_HOME`, `CARGO_NET_…` and similar variables only affect where crates come from.
const LEAKING_PREFIXES: [&str; 8] = [
    "CARGO_PROFILE_",
    "CARGO_BUILD_",
    "CARGO_TARGET_",
    "CARGO_FEATURE_",
    "CARGO_CFG_",
    "CARGO_PKG_",
    "CARGO_MANIFEST_",
    "CARGO_UNSTABLE_",
];
const LEAKING_NAMES: [&str; 11] = [
    "CARGO_INCREMENTAL",
    "RUSTFLAGS",
    "CARGO_ENCODED_RUSTFLAGS",
    "RUSTC",
    "RUSTC_WRAPPER",
    "RUSTC_WORKSPACE_WRAPPER",
    "RUSTC_BOOTSTRAP",
    "RUSTDOC",
    "TARGET",
    "PROFILE",
    "OPT_LEVEL",
];

/// The flag of cargo that selects the library of a package.
const LIBRARY: &str = "--lib";

/// The feature with which `module!` exports an engine that consists of the base and the module.
const MODULE_FEATURE: &str = "outboard-engine";

/// How much work goes into the speed of an engine.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Linking {
    /// An engine that is also an `rlib`, as most are for their tests, is optimized crate by crate.
    /// The crates of the project are compiled incrementally, so a change is built in seconds.
    /// They have debug information.
    Quick,
    /// All crates are optimized together, so each change compiles the base of an extension again.
    Optimized,
}

/// Builds the engine in `package_dir` and returns its component. Cargo stores its intermediate
/// files in `target_dir`.
pub fn build(package_dir: &Path, target_dir: &Path, linking: Linking) -> Result<Vec<u8>> {
    let manifest = package_dir.join("Cargo.toml");
    ensure!(manifest.is_file(), "{} does not contain a Cargo.toml", package_dir.display());
    let build = Build { manifest, packages: Vec::new(), target_dir: target_dir.to_owned(), locked: false };
    let engines = Toolchain::find(&build.manifest)?.engines(&build.manifest)?;
    let mut components = build.run_each(&engines, Sharing::WithOtherAuthors, linking)?.into_iter();
    match (components.next(), components.next()) {
        (Some(one), None) => Ok(one.component),
        (None, _) => bail!(
            "the build of {} produced no Wasm module: its Cargo.toml needs [lib] crate-type = [\"cdylib\", \"rlib\"]",
            package_dir.display()
        ),
        (Some(_), Some(_)) => {
            bail!("{} contains several engines: give the directory of one of them", package_dir.display())
        }
    }
}

/// A cargo build of one or more engines of a workspace.
pub struct Build {
    /// The `Cargo.toml` of the package or of the workspace.
    pub manifest: PathBuf,
    /// The packages to build. If empty, builds the package of the manifest.
    pub packages: Vec<String>,
    /// Directory for cargo's intermediate files. It must not be one that a surrounding cargo has
    /// locked.
    pub target_dir: PathBuf,
    /// Whether to fail if `Cargo.lock` is not up to date, as builds of embedded engines must.
    pub locked: bool,
}

/// A component and the name of its crate.
pub struct Built {
    /// Name of the crate's library target, with underscores instead of dashes.
    pub name: String,
    /// The bytes of the component.
    pub component: Vec<u8>,
}

/// Who else uses the target directory.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Sharing {
    /// Workspaces whose packages have other names. They share all compiled libraries.
    WithKnownBuilds,
    /// Any project. Cargo would confuse two that have the same name, unless their flags differ.
    WithOtherAuthors,
}

/// Whether a build is that of an author who is working on the engine.
fn is_edited(sharing: Sharing, linking: Linking) -> bool {
    sharing == Sharing::WithOtherAuthors && linking == Linking::Quick
}

impl Build {
    /// Builds the engines and returns their components, ordered by name. Cargo's messages go to
    /// stderr. No other workspace that uses the target directory may have packages of these names.
    pub fn run(&self) -> Result<Vec<Built>> {
        self.run_cargo(&self.packages, LIBRARY, Sharing::WithKnownBuilds, Linking::Quick)
    }

    /// Like [`Build::run`] with [`Linking::Optimized`], for the named packages in their order.
    pub fn run_optimized(&self) -> Result<Vec<Built>> {
        self.run_each(&self.packages, Sharing::WithKnownBuilds, Linking::Optimized)
    }

    /// Like [`Build::run`], for the `[[example]]` with this name instead of the library.
    pub fn run_example(&self, name: &str) -> Result<Vec<Built>> {
        self.run_cargo(&self.packages, &format!("--example={name}"), Sharing::WithKnownBuilds, Linking::Quick)
    }

    /// Cargo overrides the type or the flags of only one crate at a time.
    fn run_each(&self, packages: &[String], sharing: Sharing, linking: Linking) -> Result<Vec<Built>> {
        let mut components = Vec::new();
        for package in packages.chunks(1) {
            components.extend(self.run_cargo(package, LIBRARY, sharing, linking)?);
        }
        Ok(components)
    }

    fn run_cargo(
        &self,
        packages: &[String],
        selection: &str,
        sharing: Sharing,
        linking: Linking,
    ) -> Result<Vec<Built>> {
        let toolchain = Toolchain::find(&self.manifest)?;
        toolchain.ensure_target()?;
        let mut cargo = self.command(&toolchain, sharing, linking)?;
        cargo.arg(selection).args(packages.iter().flat_map(|package| ["--package", package]));
        if is_edited(sharing, linking) {
            cargo.arg("--").args(boundary::flags(&self.target_dir)?);
        }
        let output = cargo.output().context("failed to start cargo")?;
        let modules = modules_built(&output.stdout);
        if !output.status.success() {
            bail!("failed to build the engine: cargo ended with {}", output.status);
        }
        let mut components = Vec::with_capacity(modules.len());
        for (name, path) in modules {
            let module = std::fs::read(&path).with_context(|| format!("failed to read {}", path.display()))?;
            let component = componentize(&module).with_context(|| format!("{name} is not an engine"))?;
            components.push(Built { name, component });
        }
        Ok(components)
    }

    fn command(&self, toolchain: &Toolchain, sharing: Sharing, linking: Linking) -> Result<Command> {
        let mut cargo = toolchain.clean_command(&toolchain.cargo);
        let is_module = self.is_module();
        match linking {
            Linking::Quick if is_module => cargo.args(["rustc", "--crate-type", "cdylib,rlib"]),
            Linking::Quick if is_edited(sharing, linking) => cargo.arg("rustc"),
            Linking::Quick => cargo.arg("build"),
            // Cargo applies link-time optimization only to a crate that is no `rlib`.
            Linking::Optimized => cargo.args(["rustc", "--crate-type", "cdylib"]),
        };
        if is_module {
            cargo.args(["--features", MODULE_FEATURE]);
        }
        cargo.args(["--release", "--target", TARGET, "--message-format", "json-render-diagnostics"]);
        // Cargo runs in another directory than the caller, so both paths must be absolute.
        let manifest = self.manifest.canonicalize()?;
        let target_dir = std::path::absolute(&self.target_dir)?;
        cargo.arg("--manifest-path").arg(manifest).arg("--target-dir").arg(target_dir);
        if self.locked {
            cargo.arg("--locked");
        }
        if is_edited(sharing, linking) {
            let workspace = toolchain.metadata(&self.manifest)?;
            for name in items(&workspace["packages"]).filter_map(|package| package["name"].as_str()) {
                cargo.args(
                    EDITED_PROFILE.map(|setting| format!("--config=profile.release.package.\"{name}\".{setting}")),
                );
            }
        }
        for (key, value) in PROFILE {
            cargo.env(format!("CARGO_PROFILE_RELEASE_{key}"), value);
        }
        cargo.env("CARGO_ENCODED_RUSTFLAGS", self.rustc_flags(toolchain, sharing)?);
        cargo.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::inherit());
        Ok(cargo)
    }

    /// Whether the package of the manifest is a module that can be built as an engine.
    fn is_module(&self) -> bool {
        let declares = |line: &str| line.split_once('=').is_some_and(|(name, _)| name.trim() == MODULE_FEATURE);
        std::fs::read_to_string(&self.manifest).is_ok_and(|text| text.lines().any(declares))
    }

    /// Returns flags that make the build reproducible. Panic messages contain source paths, so each
    /// root directory is replaced with a name that is the same on every machine. The paths of the
    /// workspace's own files are relative anyway.
    ///
    /// This variable also overrides the flags in cargo's configuration files, even if it is empty.
    fn rustc_flags(&self, toolchain: &Toolchain, sharing: Sharing) -> Result<String> {
        let mut roots = vec![
            (toolchain.cargo_home()?, "/cargo".to_owned()),
            (toolchain.library_sources()?, format!("/rustc/{}", toolchain.commit()?)),
            (std::path::absolute(&self.target_dir)?, "/target".to_owned()),
        ];
        if sharing == Sharing::WithOtherAuthors {
            roots.push((toolchain.workspace_root(&self.manifest)?, "/engine".to_owned()));
        }
        let flags = roots.into_iter().map(|(from, to)| format!("--remap-path-prefix={}={to}", from.display()));
        Ok(flags.collect::<Vec<_>>().join("\x1f"))
    }
}

/// Returns the Wasm files that cargo has built, by name. Cargo lists them in its JSON output.
fn modules_built(stdout: &[u8]) -> BTreeMap<String, PathBuf> {
    let mut modules = BTreeMap::new();
    for line in String::from_utf8_lossy(stdout).lines() {
        let Ok(message) = serde_json::from_str::<Value>(line) else { continue };
        if message["reason"] != "compiler-artifact" {
            continue;
        }
        let files = items(&message["filenames"]).filter_map(|file| file.as_str());
        for file in files.filter(|file| file.ends_with(".wasm")) {
            let name = message["target"]["name"].as_str().unwrap_or_default().replace('-', "_");
            modules.insert(name, PathBuf::from(file));
        }
    }
    modules
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// The cargo and rustc that build the engine: those that are configured for its directory.
struct Toolchain {
    cargo: OsString,
    rustc: OsString,
    /// The directory in which the tools run, because rustup selects a toolchain by directory.
    folder: PathBuf,
}

impl Toolchain {
    /// In a build script, cargo sets variables with its own path and that of rustc. Otherwise, both
    /// are taken from the search path.
    fn find(manifest: &Path) -> Result<Toolchain> {
        let manifest = manifest.canonicalize().with_context(|| format!("failed to find {}", manifest.display()))?;
        let folder = manifest.parent().context("a manifest is in a directory")?.to_owned();
        let from_env = |name, default: &str| std::env::var_os(name).unwrap_or_else(|| default.into());
        Ok(Toolchain { cargo: from_env("CARGO", "cargo"), rustc: from_env("RUSTC", "rustc"), folder })
    }

    fn clean_command(&self, program: &OsString) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.folder);
        for (name, _) in std::env::vars_os() {
            let leaks = name.to_str().is_some_and(|name| {
                LEAKING_NAMES.contains(&name) || LEAKING_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
            });
            if leaks {
                command.env_remove(name);
            }
        }
        command
    }

    fn ask(&self, program: &OsString, arguments: &[&str]) -> Result<String> {
        let name = program.to_string_lossy();
        let output = self.clean_command(program).args(arguments).stdin(Stdio::null()).output();
        let output = output.with_context(|| format!("failed to start {name}"))?;
        if !output.status.success() {
            bail!("{name} {}: {}", arguments.join(" "), String::from_utf8_lossy(&output.stderr).trim());
        }
        let text = String::from_utf8(output.stdout).with_context(|| format!("the output of {name} is not UTF-8"))?;
        Ok(text.trim().to_owned())
    }

    fn sysroot(&self) -> Result<PathBuf> {
        self.ask(&self.rustc, &["--print", "sysroot"]).map(PathBuf::from)
    }

    fn library_sources(&self) -> Result<PathBuf> {
        Ok(self.sysroot()?.join("lib/rustlib/src/rust"))
    }

    fn commit(&self) -> Result<String> {
        let version = self.ask(&self.rustc, &["--version", "--verbose"])?;
        let hash = version.lines().find_map(|line| line.strip_prefix("commit-hash: "));
        Ok(hash.unwrap_or("unknown").to_owned())
    }

    fn cargo_home(&self) -> Result<PathBuf> {
        if let Some(home) = std::env::var_os("CARGO_HOME") {
            return Ok(PathBuf::from(home));
        }
        let home =
            std::env::home_dir().ok_or_else(|| anyhow!("CARGO_HOME is not set, and there is no home directory"))?;
        Ok(home.join(".cargo"))
    }

    fn workspace_root(&self, manifest: &Path) -> Result<PathBuf> {
        let manifest = manifest.canonicalize()?;
        let manifest = manifest.to_str().context("the path of the manifest is not UTF-8")?;
        let arguments = ["locate-project", "--workspace", "--message-format", "plain", "--manifest-path", manifest];
        let root = PathBuf::from(self.ask(&self.cargo, &arguments)?);
        Ok(root.parent().context("a manifest is in a directory")?.to_owned())
    }

    /// Describes the members of the workspace.
    fn metadata(&self, manifest: &Path) -> Result<Value> {
        let manifest = manifest.canonicalize()?;
        let manifest = manifest.to_str().context("the path of the manifest is not UTF-8")?;
        let arguments = ["metadata", "--no-deps", "--format-version", "1", "--manifest-path", manifest];
        Ok(serde_json::from_str(&self.ask(&self.cargo, &arguments)?)?)
    }

    /// Returns the ids of the packages from which `cargo build` would make a Wasm module.
    fn engines(&self, manifest: &Path) -> Result<Vec<String>> {
        let metadata = self.metadata(manifest)?;
        let is_module = |target: &Value| items(&target["crate_types"]).any(|kind| kind == "cdylib");
        let engines = items(&metadata["packages"]).filter(|package| {
            items(&metadata["workspace_default_members"]).any(|id| *id == package["id"])
                && (items(&package["targets"]).any(is_module) || package["features"].get(MODULE_FEATURE).is_some())
        });
        Ok(engines.filter_map(|package| package["id"].as_str().map(str::to_owned)).collect())
    }

    /// Installs the Wasm target if rustup can do it. Otherwise, returns an error with the command
    /// to run.
    fn ensure_target(&self) -> Result<()> {
        let library = self.sysroot()?.join("lib/rustlib").join(TARGET).join("lib");
        if library.is_dir() {
            return Ok(());
        }
        let added = self.ask(&OsString::from("rustup"), &["target", "add", TARGET]);
        match added {
            Ok(_) if library.is_dir() => Ok(()),
            Ok(_) => bail!("rustup added {TARGET} to a toolchain other than {}", self.sysroot()?.display()),
            Err(cause) => bail!("the Wasm target is missing; install it with `rustup target add {TARGET}` ({cause:#})"),
        }
    }
}
