//! The commands of the module, and the error rate of its filters.

use outboard_sdk::testing::{TestEngine, run_script, run_scripts};

#[test]
fn the_commands_reply_as_the_scripts_say() {
    run_scripts(&bloom::ENGINE, "tests");
}

#[test]
fn a_full_filter_has_every_item_and_keeps_its_error_rate() {
    let mut engine = run_script(&bloom::ENGINE, "BF.RESERVE f 0.01 4000 => OK\n.repeat 4000 BF.ADD f in{n}");
    let found = |engine: &mut TestEngine, prefix: &str| {
        (1..=4000).filter(|number| engine.run(&format!("BF.EXISTS f {prefix}{number}")) == "(integer) 1").count()
    };
    assert_eq!(found(&mut engine, "in"), 4000);
    let mistakes = found(&mut engine, "out");
    assert!((1..=40).contains(&mistakes), "{mistakes}");
}

#[test]
fn the_manual_quotes_this_module() {
    let (page, code) = (include_str!("../../../../host/docs/engines/key-types.md"), include_str!("../src/lib.rs"));
    let example = page.split("\n## Changing a type").next().unwrap_or_default();
    let quotes: Vec<&str> = example.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert!(!quotes.is_empty());
    for item in quotes.iter().flat_map(|quote| quote.split("\n\n")) {
        assert!(code.contains(item), "{item}");
    }
}
