//! What commands on large collections and long values cost: fuel, and written bytes.

use std::sync::Arc;

use outboard_sandbox::{Applier, Component, Outcome, Sandbox};
use outboard_store::Transaction;

use crate::common;

/// A command that fills keys, with `#` for the number of each element and `@` for its padding. The
/// words after `|` are repeated for many elements.
#[derive(Copy, Clone)]
struct Fill(&'static str);

const LIST: Fill = Fill("RPUSH a | #@");
const EQUAL_LIST: Fill = Fill("RPUSH a | @");
const SORTED: Fill = Fill("ZADD a | # #@");
const STREAM: Fill = Fill("XADD a 1-# f #@");

/// The keys of one measurement, in a sandbox.
struct Backlog {
    sandbox: Sandbox,
    engine: Arc<Component>,
    txn: Transaction,
    len: u64,
    padding: String,
}

/// The words of a command for the elements with these numbers. An element has at least 8 bytes.
fn words(line: &str, numbers: impl Iterator<Item = u64> + Clone, padding: &str) -> Vec<String> {
    let (once, repeated) = line.split_once(" | ").unwrap_or((line, ""));
    let expand = |text: &str, number: u64| -> Vec<String> {
        let number = (10_000_000 + number).to_string();
        text.split_whitespace().map(|word| word.replace('#', &number).replace('@', padding)).collect()
    };
    let first = expand(once, numbers.clone().next().unwrap_or(0));
    first.into_iter().chain(numbers.flat_map(|number| expand(repeated, number))).collect()
}

impl Backlog {
    fn new(sandbox: &Sandbox, engine: &Arc<Component>, fills: &[Fill], len: u64, bytes: usize) -> Backlog {
        let (mut applier, mut txn) = (Applier::new(sandbox, engine.clone(), 1), common::transaction());
        let padding = "x".repeat(bytes - 8);
        for Fill(line) in fills {
            let step = if line.contains('|') { (500_000 / bytes as u64).clamp(1, 2_000) } else { 1 };
            for start in (0..if line.contains(['#', '@']) { len } else { 1 }).step_by(step as usize) {
                let outcome = apply(&mut applier, &mut txn, &words(line, start..len.min(start + step), &padding));
                assert!(matches!(outcome, Outcome::Reply(_)), "{line}: {outcome:?}");
                txn.commit_command();
            }
        }
        Backlog { sandbox: sandbox.clone(), engine: engine.clone(), txn, len, padding }
    }

    /// Runs a command on a fresh instance and discards its writes. Returns its fuel and the bytes
    /// that it has written, or why it has failed.
    fn cost(&mut self, line: &str) -> Result<(u64, usize), String> {
        let mut applier = Applier::new(&self.sandbox, self.engine.clone(), 1);
        // A prime step visits the elements in a scattered order.
        let numbers = (0..self.len).map(|number| number * 7_919 % self.len);
        let command = match line.strip_suffix(" in order") {
            Some(line) => words(line, 0..self.len, &self.padding),
            None => words(line, numbers, &self.padding),
        };
        let (outcome, bytes) = (apply(&mut applier, &mut self.txn, &command), self.txn.command_bytes());
        self.txn.rollback_command();
        if let Outcome::Reply(_) = outcome { Ok((applier.fuel_spent(), bytes)) } else { Err(format!("{outcome:?}")) }
    }
}

fn apply(applier: &mut Applier, txn: &mut Transaction, words: &[String]) -> Outcome {
    let words: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
    // With this seed, no command sweeps.
    applier.apply(txn, common::at(1), &words).expect("no fault")
}

const GROUP: [Fill; 2] = [Fill("XGROUP CREATE a g 0"), Fill("XREADGROUP GROUP g c COUNT 50 STREAMS a >")];

pub(crate) fn a_trim_costs_the_same_however_much_goes(sandbox: &Sandbox, engine: &Arc<Component>) {
    let trims: [(&[Fill], &[&str]); 3] = [
        (&[LIST], &["LTRIM a -100 -1", "LTRIM a 0 99"]),
        (&[SORTED], &["ZREMRANGEBYRANK a 50 -51", "ZREMRANGEBYSCORE a 10000100 +inf"]),
        (&[STREAM, GROUP[0], GROUP[1]], &["XTRIM a MAXLEN 100", "XADD a MAXLEN 100 * f v"]),
    ];
    for (fills, lines) in trims {
        for (bytes, fuel_max) in [(36, 2_000_000), (1_000, 5_000_000)] {
            let mut backlogs = [2_000, 20_000].map(|len| Backlog::new(sandbox, engine, fills, len, bytes));
            for line in lines {
                let [few, many] = backlogs.each_mut().map(|backlog| backlog.cost(line).expect("it succeeds").0);
                assert!(many < few + few / 2 && many < fuel_max, "{line}, {bytes} bytes each: {few}, then {many}");
            }
        }
    }
}

pub(crate) fn queues_cost_the_same_however_much_is_pending(sandbox: &Sandbox, engine: &Arc<Component>) {
    let claim = Fill("XREADGROUP GROUP g c CLAIM 0 COUNT 1 STREAMS a >");
    let fills = [Fill("XADD a IDMP p# x * f @"), GROUP[0], Fill("XREADGROUP GROUP g c STREAMS a >"), claim];
    let mut backlogs = [1_000, 10_000].map(|len| Backlog::new(sandbox, engine, &fills, len, 36));
    for line in [
        claim.0,
        "XREADGROUP GROUP g c CLAIM 60000 STREAMS a >",
        "XADD a MAXLEN 100 ACKED * f v",
        "XADD a IDMPAUTO p * f v",
        "XCFGSET a IDMP-MAXSIZE 5",
    ] {
        let [few, many] = backlogs.each_mut().map(|backlog| backlog.cost(line).expect("it succeeds").0);
        assert!(many < 2 * few, "{line}: {few}, then {many}");
    }
}

/// How keys are filled, with how many elements of how many bytes, and the commands on them.
type Row = (&'static [Fill], u64, usize, &'static [&'static str]);

const MIB: usize = 1 << 20;

const HALF_A_MILLION: Fill = Fill("XREADGROUP GROUP g c COUNT 500000 STREAMS a >");

const ROWS: &[Row] = &[
    (
        &[SORTED],
        1_000_000,
        36,
        &[
            "ZREMRANGEBYSCORE a -inf 10999899",
            "ZREMRANGEBYSCORE a -inf 10499999",
            "ZREMRANGEBYSCORE a 10250000 10749999",
            "ZREMRANGEBYSCORE a -inf 10666000",
            "ZREMRANGEBYSCORE a -inf 10667000",
            "ZRANGEBYSCORE a -inf 10499999 WITHSCORES",
            "ZPOPMIN a 500000",
            "ZRANDMEMBER a 100000",
        ],
    ),
    (&[SORTED], 2_000_000, 36, &["ZREMRANGEBYSCORE a 10500000 11499999"]),
    (&[SORTED], 110_000, 1_024, &["ZREMRANGEBYRANK a 0 -10001"]),
    (&[SORTED], 200_000, 1_024, &["ZREMRANGEBYRANK a 0 99999"]),
    (
        &[LIST],
        500_000,
        1_024,
        &["LTRIM a -100 -1", "LTRIM a 250000 -1", "LTRIM a 200000 299999", "LTRIM a -50000 -1", "LREM a 0 10499999@"],
    ),
    (&[EQUAL_LIST], 500_000, 1_024, &["LREM a 0 @"]),
    (&[Fill("LPUSH a | @ @#")], 250_000, 1_024, &["LREM a 0 @"]),
    (&[Fill("LPUSH a | @#")], 1_000_000, 36, &["LREM a 1 @10000000", "LRANGE a 0 499999", "LPOP a 500000"]),
    (&[Fill("LPUSH a | @ @#")], 500_000, 36, &["LREM a 0 @"]),
    (
        &[SORTED, Fill("ZADD b | 1 #@"), Fill("SADD s | #@"), Fill("SADD t | #@")],
        200_000,
        36,
        &[
            "ZUNIONSTORE c 2 a b",
            "ZINTERSTORE c 2 a b",
            "ZINTERSTORE c 2 a s",
            "ZINTERSTORE c 2 s t",
            "ZDIFFSTORE c 2 a none",
            "ZRANGESTORE c a 0 -1",
            "SUNIONSTORE c s t",
            "SINTERSTORE c s t",
            "SDIFFSTORE c s none",
            "SORT s ALPHA STORE c",
            "COPY a c",
            "ZADD a | 1 @#",
            "ZREM a | #@",
            "SADD s | @#",
            "SREM s | #@",
            "SPOP s 100000",
        ],
    ),
    (
        &[STREAM, GROUP[0]],
        200_000,
        200,
        &["XREADGROUP GROUP g c STREAMS a >", "XTRIM a MAXLEN 100000", "XDEL a | 1-# in order"],
    ),
    (
        &[STREAM, GROUP[0], Fill("XREADGROUP GROUP g c STREAMS a >")],
        200_000,
        36,
        &[
            "XREADGROUP GROUP g c STREAMS a 0",
            "XAUTOCLAIM a g d 0 - COUNT 200000",
            "XACK a g | 1-# in order",
            "XTRIM a MAXLEN 100",
            "XREADGROUP GROUP g d CLAIM 0 STREAMS a >",
            "XNACK a g FAIL IDS 200000 | 1-# in order",
            "XACKDEL a g ACKED IDS 200000 | 1-# in order",
        ],
    ),
    (
        &[STREAM, GROUP[0], HALF_A_MILLION, HALF_A_MILLION],
        1_000_000,
        36,
        &["XREADGROUP GROUP g d CLAIM 0 COUNT 10 STREAMS a >", "XTRIM a MAXLEN 0 ACKED", "XTRIM a MAXLEN 9 DELREF"],
    ),
    (&[Fill("SET #@ v EX 1000")], 200_000, 36, &["DEL | #@"]),
    (&[Fill("ZADD #@ 1 @@@@@")], 200_000, 36, &["DEL | #@"]),
    (
        &[Fill("SET s #@"), LIST, Fill("HSET h f #@"), Fill("ZADD z 1 #@"), Fill("SADD t #@"), Fill("XADD x 1 f #@")],
        1,
        16 * MIB,
        &[
            "SET s @ GET",
            "GET s",
            "LPUSH a @",
            "LMOVE a b LEFT LEFT",
            "HSET h f @",
            "HSET h @ @",
            "HGETALL h",
            "ZADD z 2 #@",
            "ZADD z 1 @",
            "ZPOPMIN z",
            "SADD t @",
            "SPOP t",
            "XADD x 2 f @",
            "XRANGE x - +",
            "COPY h c",
        ],
    ),
];

/// Prints the cost of each command whose line has this text. Fails if one exceeds a limit.
#[allow(clippy::print_stdout, reason = "it is the result of the benchmark")]
pub(crate) fn measure_full_sizes(sandbox: &Sandbox, engine: &Arc<Component>, filter: &str) {
    let mut failed = Vec::new();
    for (fills, len, bytes, lines) in ROWS.iter().filter(|row| row.3.iter().any(|line| line.contains(filter))) {
        let mut backlog = Backlog::new(sandbox, engine, fills, *len, *bytes);
        println!("{len} times {}, with {bytes} bytes", fills[0].0);
        for line in lines.iter().filter(|line| line.contains(filter)) {
            match backlog.cost(line) {
                Ok((fuel, bytes)) => {
                    println!("  {line:44} {:6} M fuel {:4} MiB written", fuel / 1_000_000, bytes / MIB)
                }
                Err(why) => failed.push(format!("{line}: {why}")),
            }
        }
    }
    assert_eq!(failed, [""; 0]);
}
