//! Keys and fields that the source renews in time, while the cluster learns of that too late.

use super::super::follow::{follow, number, switch, wait_for_text};
use super::super::redis_server::{Source, Writer};
use super::view::{assert_equal, wait_until_equal};
use super::{eval, lagging, newer_programs, now_ms, wait_until};
use crate::redis::engine::{cluster, run as call};
use outboard_tests::{Redis, Reply, wait_for};

const SETTINGS: [&str; 4] = ["--enable-debug-command", "yes", "--repl-backlog-size", "64mb"];

#[test]
#[ignore = "needs outside programs"]
fn outside_a_counter_in_a_busy_hash_keeps_its_value_although_the_lag_exceeds_its_time_to_live() {
    let cluster = cluster(1);
    for program in newer_programs() {
        let (mut server, mut client) = (Source::start(&program, &SETTINGS), cluster.redis_client(1));
        eval(&mut server, "for n = 1, 21000 do call('HSET', 'h', 'f' .. n, n) end call('HSET', 'h', 'hits', 1000000)");
        let writer = Writer::start(&server, "MULTI; HINCRBY h hits 1; HEXPIRE h 3 FIELDS 1 hits; EXEC; HINCRBY h f7 1");
        let import = follow(&cluster, &server.url(), &["--replace"]);
        let count = |client: &mut Redis| number(&call(client, "HGET h hits"));
        lagging(&import, now_ms() + 3_200, || writer.wait_for_more());
        let reached = count(&mut server.client);
        wait_for("the counter, before any switch", || (count(&mut client) >= reached).then_some(()));

        // The same happens during the comparison.
        import.signal("USR1");
        lagging(&import, now_ms() + 3_200, || ());
        let result = import.finish().ok();
        let (theirs, ours) = (count(&mut server.client), count(&mut client));
        assert!(ours == theirs || count(&mut server.client) == 0, "{ours} is not {theirs}: {result}");
        wait_until(now_ms() + 3_000);
        assert_equal(&mut server.client, &mut client, &result.to_string());
    }
}

/// Each line gives the key `k`, or its field `f`, a value that expires at `soon`, and then relies
/// on that value. `o` is another key.
const WAYS: [&str; 19] = [
    "call('SET', k, 7, 'PXAT', soon) call('INCR', k) call('PEXPIREAT', k, late)",
    "call('SETEX', k, 1, 7) call('APPEND', k, 'x') call('EXPIRE', k, 900, 'GT')",
    "call('SET', k, 7) call('GETEX', k, 'PXAT', soon) call('INCR', k) call('GETEX', k, 'EX', 900)",
    "call('MSETEX', 2, o, 1, k, 7, 'PXAT', soon) call('INCR', k) call('PEXPIREAT', k, late)",
    "call('SET', k, 7, 'PXAT', soon) call('SET', k, 8, 'IFEQ', 7)",
    "call('SET', k, 7, 'PXAT', soon) call('MSETEX', 1, k, 8, 'XX', 'PXAT', late)",
    "redis.pcall('INCREX', k, 'BYINT', 7, 'PXAT', soon) call('INCR', k) call('PEXPIREAT', k, late)",
    "call('RPUSH', o, 1) call('RESTORE', k, 500, call('DUMP', o)) call('RPUSH', k, 2) call('PEXPIREAT', k, late)",
    "call('SADD', o, 1) call('PEXPIREAT', o, soon) call('SADD', o, 2) call('RENAME', o, k) call('PERSIST', k)",
    "call('SADD', o, 1) call('PEXPIREAT', o, soon) call('SUNIONSTORE', k, o)",
    "call('RPUSH', o, 1) call('PEXPIREAT', o, soon) call('RPUSH', o, 2) call('LMOVE', o, k, 'LEFT', 'LEFT')",
    "call('SET', k, 7, 'PXAT', soon) call('INCR', k) call('MOVE', k, 1) call('SELECT', 1) call('EXPIRE', k, 900)",
    "call('HSET', k, 'f', 7, 'g', 1) call('HPEXPIREAT', k, soon, 'FIELDS', 1, 'f') renew(k)",
    "call('HSET', k, 'g', 1) call('HSETEX', k, 'PXAT', soon, 'FIELDS', 1, 'f', 7) renew(k)",
    "call('HSET', k, 'f', 7) call('HGETEX', k, 'PXAT', soon, 'FIELDS', 1, 'f') call('HPERSIST', k, 'FIELDS', 1, 'f')",
    "call('HSETEX', o, 'PXAT', soon, 'FIELDS', 1, 'f', 7) call('HSET', o, 'g', 1) call('COPY', o, k) renew(k)",
    "call('HSET', o, 'f', 7, 'g', 1) call('HPEXPIREAT', o, soon, 'FIELDS', 1, 'f') \
     call('RESTORE', k, 0, call('DUMP', o)) renew(k)",
    "call('HSET', k, 'f', 7) call('PEXPIREAT', k, late) call('HPEXPIREAT', k, soon, 'FIELDS', 1, 'f') \
     call('HSET', k, 'g', 1)",
    "call('HSETEX', k, 'PXAT', soon, 'FIELDS', 1, 'f', 7) call('HSETEX', k, 'FXX', 'FIELDS', 1, 'f', 8)",
];
/// Relies on the field `f`.
const RENEW: &str = "local function renew(k) call('HINCRBY', k, 'f', 1) call('HEXPIRE', k, 900, 'FIELDS', 1, 'f') end";

