//! Finds the component that a command line argument names.

use std::io::{self, Read};
use std::path::Path;

use super::shipped;
use crate::error::{CliError, Code, unreadable};
use bytes::Bytes;
use outboard_wire::limits::COMPONENT_BYTES_MAX;

/// The embedded engines that users can select by name.
pub(crate) const EMBEDDED: [&str; 4] = ["redis", "kv", "kv-basic", "redb"];

/// The names of all built-in engines: the embedded ones, and the one that packages install.
pub(crate) fn built_in_names<'a>() -> impl Iterator<Item = &'a str> {
    EMBEDDED.into_iter().chain([shipped::NAME])
}

/// A component and its origin.
#[derive(Clone, Debug)]
pub(crate) struct Component {
    pub(crate) bytes: Bytes,
    /// `embedded`, `installed`, or the path of the file.
    pub(crate) source: String,
}

/// Returns the built-in engine with this name, or reads the file with this path. `./kv` is always a
/// file.
pub(crate) fn named(text: &str) -> Result<Component, CliError> {
    match built_in(text) {
        Some(component) => component,
        None => match from_file(&crate::input::home::expand(text.into())) {
            Err(error) if error.code == Code::ReadFile && !looks_like_a_file(text) => {
                Err(no_such_engine(text, built_in_names()))
            }
            result => result,
        },
    }
}

/// Returns `None` if no built-in engine has this name.
pub(crate) fn built_in(name: &str) -> Option<Result<Component, CliError>> {
    if name == shipped::NAME {
        return Some(shipped::read().map(|bytes| Component { bytes: bytes.into(), source: "installed".to_owned() }));
    }
    let bytes = outboard_embedded::by_name(name)?;
    Some(Ok(Component { bytes: Bytes::from_static(bytes), source: "embedded".to_owned() }))
}

/// Like [`named`], for a node that has a cluster and gets its engine from there. So a missing
/// `redis-stack` does not keep the node from starting.
pub(crate) fn named_for_member(text: &str) -> Result<Component, CliError> {
    named(text).or_else(|error| {
        if text != shipped::NAME {
            return Err(error);
        }
        tracing::warn!("{}; the node runs the engine of its cluster, or redis if that has none yet", error.message);
        named("redis")
    })
}

/// Reads a component from a file, and converts a core module to a component.
pub(crate) fn from_file(path: &Path) -> Result<Component, CliError> {
    let bytes = read(path).map_err(|error| unreadable(path, &error))?;
    let source = path.display().to_string();
    let bytes = if outboard_component::is_core_module(&bytes) {
        outboard_component::componentize(&bytes).map_err(|error| not_an_engine(&source, &format!("{error:#}")))?
    } else if outboard_component::is_component(&bytes) {
        bytes
    } else {
        return Err(not_an_engine(&source, "it is not a WebAssembly file"));
    };
    super::undeclared::check(&bytes, None)?;
    Ok(Component { bytes: Bytes::from(bytes), source })
}

pub(crate) fn not_an_engine(source: &str, why: &str) -> CliError {
    CliError::new(Code::NotAnEngine, format!("{source} is not an engine: {why}")).help("outboard explain OB7003")
}

/// Creates the error for an unknown engine. Suggests the most similar name, or lists all names.
pub(crate) fn no_such_engine<'a>(text: &str, names: impl Iterator<Item = &'a str>) -> CliError {
    let mut names: Vec<&str> = names.collect();
    names.sort_unstable();
    names.dedup();
    let error = CliError::new(Code::UnknownEngine, format!("there is no engine or file named {text}"));
    error.suggest(text, names.iter().copied(), &format!("use a file, or one of: {}", names.join(", ")))
}

fn looks_like_a_file(text: &str) -> bool {
    text.contains(std::path::is_separator) || text.contains('.')
}

/// Reads a file up to twice the size limit of a component, because a core module can be larger than
/// the component that is made from it.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    let most = 2 * COMPONENT_BYTES_MAX as u64;
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(most + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > most {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the file is too large for an engine"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::write_file;

    #[test]
    fn a_mistyped_engine_gets_the_nearest_suggested() {
        let error = named("kv-bsaic").expect_err("no such engine");
        assert_eq!((error.code.text(), error.help.as_deref()), ("OB2005", Some("did you mean kv-basic?")));
    }

    #[test]
    fn a_missing_engine_file_is_reported() {
        assert_eq!(named("./nothing.wasm").expect_err("no file").code, Code::ReadFile);
    }

    #[test]
    fn files_that_are_not_valid_webassembly_are_rejected() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        write_file(file.path(), "hello");
        assert_eq!(from_file(file.path()).expect_err("garbage").code.exit(), 7);
        write_file(file.path(), b"\0asm\x01\0\0\0\x01\x7f");
        assert_eq!(from_file(file.path()).expect_err("a damaged module").code, Code::NotAnEngine);
    }

    #[test]
    fn the_embedded_engines_are_components() {
        for name in EMBEDDED {
            assert!(outboard_component::is_component(&named(name).expect("embedded").bytes), "{name}");
        }
        assert!(built_in("chaos").is_none());
    }
}
