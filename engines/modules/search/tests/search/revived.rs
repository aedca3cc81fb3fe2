//! Keys and fields that have expired, and that a step back in time revives before they are swept.

use outboard_sdk::call::AnyReply;
use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Moment, Protocol, Result, View, command};
use redis_commands as redis;

use crate::call;

outboard_sdk::engine! {
    name: "clock", version: "0.1.0", extends: redis::ENGINE, modules: [outboard_search::MODULE], commands: [earlier],
}

/// EARLIER query -- counts the matches in the index `i` after a step back by one second.
#[command(read)]
fn earlier(store: &View, query: String) -> Result<AnyReply> {
    let view = store.at(Moment { time_ms: store.now_ms() - 1_000, ..store.moment() });
    view.call(("FT.SEARCH", "i", query, ["LIMIT", "0", "0"]))
}

#[test]
fn an_index_has_what_had_expired_when_it_was_built() {
    let mut engine = TestEngine::new(&ENGINE);
    engine.context_mut().protocol = Protocol::Resp2;
    for command in ["HSET key g x", "PEXPIRE key 900", "HSET field g x other y", "HPEXPIRE field 900 FIELDS 1 g"] {
        engine.run(command);
    }
    engine.advance_ms(1_000);
    assert_eq!(engine.run("FT.CREATE i SCHEMA g TAG"), "OK");

    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "@g:{x}"]), ["0"]);
    let earlier = call(&mut engine, &["EARLIER", "@g:{x}"]).join(" ");
    assert!(earlier.contains("total_results 2 "), "{earlier}");
}
