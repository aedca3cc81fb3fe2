//! `engine add`: adds a module to the engine in the current directory.
//!
//! `origin` says where the module is, `engine` and `module` check the two crates, and this file
//! edits the project. After a failure, all its files are as they were.

mod engine;
mod module;
mod origin;

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use super::cargo::{self, items, text};
use super::declaration::Declaration;
use super::project::Project;
use super::undo::Undo;
use super::{manifest, sdk};
use crate::error::{CliError, Code};
use crate::hint;
use crate::output::Output;
use engine::{EngineCrate, read};
use module::{ModuleCrate, OLD_PATCH, PATCH, REGISTRY};
pub(crate) use origin::AddArgs;
use origin::Origin;
use serde_json::json;

pub(crate) fn run(args: &AddArgs, out: &mut Output) -> Result<(), CliError> {
    let project = Project::find(Path::new("."))?;
    let engine = EngineCrate::of(&project)?;
    let origin = args.origin(&engine.crates)?;
    let not_added = |error: CliError| error.with_context("the module was not added");
    let module = ModuleCrate::fetch(&origin, args.package.as_deref(), &engine).map_err(not_added)?;
    let Edits(files) = Edits::adding(&module, &origin, &engine).map_err(not_added)?;

    let undo = Undo::of(files.keys())?;
    files.iter().try_for_each(|(file, text)| sdk::write(file, text)).map_err(not_added)?;
    cargo::resolve(&project.folder).map_err(not_added)?;
    undo.keep_changes();

    let [name, version] = ["name", "version"].map(|key| text(&module.package[key]));
    let warnings = Vec::from_iter(module.patches.iter().any(|(section, _)| *section == OLD_PATCH).then(|| {
        format!(
            "{name} asks crates.io for the crates of Outboard. [{OLD_PATCH}] now supplies them, but only \
             `outboard engine` checks that at each build. To update the module, see {}/host/docs/engines/modules.md",
            sdk::FOLDER
        )
    }));
    hint::warn(&warnings);
    let changed: Vec<String> = files.keys().map(|file| relative(file, &project.folder)).collect();
    let line = if changed.is_empty() {
        format!("the engine already has the module {name} {version}")
    } else {
        format!("added the module {name} {version}; changed {}", changed.join(", "))
    };
    let added =
        json!({ "$type": "module_added", "name": name, "version": version, "changed": changed, "warnings": warnings });
    let next = "to install it: outboard engine build && outboard engine upgrade target/engine.wasm";
    out.conclude(line, added, &[next.to_owned()])
}

/// The new texts of the files that change.
struct Edits(BTreeMap<PathBuf, String>);

impl Edits {
    fn adding(module: &ModuleCrate, origin: &Origin, engine: &EngineCrate) -> Result<Edits, CliError> {
        let (folder, module_folder) = (cargo::folder_of(&engine.package), cargo::folder_of(&module.package));
        let name = text(&module.package["name"]);
        let rename = present_name(name, engine)?;
        let source = match origin {
            Origin::Folder(_) => manifest::at_path(&relative(&module_folder, &folder)),
            Origin::Git(keys) => keys.iter().map(|(key, value)| (*key, value.as_str())).collect(),
        };
        let mut edits = Edits(BTreeMap::new());
        let key = rename.unwrap_or(name);
        edits.edit(&folder.join("Cargo.toml"), |text| manifest::set_source(text, "dependencies", key, &source))?;
        let library = rename.unwrap_or(&module.library).replace('-', "_");
        edits.edit(&engine.file, |text| {
            Declaration::all(text, "engine").first().and_then(|it| it.with_module(&library)).ok_or_else(|| {
                CliError::new(Code::Usage, format!("`modules` in {} is not a list", engine.file.display()))
                    .help("write it as modules: [], and run the command again")
            })
        })?;

        let (root_manifest, ours) = (engine.root.join("Cargo.toml"), sdk::crates());
        for (section, name) in &module.patches {
            let source = manifest::at_path(&relative(&engine.crates.join(ours[name]), &engine.root));
            edits.edit(&root_manifest, |text| manifest::set_source(text, section, name, &source))?;
        }
        // Cargo makes a dependency below the root a member, and refuses one that has a workspace.
        if module.has_own_workspace && module_folder.starts_with(&engine.root) && !ours.contains_key(name) {
            edits.edit(&root_manifest, |text| manifest::exclude(text, &relative(&module_folder, &engine.root)))?;
        }
        if module.patches.iter().any(|(section, _)| *section == PATCH) {
            edits.edit(&engine.root.join(".cargo/config.toml"), |text| Ok(with_registry(text)))?;
        }
        Ok(edits)
    }

    fn edit(&mut self, file: &Path, change: impl FnOnce(&str) -> Result<String, CliError>) -> Result<(), CliError> {
        let before = match self.0.get(file) {
            Some(edited) => edited.clone(),
            None if file.exists() => read(file)?,
            None => String::new(),
        };
        let after = change(&before)?;
        if after != before {
            self.0.insert(file.to_owned(), after);
        }
        Ok(())
    }
}

/// The other name that the engine has given to the crate `name`. Refuses a name that is taken.
fn present_name<'a>(name: &str, engine: &'a EngineCrate) -> Result<Option<&'a str>, CliError> {
    let used = || items(&engine.package["dependencies"]).filter(|used| used["kind"].is_null());
    let is_published =
        |source: &str| !source.is_empty() && !source.starts_with("git+") && !sdk::crates().contains_key(name);
    let same = used().find(|used| used["name"] == name && !is_published(text(&used["source"])));
    let is_taken = used().any(|used| used["rename"].as_str().unwrap_or(text(&used["name"])) == name);
    if engine.package["name"] == name || (same.is_none() && is_taken) {
        return Err(CliError::new(Code::Usage, format!("the engine or one of its libraries is also named {name}"))
            .help("rename that crate in Cargo.toml, and run the command again"));
    }
    Ok(same.and_then(|used| used["rename"].as_str()))
}

/// Adds the empty registry to the settings of cargo, unless they have it.
fn with_registry(settings: &str) -> String {
    let read = settings.parse::<toml::Table>().ok();
    if read.as_ref().and_then(|read| read.get("registries")?.get("outboard")).is_some() {
        return settings.to_owned();
    }
    let newline = manifest::line_break(settings);
    [settings, if settings.is_empty() { "" } else { newline }, &sdk::carried(REGISTRY).replace('\n', newline)].concat()
}

/// The way from `folder` to `path`. Both are absolute.
fn relative(path: &Path, folder: &Path) -> String {
    let shared = path.components().zip(folder.components()).take_while(|(one, other)| one == other).count();
    let up = folder.components().skip(shared).map(|_| Component::ParentDir);
    up.chain(path.components().skip(shared)).collect::<PathBuf>().to_string_lossy().into_owned()
}
