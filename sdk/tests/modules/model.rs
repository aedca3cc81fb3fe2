//! Random upgrades between lists of modules, with writes and rollbacks, against a model. The same
//! steps run natively and, in `tests/processes/modules.rs`, in a cluster.

use outboard_sdk::Random;
use std::collections::{BTreeMap, BTreeSet};

const MODULES: [&str; 3] = ["A", "B", "C"];
const KEYS: u64 = 3;

/// The number of the layout of each module, or 0 without it.
type Numbers = [u64; 3];

/// What runs the engines. It begins with `l000`, which has no modules.
pub(crate) trait Subject {
    /// Returns the reply, which is a number.
    fn call(&mut self, command: &str, key: &str) -> u64;
    fn upgrade(&mut self, list: &str, converts: bool) -> Result<(), String>;
    fn rollback(&mut self);
}

#[derive(Clone, Default)]
struct Engine {
    name: String,
    list: Numbers,
    /// The layouts of the tables, also of modules that are away.
    stored: Numbers,
}

/// Returns the kinds of steps that have occurred.
pub(crate) fn run(subject: &mut impl Subject, seed: u64, steps: usize) -> BTreeSet<&'static str> {
    let (mut random, mut seen) = (Random::new(seed), BTreeSet::new());
    let (mut now, mut before) = (Engine { name: "l000".into(), ..Engine::default() }, None);
    let mut counts: BTreeMap<(usize, u64), u64> = BTreeMap::new();
    for step in 0..steps {
        if let Some((engine, converted)) = before.take_if(|_| random.below(3) == 0) {
            subject.rollback();
            seen.insert(if converted { "rollback of a conversion" } else { "rollback" });
            now = engine;
        } else {
            let list = [random.below(3), random.below(3), random.below(2)];
            let is_extension = list == [1, 0, 0] && random.below(2) == 0;
            let name = if is_extension { "extension".into() } else { format!("l{}{}{}", list[0], list[1], list[2]) };
            let differs = |at: &usize| list[*at] != 0 && ![0, list[*at]].contains(&now.stored[*at]);
            let differing: Vec<usize> = (0..MODULES.len()).filter(differs).collect();
            let (kind, refusal) = match differing[..] {
                _ if name == now.name => continue,
                [] => ("in place", None),
                // Only the second version of a module has conversions.
                [at] if list[at] == 1 && now.list[at] == 0 => ("too old", Some("nor convert")),
                [at] if now.list[at] == 0 => ("conversion of left tables", None),
                [_] => ("conversion", None),
                _ => ("two conversions", Some("converts only one module")),
            };
            seen.insert(kind);
            match (subject.upgrade(&name, !differing.is_empty()), refusal) {
                (Ok(()), None) => {
                    let stored = [0, 1, 2].map(|at| if list[at] == 0 { now.stored[at] } else { list[at] });
                    // A module that the rollback removes leaves its tables too.
                    now.stored = [0, 1, 2].map(|at| if differing.contains(&at) { now.stored[at] } else { stored[at] });
                    before = Some((std::mem::replace(&mut now, Engine { name, list, stored }), !differing.is_empty()));
                }
                (Err(why), Some(expected)) if why.contains(expected) => {}
                (result, _) => panic!("seed {seed}, step {step}: {kind} from {} to {name}: {result:?}", now.name),
            }
        }
        for (at, module) in MODULES.iter().enumerate().filter(|(at, _)| now.list[*at] != 0) {
            let key = random.below(KEYS);
            subject.call(&format!("{module}.ADD"), &key.to_string());
            *counts.entry((at, key)).or_default() += 1;
            for key in 0..KEYS {
                let (found, expected) =
                    (subject.call(&format!("{module}.COUNT"), &key.to_string()), counts.get(&(at, key)));
                assert_eq!(found, expected.copied().unwrap_or(0), "seed {seed}, step {step}: {module} in {}", now.name);
            }
        }
        assert_eq!(subject.call("GET", "0"), 7, "the base keeps its data");
    }
    seen
}
