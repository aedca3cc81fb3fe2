//! Users that are limited to certain commands.

use super::callers::{log_in, upgrade, user_line};
use super::engine::{run, says};
use super::users::{reload, start_with_users, write_users};
use crate::OUTBOARD;
use crate::import::round_trip::fetch;
use outboard_test_engines::{NOTARY, NOTARY_REDIS};
use outboard_tests::{Cluster, Redis, Reply, read};

/// Calls the command in its arguments.
const CALL: &str = "return redis.call(unpack(ARGV))";

fn start(engine: &str, users: &[(&str, &[&str])]) -> Cluster {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine(engine);
    let users: String = users.iter().map(|(name, flags)| user_line(&cluster, name, flags)).collect();
    let cluster = start_with_users(cluster, &users);
    cluster.settled();
    cluster
}

#[track_caller]
fn assert_refused(client: &mut Redis, lines: &[&str]) {
    for line in lines {
        assert!(run(client, line).is_error_of("NOPERM"), "{line}");
        let replies = ["MULTI", line, "EXEC"].map(|line| run(client, line));
        assert!(replies[1].is_error_of("NOPERM") && replies[2].is_error_of("EXECABORT"), "{line}: {replies:?}");
    }
}

fn in_script(client: &mut Redis, script: [&str; 2], line: &str) -> Reply {
    client.call(script.into_iter().chain(["0"]).chain(line.split(' ')))
}

#[test]
fn a_limited_user_reaches_the_base_only_through_the_commands_of_the_extension() {
    let cluster = start(
        "redis",
        &[
            ("app", &["--commands", "stamp,get,deed|signer,@scripting"]),
            ("careful", &["--commands", "-set,-deed", "--commands", "-info", "--keys", "c:*"]),
            ("root", &[]),
        ],
    );
    upgrade(&cluster, NOTARY_REDIS);
    let [mut app, mut careful, mut root] = ["app", "careful", "root"].map(|name| log_in(&cluster, 1, name));
    assert_eq!(run(&mut app, "STAMP k"), Reply::ok());
    assert_eq!(run(&mut app, "DEED SIGNER k"), Reply::Nil);
    let refused = "NOPERM User app has no permissions to run the 'deed|sign' command";
    assert_eq!(run(&mut app, "deed sign k"), Reply::Error(refused.into()));
    let forbidden = ["SET k x", "mset k x", "DEED SIGN k", "STRLEN k", "PUBLISH news x", "SPUBLISH news x"];
    assert_refused(&mut app, &forbidden);
    assert_refused(&mut app, &["SUBSCRIBE news", "MONITOR", "CLIENT LIST", "CONFIG RESETSTAT", "ACL LIST"]);
    let internal = ["HOUSEKEEPING", "HOUSEKEEPING-PATTERNS * SET c:k x", "HOUSEKEEPING-RULES +@all SET c:k x"];
    assert_refused(&mut app, &internal);
    assert_refused(&mut careful, &internal);
    assert_refused(&mut careful, &["SET c:k x", "DEED SIGNER c:k", "INFO", "GET k"]);

    // A script of another user is no way around the rules either.
    let Reply::Bulk(sha) = root.call(["SCRIPT", "LOAD", CALL]) else { panic!("a SHA-1") };
    let sha = String::from_utf8(sha).expect("digits");
    for script in [["EVAL", CALL], ["evalsha", &sha]] {
        for line in forbidden {
            assert!(says(&in_script(&mut app, script, line), "ACL failure in script"), "{line}");
        }
        assert!(says(&in_script(&mut app, script, internal[2]), "not allowed from script"));
        assert_eq!(in_script(&mut app, script, "STAMP k"), Reply::ok());
        for line in ["SET c:k x", "INCR k", "INFO"] {
            assert!(says(&in_script(&mut careful, script, line), "ACL failure in script"), "{line}");
        }
        assert_eq!(in_script(&mut careful, script, "STAMP c:k"), Reply::ok());
        assert_eq!(in_script(&mut root, script, "SET other x"), Reply::ok());
    }
    for script in [["EVAL_RO", CALL], ["EVALSHA_RO", &sha]] {
        assert!(says(&in_script(&mut app, script, "STRLEN k"), "no permissions to run the 'strlen' command"));
        assert_eq!(in_script(&mut app, script, "GET k"), Reply::bulk("app"));
    }
    run(&mut app, "MULTI");
    in_script(&mut app, ["EVAL", CALL], "SET k x");
    assert!(says(&run(&mut app, "EXEC"), "ACL failure in script"));
    let asked = "return {redis.acl_check_cmd('get', 'k') and 1 or 0, redis.acl_check_cmd('set', 'k', 'x') and 1 or 0}";
    assert_eq!(app.call(["EVAL", asked, "0"]), Reply::Array(vec![Reply::Integer(1), Reply::Integer(0)]));
    assert_eq!(run(&mut root, "MGET k c:k"), Reply::Array(vec![Reply::bulk("app"), Reply::bulk("careful")]));

    let users = [
        "user app on ~* &* -@all +stamp +get +deed|signer +@scripting",
        "user careful on ~c:* resetchannels &c:* +@all -set -deed -info -@admin",
        "user root on ~* &* +@all",
    ];
    assert_eq!(run(&mut root, "ACL LIST"), Reply::Array(users.map(Reply::bulk).into()));
}

