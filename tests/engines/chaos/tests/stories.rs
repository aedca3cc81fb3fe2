//! Tests of the `chaos` commands that can run without a sandbox. The others would end the test
//! process.

use chaos::ENGINE;
use outboard_sdk::testing::{TestEngine, run_script};

#[test]
fn its_ordinary_commands_keep_the_layout() {
    let engine = run_script(
        &ENGINE,
        r#"
        SET a 1                  => OK
        SET a 2                  => OK
        GET a                    => "2"
        REJECT a "ERR as asked"  => (error) ERR as asked
        REJECT b "two\r\nlines"  => (error) two  lines
        REJECTQ "NO"             => (error) NO
        GET a                    => "2"
        GET b                    => (nil)
        WRITEMANY 3 10           => (integer) 3
        GARBAGEQ other           => (error) ERR kinds of garbage: text, empty, cut, two, deep, lie
        "#,
    );
    assert_eq!((engine.tables().len(0), engine.tables().len(3), engine.tables().len(1_000_000)), (1, 1, 3));
}

#[test]
fn the_garbage_command_returns_invalid_replies() {
    for kind in ["text", "empty", "cut", "two"] {
        let reply = TestEngine::new(&ENGINE).call(&["GARBAGE", "k", kind]).expect("garbage is not a rejection");
        let shown = std::panic::catch_unwind(|| outboard_sdk::testing::show(&reply));
        assert!(shown.is_err(), "{kind} was taken for a reply");
    }
}

#[test]
#[should_panic(expected = "chaos was asked to trap")]
fn a_trap_is_a_panic() {
    TestEngine::new(&ENGINE).run("TRAP k");
}

#[test]
#[should_panic(expected = "the host would trap: a value of")]
fn a_value_beyond_the_limit_traps() {
    TestEngine::new(&ENGINE).run("BIGVALUE k 1048833");
}

/// The sandbox's tests expect the same list.
#[test]
fn a_mistake_has_the_reason_that_a_node_gives() {
    for line in include_str!("mistakes.list").lines() {
        let (kind, reason) = line.split_once(": ").expect("a kind and its reason");
        let script = format!("MISTAKE {kind} secret => OK");
        let panic = std::panic::catch_unwind(|| drop(outboard_sdk::testing::run_script(&chaos::ENGINE, &script)));
        let message = *panic.expect_err(kind).downcast::<String>().expect("a text");
        assert!(message.contains(&format!("the host would trap: {reason}")), "{message}");
    }
}
