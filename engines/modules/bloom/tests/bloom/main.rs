//! Tests of the Bloom module, on the native engine.

mod client;
mod damage;
mod history;
mod model;
mod rates;
mod samples;
mod sizes;
mod stored;

use outboard_bloom::ENGINE;
use outboard_sdk::Protocol;
use outboard_sdk::testing::{TestEngine, continue_script, run_scripts};

#[test]
fn the_commands_reply_as_the_scripts_say() {
    run_scripts(&ENGINE, "tests");
}

#[test]
fn a_single_fact_has_no_label_in_resp2() {
    let mut engine = TestEngine::new(&ENGINE);
    engine.context_mut().protocol = Protocol::Resp2;
    let script = "
        BF.RESERVE k 0.01 50 NONSCALING => OK
        BF.INFO k CAPACITY              => 1) (integer) 50
        BF.INFO k EXPANSION             => 1) (nil)
    ";
    continue_script(&mut engine, script);
}

#[test]
fn a_setting_refuses_what_a_command_would_refuse() {
    let mut engine = TestEngine::new(&ENGINE);
    for (change, reason) in [
        ("bf-error-rate 1", "Value for `bf-error-rate` must be in the range (0.000000, 1.000000)"),
        ("bf-initial-size 0", "Value for `bf-initial-size` must be in the range [1, 1073741824]"),
        ("bf-expansion-factor x", "Invalid value for `bf-expansion-factor`"),
    ] {
        let reply = engine.run(&format!("CONFIG SET {change}"));
        assert!(reply.starts_with("(error)") && reply.ends_with(reason), "{reply}");
    }
}

/// The later sections of the page show changes that the module does not have.
#[test]
fn the_page_on_key_types_quotes_this_module() {
    let page = include_str!("../../../../../host/docs/engines/key-types.md");
    let code = [
        include_str!("../../src/lib.rs"),
        include_str!("../../src/bits.rs"),
        include_str!("../../src/commands/mod.rs"),
        include_str!("../../src/commands/reserve.rs"),
    ];
    let unindented = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let (examples, _) = page.split_once("\n## Changing a type").expect("the page has this section");
    let quotes: Vec<&str> = examples.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert!(!quotes.is_empty());
    for quote in quotes {
        assert!(code.iter().any(|file| unindented(file).contains(&unindented(quote))), "{quote}");
    }
}
