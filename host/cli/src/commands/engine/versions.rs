//! Tells users when this program has a newer version of their engine or of its base, and when an
//! upgrade leads to an older one.

use crate::commands::status;
use crate::hint::{self, hint};
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_version::is_older;
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};

/// The versions of embedded engines that correct wrong results, each with what was wrong.
const CORRECTIONS: [(&str, &str, &str); 1] = [("redis", "0.3.0", "wrong results of Lua scripts and functions")];

/// The wrong results that an engine has in the version `older`, but not in `newer`.
fn corrections(name: &str, older: &str, newer: &str) -> Vec<&'static str> {
    let is_between = |version| is_older(older, version) && !is_older(newer, version);
    CORRECTIONS.iter().filter(|(engine, version, _)| *engine == name && is_between(version)).map(|it| it.2).collect()
}

/// A newer version of an embedded engine that the cluster runs, by itself or as a base.
pub(crate) struct Update<'a> {
    engine: &'a EngineRecord,
    name: &'a str,
    running: &'a str,
    available: &'static str,
    /// Whether the cluster has a lower format level than this program, whose engines may need it.
    has_older_nodes: bool,
}

impl<'a> Update<'a> {
    pub(crate) fn of(status: &'a ClusterStatus) -> Option<Update<'a>> {
        let engine = status::engine(status)?;
        let (name, running) = *parts(engine).first()?;
        let available = outboard_embedded::version(name).filter(|available| is_older(running, available))?;
        let has_older_nodes = status::format_level(status) < FORMAT_LEVEL;
        Some(Update { engine, name, running, available, has_older_nodes })
    }

    fn is_of_base(&self) -> bool {
        !self.engine.bases().is_empty()
    }

    fn command(&self) -> String {
        match self.is_of_base() {
            true => "outboard engine build && outboard engine upgrade target/engine.wasm".to_owned(),
            false => format!("outboard engine upgrade {}", self.name),
        }
    }

    pub(crate) fn text(&self) -> String {
        let Update { engine, name, running, available, .. } = self;
        let (found, place) = match self.is_of_base() {
            true => (format!("{} contains {name} {running}", engine.title()), " in its project"),
            false => (format!("the cluster runs {name} {running}"), ""),
        };
        let when = if self.has_older_nodes { "when all nodes have this program, " } else { "" };
        let corrected = corrections(name, running, available).join(", and ");
        let why = if corrected.is_empty() { corrected } else { format!(", which corrects {corrected}") };
        format!("update  {found}, and this program has {available}{why}; {when}run{place}: {}", self.command())
    }

    pub(crate) fn document(&self) -> Value {
        json!({
            "name": self.name,
            "running": self.running,
            "available": self.available,
            "is_base": self.is_of_base(),
            "corrects": corrections(self.name, self.running, self.available),
            "command": self.command(),
        })
    }
}

/// The names and versions of an engine's bases, and then its own.
fn parts(engine: &EngineRecord) -> Vec<(&str, &str)> {
    engine.bases().into_iter().chain([(engine.name.as_str(), engine.own_version())]).collect()
}

/// Warns, even with `--quiet`, if an upgrade replaces an engine or a base by an older version, and
/// returns the warnings. Also names a newer base, which the titles of the engines do not show.
pub(super) fn compare(old: &EngineRecord, new: &EngineRecord) -> Vec<String> {
    let (running, title, mut warnings) = (parts(old), new.title(), Vec::new());
    for (name, version) in parts(new) {
        let Some((_, present)) = running.iter().find(|(running, _)| *running == name) else { continue };
        match (is_older(version, present), name == new.name) {
            (true, true) => warnings.push(format!("{title} is older than the running {name} {present}")),
            (true, false) => warnings.push(format!(
                "{title} contains {name} {version}, which is older than the running {name} {present}; to keep the \
                 fixes since then, build it again with the newer base: outboard engine build"
            )),
            (false, false) if is_older(present, version) => {
                hint!("{title} contains {name} {version}, which replaces {name} {present}");
            }
            (false, _) => {}
        }
    }
    warnings.iter().for_each(|warning| hint::say(&format!("WARNING: {warning}")));
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_names_only_the_corrections_that_it_adds() {
        let count = |(name, older, newer)| corrections(name, older, newer).len();
        let updates = [("redis", "0.1.0", "0.4.0"), ("redis", "0.3.0", "0.4.0"), ("kv", "0.2.0", "0.3.0")];
        assert_eq!(updates.map(count), [1, 0, 0]);
    }
}
