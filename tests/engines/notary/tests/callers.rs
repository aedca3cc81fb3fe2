//! Callers in native tests. A script in `tests/scripts/redis` sends the same commands to a node.

use notary::ENGINE;
use outboard_sdk::Caller;
use outboard_sdk::testing::{TestEngine, run_script, run_scripts};

#[test]
fn a_test_chooses_the_caller() {
    run_scripts(&ENGINE, "tests");
    let mut engine = TestEngine::new(&ENGINE);
    engine.set_caller(Some(Caller::Client("ops".into())));
    assert_eq!(engine.call(&["WHO"]), Ok(b"$10\r\nclient:ops\r\n".to_vec()));
}

#[test]
#[should_panic(expected = ".caller needs user:NAME, client:NAME or none")]
fn a_caller_without_a_kind_is_refused() {
    run_script(&ENGINE, ".caller ana");
}
