//! `engine build redis-stack`: builds that engine, and installs it where this program looks for it.
//!
//! A program in a checkout builds the checkout's sources, with the compiled libraries of its
//! embedded engines. Any other program builds the sources that it carries.

use std::path::Path;

use super::project::replace_file;
use super::{language, sdk};
use crate::component::file::not_an_engine;
use crate::component::shipped::{self, NAME};
use crate::error::{CliError, unreadable, unwritable};
use crate::hint::hint;
use outboard_component::Build;
use outboard_embedded::{ENGINES_DIR, IS_OPTIMIZED};
use outboard_node::AdmittedEngine;

/// The program refuses an installed file that others can change.
const FILE_MODE: u32 = 0o644;

/// Builds and compiles the engine into `out`. Returns the path of its component.
pub(super) fn install(out: Option<&Path>) -> Result<(String, AdmittedEngine), CliError> {
    let installation = shipped::installation()?;
    let folder = out.map_or_else(|| installation.folder(), Path::to_owned);
    // The build takes minutes, so this fails first.
    let created = std::fs::create_dir_all(&folder).and_then(|()| tempfile::tempfile_in(&folder));
    created.map_err(|error| unwritable(&folder, &error).help("choose another directory with --out DIR"))?;

    let component = build(&installation.prefix)?;
    hint!("compiling {NAME}, so that nodes start at once");
    // Others may be able to write to `folder`, so it cannot serve as the cache, whose files are run.
    let cache = scratch_dir()?;
    let engine = AdmittedEngine::admit_cached(&component, cache.path()).map_err(|why| not_an_engine(NAME, &why))?;
    let failed = |error: std::io::Error| unreadable(cache.path(), &error);
    for compiled in std::fs::read_dir(cache.path()).map_err(failed)? {
        let compiled = compiled.map_err(failed)?;
        replace_file(&folder.join(compiled.file_name()), &std::fs::read(compiled.path()).map_err(failed)?, FILE_MODE)?;
    }
    let file = folder.join(shipped::file_name());
    replace_file(&file, &component, FILE_MODE)?;
    Ok((file.display().to_string(), engine))
}

fn scratch_dir() -> Result<tempfile::TempDir, CliError> {
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let created = tempfile::Builder::new().permissions(private).tempdir();
    created.map_err(|error| unwritable(&tempfile::env::temp_dir(), &error))
}

/// In a checkout, `prefix` is the target directory.
fn build(prefix: &Path) -> Result<Vec<u8>, CliError> {
    let is_checkout = |folder: &&Path| folder.join("engines").join(NAME).join("Cargo.toml").is_file();
    if let Some(checkout) = prefix.ancestors().find(is_checkout) {
        return run_cargo(checkout, &prefix.join(ENGINES_DIR), true);
    }
    let scratch = scratch_dir()?;
    let workspace = scratch.path();
    unpack_workspace(workspace)?;
    run_cargo(workspace, &workspace.join("target"), false)
}

fn unpack_workspace(folder: &Path) -> Result<(), CliError> {
    sdk::unpack(folder)?;
    let manifest = format!("[workspace]\nresolver = \"3\"\nmembers = [\"{}/engines/{NAME}\"]\n", sdk::FOLDER);
    sdk::write(&folder.join("Cargo.toml"), &manifest)?;
    sdk::write(&folder.join("Cargo.lock"), sdk::carried("Cargo.lock"))
}

fn run_cargo(workspace: &Path, target_dir: &Path, locked: bool) -> Result<Vec<u8>, CliError> {
    hint!("building {NAME} in {}; the first build takes a few minutes", workspace.display());
    let (manifest, packages) = (workspace.join("Cargo.toml"), vec![NAME.to_owned()]);
    let build = Build { manifest, packages, target_dir: target_dir.to_owned(), locked };
    let built = if IS_OPTIMIZED { build.run_optimized() } else { build.run() };
    let mut built = built.map_err(|error| language::failed(format!("{error:#}")))?.into_iter();
    let engine = built.find(|built| built.name == NAME.replace('-', "_"));
    Ok(engine.ok_or_else(|| language::failed(format!("the build of {NAME} produced no Wasm module")))?.component)
}
