//! A profile finds the functions that use the fuel of commands.

use crate::common::{admitted, call, sandbox};
use outboard_sandbox::{Applier, FunctionFuel, Profiler, Querier};
use outboard_store::{MemoryStore, Store, Transaction};

/// The fuel of the commands of `chaos`, and their functions.
fn profile(lines: &[&str]) -> (u64, Vec<FunctionFuel>) {
    let sandbox = sandbox();
    let chaos = admitted(&sandbox, outboard_test_engines::CHAOS);
    let view = MemoryStore::new().view();
    let run = |mut profiler: Profiler| {
        for call in lines.iter().map(|line| call(line)) {
            if chaos.find(call.command.words).expect("a command").writes {
                let mut applier = Applier::new(&sandbox, chaos.clone(), 1);
                applier.transaction(&mut Transaction::new(view.clone()), &[call]).expect("no fault");
                profiler.add_entry(&applier, view.clone(), &[call]).expect("no fault");
            } else {
                let mut querier = Querier::new(&sandbox, chaos.clone(), 1);
                querier.query(view.clone(), call).expect("no fault");
                profiler.add_read(&querier, view.clone(), call).expect("no fault");
            }
        }
        profiler
    };
    let profiler = run(run(Profiler::default()).sampling());
    (profiler.fuel(), profiler.functions(&chaos))
}

fn find<'a>(functions: &'a [FunctionFuel], name: &str) -> &'a FunctionFuel {
    functions.iter().find(|it| it.function.ends_with(name)).unwrap_or_else(|| panic!("no {name}: {functions:?}"))
}

#[test]
fn functions_have_the_fuel_of_their_instructions_and_of_their_queued_calls() {
    let lines = ["WORK 30000 100", "GET a"];
    let (fuel, functions) = profile(&lines);
    let is_near = |estimate: u64, exact: u64| estimate.abs_diff(exact) < fuel / 50;
    let [compute, write, work] = ["::compute", "::write", "::work"].map(|name| find(&functions, name));
    let fuel_of = |line| profile(&[line]).0;

    assert!(is_near(compute.own, fuel_of("WORK 30000 0") - fuel_of("WORK 0 0")) && compute.host == 0, "{functions:?}");
    assert!(is_near(write.host, 100 * 2_500) && write.own > write.host, "{functions:?}");
    assert!(is_near(work.own, 0) && is_near(work.total, compute.total + write.total), "{functions:?}");
    assert!(is_near(functions.iter().map(|it| it.own).sum(), fuel), "{functions:?}");
    assert!(find(&functions, "chaos::get").host > 0, "{functions:?}");
    assert_eq!(profile(&lines), (fuel, functions), "the same in every run");
}

#[test]
fn a_command_that_runs_out_of_fuel_has_a_profile() {
    let (fuel, functions) = profile(&["WORK 99999999999 0"]);
    assert!(functions[0].function.ends_with("::compute") && functions[0].own > fuel / 100 * 98, "{functions:?}");
}
