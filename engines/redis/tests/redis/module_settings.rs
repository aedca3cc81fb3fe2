//! The settings of a module beside those of `redis`, its keys and its triggers.

use outboard_sdk::testing::{TestEngine, continue_script, run_script};

mod prices {
    use outboard_sdk::triggers::{KeyView, Output};
    use outboard_sdk::{Result, Setting, Sums};

    outboard_sdk::module! {
        name: "prices", version: "1.0.0", extends: redis_commands::ENGINE, settings: [RATE],
        derives: { add: { keys: "order:*", tables: { TOTALS: Sums<String> } } },
    }

    const RATE: Setting<i64> = Setting::new("prices-rate", "1", |text| text.parse().map_err(|_| "no rate".into()));

    fn add(key: &KeyView, out: &mut Output) -> Result<()> {
        TOTALS.add(out, "all", RATE.get(key));
        Ok(())
    }
}

#[test]
fn one_write_stores_the_settings_of_modules_and_of_the_base_or_none() {
    let mut engine = run_script(&prices::ENGINE, "CONFIG SET hash-max-listpack-value 7 prices-rate 2 => OK");
    for pairs in ["hash-max-listpack-value 8 prices-rate high", "prices-rate 3 hash-max-listpack-value high"] {
        assert!(engine.run(&format!("CONFIG SET {pairs}")).starts_with("(error) ERR"), "{pairs}");
    }
    let script = r#"
        FLUSHALL                 => OK
        HOUSEKEEPING.SETTINGS_RO => 1) 1) "prices-rate"
                                  |    2) "2"
                                  | 2) 1) "hash-max-listpack-value"
                                  |    2) "7"
    "#;
    continue_script(&mut engine, script);
}

#[test]
fn a_script_cannot_change_a_setting() {
    let mut engine = TestEngine::new(&prices::ENGINE);
    let refusal = engine.run(r#"EVAL "return redis.call('HOUSEKEEPING.SETTINGS', 'prices-rate', 2)" 0"#);
    assert!(refusal.starts_with("(error) ERR Unknown Redis command"), "{refusal}");
    assert_eq!(engine.run("CONFIG GET prices-rate"), "1) \"prices-rate\"\n2) \"1\"");
}

#[test]
fn rows_that_depend_on_a_setting_are_refused() {
    let refusal = run_script(&prices::ENGINE, ".sleep 0").run("SET order:1 tea");
    assert!(refusal.contains("the trigger add of prices reads a setting, so its rows would become stale"), "{refusal}");
}
