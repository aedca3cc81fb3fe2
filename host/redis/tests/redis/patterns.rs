//! What the listener does for users with key patterns. The tests of the engine `redis` and
//! `tests/scripts/acl/` cover the rest.

use crate::by_hand::{self, reply, until};
use crate::fake::{Fake, Order, manifest};
use crate::harness::{Client, Server};
use crate::operators::{id, shown};
use crate::security::HASH;
use outboard_redis::{Options, Users};
use outboard_wire::client::{RequestBody, Response};
use outboard_wire::hooks::Hook;
use outboard_wire::invocation::Invocation;
use outboard_wire::manifest::{CommandSpec, KeyPositions, Manifest};
use outboard_wire::waiting::{Blocked, Queues};
use std::net::TcpStream;

const OK: &str = "+OK\r\n";
const NO_KEY: &str = "-NOPERM No permissions to access a key\r\n";
const NO_CHANNEL: &str = "-NOPERM No permissions to access a channel\r\n";

fn server(fake: Fake) -> Server {
    let users = format!("admin {HASH}\na {HASH} ~a:* ~both\nb {HASH} writer ~b:* ~both\nviewer {HASH} reader ~a:*");
    let users = format!("{users}\nlimited {HASH} -set");
    Server::start(fake, Options { users: Users::parse(&users).expect("well-formed"), ..Options::default() })
}

fn log_in(server: &Server, user: &str) -> Client<TcpStream> {
    let mut client = server.client();
    assert_eq!(client.ask(&format!("AUTH {user} secret")), OK);
    client
}

/// The manifest of an engine with commands that find keys in other ways.
fn engine(checks_patterns: bool) -> Manifest {
    let command = |usage: &str, first: u32| CommandSpec {
        name: usage.split(' ').next().expect("a name").into(),
        summary: format!("{usage} -- as in Redis."),
        writes: !usage.starts_with("XREAD "),
        waits: usage.starts_with("XREAD "),
        arguments_min: 1,
        arguments_max: None,
        keys: KeyPositions { first, last: first.cast_signed(), step: first },
    };
    let mut manifest = Manifest { has_context: true, ..Manifest::clone(&manifest()) };
    manifest.commands.extend([
        command("EVAL script numkeys [key ...] [arg ...]", 0),
        command("ZUNION numkeys key [key ...] [WITHSCORES]", 0),
        command("SORT key [BY pattern] [GET pattern ...] [STORE destination]", 1),
        command("XREAD [COUNT count] STREAMS key [key ...] id [id ...]", 0),
        command("XREADGROUP GROUP group consumer [COUNT count] [NOACK] STREAMS key [key ...] id [id ...]", 0),
        command("HOUSEKEEPING-IMPORT key", 1),
    ]);
    manifest
        .commands
        .extend(Hook::PATTERNS.map(Hook::command).iter().filter(|_| checks_patterns).map(|name| command(name, 0)));
    manifest
}

/// Answers the next request, and returns the patterns of its commands.
fn patterns_sent(server: &Server, response: Response) -> Vec<Option<String>> {
    let commands = match server.answer(response) {
        RequestBody::Command(command) => vec![command.arguments],
        RequestBody::Transaction(transaction) => transaction.commands,
        body => panic!("{body:?} has no commands"),
    };
    let patterns =
        |command: &Vec<_>| Invocation::<bytes::Bytes>::decode(command).sender()?.limits?.split_for_timers().patterns;
    commands.iter().map(|command| patterns(command).map(|bytes| String::from_utf8_lossy(&bytes).into())).collect()
}

#[test]
fn a_user_with_rules_runs_no_script_on_an_engine_that_would_ignore_them() {
    let server = server(Fake::start(Order::ByHand));
    let mut checking = engine(true);
    let last = checking.commands.last().expect("a command").clone();
    checking
        .commands
        .extend(Hook::RULES.map(Hook::command).map(|name| CommandSpec { name: name.into(), ..last.clone() }));
    server.fake.set_manifest(checking);
    let mut client = log_in(&server, "limited");
    assert_eq!([client.ask("MULTI"), client.ask("EVAL x 0")], [OK, "+QUEUED\r\n"]);
    server.fake.set_manifest(engine(true));
    for line in ["EXEC", "EVAL x 0"] {
        assert!(client.ask(line).contains("does not check which commands a script calls"), "{line}");
    }
}

