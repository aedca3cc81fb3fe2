//! The flags of `engine add`, which say where a module comes from.

use std::path::{Path, PathBuf};

use crate::commands::engine_authoring::sdk;
use crate::error::{CliError, Code};
use clap::{ArgGroup, Args};

/// Flags of `engine add`.
#[derive(Args, Default, Debug)]
#[command(group = ArgGroup::new("origin").required(true))]
pub(crate) struct AddArgs {
    /// Directory or git URL of the module, or a built-in module: bloom, json, search or timeseries
    #[arg(value_name = "PATH|URL|NAME", group = "origin")]
    module: Option<String>,
    /// Take the module from this directory
    #[arg(long, value_name = "DIR", group = "origin")]
    path: Option<PathBuf>,
    /// Take the module from this git repository
    #[arg(long, value_name = "URL", group = "origin")]
    git: Option<String>,
    /// Use this branch of the repository
    #[arg(long, group = "reference")]
    branch: Option<String>,
    /// Use this tag of the repository
    #[arg(long, group = "reference")]
    tag: Option<String>,
    /// Use this commit of the repository
    #[arg(long, value_name = "COMMIT", group = "reference")]
    rev: Option<String>,
    /// Choose this crate, if the repository or workspace has several
    #[arg(long, value_name = "CRATE")]
    pub(super) package: Option<String>,
}

/// Where a module comes from.
#[derive(Eq, PartialEq, Debug)]
pub(super) enum Origin {
    /// An absolute path.
    Folder(PathBuf),
    /// The keys and values of a git dependency.
    Git(Vec<(&'static str, String)>),
}

impl AddArgs {
    /// The built-in modules are below `crates`.
    pub(super) fn origin(&self, crates: &Path) -> Result<Origin, CliError> {
        let references = [("branch", &self.branch), ("tag", &self.tag), ("rev", &self.rev)];
        let reference = references.into_iter().find_map(|(key, value)| Some((key, value.clone()?)));
        let path = self.path.clone().or_else(|| self.module.as_ref().map(PathBuf::from)).unwrap_or_default();
        let bare_url = path.to_str().filter(|word| word.contains(':') && !path.exists());
        if let Some(url) = self.git.as_deref().or(bare_url) {
            return Ok(Origin::Git([("git", git_url(url)?)].into_iter().chain(reference).collect()));
        }
        if let Some((key, _)) = reference {
            return Err(CliError::new(Code::Usage, format!("--{key} applies only to a git repository"))
                .help("name the repository with --git URL"));
        }
        // A user's own module may have the name of a built-in one, so a directory comes first.
        let found = crate::input::home::expand(path.clone()).canonicalize().ok();
        if let Some(folder) = found.filter(|folder| folder.join("Cargo.toml").is_file()) {
            return Ok(Origin::Folder(folder));
        }
        let name = self.module.as_deref().map(|name| name.trim_start_matches("outboard-"));
        let built_in = name.filter(|name| sdk::MODULES.contains(name));
        built_in.map(|name| Origin::Folder(crates.join("engines/modules").join(name))).ok_or_else(|| {
            CliError::new(Code::Usage, format!("{} is not a directory with a Cargo.toml", path.display()))
                .help("name the directory or the git URL of a module, or bloom, json, search or timeseries")
        })
    }
}

/// Turns what `git clone` accepts into a URL for cargo. Credentials are refused without an echo.
fn git_url(given: &str) -> Result<String, CliError> {
    let url = match (Path::new(given).canonicalize(), given.rsplit_once(':')) {
        (Ok(folder), _) => return Ok(format!("file://{}", folder.display())),
        _ if given.contains("://") => given.to_owned(),
        (_, Some((host, path))) if !path.contains('@') => format!("ssh://{host}/{}", path.trim_start_matches('/')),
        _ => {
            return Err(CliError::new(Code::Usage, "the repository is neither a URL nor a directory")
                .help("write it as https://example.com/timeseries.git"));
        }
    };
    let has_secret = match url.rsplit_once('@').and_then(|(start, _)| start.split_once("://")) {
        None | Some(("file", _)) => false,
        Some((scheme, user)) => user.contains(':') || (scheme != "ssh" && !user.contains('/')),
    };
    if has_secret || url.contains('?') {
        let message = "the URL has credentials or a query, which Cargo.toml and every build would show";
        return Err(CliError::new(Code::Usage, message).help("leave them out; use SSH or a credential helper of git"));
    }
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(word: &str) -> Result<Origin, CliError> {
        AddArgs { module: Some(word.to_owned()), ..AddArgs::default() }.origin(Path::new("/sdk"))
    }

    #[test]
    fn a_bare_word_is_a_url_or_a_built_in_module() {
        for (word, url) in [("https://host/a.git", "https://host/a.git"), ("git@host:a/b", "ssh://git@host/a/b")] {
            assert_eq!(origin(word).expect(word), Origin::Git(vec![("git", url.to_owned())]));
        }
        for name in ["bloom", "json", "search", "timeseries"] {
            assert_eq!(origin(name).expect(name), Origin::Folder(Path::new("/sdk/engines/modules").join(name)));
        }
    }

    #[test]
    fn credentials_are_refused_and_not_shown() {
        for url in ["https://secret@h/a", "https://a:secret/@h/a", "ssh://a:secret@h/a", "a:secret@h/a", "h:a?secret"] {
            assert!(!origin(url).expect_err(url).text(false).contains("secret"));
        }
    }
}
