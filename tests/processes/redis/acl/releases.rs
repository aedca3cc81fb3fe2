//! Users with an engine of the last release, which knows only rules and plain key patterns.

use super::{boss, create_boss, fails, log_in, ok};
use crate::OUTBOARD;
use crate::redis::engine::run;
use crate::releases::built_redis;
use outboard_tests::{Cluster, Reply, wait_for};

const CALL: &str = "EVAL return(redis.call(unpack(ARGV))) 0";

#[test]
fn the_released_engine_allows_no_more_than_the_rules_and_an_upgrade_allows_the_rest() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let released = cluster.engine_file("released", &built_redis("7c4f287"));
    let cluster = cluster.with_engine(&released).with_redis().started();
    create_boss(&cluster);
    ok(&mut boss(&cluster, 1), "ACL SETUSER app on >p ~a:* %R~r:* %W~w:* &news +@all -incr");
    let mut app = log_in(&cluster, 1, "app", "p").expect("it is right");
    for change in [&[][..], &["upgrade", "redis"], &["rollback"]] {
        if !change.is_empty() {
            cluster.run([&["engine"], change, &["--timeout", "120s"]].concat()).ok();
        }
        for line in ["SET a:1 1", "GET r:1", "PUBLISH news x", &format!("{CALL} SET a:2 1")] {
            assert!(!run(&mut app, line).is_error(), "{line} after {change:?}");
        }
        for line in ["SET r:1 v", "GET w:1", "DEL b:1", "INCR a:1", "PUBLISH a:1 x"] {
            fails(&mut app, line, "NOPERM");
            fails(&mut app, &format!("{CALL} {line}"), "ACL failure");
        }
        if change.contains(&"upgrade") {
            ok(&mut app, "SET w:1 v");
            assert_eq!(run(&mut app, &format!("{CALL} PUBLISH news x")), Reply::Integer(0));
        } else {
            fails(&mut app, "SET w:1 v", "outboard engine upgrade redis");
        }
    }
}

#[test]
fn limits_hold_while_a_member_has_the_format_level_of_the_release_and_when_it_is_upgraded() {
    let mut cluster = Cluster::create(OUTBOARD, 3);
    let released = cluster.engine_file("released", &built_redis("7c4f287"));
    cluster.set_environment(3, vec![("TEST_FORMAT_LEVEL".into(), "6".into())]);
    let mut cluster = cluster.with_engine(&released).with_redis().started();
    create_boss(&cluster);
    cluster.make_leader(1);
    let mut boss = boss(&cluster, 1);
    ok(&mut boss, "ACL SETUSER app on >p ~a:* &a:* +@all -incr");
    fails(&mut boss, "ACL SETUSER app %R~r:*", "upgrade all members");
    let mut app = log_in(&cluster, 2, "app", "p").expect("it is right");
    let mut check = || {
        assert_eq!(run(&mut app, &format!("{CALL} SET a:1 1")), Reply::ok());
        assert_eq!(run(&mut app, &format!("{CALL} PUBLISH a:news x")), Reply::Integer(0));
        for line in ["SET b:1 v", "INCR a:1", "PUBLISH news x"] {
            fails(&mut app, line, "NOPERM");
            fails(&mut app, &format!("{CALL} {line}"), "ACL failure");
        }
    };
    check();
    cluster.terminate(3);
    cluster.set_environment(3, Vec::new());
    cluster.start_node(3);
    wait_for("the next level", || (run(&mut boss, "ACL SETUSER app %R~r:*") == Reply::ok()).then_some(()));
    check();
    cluster.settled();
}