#[test]
fn with_an_engine_that_knows_no_patterns_only_commands_that_name_all_their_keys_run() {
    let server = server(Fake::start(Order::ByHand));
    server.fake.set_manifest(engine(false));
    let mut client = log_in(&server, "a");
    for line in [
        "GET b:1",
        "MSET a:1 1 b:1 1",
        "ZUNION 2 a:1 b:1",
        "SORT a:1 STORE b:1 STORE a:2",
        "XREAD STREAMS a:1 b:1 0 0",
        "XREADGROUP NOACK GROUP g count STREAMS b:1 STREAMS a:1 0",
        "SORT a:1 GET b:*",
        "WATCH a:1 b:1",
    ] {
        assert_eq!(client.ask(line), NO_KEY, "{line}");
    }
    for line in ["KEYS *", "SCAN 0", "DBSIZE", "EVAL x 1 a:1", "SORT a:1 GET *", "SORT a:1 by a:*", "ZUNION 3 a:1"] {
        assert!(client.ask(line).contains("the engine fake 0.0.1 does not check key patterns"), "{line}");
    }
    assert!(client.ask("HOUSEKEEPING-IMPORT a:1").starts_with("-NOPERM User a has no permissions"));
    assert_eq!([client.ask("MULTI"), client.ask("SET b:1 1")], [OK, NO_KEY]);
    assert!(client.ask("EXEC").starts_with("-EXECABORT"));
    assert_eq!(server.request_count(), 0);
    for line in ["MSET a:1 b:1 both b:2", "ZUNION 1 a:1 WITHSCORES", "SORT a:1 STORE a:2"] {
        client.send(format!("{line}\r\n"));
        assert_eq!((patterns_sent(&server, reply(OK)), client.text()), (vec![None], OK.into()), "{line}");
    }
}

#[test]
fn the_patterns_travel_with_every_attempt_and_a_queued_script_is_refused_after_a_change_of_the_engine() {
    let server = server(Fake::start(Order::ByHand));
    server.fake.set_manifest(engine(true));
    let (mut client, own) = (log_in(&server, "a"), || vec![Some("a:* both".to_owned())]);
    for line in ["EVAL x 0", "KEYS *"] {
        client.send(format!("{line}\r\n"));
        assert_eq!((patterns_sent(&server, reply(OK)), client.text()), (own(), OK.into()));
    }
    client.send("XREAD STREAMS a:1 $\r\n");
    let (queues, retry) = (Queues { database: 0, keys: vec![1], class: None }, vec!["XREAD".into(), "again".into()]);
    let blocked = Blocked { reply: "_\r\n".into(), index: 1, timeout_ms: 0, retry, queues };
    assert_eq!(patterns_sent(&server, Response::Blocked(Box::new(blocked))), own());
    server.answer(Response::Turn(true));
    assert_eq!((patterns_sent(&server, reply(OK)), client.text()), (own(), OK.into()));
    server.answer(Response::Done);
    assert_eq!([client.ask("MULTI"), client.ask("EVAL x 0")], [OK, "+QUEUED\r\n"]);
    client.send("EXEC\r\n");
    assert_eq!(patterns_sent(&server, Response::Replies(vec![OK.into()])), own());
    assert_eq!([client.text(), client.ask("MULTI"), client.ask("EVAL x 0")], ["*1\r\n+OK\r\n", OK, "+QUEUED\r\n"]);
    server.fake.set_manifest(engine(false));
    assert!(client.ask("EXEC").starts_with("-EXECABORT Transaction discarded because of: NOPERM"));
    server.fake.set_manifest(engine(true));
    client.send("AUTH admin secret\r\nEVAL x 0\r\n");
    assert_eq!(patterns_sent(&server, reply(OK)), [None]);
}

