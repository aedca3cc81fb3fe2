//! Compiles and runs the code in the manual and the READMEs.

#[rustfmt::skip]
mod added;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod bank;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod bank_2;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod pages_engine;
mod pages_module;
mod shop;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod visits;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod visits_2;

// The test in `host/docs/engines/testing.md`.
use outboard_sdk::testing::run_script;

#[test]
fn visits_are_counted() {
    run_script(
        &visits::ENGINE,
        "
        VISITS index.html  => (nil)
        VISIT index.html   => (integer) 1
        VISIT index.html 5 => (integer) 6
        VISIT              => (error) ERR wrong number of arguments for 'visit' command
    ",
    );
}

use outboard_sdk::testing::RandomTest;

#[test]
fn a_total_counts_the_visits_since_the_last_forget() {
    let test = RandomTest::new(&visits::ENGINE).command("VISIT {a|b} {1..=9}").command("FORGET {a|b}");
    test.check(|engine, steps| {
        let since = steps.iter().rev().take_while(|step| step.command != "FORGET a");
        let total: i64 = since.filter_map(|step| step.command.strip_prefix("VISIT a ")?.parse::<i64>().ok()).sum();
        assert_eq!(engine.run("VISITS a"), if total == 0 { "(nil)".into() } else { format!("(integer) {total}") });
    });
}

use outboard_sdk::testing::TestEngine;

#[test]
fn visits_survive_an_upgrade_and_the_way_back() {
    let mut engine = TestEngine::new(&visits::ENGINE);
    engine.run("VISIT index.html 5");
    engine.upgrade(&visits_2::ENGINE);
    assert_eq!(engine.run("VISIT index.html"), "(integer) 6");
    engine.rollback();
    assert_eq!(engine.run("VISITS index.html"), "(integer) 6");
}

#[test]
fn accounts_are_split_and_merged_again() {
    let mut engine = TestEngine::new(&bank::ENGINE);
    engine.run("OPEN 1 Ana");
    engine.run("BOOK 1 50");
    engine.upgrade(&bank_2::ENGINE);
    assert_eq!(engine.run("BOOK 1 -20"), "(integer) 30");
    assert_eq!(engine.run("BOOK 2 5"), "(integer) 5");
    assert_eq!(engine.run("OPEN 1 Anabel"), "OK");
    engine.rollback();
    assert_eq!(engine.run("ACCOUNT 1"), "\"Anabel: 30 after 2 entries\"");
    assert_eq!(engine.run("ACCOUNT 2"), "\": 5 after 1 entries\"");
    engine.upgrade(&bank_2::ENGINE);
    assert_eq!(engine.run("BOOK 2 5"), "(integer) 10");
}

#[test]
fn orders_are_listed_by_customer() {
    let script = r#"
        ORDER ana spring    => (integer) 1
        ORDER ben spring    => (error) EXISTS another order has this coupon
        ORDER ana           => (integer) 2
        ORDERS ana BEFORE 2 =>
            | 1) 1) "id"
            |    2) (integer) 1
            |    3) "customer"
            |    4) "ana"
            |    5) "coupon"
            |    6) "spring"
    "#;
    run_script(&shop::ENGINE, script);
}

#[test]
fn the_readmes_show_only_tested_code() {
    let mut pages = outboard_test_support::files_of_type("host/docs/engines", "md");
    // Their examples need `redis`, so the tests of these examples check them.
    pages.retain(|page| !["key-types.md", "timers.md", "triggers.md"].iter().any(|name| page.ends_with(name)));
    pages.extend(["host/docs/reference/engine-contract.md", "sdk/README.md", "README.md"].map(Into::into));
    let pages: Vec<String> = pages.iter().map(outboard_test_support::read).collect();
    let code = [
        include_str!("mod.rs"),
        include_str!("visits.rs"),
        include_str!("shop.rs"),
        include_str!("../../../engines/redis/tests/redis/extending/visits.rs"),
        include_str!("visits_2.rs"),
        include_str!("bank_2.rs"),
        include_str!("added.rs"),
        include_str!("pages_engine.rs"),
        include_str!("pages_module.rs"),
    ];
    let blocks = pages.iter().flat_map(|page| page.split("```rust").skip(1));
    for block in blocks {
        let (_, block) = block.split_once('\n').expect("a block begins on its own line");
        let shown = block.split("```").next().expect("a block has an end");
        assert!(code.iter().any(|code| code.contains(shown)), "no test runs this example:\n{shown}");
    }
}
