//! The ACL rules that the manual gives for the user at the source.

use super::{follow, programs, start, summary, switch};
use crate::import::redis_server::Source;
use crate::redis::engine::{cluster, run};
use crate::redis::transfer::{fill, observe};
use outboard_tests::{Redis, RedisServer, Reply, read, root};
use std::io::ErrorKind;
use std::time::Duration;

/// The rules in the manual.
pub(super) fn documented() -> String {
    let page = read(root().join("host/docs/using/migrating-from-redis.md"));
    let line = page.lines().find_map(|line| line.trim().strip_prefix("ACL SETUSER import on >PASSWORD "));
    line.expect("the page creates a user").to_owned()
}

/// Gives the user `import` exactly these rules, and returns the address with that user.
pub(super) fn create_user(server: &mut Source, rules: &str) -> String {
    server.run(&format!("ACL SETUSER import reset on nopass {rules}"));
    format!("redis://import@{}", server.address)
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_user_with_the_rights_in_the_manual_copies_compares_and_repairs_all_types() {
    let cluster = cluster(1);
    for program in programs() {
        let (mut server, mut client) = (Source::start(&program, &[]), cluster.redis_client(1));
        fill(&mut server.client);
        server.load_library();
        // Only newer servers have this command.
        run(&mut server.client, "HEXPIRE big:hash 100000 FIELDS 1 f7");
        let import = follow(&cluster, &create_user(&mut server, &documented()), &[]);
        assert_eq!(run(&mut client, "FLUSHALL"), Reply::ok());
        let switched = switch(import).ok();
        assert_eq!(summary(&switched)["copied_again"], 15, "{switched}");
        server.run("CLIENT UNPAUSE");
        assert!(observe(&mut client) == observe(&mut server.client), "{program}");
        // Without the right to PING, a login still shows that the connection works.
        let denials = format!("{:?}", run(&mut server.client, "ACL LOG"));
        assert_eq!(denials.matches(&format!("{:?}", Reply::bulk("reason"))).count(), 1, "only PING is denied");
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_every_right_that_is_missing_is_named_before_the_copy() {
    let (cluster, rules) = (cluster(1), documented());
    for program in programs() {
        let mut server = Source::start(&program, &[]);
        let mut attempt = |rules: &str| start(&cluster, &create_user(&mut server, rules), &["--switch"]).finish();
        for rule in rules.split(' ').filter(|rule| !["+pubsub|numsub", "+failover"].contains(rule)) {
            let named = match rule {
                "+@read" => "lacks the ACL rules +scan +type".to_owned(),
                "+psync" | "+replconf" => "PSYNC and REPLCONF".to_owned(),
                "+client|pause" => "CLIENT PAUSE".to_owned(),
                _ => format!("lacks the ACL rules {rule}\n"),
            };
            let refused = attempt(&rules.replace(rule, "-debug")).assert_exit(1).assert_stderr([named.as_str()]);
            assert!(refused.stdout.is_empty() && !refused.stderr.contains("delete"), "{refused}");
        }
        let refused = attempt(&format!("{} -xinfo|groups", rules.replace("~*", "~app:*"))).assert_exit(1);
        refused.assert_stderr(["lacks the ACL rules ~* +xinfo|groups\n", &format!("these rules: {rules}\n")]);
        let switched = attempt(&rules.replace(" +pubsub|numsub", "").replace(" +failover", "")).ok();
        switched.assert_stderr(["may not run PUBSUB NUMSUB", "lacks the ACL rule +failover"]);

        // Checking the right to end a pause does not end that of the finished move.
        let mut writer = Redis::connect(server.address).expect("it listens");
        writer.send(b"INCR a\r\n").expect("it is sent");
        drop(follow(&cluster, &create_user(&mut server, &rules), &[]));
        writer.socket().set_read_timeout(Some(Duration::from_millis(1))).expect("the timeout is not zero");
        assert_eq!(writer.reply().map_err(|error| error.kind()), Err(ErrorKind::WouldBlock), "{program}");
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_dry_run_checks_the_rights_and_one_that_is_taken_away_costs_no_key() {
    let (cluster, mut server) = (cluster(1), Source::start(&RedisServer::newer_program(), &[]));
    server.run("SET a 1; HSET h f 1; HEXPIRE h 100000 FIELDS 1 f");
    let url = create_user(&mut server, &documented().replace("~* ", ""));
    start(&cluster, &url, &["--dry-run"]).finish().assert_exit(1).assert_stderr(["lacks the ACL rules ~*"]);
    for rule in ["resetkeys", "-get", "-hpexpiretime"] {
        let import = follow(&cluster, &create_user(&mut server, &documented()), &[]);
        server.run(&format!("ACL SETUSER import {rule}"));
        let failed = switch(import).assert_exit(1).assert_stderr(["lacks a right: NOPERM", &documented()]);
        assert!(!failed.stderr.contains("delete"), "{failed}");
        assert_eq!(run(&mut cluster.redis_client(1), "EXISTS a h"), Reply::Integer(2));
        server.run("INCR a");
    }
}
