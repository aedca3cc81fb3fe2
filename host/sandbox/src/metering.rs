//! Checks that this build counts fuel as the programs did that have written a log.
//!
//! Fuel decides whether an entry succeeds, and wasmtime changes its costs between versions. All
//! format levels so far have the same costs. So a sandbox first measures them with a small module,
//! and is not created if they differ: no log is applied, replayed or restored without one.
//!
//! Never change the numbers here. If a new wasmtime misses them, restore its costs with
//! `Config::operator_cost`. Other costs need a format level of their own.

use crate::config;
use crate::limits::Limits;
use wasmtime::{Engine, Instance, Module, Store, Trap};

const PROBE: &[u8] = include_bytes!("metering/probe.wasm");
/// The argument of its functions: a number of rounds, bytes or elements.
const COUNT: u32 = 50;
const AMPLE_FUEL: u64 = 1 << 20;

/// The [`config::environment`] of the default limits, which stands for the prices of the host.
const ENVIRONMENT: u32 = 558_473_362;
/// Each function of the probe, the fuel that it uses, and the least fuel with which it ends. The
/// two differ because fuel is checked only at some instructions.
const FUNCTIONS: [(&str, u64, u64); 9] = [
    ("branches", 501, 492),
    ("calls", 6, 7),
    ("variables", 8, 2),
    ("integers", 82, 2),
    ("floats", 63, 2),
    ("vectors", 11, 2),
    ("memory", 19, 20),
    ("bulk memory", 55_115, 55_068),
    ("tables", 173, 174),
];

/// Returns the kinds of work for which `engine` counts other fuel than the format levels demand.
pub(crate) fn differences(engine: &Engine) -> wasmtime::Result<Vec<&'static str>> {
    let mut store = Store::new(engine, ());
    store.set_fuel(AMPLE_FUEL)?;
    // This is not measured: no entry pays for it, and it can depend on the operating system.
    let instance = Instance::new(&mut store, &Module::from_binary(engine, PROBE)?, &[])?;
    let mut found = Vec::new();
    found.extend((config::environment(&Limits::default()) != ENVIRONMENT).then_some("the work of the host"));
    for (name, used, least) in FUNCTIONS {
        let function = instance.get_typed_func::<u32, ()>(&mut store, name)?;
        let mut fuel_left = |fuel| match store.set_fuel(fuel).and_then(|()| function.call(&mut store, COUNT)) {
            Ok(()) => store.get_fuel().map(Some),
            Err(error) if error.downcast_ref() == Some(&Trap::OutOfFuel) => Ok(None),
            Err(error) => Err(error),
        };
        let ends_alike = fuel_left(least)?.is_some() && fuel_left(least - 1)?.is_none();
        found.extend((!ends_alike || fuel_left(AMPLE_FUEL)? != Some(AMPLE_FUEL - used)).then_some(name));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wasmtime::OperatorCost;

    fn differences_with(change: fn(&mut OperatorCost)) -> Vec<&'static str> {
        let mut costs = OperatorCost::new();
        change(&mut costs);
        let engine = Engine::new(config::config().expect("a target").operator_cost(costs)).expect("an engine");
        differences(&engine).expect("the probe runs")
    }

    #[test]
    fn a_runtime_that_counts_other_fuel_is_noticed() {
        assert_eq!(differences_with(|_| {}), [""; 0]);
        assert_eq!(differences_with(|costs| costs.Loop = 1), ["branches"]);
        assert_eq!(differences_with(|costs| costs.CallIndirect = 2), ["calls"]);
        assert_eq!(differences_with(|costs| costs.I64DivU = 4), ["integers"]);
        assert_eq!(differences_with(|costs| costs.variable.memory_grow_per_page = 1), ["memory"]);
        assert_eq!(differences_with(|costs| costs.variable.memory_copy_per_byte = 0), ["bulk memory"]);
    }

    #[test]
    fn the_probe_is_the_binary_form_of_its_text() {
        assert!(wat::parse_str(include_str!("metering/probe.wat")).expect("a module") == PROBE);
    }
}
