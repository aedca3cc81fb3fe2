//! INCREX.

use outboard_sdk::testing::continue_script;

use crate::harness::{self, Dice, Step};

const COMMANDS: &[&str] = &[
    "INCREX <key> [<by>,<number>] [LBOUND,<number>] [ubound,<number>] [SATURATE]",
    "INCREX <key> [saturate] [UBOUND,<number>|LBOUND,<number>] <by>,<number> [<lifetime>|PERSIST]",
    "INCREX <key> <by>,<-3..3> [UBOUND,<number>] <lifetime> [ENX]",
    "INCREX <key> <option>... [<by>|LBOUND|EX]",
    "SET <key> <number> [KEEPTTL]",
    "GET|PEXPIRETIME|DEL <key>",
    "RPUSH list x",
];

fn sequence(dice: &mut Dice, by: &str, numbers: &str) -> Vec<Step> {
    let names = [
        ("key", "a|a|a|a|b|b|list"),
        ("by", by),
        ("number", numbers),
        ("lifetime", "EXAT,999999999<0..3>|pxat,999999999<1000..1005>|PXAT,1"),
        ("invalid", "EX,0|PX,-1|PX,x|EX,9223372036854775807|KEEPTTL|BYINT,1.5|BYFLOAT,nan|LBOUND,x|UBOUND,\"\""),
        ("option", "<by>,<number>|LBOUND,<number>|UBOUND,<number>|SATURATE|ENX|PERSIST|<lifetime>|<invalid>"),
    ];
    (0..300).map(|_| dice.step_of(COMMANDS, &names)).collect()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_integers_are_counted_as_by_redis() {
    let numbers = "<-9..9>|<-9..9>|<-9..9>|922337203685477580<5..8>|-922337203685477580<6..9>";
    harness::compare_with_newer(20, |dice| sequence(dice, "BYINT", numbers));
}

/// Redis adds with the machine's `long double`, and the engine with that of x86-64.
#[cfg(target_arch = "x86_64")]
#[test]
#[ignore = "needs outside programs"]
fn outside_floats_are_counted_as_by_redis() {
    let numbers = "<-9..9>|<-9..9>|0.<0..99>|-1.<0..99>|1000.1|-0|1e<-25..25>|0x1p-16445|inf|-inf|1e4932|-1e4932";
    harness::compare_with_newer(10, |dice| sequence(dice, "BYFLOAT|BYFLOAT|byfloat|BYINT", numbers));
}

#[test]
fn a_window_of_a_rate_limit_begins_with_its_first_request() {
    let (request, reply) =
        ("INCREX n UBOUND 2 PX 100 ENX", |n, added| format!("1) (integer) {n}\n2) (integer) {added}"));
    let mut engine = harness::engine();
    assert_eq!(engine.run(request), reply(1, 1));
    engine.advance_ms(60);
    assert_eq!([engine.run(request), engine.run(request)], [reply(2, 1), reply(2, 0)]);
    continue_script(&mut engine, "PTTL n => (integer) 40");
    engine.advance_ms(41);
    assert_eq!(engine.run(request), reply(1, 1));
    continue_script(&mut engine, "PTTL n => (integer) 100");
}
