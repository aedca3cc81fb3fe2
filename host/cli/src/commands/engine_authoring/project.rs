//! An engine's project: the folder with its sources, and how they become a component.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use super::language::Language;
use super::{cargo, sdk};
use crate::component::file::{Component, not_an_engine};
use crate::component::sources::Sources;
use crate::component::undeclared;
use crate::error::{CliError, Code, unreadable, unwritable};
use outboard_component::Linking;
use outboard_node::AdmittedEngine;

/// The native test of the templates, on one line.
const TEST_OF_SCRIPTS: &str =
    r#"#[test] fn the_commands_reply_as_the_scripts_say() { outboard_sdk::testing::run_scripts(&ENGINE, "tests"); }"#;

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

    /// Restores the SDK, which a fresh clone lacks.
    pub(super) fn unpack_sdk(&self) -> Result<(), CliError> {
        self.sdk_users().into_iter().try_for_each(sdk::unpack)
    }

    /// Builds the component and returns its path. The compiler's messages go to stderr.
    pub(super) fn build(&self, linking: Linking) -> Result<PathBuf, CliError> {
        self.unpack_sdk()?;
        if self.language == Language::Rust {
            cargo::resolve(&self.folder)?;
        }
        let target = self.folder.join("target");
        let component = self.language.build(&self.folder, &target, linking)?;
        undeclared::check(&component, Some(&self.folder))?;
        undeclared::warn(&component, &self.folder);
        let file = target.join("engine.wasm");
        replace_file(&file, &component, 0o666)?;
        Ok(file)
    }

    /// Checks a component of this project as a node does. The machine code of the last one is kept,
    /// so `dev` and `test` compile a saved change only once.
    ///
    /// That code is as trustworthy as the rest of `target`, whose build scripts cargo runs.
    pub(super) fn admit(&self, Component { bytes, source }: &Component) -> Result<AdmittedEngine, CliError> {
        let cache = self.folder.join("target/compiled");
        // If another command is compiling, this one waits for its result.
        let path = cache.with_extension("lock");
        let lock = File::create(&path).and_then(|file| file.lock().map(|()| file));
        let _lock = lock.map_err(|error| unwritable(&path, &error))?;
        let engine = AdmittedEngine::admit_cached(bytes, &cache).map_err(|why| not_an_engine(source, &why))?;
        engine.delete_other_compiled();
        Ok(engine)
    }

    /// Whether `cargo test` may do more than run the scripts again. It needs a second build of the
    /// SDK and of the base, for this machine. Any mention of tests counts, and so does an example in
    /// a comment.
    pub(super) fn may_have_native_tests(&self) -> bool {
        let is_rust = |path: &PathBuf| path.extension().is_some_and(|it| it == "rs") || path.ends_with("Cargo.toml");
        Sources::read(&self.folder).into_files().filter(is_rust).any(|path| {
            let Ok(text) = std::fs::read_to_string(path) else { return true };
            let rest = text.split_whitespace().collect::<Vec<_>>().join(" ").replace(TEST_OF_SCRIPTS, "");
            ["test", "```", "~~~", "#[doc", "#![doc"].iter().any(|sign| rest.contains(sign))
        })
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

/// Replaces a file as a whole, because another command may be reading it. The umask applies to `mode`.
pub(super) fn replace_file(file: &Path, bytes: &[u8], mode: u32) -> Result<(), CliError> {
    let folder = file.parent().expect("a file is in a folder");
    let write = || {
        std::fs::create_dir_all(folder)?;
        let permissions = std::os::unix::fs::PermissionsExt::from_mode(mode);
        let mut new = tempfile::Builder::new().permissions(permissions).tempfile_in(folder)?;
        new.write_all(bytes)?;
        new.persist(file).map_err(|failed| failed.error)
    };
    write().map(drop).map_err(|error| unwritable(file, &error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_embedded::SOURCES;

    #[test]
    fn a_template_needs_no_native_build_until_it_gets_a_test() {
        let templates = SOURCES.iter().filter(|(path, _)| path.starts_with(sdk::TEMPLATES) && path.ends_with(".rs"));
        for (path, text) in templates {
            let folder = outboard_test_support::temp_dir();
            let project = Project { folder: folder.path().to_owned(), language: Language::Rust };
            let has_tests_with = |file: &str, text: &str| {
                sdk::write(&project.folder.join(file), text).expect("written");
                project.may_have_native_tests()
            };
            assert!(has_tests_with("src/lib.rs", &format!("{text}#[test] fn more() {{}}")), "{path}");
            assert!(has_tests_with("src/lib.rs", &format!("/// ```\n/// example();\n/// ```\n{text}")), "{path}");
            assert!(!has_tests_with("src/lib.rs", text), "{path}");
            assert!(has_tests_with("tests/more.rs", "#[test] fn more() {}"), "{path}");
        }
    }
}
