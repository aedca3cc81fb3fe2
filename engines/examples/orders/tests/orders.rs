//! The commands of the example.

use outboard_sdk::testing::run_script;

#[test]
fn an_order_is_stored_and_queued() {
    let mut engine = run_script(&orders::ENGINE, "ORDER PLACE ana 70 => (integer) 1 \n LPOP to-ship => \"1\"");
    assert!(engine.run("ORDER LATEST ana").contains("(integer) 70"));
    assert!(!engine.run("ORDER LATEST bo").contains("70"));
}
