//! Which modules a change of the engine adds, removes, or replaces by another version.

use outboard_wire::engine_version::is_older;
use outboard_wire::manifest::ModuleSpec;
use std::collections::BTreeSet;

/// A module that differs between two engines.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct ModuleChange {
    pub(crate) name: String,
    /// Its version before the change; `None` if it is added.
    pub(crate) from: Option<String>,
    /// Its version after the change; `None` if it is removed.
    pub(crate) to: Option<String>,
}

impl ModuleChange {
    /// The modules that differ, by name.
    pub(crate) fn between(old: &[ModuleSpec], new: &[ModuleSpec]) -> Vec<ModuleChange> {
        let names: BTreeSet<&String> = old.iter().chain(new).map(|module| &module.name).collect();
        let change = |name: &String| {
            let version =
                |modules: &[ModuleSpec]| modules.iter().find(|it| it.name == *name).map(|it| it.version.clone());
            ModuleChange { name: name.clone(), from: version(old), to: version(new) }
        };
        names.into_iter().map(change).filter(|change| change.from != change.to).collect()
    }

    /// Whether an older version replaces a newer one.
    pub(crate) fn is_downgrade(&self) -> bool {
        self.from.as_ref().zip(self.to.as_ref()).is_some_and(|(from, to)| is_older(to, from))
    }

    fn warning(&self) -> Option<String> {
        let ModuleChange { name, from: Some(from), to: Some(to) } = self else { return None };
        self.is_downgrade().then(|| format!("the module {name} {to} is older than the running {name} {from}"))
    }
}

/// A warning for each module that an upgrade replaces by an older version.
pub(crate) fn warnings(changes: Option<&[ModuleChange]>) -> Vec<String> {
    changes.into_iter().flatten().filter_map(ModuleChange::warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn modules(titles: &str) -> Vec<ModuleSpec> {
        let module = |title: &str| {
            let (name, version) = title.split_once('@').expect("a name and a version");
            let [name, version, listed_name, layout] = [name, version, name, name].map(str::to_owned);
            ModuleSpec { name, version, listed_name, listed_version: 1, layout, commands: Vec::new() }
        };
        titles.split(' ').map(module).collect()
    }

    #[test]
    fn only_modules_that_differ_are_named_and_only_a_lower_version_is_a_warning() {
        let old = modules("same@1.0.0 gone@1.0.0 up@0.9.0 down@0.10.0 early@1.0.0");
        let new = modules("early@1.0.0-rc.1 down@0.9.0 up@0.10.0 fresh@0.1.0 same@1.0.0");
        let changes = ModuleChange::between(&old, &new);
        assert_eq!(Vec::from_iter(changes.iter().map(|it| &it.name)), ["down", "early", "fresh", "gone", "up"]);
        assert_eq!(
            warnings(Some(&changes)),
            [
                "the module down 0.9.0 is older than the running down 0.10.0",
                "the module early 1.0.0-rc.1 is older than the running early 1.0.0"
            ]
        );
    }
}
