//! Tests of the JSON module, on the native engine.

mod fuzz;
mod generate;
mod limits;
mod model;

use outboard_json::ENGINE;
use outboard_sdk::Protocol;
use outboard_sdk::testing::{TestEngine, continue_script, run_scripts};

mod rdb;

#[test]
fn the_commands_reply_as_the_scripts_say() {
    run_scripts(&ENGINE, "tests");
}

#[test]
fn types_and_numbers_have_other_replies_in_resp2() {
    let mut engine = TestEngine::new(&ENGINE);
    engine.context_mut().protocol = Protocol::Resp2;
    let script = r#"
        JSON.SET doc $ '{"a":1,"b":"x"}' => OK
        JSON.TYPE doc                    => "object"
        JSON.TYPE doc $.a                => 1) "integer"
        JSON.TYPE nothing                => (nil)
        JSON.NUMINCRBY doc $.* 1         => "[2,null]"
        JSON.NUMMULTBY doc a 1.5         => "3.0"
        JSON.NUMINCRBY doc $.c 1         => "[]"
        JSON.NUMINCRBY doc .b 1          => (error) ERR Path '$.b' does not exist or does not contains a number
    "#;
    continue_script(&mut engine, script);
}
