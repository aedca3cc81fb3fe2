//! The functions that use the fuel of the scripts.

use super::fuel::FuelUse;
use super::script::Script;
use crate::output::table;
use crate::units::thousands;
use outboard_node::AdmittedEngine;
use outboard_sandbox::{FunctionFuel, Profiler};
use serde_json::{Value, json};

/// Maximum number of functions in the table. The JSON has all.
const ROWS_MAX: usize = 15;

/// The estimated fuel of each function, the most expensive first.
pub(super) struct Profile {
    fuel: u64,
    functions: Vec<FunctionFuel>,
}

impl Profile {
    /// Runs the scripts again, which `counted` has seen, and samples their fuel.
    pub(super) fn take(engine: &AdmittedEngine, scripts: &[Script], counted: &Profiler) -> Profile {
        let mut profiler = Some(counted.sampling());
        for script in scripts {
            script.run(engine, &mut FuelUse::default(), &mut profiler);
        }
        let profiler = profiler.expect("a script returns its profiler");
        Profile { fuel: profiler.fuel(), functions: engine.functions(&profiler) }
    }

    /// Whether any function has a source line.
    pub(super) fn has_lines(&self) -> bool {
        self.functions.iter().any(|function| function.source.is_some())
    }

    /// A table; no lines if nothing has run.
    pub(super) fn lines(&self) -> Vec<String> {
        if self.functions.is_empty() {
            return Vec::new();
        }
        let rows = self.functions.iter().take(ROWS_MAX).map(|it| {
            let [own, host, total] = [it.own, it.host, it.total].map(thousands);
            let share = format!("{:.1}%", 100.0 * it.own as f64 / self.fuel as f64);
            let source = it.source.as_ref().map_or_else(|| "-".to_owned(), |(file, line)| format!("{file}:{line}"));
            [it.function.clone(), share, own, host, total, source]
        });
        let mut lines = table::titled(["FUNCTION", ">SHARE", ">OWN FUEL", ">BY HOST", ">TOTAL FUEL", "MOST AT"], rows);
        if self.functions.len() > ROWS_MAX {
            lines.push(format!("and {} more functions, which -o json lists", self.functions.len() - ROWS_MAX));
        }
        lines
    }

    pub(super) fn json(&self) -> Value {
        let function = |FunctionFuel { function, source, own, host, total }: &FunctionFuel| {
            let (file, line) = source.clone().unzip();
            json!({ "function": function, "own": own, "host": host, "total": total, "file": file, "line": line })
        };
        json!({ "fuel": self.fuel, "functions": self.functions.iter().map(function).collect::<Vec<_>>() })
    }
}
