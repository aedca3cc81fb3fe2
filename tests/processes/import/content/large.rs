//! Large keys that never hold still.

use super::super::follow::{follow, switch};
use super::super::redis_server::{Source, Writer};
use super::view::{assert_equal, facts, items, text, wait_until_equal};
use super::{eval, newer_programs};
use crate::redis::engine::{cluster, run as call};
use outboard_tests::{Redis, RedisServer, Reply};

const FILL: &str = "for n = 1, 21000 do \
    call('HSET', 'hash', 'f' .. n, n) call('SADD', 'set', 'm' .. n) call('ZADD', 'zset', n, 'm' .. n) \
    call('RPUSH', 'list', n) call('XADD', 'stream', n .. '-1', 'n', n) end \
    call('SETRANGE', 'string', 2000000, 'end') call('XGROUP', 'CREATE', 'stream', 'g', 0) \
    call('XREADGROUP', 'GROUP', 'g', 'ana', 'COUNT', 3000, 'STREAMS', 'stream', '>')";
const WRITES: &str = "HINCRBY hash f1 1; SADD set new; SREM set new; ZINCRBY zset 0.5 m1; LPUSH list new; RPOP list; \
    APPEND string x; SETBIT string 77 1; XADD stream * a b; XREADGROUP GROUP g ben COUNT 1 STREAMS stream >";

#[test]
#[ignore = "needs outside programs"]
fn outside_a_difference_deep_in_a_large_busy_key_of_any_type_is_found() {
    let (mut server, cluster) = (Source::any(&[]), cluster(1));
    let mut client = cluster.redis_client(1);
    eval(&mut server, FILL);
    let import = follow(&cluster, &server.url(), &[]);
    // No length changes.
    let changes = "HSET hash f9000 other; HDEL hash f9001; HSET hash extra 1; SREM set m9000; SADD set extra; \
        ZADD zset 0 m9000; LSET list 900 other; SETRANGE string 1500000 other; XCLAIM stream g eve 0 2000-1";
    changes.split("; ").for_each(|line| assert!(!call(&mut client, line).is_error(), "{line}"));
    let _writer = Writer::start(&server, WRITES);
    let (summary, result) = switch(import);
    assert!(summary["copied_again"].as_u64() >= Some(6), "{result}");
    assert_equal(&mut server.client, &mut client, &result.to_string());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_pause_reads_only_the_written_parts_of_large_busy_keys() {
    let settings = ["--slowlog-log-slower-than", "0", "--slowlog-max-len", "5000"];
    let (mut server, cluster) = (Source::start(&RedisServer::newer_program(), &settings), cluster(1));
    eval(&mut server, FILL);
    let _writer = Writer::start(&server, WRITES);
    let (summary, result) = switch(follow(&cluster, &server.url(), &[]));
    // The log has all commands, the latest first. The pause is extended at its end.
    let log = items(call(&mut server.client, "SLOWLOG GET 5000"));
    let log: Vec<String> = log.into_iter().map(|entry| text(&items(entry)[3])).collect();
    let during = log.split(|command| command.starts_with("CLIENT PAUSE")).nth(1).expect("there was a pause");
    let count = |start: &str| during.iter().filter(|command| command.contains(start)).count();
    // Reading a whole list or stream takes 80 commands.
    assert!(count("SCAN ") + count("GETRANGE string 0 524287") == 0, "{during:?}");
    assert!(count("LRANGE") < 20 && count("XRANGE") < 20 && count("XINFO GROUPS") > 0, "{during:?}");
    assert_eq!(summary["copied_again"], 0, "{result}");
    assert_equal(&mut server.client, &mut cluster.redis_client(1), &result.to_string());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_group_that_reads_during_the_move_ends_with_the_same_counter_and_lag() {
    let cluster = cluster(1);
    for program in [RedisServer::programs(), newer_programs().to_vec()].concat() {
        let (mut server, mut client) = (Source::start(&program, &[]), cluster.redis_client(1));
        for (key, length) in [("short", 100), ("long", 3_000)] {
            eval(&mut server, &format!("for n = 1, {length} do call('XADD', '{key}', n .. '-1', 'n', n) end"));
            server.run(&format!("XGROUP CREATE {key} g 0; XREADGROUP GROUP g ana COUNT 10 STREAMS {key} >"));
        }
        let import = follow(&cluster, &server.url(), &["--replace"]);
        server.run("XREADGROUP GROUP g ana COUNT 20 STREAMS short long > >");
        wait_until_equal(&mut server.client, &mut client);
        // No replica learns of the second deliveries, and only one of Redis 8 learns of `idle`.
        server.run("XREADGROUP GROUP g ana STREAMS long 0; XREADGROUP GROUP g idle STREAMS long 0");
        let _writer = Writer::start(
            &server,
            "XADD short MAXLEN 500 * a b; XADD long * a b; XREADGROUP GROUP g ben COUNT 1 STREAMS short long > >",
        );
        let (summary, result) = switch(import);
        for (key, lag) in [("short", 70), ("long", 2_970)] {
            let group = |client: &mut Redis| {
                let group: Reply = items(call(client, &format!("XINFO GROUPS {key}"))).remove(0);
                facts(&group, &["entries-read", "lag"])
            };
            let theirs = group(&mut server.client);
            assert_eq!(group(&mut client), theirs, "{program}");
            assert!([lag, lag + 1].iter().any(|lag| theirs.ends_with(&format!("lag={lag}"))), "{theirs}");
        }
        assert_eq!(summary["copied_again"], 0, "{result}");
        assert_equal(&mut server.client, &mut client, &program);
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_stream_that_is_copied_again_still_knows_repeated_messages() {
    let (mut server, cluster) = (Source::start(&RedisServer::newer_program(), &[]), cluster(1));
    let mut client = cluster.redis_client(1);
    let lines = ["XADD s IDMP p early * a 1", "XADD s IDMP p late * a 2", "XADD s IDMPAUTO p * a 3"];
    server.run("XADD s 1-1 a 0; XCFGSET s IDMP-DURATION 900");
    let mut ids = vec![call(&mut server.client, lines[0])];
    let import = follow(&cluster, &server.url(), &[]);
    ids.extend(lines[1..].iter().map(|line| call(&mut server.client, line)));
    server.run(&lines.join("; "));
    wait_until_equal(&mut server.client, &mut client);
    assert_eq!(lines.map(|line| call(&mut client, line)), ids[..]);
    assert_eq!(call(&mut client, "XDEL s 1-1"), Reply::Integer(1));
    let (summary, result) = switch(import);
    assert_eq!(summary["copied_again"], 1, "{result}");
    assert_eq!(lines.map(|line| call(&mut client, line)), ids[..]);
    assert_equal(&mut server.client, &mut client, &result.to_string());
}
