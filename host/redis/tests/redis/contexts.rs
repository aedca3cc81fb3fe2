//! What a client chooses for its commands, and what engines of contract 0.3 add: databases,
//! subcommands and events.

use crate::by_hand::{RESP2, changes, reply, server, shown};
use crate::fake::{Fake, Order, manifest};
use crate::harness::{Client, Server};
use outboard_redis::{Options, UpgradeHint};
use outboard_wire::changes::{Effect, KeyEvent};
use outboard_wire::client::{LocalRequest, RequestBody, Response, UpdateRequest};
use outboard_wire::command::Layout;
use outboard_wire::context::Context;
use outboard_wire::manifest::Manifest;
use std::net::TcpStream;

const OK: &str = "+OK\r\n";

fn database(database: u8) -> Context {
    Context { database, ..RESP2 }
}

fn texts(client: &mut Client<TcpStream>, count: usize) -> String {
    (0..count).map(|_| client.text()).collect()
}

#[test]
fn every_command_of_the_engine_has_the_context_of_its_connection() {
    let server = server(Options { keeps_going: true, ..Options::default() });
    let mut client = server.client();
    let context = Context { keeps_going: true, ..database(15) };
    assert_eq!(client.ask("SELECT 15"), OK);
    assert_eq!(client.ask("SELECT 16"), "-ERR DB index is out of range\r\n");
    assert!(client.ask("CLIENT INFO").contains(" db=15 "));
    assert_eq!(client.ask("CONFIG GET databases"), "*2\r\n$9\r\ndatabases\r\n$2\r\n16\r\n");
    for (line, context) in [("SET k v", context), ("GET k", context), ("PUBLISH c m", Context::default())] {
        client.send(format!("{line}\r\n"));
        server.answer_command(context, line, reply("-ERR as a reply\r\n"));
        assert_eq!(client.text(), "-ERR as a reply\r\n");
    }
    client.send("SET k v\r\nGET k\r\n");
    let write = server.fake.next();
    assert_eq!(server.answer_transaction(Response::Replies(vec!["*-1\r\n".into()])), [(context, "GET k".into())]);
    (write.reply)(reply(OK));
    assert_eq!(texts(&mut client, 2), "+OK\r\n*-1\r\n");
    client.ask("RESET");
    client.ask("HELLO 3");
    client.send("GET k\r\n");
    server.answer_command(Context { keeps_going: true, ..Context::default() }, "GET k", reply("*-1\r\n"));
    assert_eq!(client.text(), "_\r\n");
}

#[test]
fn an_older_engine_gets_no_context_unless_another_database_is_still_selected() {
    let server = server(Options { keeps_going: true, ..Options::default() });
    let (mut stays, mut selects) = (server.client(), server.client());
    assert_eq!(selects.ask("SELECT 1"), OK);
    server.fake.set_manifest((*manifest()).clone());
    stays.send("GET k\r\n");
    server.answer_command(Context::default(), "GET k", reply(OK));
    selects.send("GET k\r\n");
    server.answer_command(Context { keeps_going: true, ..database(1) }, "GET k", reply(OK));
}

#[test]
fn a_read_that_is_repeated_for_lack_of_memory_keeps_its_database() {
    let server = server(Options::default());
    let mut client = server.client();
    client.send("SELECT 3\r\nGET a\r\n");
    server.answer_command(database(3), "GET a", reply(OK));
    assert_eq!(texts(&mut client, 2), OK.repeat(2));
    client.send("GET a\r\nGET b\r\nGET c\r\nSELECT 4\r\n");
    let [first, second, third] = [(); 3].map(|()| server.fake.next());
    let large = format!("${}\r\n{}\r\n", 5 << 20, "x".repeat(5 << 20));
    (second.reply)(Response::Reply(large.clone().into()));
    (third.reply)(Response::Reply(large.clone().into()));
    (first.reply)(reply(OK));
    assert_eq!(texts(&mut client, 2).len(), OK.len() + large.len());
    server.answer_command(database(3), "GET c", reply(OK));
    assert_eq!(texts(&mut client, 2), OK.repeat(2));
}