#[test]
#[ignore = "needs outside programs"]
fn outside_what_has_expired_too_early_is_copied_again_before_any_switch_however_it_got_its_expiry() {
    let cluster = cluster(1);
    for program in newer_programs() {
        let (mut server, mut client) = (Source::start(&program, &SETTINGS), cluster.redis_client(1));
        let mut import = follow(&cluster, &server.url(), &["--replace"]);
        // No key expires during a script, so a slow machine changes nothing at the source.
        let times = "local now = call('TIME') local soon = now[1] * 1000 + math.floor(now[2] / 1000) + 500 \
            local late = soon + 900000";
        lagging(&import, 0, || {
            for (at, way) in WAYS.iter().enumerate() {
                eval(&mut server, &format!("{times} {RENEW} local k, o = 'k{at}', 'o{at}' {way}"));
            }
            server.run("MULTI; SET swapped 7 PX 500; SWAPDB 0 2; SELECT 2; INCR swapped; EXPIRE swapped 900; EXEC");
            wait_until(now_ms() + 1_000);
        });
        wait_until_equal(&mut server.client, &mut client);

        // These expiries are in a snapshot, and are over when it is read.
        let soon_ms = now_ms() + 4_000;
        server.run(&format!(
            "SELECT 0; SET early 7 PXAT {soon_ms}; HSET hash g 1; HSETEX hash PXAT {soon_ms} FIELDS 1 f 7; \
             CONFIG SET repl-diskless-sync-delay 1; DEBUG CHANGE-REPL-ID; CLIENT KILL TYPE replica"
        ));
        let has_state = |server: &mut Source, states: &[&str]| {
            let Reply::Bulk(info) = call(&mut server.client, "INFO replication") else { panic!("INFO is a text") };
            states.iter().any(|state| String::from_utf8_lossy(&info).contains(state)).then_some(())
        };
        wait_for("the request", || has_state(&mut server, &["state="]));
        lagging(&import, soon_ms, || {
            wait_for("the snapshot", || has_state(&mut server, &["state=online"]));
            eval(&mut server, &format!("{RENEW} call('INCR', 'early') call('EXPIRE', 'early', 900) renew('hash')"));
        });
        wait_for_text(&mut import, "import_following", 2);
        wait_until_equal(&mut server.client, &mut client);
        let (_, result) = switch(import);
        assert_equal(&mut server.client, &mut client, &result.to_string());
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_hash_whose_fields_have_all_expired_is_absent_although_the_source_still_lists_it() {
    let cluster = cluster(1);
    for program in newer_programs() {
        let mut server = Source::start(&program, &SETTINGS);
        let import = follow(&cluster, &server.url(), &["--replace"]);
        server.run("DEBUG SET-ACTIVE-EXPIRE 0; HSETEX h PX 1 FIELDS 2 f 1 g 2");
        wait_until(now_ms() + 1);
        let (summary, result) = switch(import);
        assert_eq!((&summary["keys"], &summary["copied_again"]), (&1.into(), &0.into()), "{result}");
    }
}