#[test]
fn a_limited_user_can_set_up_its_connection_and_gets_new_rules_at_a_reload() {
    let cluster = start("kv", &[("app", &["--commands", "deed"])]);
    upgrade(&cluster, NOTARY);
    let mut app = log_in(&cluster, 1, "app");
    for line in [
        "PING",
        "HELLO 2",
        "SELECT 0",
        "CLIENT SETINFO LIB-NAME x",
        "CLIENT SETNAME x",
        "INFO server",
        "COMMAND DOCS ping",
        "ACL WHOAMI",
        "SENTINEL MASTERS",
        "WATCH k",
        "MULTI",
        "DEED SIGN k",
        "EXEC",
        "SUBSCRIBE +switch-master",
        "UNSUBSCRIBE",
    ] {
        assert!(!run(&mut app, line).is_error(), "{line}");
    }
    assert_refused(&mut app, &["WHO", "COSIGN k"]);

    let line = read(cluster.folder().join("users"));
    write_users(&cluster, &line.replace("+deed", "+@reading"));
    reload(&cluster, "line 1 of the users file: the categories of commands are");
    assert_eq!(run(&mut app, "DEED SIGN k"), Reply::bulk("user:app"));
    write_users(&cluster, &line.replace("+deed", "+@read"));
    reload(&cluster, "reloaded the users of the Redis listener");
    assert!(app.try_call(["PING"]).is_err());
    let mut app = log_in(&cluster, 1, "app");
    assert_refused(&mut app, &["DEED SIGN k"]);
    assert_eq!(run(&mut app, "DEED SIGNER k"), Reply::bulk("user:app"));

    for rules in ["", "get*", "@json", "housekeeping"] {
        let made = cluster.program().run_with_input(["redis", "user", "app", "--commands", rules], b"secret");
        assert!(made.assert_exit(2).stdout.is_empty(), "{rules}");
    }
}

#[test]
fn only_a_user_that_may_read_everything_gets_an_rdb_file() {
    let users: [(&str, &[&str]); 4] = [
        ("shop", &["--keys", "shop:*"]),
        ("app", &["--commands", "@read"]),
        ("blind", &["--commands", "@admin"]),
        ("backup", &["--role", "reader", "--commands", "@read,sync"]),
    ];
    let cluster = start("redis", &users);
    for (name, _) in users {
        let mut client = log_in(&cluster, 1, name);
        if name == "backup" {
            assert!(fetch(&mut client).expect("it may").starts_with(b"REDIS0011"));
        } else {
            assert!(fetch(&mut client).is_err_and(|error| error.starts_with("-NOPERM")), "{name}");
        }
    }
}
