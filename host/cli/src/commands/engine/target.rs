//! Finds the engine that the command line names.

use crate::commands::engine::component::{self, Component, EMBEDDED};
use crate::error::{CliError, Code};
use outboard_wire::client::{EngineInfo, engine_title};
use outboard_wire::command::{Digest, EngineRecord};

/// An engine that `FILE|DIGEST|NAME` refers to.
pub(super) enum Target {
    File(Component),
    Staged(EngineRecord),
}

/// Finds an engine: first among the embedded engines, then as a file, then among the staged engines
/// by digest or name.
pub(super) fn find(text: &str, staged: &[EngineInfo]) -> Result<Target, CliError> {
    if let Some(component) = component::embedded(text) {
        return Ok(Target::File(component));
    }
    let file = crate::input::home::expand(text.into());
    if file.is_file() {
        return component::from_file(&file).map(Target::File);
    }
    let names = EMBEDDED.into_iter().chain(staged.iter().map(|info| info.engine.name.as_str()));
    find_staged(text, staged)?.map(Target::Staged).ok_or_else(|| component::no_such_engine(text, names))
}

/// Finds an engine of the cluster by its digest, name or title. Returns `None` for an unknown name.
pub(super) fn find_staged(text: &str, staged: &[EngineInfo]) -> Result<Option<EngineRecord>, CliError> {
    let is_digest = text.len() >= 4 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let fits = |info: &&EngineInfo| {
        let engine = &info.engine;
        (is_digest && Digest::starts_with(&engine.digest, text)) || engine.name == text || engine.title() == text
    };
    let found: Vec<&EngineInfo> = staged.iter().filter(fits).collect();
    match found.as_slice() {
        [one] => Ok(Some(one.engine.clone())),
        [] if is_digest => {
            Err(CliError::new(Code::EngineNotFound, format!("no engine has a digest that begins with {text}"))
                .help("outboard engine list"))
        }
        [] => Ok(None),
        several => {
            let titles: Vec<String> = several.iter().map(|info| engine_title(&info.engine)).collect();
            let message = format!("more than one engine matches {text}: {}", titles.join(", "));
            Err(CliError::new(Code::UnknownEngine, message).help("use the digest; see outboard engine list"))
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use outboard_wire::command::Layout;

    pub(crate) fn engine(name: &str, version: &str, digest: u8) -> EngineRecord {
        EngineRecord {
            digest: Digest([digest; 32]),
            name: name.to_owned(),
            version: version.to_owned(),
            layout: Layout::new(name, 1),
            reads: vec![],
            converts: vec![],
            publishes: None,
            bytes: 1,
        }
    }

    fn staged() -> Vec<EngineInfo> {
        [("my-kv", "0.1.0", 0xaa), ("my-kv", "0.2.0", 0xbb), ("visits", "1.0.0", 0xcc)]
            .map(|(name, version, digest)| EngineInfo {
                engine: engine(name, version, digest),
                active: false,
                nodes: vec![],
            })
            .to_vec()
    }

    fn found(text: &str) -> Result<String, CliError> {
        find(text, &staged()).map(|target| match target {
            Target::File(component) => component.source,
            Target::Staged(engine) => engine.title(),
        })
    }

    #[test]
    fn an_engine_is_named_by_digest_name_or_title() {
        assert_eq!(found("BBBB").expect("staged"), "my-kv 0.2.0");
        assert_eq!(found("visits").expect("staged"), "visits 1.0.0");
        assert_eq!(found("my-kv 0.1.0").expect("staged"), "my-kv 0.1.0");
        assert_eq!(found("kv").expect("embedded"), "embedded");
    }

    #[test]
    fn a_name_that_matches_no_engine_or_several_is_rejected() {
        assert_eq!(found("dddd").expect_err("none").code, Code::EngineNotFound);
        assert_eq!(found("my-kv").expect_err("two").code, Code::UnknownEngine);
        assert_eq!(found("visist").expect_err("none").help.as_deref(), Some("did you mean visits?"));
    }
}
