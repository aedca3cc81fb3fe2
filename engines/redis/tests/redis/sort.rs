//! Tests of SORT.

use crate::harness::{compare, compare_lines};

const NAMES: &[(&str, &str)] = &[
    ("key", "list|list|set|zset|words|none|w_1"),
    ("get", "#|w_*|h_*->f|h_*->|h_*->g|w_*->f|plain"),
    ("options", "[ASC|DESC] [LIMIT,<-1..8>,<-2..8>] [GET,<get>]... [STORE,out|STORE,none]"),
];

/// Redis leaves the order open for equal texts and for a set that is not sorted, so these patterns
/// avoid both.
const PATTERNS: &[&str] = &[
    "RPUSH,list|SADD,set|ZADD,zset,<0..5> <-2..12>",
    "RPUSH words <0..9>|1.5|-inf|1e2|\"\"|\"\\x202\"|<0..9>|<0..9>|word",
    "SET w_<0..12> <-3..3>|0.5",
    "HSET h_<0..12> f <-3..3>",
    "SORT|SORT|SORT_RO <key> [ALPHA] <options>",
    "SORT|SORT|SORT_RO <key> BY w_*|h_*->f <options>",
    "SORT list|zset|words BY nosort [ALPHA] <options>",
    "SORT set BY nosort <options> STORE out",
    "LRANGE out 0 -1",
];

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_equal_redis() {
    compare(10, |dice| (0..300).map(|_| dice.step_of(PATTERNS, NAMES)).collect());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_texts_as_weights_and_wrong_arguments_equal_redis() {
    compare_lines(
        "RPUSH a 1 2 3 4
         SET w1 pear
         SET w2 apple
         SET w4 fig
         SORT a BY w* ALPHA
         SORT a BY w* ALPHA DESC GET w* GET #
         SORT a BY w*
         SORT a LIMIT 1
         SORT a LIMIT x 1
         SORT a LIMIT 1 9223372036854775807
         SORT a BY
         SORT a SIDEWAYS
         SORT a DESC STORE a
         LRANGE a 0 -1",
    );
}
