//! The rights to the commands of modules.

use super::{boss, create_boss, fails, items, log_in, ok};
use crate::OUTBOARD;
use crate::redis::engine::run;
use outboard_tests::{Cluster, Reply};

#[test]
fn the_commands_of_modules_have_the_categories_of_redis() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine(crate::redis_stack()).with_redis().started();
    create_boss(&cluster);
    let mut boss = boss(&cluster, 1);
    ok(&mut boss, "ACL SETUSER ops on >p ~* &* +@all -@dangerous +info");
    let mut ops = log_in(&cluster, 1, "ops", "p").expect("it is right");
    ok(&mut ops, "FT.CREATE i PREFIX 1 doc: SCHEMA t TAG");
    assert_eq!(run(&mut ops, "HSET doc:1 t x"), Reply::Integer(1));
    fails(&mut ops, "FT.DROPINDEX i DD", "NOPERM");
    fails(&mut ops, "EVAL redis.call('FT.DROPINDEX','i','DD') 0", "ACL failure");
    assert!(items(run(&mut boss, "ACL CAT dangerous")).contains(&Reply::bulk("ft.dropindex")));
    assert_eq!(run(&mut ops, "EXISTS doc:1"), Reply::Integer(1));

    // Only the module knows which keys an index has.
    ok(&mut boss, "ACL SETUSER ops reset on >p ~i %R~doc:* +@all");
    for (line, is_allowed) in [("FT.SEARCH i *", true), ("FT.DROPINDEX i DD", false), ("FT._LIST", true)] {
        let (dry, real) = (run(&mut boss, &format!("ACL DRYRUN ops {line}")), run(&mut ops, line));
        assert_eq!([dry == Reply::ok(), !real.is_error()], [is_allowed; 2], "{line}: {dry:?} {real:?}");
    }
}

#[test]
fn a_monitor_sees_no_command_on_an_index_that_its_user_may_not_search() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine(crate::redis_stack()).with_redis().started();
    create_boss(&cluster);
    let mut boss = boss(&cluster, 1);
    ok(&mut boss, "ACL SETUSER app on >p ~app:* +@all");
    let [mut app, mut monitor] = [(); 2].map(|()| log_in(&cluster, 1, "app", "p").expect("it is right"));
    ok(&mut boss, "FT.CREATE app:people PREFIX 1 hr: SCHEMA name TAG");
    ok(&mut app, "FT.CREATE app:own PREFIX 1 app: SCHEMA name TAG");
    fails(&mut app, "FT.SEARCH app:people *", "NOPERM");
    ok(&mut monitor, "MONITOR");

    for line in ["FT.SEARCH app:people @name:{secret}", "FT.AGGREGATE app:people @name:{secret}"] {
        assert!(!run(&mut boss, line).is_error(), "{line}");
    }
    ok(&mut boss, "FT.CREATE app:salaries PREFIX 1 secret: SCHEMA name TAG");
    run(&mut app, "FT.SEARCH app:own @name:{own}");
    ok(&mut boss, "SET app:1 v");
    for command in [r#""FT.SEARCH" "app:own""#, r#""SET" "app:1""#] {
        let line = monitor.reply().expect("a line");
        assert!(matches!(&line, Reply::Simple(text) if text.contains(command)), "{line:?}");
    }
}
