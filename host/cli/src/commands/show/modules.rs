//! The modules that a change of the engine adds, removes, or replaces by another version.

use crate::commands::decide::modules::ModuleChange;
use serde_json::{Value, json};

/// `+ json 1.0.0   bloom 0.2.0 -> 0.1.0 (older)`, unless no module is known to differ.
pub(super) fn text(changes: Option<&[ModuleChange]>) -> Option<String> {
    let describe = |change @ ModuleChange { name, from, to }: &ModuleChange| match (from, to) {
        (Some(from), Some(to)) if change.is_downgrade() => format!("{name} {from} -> {to} (older)"),
        (Some(from), Some(to)) => format!("{name} {from} -> {to}"),
        (None, Some(to)) => format!("+ {name} {to}"),
        (Some(from), None) => format!("- {name} {from}"),
        (None, None) => name.clone(),
    };
    changes.filter(|all| !all.is_empty()).map(|all| all.iter().map(describe).collect::<Vec<_>>().join("   "))
}

/// It is null if the nodes cannot tell.
pub(super) fn document(changes: Option<&[ModuleChange]>) -> Value {
    let describe = |change @ ModuleChange { name, from, to }: &ModuleChange| {
        let is_downgrade = change.is_downgrade();
        json!({ "name": name, "from": from, "to": to, "is_downgrade": is_downgrade })
    };
    changes.map(|all| Value::from_iter(all.iter().map(describe))).into()
}
