//! Who may manage users, and what a change does to connections.

use super::{boss, connect, create_boss, fails, field, items, log_in, ok, start, text};
use crate::OUTBOARD;
use crate::redis::engine::run;
use crate::redis::users::{reload, start_with_users, user_line, write_users};
use outboard_tests::{Cluster, Redis, Reply, wait_for};

fn is_closed(client: &mut Redis) -> bool {
    client.try_call(["PING"]).is_err()
}

#[test]
fn only_a_user_with_the_express_right_manages_users() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let line = |name, rights| format!("{} {rights}\n", user_line(&cluster, name, "p", "writer").trim_end());
    let file = [("writer", ""), ("named", "+@all +acl +@admin"), ("boss", "+acl|setuser")].map(|it| line(it.0, it.1));
    let cluster = start_with_users(cluster, &file.concat());
    let mut boss = log_in(&cluster, 1, "boss", "p").expect("it is right");
    wait_for("the first user", || (run(&mut boss, "ACL SETUSER all on >p ~* &* +@all") == Reply::ok()).then_some(()));
    for name in ["writer", "named", "all"] {
        let mut client = log_in(&cluster, 1, name, "p").expect("it is right");
        fails(&mut client, &format!("ACL SETUSER {name} +acl|setuser"), "only the rule +acl|setuser allows it");
        fails(&mut client, "ACL DELUSER all", "NOPERM");
        assert_eq!(items(run(&mut client, "ACL USERS")).len(), 4);
    }
    fails(&mut boss, "ACL DELUSER all", "NOPERM");
    for (rules, error) in [
        ("%X~a:*", "Syntax error"),
        ("(~a:* +get)", "selectors are not supported"),
        ("+select|0", "cannot depend on an argument"),
        ("+flushal", "Unknown command"),
        ("db=1", "cannot be limited to databases"),
        (">1 >2 >3 >4 >5 >6 >7 >8", "at most 8 passwords"),
    ] {
        fails(&mut boss, &format!("ACL SETUSER all off {rules}"), error);
    }
    assert!(log_in(&cluster, 1, "all", "p").is_some(), "a refused command changes nothing");
    // No password is enough for a listener with a users file.
    ok(&mut boss, "ACL SETUSER default on nopass ~* +@all -debug");
    fails(&mut connect(&cluster, 1), "GET k", "NOAUTH");
    assert!(log_in(&cluster, 1, "default", "any").is_none());
}

#[test]
fn a_user_from_the_file_gets_further_passwords_there_or_in_the_cluster() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let [old, new] = ["old", "new"].map(|password| user_line(&cluster, "app", password, "reader"));
    let cluster = start_with_users(cluster, &old);
    let mut first = log_in(&cluster, 1, "app", "old").expect("it is right");
    write_users(&cluster, &format!("{old}{new}"));
    reload(&cluster, "reloaded the users");
    let mut second = log_in(&cluster, 1, "app", "new").expect("it is right");
    assert!(!is_closed(&mut first));
    write_users(&cluster, &new);
    reload(&cluster, "reloaded the users");
    assert_eq!([is_closed(&mut first), is_closed(&mut second)], [true, false]);

    create_boss(&cluster);
    assert_eq!(run(&mut second, "GET k"), Reply::Nil);
    let mut boss = boss(&cluster, 1);
    ok(&mut boss, "ACL SETUSER app >third");
    cluster.wait_for_log(1, "their lines in the users file have no effect");
    assert!(["new", "third"].iter().all(|password| log_in(&cluster, 1, "app", password).is_some()));
    ok(&mut boss, "ACL SETUSER app <new");
    assert!(log_in(&cluster, 1, "app", "new").is_none());
    fails(&mut second, "SET k v", "NOPERM");
    fails(&mut boss, "ACL SETUSER app +set", "the role reader");
    ok(&mut boss, "ACL SETUSER app -@all +set");
    ok(&mut second, "SET k v");
    fails(&mut boss, "ACL DELUSER app", "remove it from the files");
}

