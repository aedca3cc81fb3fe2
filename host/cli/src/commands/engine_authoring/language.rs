//! The languages of engines, and the tools that turn each into a component.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::sdk;
use crate::error::{CliError, Code, unreadable, unwritable};
use crate::hint::hint;
use clap::ValueEnum;
use outboard_component::Linking;

/// The language of an engine's project.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(super) enum Language {
    Rust,
    #[value(alias = "javascript")]
    Js,
    #[value(alias = "py")]
    Python,
}

/// A program that makes components, and how a project installs it.
struct Tool {
    name: &'static str,
    /// Where the project has it after the installation.
    folder: &'static str,
    install: &'static [&'static str],
}

const JCO: Tool = Tool { name: "jco", folder: "node_modules/.bin", install: &["npm install --no-audit --no-fund"] };
const COMPONENTIZE_PY: Tool = Tool {
    name: "componentize-py",
    folder: ".venv/bin",
    install: &["python3 -m venv .venv", ".venv/bin/pip install --requirement requirements.txt"],
};

impl Language {
    pub(super) const ALL: [Language; 3] = [Language::Rust, Language::Js, Language::Python];

    /// The language of the project in `folder`, if there is one.
    pub(super) fn of(folder: &Path) -> Option<Language> {
        Language::ALL.into_iter().find(|language| folder.join(language.main_file()).is_file())
    }

    /// The file by which a project is recognized.
    pub(super) fn main_file(self) -> &'static str {
        match self {
            Language::Rust => "Cargo.toml",
            Language::Js => "engine.js",
            Language::Python => "engine.py",
        }
    }

    /// Builds the project in `folder`, with intermediate files in `target`.
    pub(super) fn build(self, folder: &Path, target: &Path, linking: Linking) -> Result<Vec<u8>, CliError> {
        let sdk = format!("{}/sdk", sdk::FOLDER);
        match self {
            Language::Rust => {
                let shared = std::env::var_os("CARGO_TARGET_DIR").filter(|path| !path.is_empty()).map(PathBuf::from);
                let built = outboard_component::build(folder, shared.as_deref().unwrap_or(target), linking);
                built.map_err(|error| failed(format!("{error:#}")))
            }
            // Without `--disable all` and `--stub-wasi`, the components would import WASI.
            Language::Js => JCO.build(
                folder,
                target,
                &format!(
                    "componentize engine.js --bundle --bundle-config {sdk}/js/bundle.config.mjs \
                     --wit {sdk}/engine.wit --world-name engine --disable all --out"
                ),
            ),
            Language::Python => COMPONENTIZE_PY.build(
                folder,
                target,
                &format!(
                    "--quiet --wit-path {sdk}/engine.wit --world engine componentize outboard_main \
                     --python-path . --python-path {sdk}/python --stub-wasi --output"
                ),
            ),
        }
    }
}

impl Tool {
    /// Runs the tool with `arguments`, followed by the file that it must write.
    fn build(&self, folder: &Path, target: &Path, arguments: &str) -> Result<Vec<u8>, CliError> {
        let mut command = Command::new(self.find_or_install(folder)?);
        let scratch = std::fs::create_dir_all(target).and_then(|()| tempfile::tempdir_in(target));
        let scratch = scratch.map_err(|error| unwritable(target, &error))?;
        let file = scratch.path().join("engine.wasm");
        // componentize-py finds the project's packages by this variable.
        let packages = folder.join(".venv");
        command.envs(packages.is_dir().then_some(("VIRTUAL_ENV", packages)));
        hint!("building the engine with {}; this can take a minute", self.name);
        run(command.args(arguments.split(' ')).arg(&file), folder, self.name)?;
        std::fs::read(&file).map_err(|error| unreadable(&file, &error))
    }

    /// Prefers the project's own copy of the tool to one on the search path.
    fn find_or_install(&self, folder: &Path) -> Result<PathBuf, CliError> {
        let own = folder.join(self.folder).join(self.name);
        let search_path = std::env::var_os("PATH").unwrap_or_default();
        let others = std::env::split_paths(&search_path).filter(|folder| folder.is_absolute());
        let mut candidates = [own.clone()].into_iter().chain(others.map(|folder| folder.join(self.name)));
        if let Some(found) = candidates.find(|file| file.is_file()) {
            return Ok(found);
        }
        for line in self.install {
            hint!("installing {} in the project: {line}", self.name);
            let (program, arguments) = line.split_once(' ').expect("each step has arguments");
            let program = if program.contains('/') { folder.join(program) } else { program.into() };
            run(Command::new(program).args(arguments.split(' ')), folder, line)?;
        }
        Ok(own)
    }
}

/// Runs a program in `folder`. All its output goes to stderr, because stdout carries only data.
fn run(command: &mut Command, folder: &Path, name: &str) -> Result<(), CliError> {
    match command.current_dir(folder).stdin(Stdio::null()).stdout(std::io::stderr()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(failed(format!("failed to build the engine: `{name}` ended with {status}"))),
        Err(error) => Err(failed(format!("failed to start `{name}`: {error}"))),
    }
}

pub(super) fn failed(message: String) -> CliError {
    CliError::new(Code::BuildFailed, message).help(format!("outboard explain {}", Code::BuildFailed.text()))
}
