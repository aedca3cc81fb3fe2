//! An engine's project: the folder with its sources, and how they become a component.

use std::io::Write;
use std::path::{Path, PathBuf};

use super::language::Language;
use super::sdk;
use crate::component::undeclared;
use crate::error::{CliError, Code, unreadable, unwritable};
use outboard_component::Linking;

/// The folder of an engine's sources.
#[derive(Clone, Debug)]
pub(super) struct Project {
    /// The absolute path of the folder.
    pub(super) folder: PathBuf,
    pub(super) language: Language,
}

impl Project {
    /// Finds the project that `start` is in: the nearest folder with the main file of a language.
    pub(super) fn find(start: &Path) -> Result<Project, CliError> {
        let start = start.canonicalize().map_err(|error| unreadable(start, &error))?;
        let project = |folder: &Path| Some(Project { folder: folder.to_owned(), language: Language::of(folder)? });
        start.ancestors().find_map(project).ok_or_else(|| {
            let files = Language::ALL.map(Language::main_file).join(", ");
            let message = format!("{} is not in the project of an engine, which has one of {files}", start.display());
            CliError::new(Code::Usage, message).help("change to its directory, or run outboard engine new NAME")
        })
    }

    /// Builds the component and returns its path. The compiler's messages go to stderr.
    pub(super) fn build(&self, linking: Linking) -> Result<PathBuf, CliError> {
        self.sdk_users().into_iter().try_for_each(sdk::unpack)?;
        let target = self.folder.join("target");
        let component = self.language.build(&self.folder, &target, linking)?;
        undeclared::check(&component, Some(&self.folder))?;
        undeclared::warn(&component, &self.folder);
        // Another command may be reading the file, so it is replaced as a whole.
        let file = target.join("engine.wasm");
        let write = || {
            std::fs::create_dir_all(&target)?;
            let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o666);
            let mut new = tempfile::Builder::new().permissions(permissions).tempfile_in(&target)?;
            new.write_all(&component)?;
            new.persist(&file).map_err(|failed| failed.error)
        };
        write().map_err(|error| unwritable(&file, &error))?;
        Ok(file)
    }

    /// The folders that need the carried SDK. A crate may get the SDK from its workspace, or from
    /// somewhere else altogether.
    fn sdk_users(&self) -> Vec<&Path> {
        let names_sdk = |folder: &&Path| {
            let manifest = std::fs::read_to_string(folder.join("Cargo.toml"));
            manifest.is_ok_and(|manifest| manifest.contains(&format!("{}/sdk", sdk::FOLDER)))
        };
        match self.language {
            Language::Rust => self.folder.ancestors().filter(names_sdk).collect(),
            Language::Js | Language::Python => vec![&self.folder],
        }
    }
}
