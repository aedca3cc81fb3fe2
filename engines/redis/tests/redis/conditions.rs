//! Conditional writes of Redis 8 and Valkey 9: comparisons in SET, DELEX, DELIFEQ, MSETEX, and NX
//! and XX in HSETEX.

use outboard_sdk::testing::{continue_script, run_script};
use redis_engine::ENGINE;

use crate::harness::{self, Dice, Step};

/// Commands that both servers answer alike.
const COMMON: &[&str] = &[
    "SET <key> <value> [<lifetime>]",
    "SET <key> <value> [GET] IFEQ|ifeq <value> [get] [<lifetime>|KEEPTTL|EX,0]",
    "MSETEX <pairs> [NX|XX|xx] [KEEPTTL]",
    "GET|PEXPIRETIME|DEL <key>",
    "RPUSH list x",
];

const OF_REDIS: &[&str] = &[
    "SET <key> <value> <condition> [GET] [<lifetime>|KEEPTTL|PXAT,1]",
    "SET <key> <value> <condition>|<condition>|NX|XX|GET|KEEPTTL|PERSIST|<lifetime>... [IFEQ|IFDNE]",
    // With GET, Redis replies twice to a digest of another length.
    "SET <key> <value> IFDEQ|IFDNE 0|\"\"|<17x> [NX|XX] [EX,0]",
    "DELEX <key> [<condition>]",
    "DELEX <key> <condition>|IFDEQ,0|IFDNE,<17x>|IFEQ|NX,1 [<condition>]",
    "DIGEST <key>",
    "MSETEX <pairs> [NX|XX] <lifetime>",
    "MSETEX <pairs> NX|XX|GET|KEEPTTL|PERSIST|IFEQ,1|<lifetime>|EX,0|PX,x|EX,9223372036854775807... [EX]",
    "MSETEX <-1..3>|x|01|2147483647|2147483648 <key>...",
];

const OF_VALKEY: &[&str] = &[
    "DELIFEQ <key> <value>",
    "DELIFEQ <key> [<value>] [<value>]",
    "HSETEX <hash> NX|XX|nx|xx [FNX|FXX] [<lifetime>|KEEPTTL] FIELDS 1,<field>,1|2,<field>,2,<field>,3",
    "HSETEX <hash> [FNX|FXX] NX|XX... FIELDS 1 <field> 1",
    "HPEXPIRETIME <hash> FIELDS 3 f0 f1 f2",
    "HMGET <hash> f0 f1 f2",
    "DEL <hash>",
];

fn sequence(dice: &mut Dice, own: &[&str]) -> Vec<Step> {
    let names = [
        ("key", "a|a|a|b|b|c|list"),
        ("hash", "g|g|h|h|list"),
        ("field", "f<0..2>"),
        ("value", "1|1|1|2|01|\"\"|\"\\xff\\x00\"|v<300x>|NX"),
        // The first two are that of "1", and the third is that of the empty string.
        ("digest", "65cd25028f98f158|65CD25028F98F158|2d06800538d394c2|<16x>"),
        ("condition", "IFEQ,<value>|IFNE,<value>|ifne,1|IFDEQ,<digest>|ifdne,<digest>"),
        ("lifetime", "EXAT,999999999<0..3>|pxat,999999999<1000..1005>"),
        ("pairs", "1,<key>,<value>|2,<key>,<value>,<key>,<value>|3,a,<value>,b,<value>,<key>,<value>"),
    ];
    let patterns = [COMMON, own].concat();
    (0..300).map(|_| dice.step_of(&patterns, &names)).collect()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_conditional_writes_are_answered_as_by_redis() {
    harness::compare_with_newer(20, |dice| sequence(dice, OF_REDIS));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_conditional_writes_are_answered_as_by_valkey() {
    harness::compare_with_valkey(20, |dice| sequence(dice, OF_VALKEY));
}

/// XXH3 treats lengths up to 16, 128, 240 and 1,024 in different ways.
#[test]
#[ignore = "needs outside programs"]
fn outside_digests_of_whole_and_sparse_strings_equal_those_of_redis() {
    let steps = |dice: &mut Dice| {
        let length_max = dice.pick(&[20, 300, 3000]);
        let value: Vec<u8> = (0..dice.below(length_max)).map(|_| dice.below(256) as u8).collect();
        let grow = dice.step("SETBIT a <0..200000>|<2097100..2097200>|<0..5000000> 0|1", &[]);
        [Step::line("SET a").arg(value), Step::line("DIGEST a"), grow, Step::line("DIGEST a")]
    };
    harness::compare_with_newer(4, |dice| (0..40).flat_map(|_| steps(dice)).collect());
}

#[test]
fn a_lock_is_extended_and_released_only_by_its_holder() {
    let mut engine = run_script(
        &ENGINE,
        r#"
        SET lock a NX PX 100       => OK
        SET lock b IFEQ b PX 900   => (nil)
        SET lock a IFEQ a PX 200   => OK
        PTTL lock                  => (integer) 200
        DELEX lock IFEQ b          => (integer) 0
        DELIFEQ lock b             => (integer) 0
        SET lock a IFDNE 1 GET     => (error) ERR must be exactly 16 hexadecimal characters
        "#,
    );
    engine.advance_ms(201);
    continue_script(
        &mut engine,
        "
        DIGEST lock         => (nil)
        SET lock a IFEQ a   => (nil)
        DELIFEQ lock a      => (integer) 0
        SET lock b IFNE a   => OK
        DELEX lock IFEQ b   => (integer) 1
        ",
    );
}

#[test]
fn what_has_expired_is_missing_for_nx_and_xx() {
    let mut engine = run_script(
        &ENGINE,
        "
        MSETEX 2 a 1 b 2 PX 50            => (integer) 1
        PTTL b                            => (integer) 50
        HSETEX h NX PX 50 FIELDS 1 f 1    => (integer) 1
        ",
    );
    engine.advance_ms(51);
    continue_script(
        &mut engine,
        "
        MSETEX 1 a 2 XX                   => (integer) 0
        MSETEX 2 a 1 b 2 NX KEEPTTL       => (integer) 1
        PTTL b                            => (integer) -1
        HSETEX h XX FIELDS 1 g 1          => (integer) 0
        HSETEX h NX FIELDS 1 g 1          => (integer) 1
        ",
    );
    assert_eq!(engine.run(&format!("MSETEX 2 c 1 {} 1", "k".repeat(65_281))), "(error) ERR key is too long");
}
