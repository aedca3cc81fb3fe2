//! Fetches a module and checks that it suits an engine. Cargo does this in a scratch package, so
//! the engine's files stay untouched. No code of the module is compiled or run.

use std::collections::BTreeSet;
use std::path::Path;

use super::engine::{EngineCrate, built_in_base, declarations, read};
use super::origin::Origin;
use crate::commands::engine_authoring::cargo::{self, items, text};
use crate::commands::engine_authoring::{declaration, manifest, sdk};
use crate::error::{CliError, Code, unwritable};
use crate::hint::hint;
use serde_json::Value;

/// The section that supplies our crates to modules.
pub(super) const PATCH: &str = "patch.outboard";
/// The same for modules of earlier releases, which name no registry.
pub(super) const OLD_PATCH: &str = "patch.crates-io";
/// The settings of cargo that define the empty registry `outboard`.
pub(super) const REGISTRY: &str = "sdk/templates/module/cargo/config.toml";
const SCRATCH: &str = "outboard-engine-add";

/// The crate of a module.
pub(super) struct ModuleCrate {
    /// Its metadata from cargo.
    pub(super) package: Value,
    /// Its name in Rust.
    pub(super) library: String,
    /// The section and the name of each of our crates that the engine must supply.
    pub(super) patches: BTreeSet<(&'static str, String)>,
    /// Whether it is in a folder, and belongs to a workspace other than the engine's.
    pub(super) has_own_workspace: bool,
}

impl ModuleCrate {
    pub(super) fn fetch(origin: &Origin, wanted: Option<&str>, engine: &EngineCrate) -> Result<ModuleCrate, CliError> {
        let scratch = scratch_package(engine)?;
        let scratch = scratch.path();
        let version = sdk::version();
        let mut has_own_workspace = false;
        match origin {
            Origin::Folder(folder) => {
                let file = format!("--manifest-path={}/Cargo.toml", folder.display());
                let workspace = cargo::metadata(scratch, &["--no-deps", &file])?;
                let package = choose(&workspace, folder, wanted)?;
                check(package, engine)?;
                has_own_workspace = cargo::path(&workspace["workspace_root"]) != engine.root;
                let source = manifest::at_path(&cargo::folder_of(package).to_string_lossy());
                let file = scratch.join("Cargo.toml");
                sdk::write(
                    &file,
                    &manifest::set_source(&read(&file)?, "dependencies", text(&package["name"]), &source)?,
                )?;
            }
            Origin::Git(keys) => {
                hint!("fetching the repository");
                let flags: Vec<String> = keys.iter().map(|(key, value)| format!("--{key}={value}")).collect();
                let words = ["add"].into_iter().chain(flags.iter().map(String::as_str)).chain(["--"]).chain(wanted);
                cargo::run(scratch, &words.collect::<Vec<_>>()).map_err(|error| {
                    error.help(format!(
                        "check the URL, the branch or tag, and that the module is for version {version} of the SDK; \
                         choose among several crates with --package CRATE"
                    ))
                })?;
            }
        }
        let help = format!(
            "the module must ask for each crate of Outboard as {{ version = \"{version}\", registry = \"outboard\" }}"
        );
        let resolved = cargo::resolve(scratch).map_err(|error| error.help(&help))?;
        let packages = || items(&resolved["packages"]);
        let root = items(&resolved["resolve"]["nodes"]).find(|node| node["id"] == resolved["resolve"]["root"]);
        let package = root.and_then(|root| packages().find(|package| package["id"] == root["dependencies"][0]));
        let package = package.ok_or_else(|| not_a_module("the crate", "it has no library"))?;
        let library = check(package, engine)?;

        let (ours, mut patches) = (sdk::crates(), BTreeSet::new());
        for supplied in packages().filter(|package| ours.contains_key(text(&package["name"]))) {
            let name = text(&supplied["name"]);
            if !cargo::folder_of(supplied).starts_with(&engine.crates) {
                let message = format!("it has its own copy of {name}, and an engine can have only one");
                return Err(CliError::new(Code::Usage, message).help(help));
            }
            let uses = packages().flat_map(|package| items(&package["dependencies"]));
            for used in uses.filter(|used| used["name"] == name && used["kind"] != "dev" && used["source"].is_string())
            {
                patches.insert((if used["registry"].is_null() { OLD_PATCH } else { PATCH }, name.to_owned()));
            }
        }
        Ok(ModuleCrate { package: package.clone(), library, patches, has_own_workspace })
    }
}

/// Creates a package that supplies all our crates. It is inside the engine's workspace, so it has
/// the same toolchain and settings.
fn scratch_package(engine: &EngineCrate) -> Result<tempfile::TempDir, CliError> {
    let target = engine.root.join("target");
    let scratch = std::fs::create_dir_all(&target).and_then(|()| tempfile::tempdir_in(&target));
    let scratch = scratch.map_err(|error| unwritable(&target, &error))?;
    let mut text = format!("[package]\nname = \"{SCRATCH}\"\nedition = \"2024\"\n[workspace]\n");
    for (name, folder) in sdk::crates() {
        let folder = engine.crates.join(folder);
        for section in [PATCH, OLD_PATCH].into_iter().filter(|_| folder.is_dir()) {
            text = manifest::set_source(&text, section, &name, &manifest::at_path(&folder.to_string_lossy()))?;
        }
    }
    let lock = read(&engine.root.join("Cargo.lock")).unwrap_or_else(|_| sdk::carried("Cargo.lock").to_owned());
    let registry = sdk::carried(REGISTRY);
    for (file, text) in
        [("Cargo.toml", &*text), ("Cargo.lock", &lock), ("src/lib.rs", ""), (".cargo/config.toml", registry)]
    {
        sdk::write(&scratch.path().join(file), text)?;
    }
    Ok(scratch)
}

/// Chooses the wanted member of a workspace, or else the one in `folder`, or the only one.
fn choose<'a>(workspace: &'a Value, folder: &Path, wanted: Option<&str>) -> Result<&'a Value, CliError> {
    let names: Vec<&str> = items(&workspace["packages"]).map(|package| text(&package["name"])).collect();
    let found = items(&workspace["packages"]).find(|package| match wanted {
        Some(name) => package["name"] == name,
        None => names.len() == 1 || cargo::folder_of(package) == folder,
    });
    found.ok_or_else(|| {
        CliError::new(Code::Usage, format!("{} has these crates: {}", folder.display(), names.join(", ")))
            .help("choose one of them with --package CRATE")
    })
}

