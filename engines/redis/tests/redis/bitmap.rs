//! Bitmaps.

use outboard_sdk::testing::continue_script;

use crate::harness::{self, Dice, Step};

const COMMANDS: &[&str] = &[
    "SETBIT <key> <offset> 0|1|1",
    "GETBIT <key> <offset>",
    "BITCOUNT <key> [<byte>,<byte>|<byte>,<byte>,byte|<bit>,<bit>,BIT]",
    "BITPOS <key> 0|1 [<byte>|<byte>,<byte>|<byte>,<byte>,BYTE|<bit>,<bit>,bit]",
    "BITPOS <key> 0 <bit> <bit> BIT",
    "BITOP AND|OR|xor <key> <key>...",
    "BITOP NOT <key> <key>",
    "BITFIELD <key> <operation>...",
    "BITFIELD <key> OVERFLOW SAT|FAIL <operation>...",
    "BITFIELD_RO <key> [GET,<type>,<field>]... [<operation>]",
    "GET <key>",
];

fn sequence(dice: &mut Dice, offsets: &str, bytes: &str) -> Vec<Step> {
    let names = [
        ("key", "a|a|a|a|b|b|b|c|c|empty|set"),
        ("offset", offsets),
        ("byte", bytes),
        ("bit", "<offset>|<offset>|<-90..0>|9223372036854775807|-9223372036854775808"),
        ("field", "<offset>|<offset>|#<0..3>"),
        ("type", "i<1..64>|u<1..64>|i64|u63|i4|u4|u16"),
        ("number", "<-9..9>|<-70000..70000>|-1|9223372036854775807|-4611686018427387904"),
        ("operation", "GET,<type>,<field>|SET,<type>,<field>,<number>|incrby,<type>,<field>,<number>|OVERFLOW,wrap"),
    ];
    let mut steps = ["SADD set 1", "SET empty \"\"", r#"SET b "\xff\xff\xff""#].map(Step::line).to_vec();
    steps.extend((0..150).map(|_| {
        let step = dice.step_of(COMMANDS, &names);
        dice.spoil(step, 8)
    }));
    steps
}

#[test]
#[ignore = "needs outside programs"]
fn outside_short_bitmaps_are_answered_as_by_redis() {
    harness::compare(30, |dice| sequence(dice, "<0..40>|<0..200>", "<-5..5>|<-30..30>"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_long_bitmaps_are_answered_as_by_redis() {
    let offsets = "<0..40>|<32700..32800>|<131000..131100>|<196590..196620>|<0..300000>";
    harness::compare(16, |dice| sequence(dice, offsets, "<-2..2>|<4094..4097>|<-40000..40000>"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_operators_of_redis_8_combine_as_in_redis() {
    const COMMANDS: &[&str] = &[
        "SETBIT <key> <offset> 1",
        "BITFIELD <key> SET,i64,<offset>,<-99999999999..99999999999>...",
        "BITOP DIFF|diff1|ANDOR|ONE|one <key> <source>...",
        "BITOP DIFF|DIFF1|ANDOR|ONE|AND|OR|XOR result <source> <source>...",
        "BITOP NOT <key> <source>",
    ];
    harness::compare_with_newer(20, |dice| {
        let offsets = dice.pick(&["<0..200>", "<0..40>|<32700..32800>|<131000..131100>|<196590..196620>"]);
        let names = [("key", "a|b|c|d"), ("source", "<key>|<key>|<key>|<key>|<key>|missing|set"), ("offset", offsets)];
        let mut steps = vec![Step::line("SADD set 1")];
        for _ in 0..60 {
            steps.extend([dice.step_of(COMMANDS, &names), Step::line("MGET a b c d result")]);
        }
        steps
    });
}

#[test]
fn a_sparse_bitmap_stores_only_the_parts_with_ones_and_keeps_its_expiry() {
    let mut engine = harness::engine();
    continue_script(
        &mut engine,
        "SET a x PX 50              => OK
        SETBIT a 4294967296 1       => (error) ERR bit offset is not an integer or out of range
        SETBIT a 4294967295 1       => (integer) 0
        SETBIT a 2000000000 1       => (integer) 0
        SETBIT a 2000000000 0       => (integer) 1
        STRLEN a                    => (integer) 536870912
        PTTL a                      => (integer) 50
        BITCOUNT a                  => (integer) 5
        BITPOS a 1 1                => (integer) 4294967295
        BITOP OR b a missing        => (integer) 536870912
        BITCOUNT b                  => (integer) 5
        PTTL b                      => (integer) -1",
    );
    const PARTS: u32 = 2;
    assert_eq!(engine.tables().len(PARTS), 4);
    engine.run("SETBIT a 9 1");
    assert_eq!(engine.tables().len(PARTS), 4);
    harness::assert_nothing_is_left(&mut engine);
}
