//! `engine new`: creates the project of an engine from a template in `sdk/templates`.

use std::path::{Path, PathBuf};

use super::declaration::Declaration;
use super::language::Language;
use super::{manifest, sdk};
use crate::component::file::built_in_names;
use crate::component::shipped;
use crate::error::{CliError, Code, unreadable};
use crate::hint::hint;
use crate::output::Output;
use clap::Args;
use outboard_embedded::SOURCES;
use serde_json::json;

/// The name of the engine in every template.
const PLACEHOLDER: &str = "my-engine";
/// Maximum length of an engine's name, as in `wit/engine.wit`.
const NAME_BYTES_MAX: usize = 64;
/// Crates of the SDK and of Rust, whose names a project cannot have.
const CRATES: [&str; 15] = [
    "outboard-access",
    "outboard-sdk",
    "outboard-sdk-macros",
    "outboard-tables",
    "outboard-lua",
    "outboard-bloom",
    "outboard-json",
    "outboard-search",
    "outboard-timeseries",
    "redis-commands",
    "redis-rdb",
    "kv-commands",
    "std",
    "core",
    "test",
];

/// Flags of `engine new`.
#[derive(Args, Debug)]
pub(crate) struct NewArgs {
    /// New or empty directory; its last part is the name of the engine
    #[arg(value_name = "NAME|DIR")]
    folder: PathBuf,
    /// Keep all commands and the data of this engine, and add to them; only in Rust
    #[arg(long, value_name = "ENGINE", value_parser = ["redis", shipped::NAME, "kv"])]
    extends: Option<String>,
    /// Create a module for redis, which an engine can list beside other modules
    #[arg(long, conflicts_with_all = ["extends", "lang"])]
    module: bool,
    /// Language of the engine
    #[arg(long, value_enum, default_value_t = Language::Rust)]
    lang: Language,
}

pub(crate) fn run(args: &NewArgs, out: &mut Output) -> Result<(), CliError> {
    let is_stack = args.extends.as_deref() == Some(shipped::NAME);
    let template = match (args.lang, &args.extends) {
        _ if args.module => "module".to_owned(),
        (Language::Rust, None) => "rust".to_owned(),
        (Language::Rust, _) if is_stack => "extends-redis".to_owned(),
        (Language::Rust, Some(base)) => format!("extends-{base}"),
        (Language::Js, None) => "js".to_owned(),
        (Language::Python, None) => "python".to_owned(),
        (Language::Js | Language::Python, Some(_)) => {
            return Err(CliError::new(Code::Usage, "only an engine in Rust can extend another")
                .help("leave out --extends or --lang"));
        }
    };
    let folder = crate::input::home::expand(args.folder.clone());
    let name = name_of(&folder)?;
    check_empty(&folder)?;
    let prefix = format!("{}{template}/", sdk::TEMPLATES);
    for (path, text) in SOURCES.iter().filter_map(|(path, text)| Some((path.strip_prefix(&prefix)?, text))) {
        // Under their real names, git and cargo would use these files in the checkout.
        let path = match path {
            "gitignore" => ".gitignore",
            "cargo/config.toml" => ".cargo/config.toml",
            _ => path.trim_end_matches(".in"),
        };
        let text = text.replace(PLACEHOLDER, &name);
        let text = if is_stack { with_stack_modules(path, text) } else { text };
        sdk::write(&folder.join(path), &text)?;
    }
    if args.lang == Language::Rust {
        // The versions with which the SDK was tested. Cargo removes the crates that it doesn't need.
        sdk::write(&folder.join("Cargo.lock"), sdk::carried("Cargo.lock"))?;
    }
    sdk::unpack(&folder)?;
    hint!("created the engine {name} in {}; to run it, change to that directory and type:", folder.display());
    hint!("  outboard engine dev");
    if out.format().is_json() {
        return out.document(&json!({ "$type": "engine_project", "name": name, "path": folder.to_string_lossy() }));
    }
    Ok(())
}

/// Adds the modules of `redis-stack` to a file of the template for `redis`. The base stays `redis`,
/// because further modules must have the same base as the engine.
fn with_stack_modules(path: &str, text: String) -> String {
    let edited = sdk::MODULES.iter().try_fold(text, |text, module| match path {
        "Cargo.toml" => {
            let source = manifest::at_path(&format!("{}/engines/modules/{module}", sdk::FOLDER));
            manifest::set_source(&text, "dependencies", &format!("outboard-{module}"), &source).ok()
        }
        "src/lib.rs" => Declaration::all(&text, "engine").first()?.with_module(&format!("outboard_{module}")),
        "README.md" => Some(text.replace("`redis`", "`redis-stack`").replace("runs redis ", "runs redis-stack ")),
        _ => Some(text),
    });
    edited.expect("the template has dependencies and an `engine!`")
}

/// The name of the engine in a folder. It must suit a crate and a layout as well.
fn name_of(folder: &Path) -> Result<String, CliError> {
    let absolute = std::path::absolute(folder).map_err(|error| unreadable(folder, &error))?;
    let name = absolute.file_name().unwrap_or_default().to_string_lossy();
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let refused = |why: &str| {
        let message = format!("an engine cannot be named \"{name}\": {why}");
        Err(CliError::new(Code::Usage, message).help("choose a name such as shop or rate-limiter"))
    };
    if !name.starts_with(|first: char| first.is_ascii_lowercase()) || !name.bytes().all(is_allowed) {
        return refused("a name has lowercase letters, digits and dashes, and begins with a letter");
    }
    if name.len() > NAME_BYTES_MAX {
        return refused(&format!("a name has at most {NAME_BYTES_MAX} characters"));
    }
    if built_in_names().chain(CRATES).any(|taken| taken == name) {
        return refused("a built-in engine or a library has this name");
    }
    Ok(name.into_owned())
}

/// Accepts a folder that does not exist, or holds nothing but a repository.
fn check_empty(folder: &Path) -> Result<(), CliError> {
    let mut entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(|error| unreadable(folder, &error))?,
    };
    if entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == ".git")) {
        return Ok(());
    }
    Err(CliError::new(Code::FolderNotEmpty, format!("{} is not empty", folder.display())).help("choose another name"))
}