#[test]
fn new_rights_reach_open_connections_on_every_node() {
    let cluster = start(3);
    create_boss(&cluster);
    let mut boss = boss(&cluster, 1);
    let mut anonymous = cluster.redis_client(2);
    fails(&mut anonymous, "ACL SETUSER default +acl|setuser", "NOPERM");
    ok(&mut boss, "ACL SETUSER app on >p ~a:* ~b:* &news +@all");
    let [mut plain, mut in_multi, mut subscriber, mut blocked] =
        [(); 4].map(|()| log_in(&cluster, 2, "app", "p").expect("it is right"));
    ok(&mut in_multi, "MULTI");
    run(&mut in_multi, "SET b:1 v");
    run(&mut subscriber, "SUBSCRIBE news");
    blocked.send(b"BLPOP b:list 0\r\n").expect("it is open");
    wait_for("a blocked client", || {
        text(&run(&mut anonymous, "INFO clients")).contains("blocked_clients:1").then_some(())
    });

    ok(&mut boss, "ACL SETUSER app ~c:* &sport -@hash");
    wait_for("the new key", || (run(&mut plain, "SET c:1 v") == Reply::ok()).then_some(()));
    fails(&mut plain, "HSET a:1 f v", "NOPERM");
    fails(&mut plain, "EVAL redis.call('hset','a:1','f','v') 0", "ACL failure in script");
    assert!(!is_closed(&mut subscriber), "it has lost nothing that it receives");

    ok(&mut boss, "ACL SETUSER app resetkeys ~a:* resetchannels");
    assert_eq!(run(&mut boss, "RPUSH b:list x"), Reply::Integer(1));
    assert!(blocked.reply().expect("it stays open").is_error_of("NOPERM") && subscriber.reply().is_err());
    wait_for("the lost key", || run(&mut plain, "GET b:1").is_error_of("NOPERM").then_some(()));
    wait_for("the lost key", || run(&mut in_multi, "GET b:1").is_error_of("NOPERM").then_some(()));
    fails(&mut in_multi, "EXEC", "EXECABORT");
    let log = items(run(&mut anonymous, "ACL LOG"));
    let entries = log.iter().map(|it| ["reason", "context", "object"].map(|name| text(&field(it, name))).join(" "));
    // The leader does not say which key the blocked client has lost.
    let expected = ["key multi b:1", "key toplevel b:1", "key toplevel ", "command lua hset", "command toplevel hset"];
    assert_eq!(entries.take(5).collect::<Vec<_>>(), expected);

    ok(&mut boss, "ACL SETUSER default >secret");
    wait_for("the logout", || run(&mut anonymous, "GET k").is_error_of("NOAUTH").then_some(()));
    ok(&mut anonymous, "AUTH secret");
    assert_eq!(run(&mut boss, "ACL DELUSER app nobody boss"), Reply::Integer(2));
    wait_for("closed connections", || (is_closed(&mut plain) && is_closed(&mut boss)).then_some(()));
}

#[test]
fn a_script_publishes_on_the_channels_of_its_user() {
    let cluster = start(1);
    create_boss(&cluster);
    let mut boss = boss(&cluster, 1);
    for (patterns, others) in [("~* &laravel_*", false), ("~app:* &*", true)] {
        ok(&mut boss, &format!("ACL SETUSER web reset on >p {patterns} +@all"));
        let mut web = log_in(&cluster, 1, "web", "p").expect("it is right");
        for command in ["publish", "spublish"] {
            let script = format!("EVAL return(redis.call('{command}',ARGV[1],'x')) 0");
            let replies = ["laravel_news", "other"].map(|channel| run(&mut web, &format!("{script} {channel}")));
            assert_eq!(replies.each_ref().map(|reply| !reply.is_error()), [true, others], "{patterns}: {replies:?}");
        }
    }
}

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
fn a_transaction_is_checked_again_and_channels_are_apart_from_keys() {
    let cluster = start(1);
    create_boss(&cluster);
    let mut boss = boss(&cluster, 1);
    for queued in ["SET a:1 v", "PUBLISH news x", "SPUBLISH news x", "CONFIG GET databases"] {
        ok(&mut boss, "ACL SETUSER app reset on >p ~a:* &news +@all");
        let mut client = log_in(&cluster, 1, "app", "p").expect("it is right");
        for (change, is_allowed) in [("~b:*", true), ("resetkeys resetchannels -config", false)] {
            ok(&mut client, "MULTI");
            assert_eq!(run(&mut client, queued), Reply::Simple("QUEUED".into()));
            ok(&mut boss, &format!("ACL SETUSER app {change}"));
            assert_eq!(!run(&mut client, "EXEC").is_error(), is_allowed, "{queued} after {change}");
        }
    }
    ok(&mut boss, "ACL SETUSER app reset on >p ~* &news:* +@all");
    let [mut client, mut subscriber] = [(); 2].map(|()| log_in(&cluster, 1, "app", "p").expect("it is right"));
    run(&mut subscriber, "PSUBSCRIBE *");
    fails(&mut client, "PUBLISH sport x", "NOPERM");
    fails(&mut client, "EVAL redis.call('publish','sport','x') 0", "ACL failure in script");
    let mut monitor = log_in(&cluster, 1, "app", "p").expect("it is right");
    ok(&mut monitor, "MONITOR");
    run(&mut boss, "PUBLISH sport hidden");
    run(&mut client, "PUBLISH news:1 shown");
    assert_eq!(items(subscriber.reply().expect("a message")).last(), Some(&Reply::bulk("shown")));
    assert!(matches!(monitor.reply(), Ok(Reply::Simple(line)) if line.contains("shown")));

    // A user without keys sees none, and runs a command about all users only if a rule names it.
    ok(&mut boss, "ACL SETUSER app reset on >p +@all");
    assert_eq!(["KEYS *", "DBSIZE"].map(|line| run(&mut client, line)), [Reply::Array(Vec::new()), Reply::Integer(0)]);
    fails(&mut client, "EVAL redis.call('get','') 0", "ACL failure in script");
    fails(&mut client, "SLOWLOG LEN", "NOPERM");
    ok(&mut boss, "ACL SETUSER app +slowlog +sync");
    assert!(!run(&mut client, "SLOWLOG LEN").is_error());
    fails(&mut client, "SYNC", "must not have key patterns");
}
