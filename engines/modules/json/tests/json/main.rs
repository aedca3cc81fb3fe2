//! Tests of the JSON module.

#[test]
fn the_commands_reply_as_the_scripts_say() {
    outboard_sdk::testing::run_scripts(&outboard_json::ENGINE, "tests");
}