#[test]
fn select_in_a_transaction_lasts_only_if_the_transaction_succeeds() {
    let server = server(Options::default());
    let mut client = server.client();
    let replies = Response::Replies(vec![OK.into(), "-ERR no\r\n".into(), ":0\r\n".into()]);
    let all = "*5\r\n+OK\r\n+OK\r\n-ERR DB index is out of range\r\n-ERR no\r\n:0\r\n";
    for (response, result, after) in [(Response::WatchFailed, "*-1\r\n", 0), (replies, all, 2)] {
        client.send("MULTI\r\nSET a 1\r\nSELECT 2\r\nSELECT 99\r\nINCR b\r\nPUBLISH c m\r\nEXEC\r\nSET d 1\r\n");
        let expected = [(RESP2, "SET a 1"), (database(2), "INCR b"), (Context::default(), "PUBLISH c m")];
        assert_eq!(server.answer_transaction(response), expected.map(|(context, line)| (context, line.to_owned())));
        server.answer_command(database(after), "SET d 1", reply(OK));
        assert_eq!(texts(&mut client, 8), format!("{OK}{}{result}{OK}", "+QUEUED\r\n".repeat(5)));
    }
}

#[test]
fn watch_names_a_database_other_than_the_first() {
    let server = server(Options::default());
    let mut client = server.client();
    client.send("WATCH a\r\nSELECT 5\r\nWATCH b\r\n");
    for expected in [
        UpdateRequest::Watch { watcher: None, keys: vec!["a".into()] },
        UpdateRequest::WatchIn { database: 5, watcher: Some(4), keys: vec!["b".into()] },
    ] {
        assert_eq!(server.answer(Response::Watching { watcher: 4 }), RequestBody::Update(expected));
    }
    assert_eq!(texts(&mut client, 3), OK.repeat(3));
}

#[test]
fn info_lists_the_databases_that_have_keys() {
    let server = server(Options::default());
    let mut client = server.client();
    client.send("INFO keyspace\r\n");
    for _ in 0..16 {
        let request = server.fake.next();
        let RequestBody::IncidentalRead(command) = &request.body else { panic!("a command") };
        match shown(&command.arguments).0.database {
            2 => (request.reply)(reply(":5\r\n")),
            3 => drop(request),
            11 => (request.reply)(reply(":1\r\n")),
            _ => (request.reply)(reply(":0\r\n")),
        }
    }
    let lines = "# Keyspace\r\ndb2:keys=5\r\ndb11:keys=1\r\n";
    assert_eq!(client.text(), format!("${}\r\n{lines}\r\n", lines.len()));
}

#[test]
fn subcommands_of_the_engine_are_found_checked_and_described() {
    let server = server(Options::default());
    let mut client = server.client();
    client.send("xinfo Stream k\r\n");
    server.answer_command(RESP2, "xinfo Stream k", reply(OK));
    assert_eq!(client.text(), OK);
    for (line, error) in [
        ("XINFO", "wrong number of arguments for 'xinfo' command"),
        ("XINFO STREAM", "wrong number of arguments for 'xinfo|stream' command"),
        ("xinfo foo", "unknown subcommand 'foo'. Try XINFO HELP."),
        ("XINFO|STREAM a b", "unknown command 'XINFO|STREAM', with args beginning with: 'a' 'b' "),
    ] {
        assert_eq!(client.ask(line), format!("-ERR {error}\r\n"));
    }
    let info = client.ask("COMMAND INFO xinfo");
    assert!(
        info.starts_with("*1\r\n*10\r\n$5\r\nxinfo\r\n:-2\r\n") && info.contains("xinfo|groups\r\n:3\r\n"),
        "{info}"
    );
    assert!(client.ask("COMMAND INFO XINFO|stream").starts_with("*1\r\n*10\r\n$12\r\nxinfo|stream\r\n"));
    let docs = client.ask("COMMAND DOCS xinfo");
    assert!(["subcommands", "xinfo|stream", "arguments"].iter().all(|word| docs.contains(word)), "{docs}");
    assert!(client.ask("COMMAND LIST FILTERBY PATTERN xinfo*").starts_with("*3\r\n"));
    assert!(client.ask("COMMAND LIST").contains("\r\nxinfo|stream\r\n"));
    assert!(client.ask("COMMAND INFO blpop").contains("+blocking\r\n"));
    let count = client.ask("COMMAND COUNT");
    assert!(client.ask("COMMAND").starts_with(&count.replace(':', "*")));
}

