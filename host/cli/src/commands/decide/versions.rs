//! Whether this program has a newer version of the cluster's engine or of its base, and whether an
//! upgrade leads to an older one.

use super::cluster;
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_version::is_older;
use outboard_wire::status::ClusterStatus;

/// The versions of embedded engines that correct wrong results, each with what was wrong.
const CORRECTIONS: [(&str, &str, &str); 1] = [("redis", "0.3.0", "wrong results of Lua scripts and functions")];

/// The wrong results that an engine has in the version `older`, but not in `newer`.
pub(crate) fn corrections(name: &str, older: &str, newer: &str) -> Vec<&'static str> {
    let is_between = |version| is_older(older, version) && !is_older(newer, version);
    CORRECTIONS.iter().filter(|(engine, version, _)| *engine == name && is_between(version)).map(|it| it.2).collect()
}

/// A newer version of an embedded engine that the cluster runs, by itself or as a base.
pub(crate) struct Update<'a> {
    pub(crate) engine: &'a EngineRecord,
    pub(crate) name: &'a str,
    pub(crate) running: &'a str,
    pub(crate) available: &'static str,
    /// Whether the cluster has a lower format level than this program, whose engines may need it.
    pub(crate) has_older_nodes: bool,
}

impl<'a> Update<'a> {
    pub(crate) fn of(status: &'a ClusterStatus) -> Option<Update<'a>> {
        let engine = cluster::engine(status)?;
        let (name, running) = *parts(engine).first()?;
        let available = outboard_embedded::version(name).filter(|available| is_older(running, available))?;
        let has_older_nodes = cluster::format_level(status) < FORMAT_LEVEL;
        Some(Update { engine, name, running, available, has_older_nodes })
    }
}

/// The names and versions of an engine's bases, and then its own.
fn parts(engine: &EngineRecord) -> Vec<(&str, &str)> {
    engine.bases().into_iter().chain([(engine.name.as_str(), engine.own_version())]).collect()
}

/// Returns a note for each base that an upgrade renews, which the engines' titles do not show,
/// and a warning for each engine or base that it replaces by an older version.
pub(crate) fn compare(old: &EngineRecord, new: &EngineRecord) -> (Vec<String>, Vec<String>) {
    let (running, title, mut notes, mut warnings) = (parts(old), new.title(), Vec::new(), Vec::new());
    for (name, version) in parts(new) {
        let Some((_, present)) = running.iter().find(|(running, _)| *running == name) else { continue };
        match (is_older(version, present), name == new.name) {
            (true, true) => warnings.push(format!("{title} is older than the running {name} {present}")),
            (true, false) => warnings.push(format!(
                "{title} contains {name} {version}, which is older than the running {name} {present}; to keep the \
                 fixes since then, build it again with the newer base: outboard engine build"
            )),
            (false, false) if is_older(present, version) => {
                notes.push(format!("{title} contains {name} {version}, which replaces {name} {present}"));
            }
            (false, _) => {}
        }
    }
    (notes, warnings)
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
