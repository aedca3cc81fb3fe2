//! Settings of modules.

use std::collections::{BTreeMap, BTreeSet};

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use outboard_sdk::{Engine, Random};

use super::engines::{a, base};

/// A module whose setting `size-max` accepts a range of numbers.
macro_rules! sized {
    ($module:ident $default:literal $allowed:expr; $($fields:tt)*) => {
        mod $module {
            use outboard_sdk::{Result, Setting, View, command};

            outboard_sdk::module! {
                name: "size", version: "0.1.0", extends: super::base::ENGINE,
                settings: [SIZE], commands: [size], $($fields)*
            }

            pub(super) const SIZE: Setting<u64> = Setting::new("size-max", $default, |text| {
                text.parse().ok().filter(|size| $allowed.contains(size)).ok_or("ERR argument is no valid size".into())
            });

            /// SIZE -- the setting.
            #[command(read)]
            fn size(view: &View) -> Result<u64> {
                Ok(SIZE.get(view))
            }
        }
    };
}

sized!(low "3" 0..=6;);
sized!(high "8" 4..=9;);
sized!(converted "5" 2..=7; layout: "size/2", converts: ["size/1" => (super::refuse, super::refuse)]);
sized!(broken "10" 0..=9;);

/// The module has no records of its own, so its conversions get none.
fn refuse(_: outboard_sdk::Record, _: &mut outboard_sdk::Converted) -> outboard_sdk::Result<()> {
    Err("ERR the record is unknown".into())
}

/// An engine with a setting of its own, whose command also reads that of a module.
mod app {
    use outboard_sdk::{Result, Setting, Store, command};

    outboard_sdk::engine! {
        name: "app", version: "0.1.0", extends: super::base::ENGINE, modules: [super::low::MODULE, super::a::MODULE],
        settings: [UNIT], commands: [label],
    }

    static UNIT: Setting<String> = Setting::new("app.unit", "", |text| Ok(text.to_owned()));

    /// LABEL -- the size with its unit.
    #[command(write)]
    fn label(store: &mut Store) -> Result<String> {
        Ok(format!("{}{}", super::low::SIZE.get(store), UNIT.get(store)))
    }
}

#[test]
fn every_part_of_an_engine_sees_a_setting_in_every_database() {
    let script = r#"
        LABEL                                => "3"
        CONFIG GET app.unit                  => 1) "app.unit"
                                              | 2) ""
        config set SIZE-max 5 app.unit " kg" => OK
        .select 3
        LABEL                                => "5 kg"
        ANY SIZE                             => (integer) 5
        CONFIG GET Size-Max                  => 1) "size-max"
                                              | 2) "5"
    "#;
    let mut engine = run_script(&app::ENGINE, script);
    engine.configure("app.unit", "");
    continue_script(&mut engine, r#"LABEL => "5""#);
}

#[test]
fn a_refused_value_has_the_reason_of_the_parser_and_changes_no_setting() {
    let mut engine = TestEngine::new(&app::ENGINE);
    let failed = |name, why| format!("(error) ERR CONFIG SET failed (possibly related to argument '{name}') - {why}");
    let unknown = "(error) ERR Unknown option or number of arguments for CONFIG SET - 'size'".to_owned();
    let cases = [
        ("app.unit m size-max 7".to_owned(), failed("size-max", "argument is no valid size")),
        (r#"size-max 1 app.unit "\xff""#.to_owned(), failed("app.unit", "argument must be valid UTF-8")),
        (format!("app.unit {}", "x".repeat(4_001)), failed("app.unit", "argument must have at most 4000 bytes")),
        ("size-max 1 size 1".to_owned(), unknown),
    ];
    for (pairs, error) in cases {
        assert_eq!(engine.run(&format!("CONFIG SET {pairs}")), error);
    }
    assert!(engine.run("CONFIG SET size-max 1 app.unit").starts_with("(error) ERR"));
    assert_eq!(engine.tables().records().count(), 0);
    engine.configure("app.unit", &"x".repeat(4_000));
}

#[test]
fn only_a_command_that_reads_a_setting_looks_it_up() {
    let fuel = |engine: &'static Engine, line| {
        let mut engine = TestEngine::new(engine);
        engine.run(line);
        engine.least_fuel()
    };
    assert_eq!(fuel(&app::ENGINE, "A.COUNT k"), fuel(&a::ENGINE, "A.COUNT k"));
    assert!(fuel(&app::ENGINE, "SIZE") < fuel(&app::ENGINE, "A.COUNT k") * 3 / 2);
}