#[test]
fn events_come_from_the_engine_or_else_from_the_name_of_the_command() {
    let server = server(Options::default());
    let mut client = server.client();
    client.ask("PSUBSCRIBE __key*");
    let event = |event: &'static str, key: &'static str| KeyEvent { event: event.into(), key: key.into() };
    let effects = [
        Effect::Events { database: 9, events: vec![event("", "quiet"), event("expired", "k")] },
        Effect::Database(9),
        Effect::Keys(vec!["n".into()]),
    ];
    let body = server.answer(changes(1, "INCR", &effects));
    assert!(matches!(body, RequestBody::Local(LocalRequest::Events { from: Some(1), .. })), "{body:?}");
    for expected in [
        ["__keyspace@9__:k", "expired"],
        ["__keyevent@9__:expired", "k"],
        ["__keyspace@0__:n", "incrby"],
        ["__keyevent@0__:incrby", "n"],
    ] {
        let message = client.text();
        let lines: Vec<&str> = message.lines().collect();
        assert_eq!([lines[6], lines[8]], expected);
    }
}

/// Starts a listener whose engine has this layout.
fn server_with_layout(name: &str) -> Server {
    let server = server(Options::default());
    server.fake.set_manifest(Manifest { layout: Layout::new(name, 1), ..(*manifest()).clone() });
    server
}

#[test]
fn a_mask_adds_events_to_other_patterns_and_removes_events_only_with_the_engine_redis() {
    let all = ["__keyspace@0__:k", "__keyevent@0__:set", "__keyspace@0__:k", "__keyevent@0__:expired"];
    for (layout, mask, pattern, expected) in [
        ("redis", None, "__key*", &all[..]),
        ("redis", None, "*", &[]),
        ("redis", Some("KEA"), "*", &all),
        ("redis", Some("Ex"), "__key*", &all[3..]),
        ("redis", Some("K$"), "*", &all[..1]),
        ("kv", Some("Ex"), "__key*", &all),
        ("kv", Some("Ex"), "*", &all[3..]),
    ] {
        let server = server_with_layout(layout);
        let mut client = server.client();
        if let Some(mask) = mask {
            assert_eq!(client.ask(&format!("CONFIG SET notify-keyspace-events {mask}")), OK);
        }
        client.ask(&format!("PSUBSCRIBE {pattern}"));
        client.ask("SUBSCRIBE end");
        let events = ["set", "expired"].map(|event| KeyEvent { event: event.into(), key: "k".into() }).to_vec();
        let effects =
            [Effect::Events { database: 0, events }, Effect::Message { channel: "end".into(), text: "".into() }];
        server.answer(changes(1, "X", &effects));
        let messages = std::iter::repeat_with(|| client.text()).take_while(|text| text.contains("pmessage"));
        let channels: Vec<String> = messages.filter_map(|text| text.lines().nth(6).map(str::to_owned)).collect();
        assert_eq!(channels, expected, "{layout} {mask:?} {pattern}");
    }
}

