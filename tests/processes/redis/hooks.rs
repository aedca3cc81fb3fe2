//! The optional interfaces of contract 0.5 beside the commands of contract 0.4.

use crate::OUTBOARD;
use crate::releases::built_redis;
use outboard_raft::SplitMix64;
use outboard_tests::Cluster;

/// Starts a node with the engine `redis` of each contract.
fn both_contracts() -> [Cluster; 2] {
    [&built_redis("7c94ccb"), outboard_embedded::REDIS].map(|engine| {
        let cluster = Cluster::create(OUTBOARD, 1).with_redis();
        let file = cluster.engine_file("redis", engine);
        cluster.with_engine(&file).started()
    })
}

/// Each `#` becomes a digit, and `@` the beginning of the names of hooks.
const LINES: [&str; 24] = [
    "SET s# #",
    "SET s#  PXAT 900000000000#",
    "RPUSH l# #  #",
    "SADD e# # #",
    "HSET h# f# #",
    "ZADD z# #.#e## m# -inf n#",
    "SELECT #",
    "SCRIPT LOAD return(#)",
    "@-IMPORT b# bitmap 2######  x",
    "@-IMPORT b# bitmap 2###### 1###### x# ## y",
    "@-IMPORT h# expiring_hash f# # 900000000000# g# # ",
    "@-IMPORT x# stream 9#-# 0-# ## #-# 2 f # 1#-# 4 a b c d",
    "@-IMPORT x# stream_group g# #-#  c# ## # d# ## ",
    "@-IMPORT x# stream_pending g# # # #-# c# ### #",
    "@-EXPORT ALL  ",
    "@-EXPORT DATABASE x ",
    "@-EXPORT KEY h# ",
    "@-CONFIG hash-max-listpack-value ##",
    "@-CONFIG_RO",
    "@-EXPIRES",
    "@-SCRIPTS",
    "@-WATCH s# h#",
    "@-PATTERNS_RO s[##] GET s#",
    "@-RULES +@write @-PATTERNS s[##] EVAL return(redis.call(({'set','mget'})[#%2+1],'s#','s#')) 0",
];

#[test]
fn generated_calls_have_the_same_results_in_both_contracts() {
    let clusters = both_contracts();
    let mut clients = [&clusters[0], &clusters[1]].map(|cluster| cluster.redis_client(1));
    let mut draws = (0..).map(SplitMix64::mix);
    let mut below = |count: usize| draws.next().expect("there is no end") as usize % count;
    let mut successes = [0; LINES.len()];
    for step in 0..1_500 {
        let which = below(LINES.len());
        let fill = |letter| if letter == '#' { char::from(b'1' + below(3) as u8) } else { letter };
        let mut line = LINES[which].chars().map(fill).collect::<String>().replace("@-", "HOUSEKEEPING-");
        if below(8) == 0 {
            line.truncate(line.rfind(' ').unwrap_or(line.len()));
        }
        let [old, new] = clients.each_mut().map(|client| client.call(line.split(' ')));
        assert!(old == new || old.is_error() && new.is_error(), "step {step}: {line}\n{old:?}\n{new:?}");
        successes[which] += u32::from(!new.is_error());
    }
    let never: Vec<&str> =
        LINES.into_iter().zip(successes).filter_map(|(line, count)| (count == 0).then_some(line)).collect();
    assert_eq!(never, ["@-IMPORT b# bitmap 2######  x"]);
}
