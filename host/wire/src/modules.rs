//! What a node reports about the data of modules, and the request to rebuild what triggers derive.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The triggers of the running engine, and the keys of modules' types.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ModuleReport {
    /// One for each trigger with patterns, and one for each named watch.
    pub triggers: Vec<TriggerReport>,
    /// The name, the encoding and the hash of each form in which such keys are stored.
    pub key_forms: Vec<(String, u32, u32)>,
}

/// How far a trigger is in all databases, or for one named watch.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TriggerReport {
    /// The name of the layout of its module or extension.
    pub module: String,
    /// The name of its function. An engine of contract 0.5 tells only its pattern.
    pub name: String,
    /// The database and the name of the watch. A client that may not see data gets an empty name.
    pub watch: Option<(u32, Bytes)>,
    /// The tables that the SDK keeps for it.
    pub tables: Vec<String>,
    /// Whether it still has keys to look at.
    pub is_catching_up: bool,
    /// The number of keys that its latest catch-up has looked at.
    pub scanned: u64,
    /// The number of calls that have failed in the background and will be repeated.
    pub failed: u64,
    /// Why one of them has failed, if the client may see data.
    pub error: Option<String>,
}

/// How far a trigger has compared its derived tables with the keys, since the last switch of the engine.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TriggerCheck {
    /// As in a [`TriggerReport`].
    pub module: String,
    /// The name of its function.
    pub name: String,
    /// Whether it still has keys to compare. Commands can read its tables meanwhile.
    pub is_checking: bool,
    /// Why it has started again, although the engine before declared it alike. It is empty if the
    /// client may not see data.
    pub cause: Option<String>,
}

/// Selects triggers that start again from the keys.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Rebuild {
    /// As in a [`TriggerReport`].
    pub module: String,
    /// The name of a trigger or of a watch. `None` selects all triggers of the module.
    pub name: Option<Bytes>,
}

impl Rebuild {
    /// Whether it covers this trigger or watch.
    pub fn selects(&self, report: &TriggerReport) -> bool {
        let is_own = |name: &Bytes| *name == report.name || report.watch.as_ref().is_some_and(|(_, own)| own == name);
        self.module == report.module && self.name.as_ref().is_none_or(is_own)
    }
}