#[test]
fn the_engine_redis_has_a_later_version_and_refuses_useless_masks() {
    for (layout, version, start) in [("redis", "7.4.0", "-ERR CONFIG SET failed"), ("kv", "7.0.15", OK)] {
        let server = server_with_layout(layout);
        let mut client = server.client();
        assert!(client.ask("INFO server").contains(&format!("redis_version:{version}\r\n")));
        assert!(client.ask("HELLO").contains(version));
        for mask in ["Q", "En"] {
            assert!(client.ask(&format!("CONFIG SET notify-keyspace-events {mask}")).starts_with(start));
        }
        assert_eq!(client.ask("CONFIG SET notify-keyspace-events KEnx"), OK);
        assert!(client.ask("CONFIG GET notify-keyspace-events").ends_with("\nxnKE\r\n"));
    }
}

#[test]
fn info_counts_errors_by_a_limited_number_of_codes() {
    let server = server(Options::default());
    let mut client = server.client();
    let mut fail = |error: String| {
        client.send("GET k\r\n");
        server.answer(Response::Reply(format!("-{error}\r\n").into()));
        client.text();
    };
    ["WRONGTYPE no", "WRONGTYPE again", "a:b c", "alone"].into_iter().for_each(|error| fail(error.into()));
    (0..200).for_each(|number| fail(format!("E{number} no")));
    let text = client.ask("INFO errorstats");
    assert!(text.contains("errorstat_WRONGTYPE:count=2\r") && text.contains("errorstat_ERR:count=2\r"), "{text}");
    assert_eq!(text.matches("errorstat_").count(), 128);
    client.ask("CONFIG RESETSTAT");
    assert!(!client.ask("INFO errorstats").contains("errorstat_"));
}

#[test]
fn the_hint_follows_only_errors_that_the_upgrade_would_end() {
    let command = |name: &str| ["GET", "lpush"].contains(&name).then(|| "upgrade".to_owned());
    let upgrade_hint = Some(UpgradeHint { command, databases: "upgrade" });
    let server = Server::start(Fake::start(Order::AsTheyCome), Options { upgrade_hint, ..Options::default() });
    let mut client = server.client();
    for (line, error) in [
        ("lpush q", "unknown command 'lpush', with args beginning with: 'q' (upgrade)"),
        ("foo", "unknown command 'foo', with args beginning with: "),
        ("GET", "wrong number of arguments for 'get' command"),
        ("SELECT 15", "DB index is out of range (upgrade)"),
        ("SELECT 16", "DB index is out of range"),
    ] {
        assert_eq!(client.ask(line), format!("-ERR {error}\r\n"));
    }
}

#[test]
fn client_reply_silences_commands_but_not_their_effects() {
    let server = Server::start(Fake::start(Order::Shuffled(5)), Options::default());
    let mut client = server.client();
    client.send("INCR n\r\nCLIENT REPLY OFF\r\nINCR n\r\nGET n\r\nPING\r\nNOSUCH\r\nINFO\r\nCOMMAND DOCS\r\n");
    client
        .send("AUTH default x\r\nMULTI\r\nINCR n\r\nEXEC\r\nCLIENT REPLY SKIP\r\nPING\r\nPING\r\nCLIENT REPLY ON\r\n");
    client.send("CLIENT REPLY SKIP\r\nINCR n\r\nINCR n\r\n");
    assert_eq!(texts(&mut client, 3), ":1\r\n+OK\r\n:5\r\n");
    client.send("CLIENT REPLY OFF\r\nSUBSCRIBE c\r\nRESET\r\nPING\r\n");
    assert_eq!(texts(&mut client, 3), "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n+RESET\r\n+PONG\r\n");
}

#[test]
fn tuning_settings_are_set_together_or_not_at_all() {
    let server = server(Options::default());
    let mut client = server.client();
    assert_eq!(client.ask("CONFIG SET list-max-ziplist-size 5 lua-time-limit 1"), OK);
    assert!(client.ask("CONFIG SET list-max-ziplist-size 6 databases 1").contains("'databases'"));
    assert!(server.client().ask("CONFIG GET list-max-listpack-size").ends_with("$1\r\n5\r\n"));
}
