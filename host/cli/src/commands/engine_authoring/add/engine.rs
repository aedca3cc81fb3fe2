//! Reads the project that gets a module, and refuses one that cannot list modules.

use std::path::{Path, PathBuf};

use crate::commands::engine_authoring::cargo::{self, items, text};
use crate::commands::engine_authoring::declaration::Declaration;
use crate::commands::engine_authoring::language::Language;
use crate::commands::engine_authoring::project::Project;
use crate::commands::engine_authoring::sdk;
use crate::component::sources::Sources;
use crate::error::{CliError, Code, unreadable};
use serde_json::Value;

/// The crate of an engine that extends another.
pub(super) struct EngineCrate {
    /// Its metadata from cargo.
    pub(super) package: Value,
    /// The root of its workspace, which has the patches and the lock file.
    pub(super) root: PathBuf,
    /// The folder from which it takes our crates: `.outboard`, or a checkout.
    pub(super) crates: PathBuf,
    /// The file with its `engine!`.
    pub(super) file: PathBuf,
    /// The built-in engine that it extends directly.
    pub(super) base: Option<&'static str>,
}

impl EngineCrate {
    pub(super) fn of(project: &Project) -> Result<EngineCrate, CliError> {
        let refused = |why: &str| {
            CliError::new(Code::Usage, format!("cannot add a module to {}: {why}", project.folder.display())).help(
                "run this in the project of an extension; to create one: outboard engine new NAME --extends redis",
            )
        };
        if project.language != Language::Rust {
            return Err(refused("only an engine in Rust can list modules"));
        }
        project.unpack_sdk()?;
        let workspace = cargo::metadata(&project.folder, &["--no-deps"])?;
        let package = items(&workspace["packages"]).find(|package| cargo::folder_of(package) == project.folder);
        let package = package.ok_or_else(|| refused("it is a workspace, not the crate of an engine"))?;
        let (file, base) = match &declarations(package, "engine")?[..] {
            [] if !declarations(package, "module")?.is_empty() => return Err(refused("it is a module itself")),
            [] => return Err(refused("its library has no complete `engine!` at the top level of a file")),
            [(_, None)] => return Err(refused("its `engine!` has no `extends`, and a module needs its base")),
            [(file, Some(base))] => (file.clone(), built_in_base(package, base)),
            [..] => {
                return Err(refused("it has several `engine!`").help("comment out the others while you add the module"));
            }
        };
        let root = cargo::path(&workspace["workspace_root"]);
        let sdk = items(&package["dependencies"]).find(|used| used["name"] == "outboard-sdk");
        let crates = sdk.and_then(|sdk| Path::new(text(&sdk["path"])).parent());
        let crates = crates.map_or_else(|| root.join(sdk::FOLDER), Path::to_owned);
        Ok(EngineCrate { package: package.clone(), root, crates, file, base })
    }
}

pub(super) fn read(file: &Path) -> Result<String, CliError> {
    std::fs::read_to_string(file).map_err(|error| unreadable(file, &error))
}

/// The calls of a macro in the main file of a library, or else in its other files. Each has its
/// file and the crate that it extends.
pub(super) fn declarations(package: &Value, name: &str) -> Result<Vec<(PathBuf, Option<String>)>, CliError> {
    let Some(main) = cargo::library(package).map(|library| cargo::path(&library["src_path"])) else {
        return Ok(Vec::new());
    };
    let others = Sources::read(&main.with_file_name("")).into_files();
    let mut found = Vec::new();
    for file in [main.clone()].into_iter().chain(others.filter(|file| file.extension().is_some_and(|it| it == "rs"))) {
        let source = read(&file)?;
        found.extend(Declaration::all(&source, name).iter().map(|it| (file.clone(), it.base().map(str::to_owned))));
        if file == main && !found.is_empty() {
            break;
        }
    }
    Ok(found)
}

/// The built-in engine whose crate a package knows as `library`.
pub(super) fn built_in_base(package: &Value, library: &str) -> Option<&'static str> {
    let used = items(&package["dependencies"])
        .find(|used| used["rename"].as_str().unwrap_or(text(&used["name"])).replace('-', "_") == library)?;
    ["redis", "kv"].into_iter().find(|base| text(&used["name"]).strip_suffix("-commands") == Some(base))
}
