//! Expands `~` in a path. A shell does that for an argument, but not after `--flag=`, and nothing
//! does it for a file of settings or the variables of a service.

use std::path::PathBuf;

/// Replaces a leading `~` by the home directory. A path that exists as it is written stays, because
/// earlier releases have created data directories below a directory named `~`.
pub(crate) fn expand(path: PathBuf) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !path.exists() => home.join(rest),
        _ => path,
    }
}
