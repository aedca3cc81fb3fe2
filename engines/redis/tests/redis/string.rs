//! Strings.

use outboard_sdk::testing::{continue_script, run_script};
use redis_engine::ENGINE;

use crate::harness::{self, Dice, Step};

const COMMANDS: &[&str] = &[
    "SET <key> <value>",
    "SET <key> <value> [NX|XX] [get] [<lifetime>|KEEPTTL]",
    "SET <key> <value> NX|XX|GET|KEEPTTL|PERSIST|<lifetime>...",
    "GETEX <key> [<lifetime>|PERSIST|EXAT,1] [<lifetime>|PERSIST|KEEPTTL|NX]",
    "SETEX|PSETEX <key> 1000000|0|-1|9223372036854775807 <value>",
    "SETNX|GETSET|APPEND <key> <value>",
    "MSET|MSETNX <key>,<value>...",
    "MGET <key>...",
    "GET|GETDEL|STRLEN|INCR|DECR|PERSIST <key>",
    "INCRBY|DECRBY <key> <-5..5>|<edge>",
    "INCRBYFLOAT <key> <-5..5>|0.1|-2.5e3|1e300|inf|nan|0x1p-2|\"\\x201\"",
    "GETRANGE|SUBSTR <key> <-9..9>|<edge> <-9..9>|<edge>",
    "SETRANGE <key> <-1..9>|<0..9>|536870912 x|abc|\"\"",
    "LCS <key> <key> [LEN] [IDX] [MINMATCHLEN,<-1..3>] [WITHMATCHLEN]",
    "RPUSH list x",
];

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_are_answered_as_by_redis() {
    let names = [
        ("key", "a|a|b|b|c|list"),
        ("value", "<-3..3>|<edge>|1.5|text|next|01|v<100x>|\"\"|\"\\xff\\x00\""),
        ("edge", "9223372036854775807|-9223372036854775808"),
        ("lifetime", "EX,1000|PX,1000000|EXAT,9999999999|PXAT,9999999999999|EX,0|EXAT,<edge>|EX,9223372036854775"),
    ];
    let step = |dice: &mut Dice| {
        let pattern = dice.pick(COMMANDS);
        let step = dice.step(pattern, &names);
        // Spoiling could set an expiry that passes while Redis runs the sequence.
        if pattern.contains("EX") || pattern.contains("lifetime") { step } else { dice.spoil(step, 8) }
    };
    harness::compare(20, |dice| (0..200).map(|_| step(dice)).collect());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_lcs_chooses_the_subsequence_that_redis_chooses() {
    let steps = |dice: &mut Dice| {
        let mut text = || (0..dice.below(40)).map(|_| dice.pick(b"abc")).collect::<Vec<u8>>();
        let set = Step::line("MSET a").arg(text()).arg("b").arg(text());
        [set, Step::line("LCS a b"), Step::line("LCS a b IDX WITHMATCHLEN")]
    };
    harness::compare(4, |dice| (0..50).flat_map(|_| steps(dice)).collect());
}

/// Returns a number of up to 25 digits, with any position of the point.
fn decimal(dice: &mut Dice, exponent_max: u64) -> String {
    let digits: String = (0..=dice.below(25)).map(|_| char::from(dice.pick(b"00123456789"))).collect();
    let (whole, fraction) = digits.split_at(dice.below(digits.len() as u64 + 1) as usize);
    let exponent = dice.below(2 * exponent_max + 1) as i64 - exponent_max as i64;
    format!("{}{whole}.{fraction}e{exponent}", dice.pick(&["", "", "-", "+"]))
}

/// Redis adds with the machine's `long double`, and the engine with that of x86-64.
#[cfg(target_arch = "x86_64")]
#[test]
#[ignore = "needs outside programs"]
fn outside_incrbyfloat_rounds_as_redis_does() {
    let steps = |dice: &mut Dice| {
        let exponent_max = dice.pick(&[0, 3, 3, 20, 20, 300, 4960]);
        let mut number = || decimal(dice, exponent_max);
        let add = Step::line("INCRBYFLOAT a");
        [Step::line("SET a").arg(number()), add.clone().arg(number()), add.arg(number())]
    };
    harness::compare(4, |dice| (0..100).flat_map(|_| steps(dice)).collect());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_doubles_are_read_and_printed_as_by_redis() {
    let steps = |dice: &mut Dice| {
        let exponent_max = dice.pick(&[0, 3, 20, 330]);
        let score = match dice.below(3) {
            0 => format!("{:e}", f64::from_bits(dice.below(u64::MAX))),
            1 => format!("{}e{}", dice.below(1000), dice.below(50) as i64 - 25),
            _ => decimal(dice, exponent_max),
        };
        [Step::line("DEL z"), Step::line("ZINCRBY z").arg(score).arg("m")]
    };
    harness::compare(4, |dice| (0..500).flat_map(|_| steps(dice)).collect());
}

#[test]
fn cas_replaces_only_the_expected_value() {
    run_script(
        &ENGINE,
        r#"
        CAS a 1 2      => (nil)
        SET a 1 EX 10  => OK
        CAS a 3 2      => (integer) 0
        CAS a 1 2      => (integer) 1
        GET a          => "2"
        TTL a          => (integer) 10
        RPUSH list 1   => (integer) 1
        CAS list 1 2   => (error) WRONGTYPE Operation against a key holding the wrong kind of value
        "#,
    );
}

#[test]
fn strings_and_keys_have_limits() {
    let mut engine = run_script(
        &ENGINE,
        "
        SETRANGE a 1048575 x  => (integer) 1048576
        APPEND a x            => (integer) 1048577
        SETRANGE b 536870912 x => (error) ERR string exceeds maximum allowed size (proto-max-bulk-len)
        LCS a a               => (error) ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len
        ",
    );
    let long = "k".repeat(65_281);
    for command in [format!("MSET b 1 {long} 1"), format!("RENAME a {long}"), format!("COPY a {long}")] {
        assert_eq!(engine.run(&command), "(error) ERR key is too long");
    }
    continue_script(&mut engine, "KEYS * => 1) \"a\"");
}

#[test]
fn a_string_that_has_grown_beyond_the_longest_argument_is_read_whole() {
    let mut engine = run_script(&ENGINE, ".limits full\nSETRANGE a 41943039 x => (integer) 41943040");
    let expected = [&b"$41943040\r\n"[..], &vec![0; (40 << 20) - 1], b"x\r\n"].concat();
    assert!(engine.call(&["GET", "a"]) == Ok(expected));
}

#[test]
fn lcs_compares_strings_of_some_kibibytes() {
    run_script(&ENGINE, "SETRANGE a 2999 x => (integer) 3000\nLCS a a LEN => (integer) 3000");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_large_bitmap_is_a_string() {
    let commands = ["GET a", "MGET a", "STRLEN a", "GETRANGE a -3 -1", "APPEND a x", "SETRANGE a 5 x", "INCR a"];
    let others = ["GETEX a EXAT 9999999999", "GETDEL a", "SET a 1 GET", "RENAME a b", "COPY a b", "LCS a b"];
    let lines =
        commands.into_iter().chain(others).map(|line| format!("SETBIT a 200001 1\n{line}\nMGET a b\nDEL a b\n"));
    harness::compare_lines(&lines.collect::<String>());
    run_script(
        &ENGINE,
        r#"
        SETBIT a 4294967289 1  => (integer) 0
        STRLEN a               => (integer) 536870912
        GETRANGE a -1 -1       => "@"
        SETRANGE a 4094 four   => (integer) 536870912
        GETRANGE a 4094 4097   => "four"
        APPEND a x             => (error) ERR string exceeds maximum allowed size (proto-max-bulk-len)
        SETBIT b 16777215 1    => (integer) 0
        APPEND b end           => (integer) 2097155
        GETRANGE b -3 -1       => "end"
        "#,
    );
}
