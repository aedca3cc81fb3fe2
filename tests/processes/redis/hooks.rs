//! The optional interfaces of contract 0.5 beside the commands of contract 0.4, and reads that are
//! no use of a command.

use super::engine::run;
use super::programs::follower_of;
use crate::OUTBOARD;
use crate::releases::{built_kv_basic, built_redis};
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Reply};

/// Starts a node with the engine `redis` of each contract.
fn both_contracts() -> [Cluster; 2] {
    [&built_redis("7c94ccb"), outboard_embedded::REDIS].map(|engine| {
        let cluster = Cluster::create(OUTBOARD, 1).with_redis();
        let file = cluster.engine_file("redis", engine);
        cluster.with_engine(&file).started()
    })
}

#[test]
fn no_list_of_commands_has_a_hook() {
    for cluster in both_contracts() {
        let mut client = cluster.redis_client(1);
        let Reply::Array(names) = run(&mut client, "COMMAND LIST") else { panic!("it is a list") };
        assert!(names.contains(&Reply::bulk("hset")));
        assert!(!names.iter().any(|name| matches!(name, Reply::Bulk(name) if name.starts_with(b"housekeeping"))));
        assert_eq!(run(&mut client, "COMMAND INFO housekeeping-due"), Reply::Array(vec![Reply::Nil]));
        assert_eq!(run(&mut client, "COMMAND DOCS housekeeping"), Reply::Array(Vec::new()));
        for engine in ["running", &cluster.folder().join("redis.wasm").display().to_string()] {
            let shown = cluster.run(["engine", "inspect", engine, "-o", "json"]).ok();
            assert!(shown.text().contains("HSET") && !shown.text().contains("HOUSEKEEPING"), "{engine}");
        }
    }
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

#[test]
fn a_read_of_the_program_stops_no_upgrade_at_either_format_level() {
    for level in ["5", "6"] {
        let cluster = Cluster::create(OUTBOARD, 3).with_redis();
        let redis = cluster.engine_file("redis", &built_redis("7c94ccb"));
        let basic = cluster.engine_file("basic", &built_kv_basic("7c94ccb"));
        let mut cluster = cluster.with_engine(&redis);
        (1..=3).for_each(|n| cluster.set_environment(n, vec![("TEST_FORMAT_LEVEL".into(), level.into())]));
        cluster.start_all();
        cluster.settled();
        for n in [cluster.leader(), follower_of(cluster.leader())] {
            let endpoint = cluster.address(n).to_string();
            cluster.run(["scan", "--endpoint", &endpoint]).ok();
            // This is what the program of release 0.3.0 sends.
            cluster.run(["call", "--endpoint", &endpoint, "sCAN", "0"]).ok();
            run(&mut cluster.redis_client(n), "INFO keyspace");
        }
        let upgrade = ["engine", "upgrade", &basic, "--dry-run", "--timeout", "120s"];
        cluster.run(upgrade).ok();
        cluster.run(["call", "SCAN", "0"]).ok();
        cluster.run(upgrade).assert_stderr(["--allow-removed SCAN"]);
    }
}
