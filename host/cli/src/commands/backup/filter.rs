//! Selects the commands that `backup log` lists.

use outboard_node::AdmittedEngine;
use outboard_wire::Blob;
use std::cell::OnceCell;

/// The values of `--command` and `--key`.
pub(super) struct Filter<'a> {
    command: Option<&'a str>,
    key: Option<&'a [u8]>,
    /// The component that tells which arguments are keys. It is compiled at the first candidate.
    component: Option<Vec<u8>>,
    engine: OnceCell<Option<AdmittedEngine>>,
}

impl<'a> Filter<'a> {
    pub(super) fn new(command: Option<&'a str>, key: Option<&'a [u8]>) -> Filter<'a> {
        Filter { command, key, component: None, engine: OnceCell::new() }
    }

    pub(super) fn set_engine(&mut self, component: Vec<u8>) {
        self.component = Some(component);
        self.engine = OnceCell::new();
    }

    /// Whether an entry of the cluster itself is listed. The frequent reports on archives would crowd
    /// out all others.
    pub(super) fn admits_kind(&self, kind: &str) -> bool {
        self.key.is_none() && self.command.map_or(kind != "archive", |wanted| wanted.eq_ignore_ascii_case(kind))
    }

    pub(super) fn admits(&self, words: &[Blob<'_>]) -> bool {
        let name = words.first().map_or(&[][..], |name| name.0);
        self.command.is_none_or(|wanted| name.eq_ignore_ascii_case(wanted.as_bytes()))
            && self.key.is_none_or(|key| self.has_key(words, key))
    }

    /// If the engine does not tell the keys of a command, every argument may be one.
    fn has_key(&self, words: &[Blob<'_>], key: &[u8]) -> bool {
        if !words.iter().skip(1).any(|word| word.0 == key) {
            return false;
        }
        let engine = self.engine.get_or_init(|| AdmittedEngine::admit(self.component.as_deref()?).ok());
        let keys = engine.as_ref().and_then(|engine| engine.keys_of(words));
        keys.is_none_or(|keys| keys.is_empty() || keys.iter().any(|found| found.0 == key))
    }
}