/// Checks that a package is a module for the engine's base, and returns the name of its library.
fn check(package: &Value, engine: &EngineCrate) -> Result<String, CliError> {
    let name = text(&package["name"]);
    let library = cargo::library(package).ok_or_else(|| not_a_module(name, "it has no library"))?;
    let Some((file, base)) = declarations(package, "module")?.into_iter().next() else {
        return Err(not_a_module(name, "its library has no `module!` at the top level of a file"));
    };
    let main = cargo::path(&library["src_path"]);
    if file != main && !declaration::may_export(&read(&main)?, "MODULE") {
        return Err(not_a_module(name, "it does not export `MODULE`").help("add a `pub use` of MODULE to its lib.rs"));
    }
    if let Some((needed, present)) = base.and_then(|base| built_in_base(package, &base)).zip(engine.base)
        && needed != present
    {
        return Err(CliError::new(Code::Usage, format!("{name} extends {needed}, but this engine extends {present}"))
            .help(format!("create an engine for it: outboard engine new NAME --extends {needed}")));
    }
    Ok(text(&library["name"]).replace('-', "_"))
}

fn not_a_module(name: &str, why: &str) -> CliError {
    CliError::new(Code::Usage, format!("{name} is not a module: {why}"))
        .help("add other libraries with cargo add; to create a module: outboard engine new NAME --module")
}