#[test]
fn a_user_sees_and_controls_only_its_own_connections() {
    let server = server(by_hand::fake());
    let [mut admin, mut a, mut other_a, mut b] = ["admin", "a", "a", "b"].map(|user| log_in(&server, user));
    let (admin_id, b_id) = (id(&mut admin), id(&mut b));
    let listed = a.ask("CLIENT LIST");
    assert_eq!([" user=", " user=a "].map(|field| listed.matches(field).count()), [2, 2]);
    assert_eq!(a.ask(&format!("CLIENT LIST ID {b_id}")), "$0\r\n\r\n");
    admin.send("XREAD x\r\n");
    let queues = Queues { database: 0, keys: vec![1], class: None };
    let blocked = Blocked { reply: "_\r\n".into(), index: 1, timeout_ms: 0, retry: Vec::new(), queues };
    server.answer(Response::Blocked(Box::new(blocked)));
    until(|| a.ask("INFO clients").contains("blocked_clients:1"));
    assert_eq!(a.ask(&format!("CLIENT UNBLOCK {admin_id}")), ":0\r\n");
    assert_eq!(log_in(&server, "admin").ask(&format!("CLIENT UNBLOCK {admin_id}")), ":1\r\n");
    assert_eq!(admin.text(), "$-1\r\n");
    assert_eq!(a.ask("CLIENT KILL USER b"), "-ERR No such user 'b'\r\n");
    assert_eq!(a.ask(&format!("CLIENT KILL ID {b_id}")), ":0\r\n");
    assert_eq!((a.ask("CLIENT KILL TYPE normal"), other_a.rest()), (":1\r\n".into(), Vec::new()));
    for line in ["CLIENT PAUSE 9", "CLIENT UNPAUSE", "CONFIG SET slowlog-max-len 1", "CONFIG RESETSTAT", "SLOWLOG GET"]
    {
        assert!(a.ask(line).starts_with("-NOPERM User a has no permissions"), "{line}");
    }
    let own = "user a on ~a:* ~both resetchannels &a:* &both +@all -@admin";
    assert_eq!(
        [a.ask("ACL USERS"), a.ask("ACL LIST")],
        ["*1\r\n$1\r\na\r\n".into(), format!("*1\r\n$59\r\n{own}\r\n")]
    );
    let all = admin.ask("ACL LIST");
    assert!(
        all.contains("\nuser admin on ~* &* +@all\r") && all.contains("&a:* -@all +@read\r") && !all.contains("argon")
    );
    assert_eq!((admin.ask("CLIENT KILL USER b"), b.rest()), (":1\r\n".into(), Vec::new()));
    let mut viewer = log_in(&server, "viewer");
    for line in ["MONITOR", "CLIENT KILL ID 1", "CLIENT PAUSE 9", "ACL LIST"] {
        assert!(viewer.ask(line).starts_with("-NOPERM"), "{line}");
    }
}

#[test]
fn channels_are_named_only_within_the_patterns_or_as_those_of_sentinel() {
    let server = server(Fake::start(Order::ByHand));
    let [mut a, mut b] = ["a", "b"].map(|user| log_in(&server, user));
    for line in [
        "SUBSCRIBE a:c b:c",
        "SSUBSCRIBE b:c",
        "SUBSCRIBE __keyspace@0__:b:1",
        "PUBLISH b:c x",
        "SPUBLISH b:c x",
        "PUBLISH +switch-master x",
        "PUBLISH __keyspace@0__:a:1 x",
        "PUBSUB NUMSUB b:c",
        "PUBSUB SHARDNUMSUB b:c",
    ] {
        assert_eq!(a.ask(line), NO_CHANNEL, "{line}");
    }
    for channel in ["b:c", "both", "__keyspace@0__:b:1", "__keyevent@0__:del", "+switch-master", "__redis__:invalidate"]
    {
        assert!(b.ask(&format!("SUBSCRIBE {channel}")).starts_with("*3\r\n$9\r\nsubscribe"), "{channel}");
    }
    assert_eq!(a.ask("PUBSUB CHANNELS"), "*1\r\n$4\r\nboth\r\n");
    assert_eq!(["MULTI", "PUBSUB CHANNELS", "EXEC"].map(|line| a.ask(line))[2], "*1\r\n*1\r\n$4\r\nboth\r\n");
}

#[test]
fn a_monitor_sees_only_commands_within_its_patterns() {
    let server = server(Fake::start(Order::AsTheyCome));
    let [mut monitor, mut admin, mut a, mut b, mut viewer] =
        ["a", "admin", "a", "b", "viewer"].map(|user| log_in(&server, user));
    assert_eq!(monitor.ask("MONITOR"), OK);
    for line in ["SET b:1 1", "MSET a:1 1 b:1 1", "KEYS b*", "ECHO hidden", "SET a:1 admin"] {
        admin.ask(line);
    }
    for line in ["SET b:1 1", "CLIENT SETNAME hidden", "GET both"] {
        b.ask(line);
    }
    a.ask("GET b:1");
    a.ask("ECHO own");
    viewer.ask("PING");
    for expected in [r#"0 "SET" "a:1" "admin""#, r#"0 "GET" "both""#, r#"0 "ECHO" "own""#, r#"0 "PING""#] {
        assert_eq!(shown(&mut monitor), expected);
    }
}
