//! Finds and reads the files of contexts, which users copy between machines and edit.

use std::path::{Path, PathBuf};

use crate::input::address;
use crate::input::home;
use outboard_client::{Context, ContextError};
use outboard_interchange::text;

/// Returns the path of the context with this name or file, whether or not it exists.
pub(crate) fn path(name_or_file: &str) -> Result<PathBuf, ContextError> {
    if is_file(name_or_file) { Ok(home::expand(name_or_file.into())) } else { Context::path_of(name_or_file) }
}

/// Loads the context with this name or file.
pub(crate) fn load(name_or_file: &str) -> Result<Context, ContextError> {
    let path = path(name_or_file)?;
    if !is_file(name_or_file) && !path.exists() {
        return Err(ContextError::NotFound { name: name_or_file.to_owned(), known: Context::list(), path });
    }
    load_file(&path)
}

/// Loads a context from a file. An endpoint without a port gets the default one.
pub(crate) fn load_file(path: &Path) -> Result<Context, ContextError> {
    let text = text::read_file(path).map_err(|source| ContextError::Read { path: path.to_owned(), source })?;
    let damaged = |what| ContextError::Damaged { path: path.to_owned(), what: text::with_look_alike(what, &text) };
    let mut context = Context::parse(&text).map_err(damaged)?;
    for endpoint in &mut context.endpoints {
        *endpoint = address::with_port(endpoint.trim());
    }
    Ok(context)
}

fn is_file(name_or_file: &str) -> bool {
    name_or_file.contains(std::path::is_separator) || text::has_extension(Path::new(name_or_file), "toml")
}