#[test]
#[should_panic(expected = "the setting size-max refuses its own default '10': argument is no valid size")]
fn an_engine_does_not_start_if_a_setting_refuses_its_default() {
    TestEngine::new(&broken::ENGINE);
}

/// What the model knows about an engine: the default of `size-max`, and its least and greatest value.
type Rules = Option<(u64, u64, u64)>;

#[test]
fn settings_agree_with_a_map_through_random_upgrades_and_rollbacks() {
    static ENGINES: [(&Engine, Rules); 5] = [
        (&low::ENGINE, Some((3, 0, 6))),
        (&high::ENGINE, Some((8, 4, 9))),
        (&app::ENGINE, Some((3, 0, 6))),
        (&a::ENGINE, None),
        (&converted::ENGINE, Some((5, 2, 7))),
    ];
    const APP: usize = 2;
    const CONVERTED: usize = 4;
    let mut seen = BTreeSet::new();
    for seed in 0..40 {
        let mut random = Random::new(seed);
        let mut engine = TestEngine::new(ENGINES[0].0);
        let mut active = 0;
        let mut previous = None;
        let mut model: BTreeMap<&str, u64> = BTreeMap::new();
        for _ in 0..40 {
            let allows =
                |active: usize, size| ENGINES[active].1.is_some_and(|(_, min, max)| (min..=max).contains(&size));
            let next = random.below(ENGINES.len() as u64) as usize;
            match (random.below(4), previous) {
                // Only a rollback leads back from the second layout.
                (0, _) if next != active && active != CONVERTED => {
                    engine.upgrade(ENGINES[next].0);
                    previous = Some(std::mem::replace(&mut active, next));
                }
                (1, Some(before)) => {
                    engine.rollback();
                    seen.insert(if active == CONVERTED { "conversion back" } else { "rollback" });
                    active = before;
                    previous = None;
                }
                _ => {
                    let names = [&["size-max"][..], &["app.unit", "size-max"]][random.below(2) as usize];
                    let value = random.below(10);
                    let pairs: String = names.iter().map(|name| format!(" {name} {value}")).collect();
                    let is_valid = allows(active, value) && (names.len() == 1 || active == APP);
                    assert_eq!(engine.run(&format!("CONFIG SET{pairs}")) == "OK", is_valid, "seed {seed}:{pairs}");
                    if is_valid {
                        model.extend(names.iter().map(|name| (*name, value)));
                    }
                }
            }
            let Some((default, ..)) = ENGINES[active].1 else { continue };
            let stored = model.get("size-max").copied();
            let size = stored.filter(|size| allows(active, *size)).unwrap_or(default);
            seen.extend(stored.map(|stored| if allows(active, stored) { "stored value" } else { "refused value" }));
            assert_eq!(engine.run("SIZE"), format!("(integer) {size}"), "seed {seed}");
            assert_eq!(engine.run("CONFIG GET size-max"), format!("1) \"size-max\"\n2) \"{size}\""), "seed {seed}");
            if active == APP {
                let unit = model.get("app.unit").map_or(String::new(), u64::to_string);
                assert_eq!(engine.run("LABEL"), format!("\"{size}{unit}\""), "seed {seed}");
            }
        }
    }
    assert_eq!(seen.len(), 4, "{seen:?}");
}
