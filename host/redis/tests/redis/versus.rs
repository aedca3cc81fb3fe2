//! Compares the replies of the listener with those of a real `redis-server`.

use crate::damage::damaged;
use crate::fake::{Fake, Order};
use crate::harness::{Client, Redis, Server, array};
use outboard_redis::Options;
use std::io::{Read, Write};

/// Each line is one connection, with commands that are sent one after the other. The listener and
/// Redis must give the same replies.
const ALIKE: &[&str] = &[
    "PING | PING hello | ping \"a b\" | PING a b",
    "ECHO x | ECHO | ECHO a b | ECHO \"\\x00\\r\\n\"",
    "CLIENT UNBLOCK 0 | CLIENT UNBLOCK x | CLIENT UNBLOCK 0 why | CLIENT UNBLOCK 0 error | CLIENT UNBLOCK 0 error x | \
     CLIENT UNBLOCK | CLIENT REPLY ON | CLIENT REPLY maybe | FUNCTION FLUSH | FUNCTION FLUSH async | FUNCTION FLUSH x",
    "CONFIG GET hash-max-ziplist-value | CONFIG SET hash-max-listpack-value 7 | CONFIG GET hash-max-ziplist-value | \
     CONFIG SET list-compress-depth x | CONFIG SET lazyfree-lazy-expire x | CONFIG SET maxmemory 0",
    "CONFIG SET maxmemory 3GB | CONFIG GET maxmemory | CONFIG SET maxmemory 2g | CONFIG GET maxmemory | \
     CONFIG SET maxmemory -1 | CONFIG SET maxmemory 1tb | CONFIG SET maxmemory 1.5gb | CONFIG SET maxmemory 0",
    "CONFIG SET min-slaves-to-write 7 | CONFIG GET min-replicas-to-write | CONFIG SET min-replicas-to-write -1 | \
     CONFIG SET min-replicas-to-write x | CONFIG SET min-replicas-to-write 0",
    "SELECT 0 | SELECT 1 | SELECT -1 | SELECT abc | SELECT 99999999999 | SELECT 99999999999999999999 | SELECT",
    "QUIT | PING",
    "QUIT now | PING",
    "MULTI | QUIT | PING",
    "TIME x | ECHO still",
    "WAIT 0 x | WAIT x 0 | WAIT 0 -1 | WAIT 0",
    "FOO | FOO a b | foo \"a\\r\\nb\" \"c\\x00d\" | \"\" | \"F\\nO\" | FOO \"\" b",
    "AUTH a | AUTH a b | AUTH default b | AUTH | AUTH a b c",
    "HELLO 4 | HELLO abc | HELLO 3 FOO | HELLO 3 AUTH a | HELLO 3 AUTH a b | HELLO 2 SETNAME | \
     HELLO 2 SETNAME \"a b\" | HELLO 1",
    "RESET | RESET x",
    "CLIENT SETNAME x | RESET | CLIENT GETNAME",
    "CLIENT | CLIENT FOO | client foo bar | CLIENT SETNAME | CLIENT SETNAME a b | CLIENT SETNAME \"a b\" | \
     CLIENT SETNAME \"\" | CLIENT GETNAME",
    "CLIENT SETNAME me | CLIENT GETNAME | CLIENT SETNAME \"\" | CLIENT GETNAME",
    "CLIENT ID x | CLIENT INFO x | CLIENT LIST TYPE foo | CLIENT LIST TYPE master | CLIENT LIST TYPE replica | \
     CLIENT LIST TYPE pubsub",
    "CLIENT LIST ID x | CLIENT LIST ID 0 | CLIENT LIST ID | CLIENT LIST foo | CLIENT LIST ID 999999 | \
     CLIENT LIST ID 999999 x",
    "CLIENT KILL | CLIENT KILL nobody | CLIENT KILL 127.0.0.1:1 | CLIENT KILL ID 0 | CLIENT KILL ID x | \
     CLIENT KILL ID 99999 | \
     CLIENT KILL USER x | CLIENT KILL TYPE x | CLIENT KILL TYPE master | CLIENT KILL SKIPME x | CLIENT KILL ID 4 x | \
     CLIENT KILL x y | CLIENT KILL ADDR x LADDR y | CLIENT KILL USER default TYPE pubsub",
    "CLIENT PAUSE | CLIENT PAUSE x | CLIENT PAUSE -1 | CLIENT PAUSE 1 x | CLIENT PAUSE 1 ALL x | \
     CLIENT PAUSE 1 write | CLIENT PAUSE 1 | PING | \
     CLIENT UNPAUSE | CLIENT UNPAUSE x | LASTSAVE x | MEMORY STATS x | ACL LIST x",
    "CLIENT NO-EVICT on | CLIENT NO-EVICT OFF | CLIENT NO-EVICT foo | CLIENT NO-EVICT",
    "CONFIG | CONFIG FOO | CONFIG GET | CONFIG GET nosuch | CONFIG GET save | CONFIG GET SAVE nosuch | \
     CONFIG GET databases nosuch | CONFIG GET SAV[EF] | CONFIG GET timeout",
    "CONFIG GET maxmemory-p* | CONFIG GET maxclient[a-z] | CONFIG GET max\\\\memory",
    "CONFIG SET foo bar | CONFIG SET foo | CONFIG SET foo bar x | CONFIG SET databases 1 | \
     CONFIG SET databases 1 foo 2 | CONFIG SET",
    "CONFIG RESETSTAT | CONFIG RESETSTAT x | CONFIG REWRITE | CONFIG REWRITE x",
    "COMMAND FOO | COMMAND COUNT x | COMMAND DOCS nosuch | COMMAND INFO nosuch | \
     COMMAND INFO nosuch client|nosuch nosuch|x",
    "COMMAND LIST x | COMMAND LIST FILTERBY foo bar | COMMAND LIST FILTERBY PATTERN | COMMAND LIST FILTERBY MODULE x",
    "COMMAND LIST FILTERBY PATTERN ech* | COMMAND LIST FILTERBY ACLCAT nosuch | COMMAND LIST FILTERBY PATTERN PIN?",
    "INFO nosuch | INFO cluster | INFO nosuch cluster",
    "EXEC | DISCARD | EXEC x | DISCARD x | MULTI x | UNWATCH x | WATCH",
    "MULTI | EXEC | MULTI | DISCARD | EXEC",
    "MULTI | MULTI | SET a 1 | EXEC | DEL a",
    "MULTI | WATCH a | SET a 1 | EXEC | DEL a",
    "MULTI | FOO | EXEC | EXEC",
    "MULTI | GET | SET a 1 | EXEC | GET a",
    "MULTI | FOO | DISCARD | EXEC",
    "MULTI | CLIENT FOO | EXEC",
    "MULTI | PING | PING a b | ECHO x | SELECT 0 | SELECT 1 | UNWATCH | CLIENT GETNAME | CLIENT SETNAME z | \
     CLIENT GETNAME | EXEC",
    "MULTI | SET a 1 | INCR a | PING | GET a | DEL a | GET a | EXEC",
    "MULTI | EXEC x | EXEC",
    "MULTI | RESET | EXEC",
    "MULTI | CONFIG GET save | INFO nosuch | COMMAND DOCS nosuch | EXEC",
    "MULTI | get | MULTI | EXEC",
    "WATCH a | MULTI | SET a 1 | EXEC | DEL a",
    "WATCH a | SET a 1 | MULTI | SET a 2 | EXEC | GET a | DEL a",
    "WATCH a b c | UNWATCH | SET a 1 | MULTI | SET a 2 | EXEC | GET a | DEL a",
    "WATCH a | WATCH b | SET b 1 | MULTI | SET a 2 | EXEC | GET a | DEL a b",
    "WATCH a | SET a 1 | MULTI | DISCARD | MULTI | SET a 2 | EXEC | GET a | DEL a",
    "WATCH a | SET a 1 | MULTI | FOO | EXEC | MULTI | GET a | EXEC | DEL a",
    "WATCH a | SET a 1 | RESET | MULTI | GET a | EXEC | DEL a",
    "GET | GET a b | SET a | MSET | DBSIZE x",
    "DBSIZE | SET k v | GET k | STRLEN k | TYPE k | TYPE none | MGET k none | INCR k | DEL k none | GET k",
    "READONLY x | READWRITE x",
    "HOST: x | PING",
    "post x | PING",
];

/// Returns whether a line can be repeated with RESP3.
fn resp3(line: &str) -> bool {
    // Some replies always differ: HELLO contains the ID of the connection, and QUIT and RESET end
    // RESP3.
    !line.contains("HELLO") && !line.contains("QUIT") && !line.contains("RESET")
}

#[test]
#[ignore = "needs outside programs"]
fn outside_connection_commands_answer_as_redis_does() {
    let redis = Redis::start();
    // CONFIG GET shows this limit, and the default differs from that of Redis.
    let options = Options { connections_max: 10_000, ..Options::default() };
    let server = Server::start(Fake::start(Order::AsTheyCome), options);
    let mut different = Vec::new();
    for line in ALIKE {
        for protocol in [2, 3] {
            if protocol == 3 && !resp3(line) {
                continue;
            }
            let mut ours = server.client();
            let mut theirs = redis.client();
            if protocol == 3 {
                ours.ask("HELLO 3");
                theirs.ask("HELLO 3");
            }
            for command in line.split(" | ") {
                let our = say(&mut ours, command);
                let their = say(&mut theirs, command);
                if our != their {
                    different.push(format!("{command:?} of {line:?} in RESP{protocol}:\n  {our:?}\n  {their:?}"));
                }
            }
        }
    }
    assert!(different.is_empty(), "the listener, then Redis:\n{}", different.join("\n"));
}

/// Sends an inline command and returns its reply, which is empty if the connection is closed.
fn say<S: Read + Write>(client: &mut Client<S>, command: &str) -> String {
    client.try_send(format!("{command}\r\n").as_bytes());
    let reply = client.try_reply();
    sorted(&String::from_utf8_lossy(&reply))
}

/// Sorts the lines of a map or set, whose order does not matter. Their elements are short here.
fn sorted(reply: &str) -> String {
    if !reply.starts_with("%") && !reply.starts_with("~") {
        return reply.to_owned();
    }
    let mut lines: Vec<&str> = reply.split_inclusive("\r\n").collect();
    lines.sort_unstable();
    lines.concat()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_streams_of_bytes_are_read_as_redis_reads_them() {
    let redis = Redis::start();
    let server = Server::plain(Order::AsTheyCome);
    let long = "1".repeat(70_000);
    let streams: Vec<Vec<u8>> = [
        "*1\r\n+PING\r\n",
        "*1\r\nx\r\n",
        "*abc\r\n",
        "*-1\r\n*1\r\n$4\r\nPING\r\n",
        "*0\r\nPING\r\n",
        "*1\r\n$-1\r\n",
        "*1\r\n$abc\r\n",
        "*2147483648\r\n",
        "*1\r\n$536870913\r\n",
        "\"abc\r\n",
        "'abc\r\n",
        "\"abc\"d\r\n",
        "\r\n\r\nPING\r\n",
        "  \r\nPING\r\n",
        "PING\n",
        "ECHO \"\\x41\\n\\q\"\r\n",
        "ECHO 'a\\'b\\n'\r\n",
        "ECHO a\"b\"\r\n",
        "ECHO a\tb\r\n",
        "ECHO \"\"\r\n",
        "*01\r\n$4\r\nPING\r\n",
        "*+1\r\n$4\r\nPING\r\n",
        "*1\r\n$04\r\nPING\r\n",
        "*\r\n",
        "*1\r\n$0\r\n\r\n",
        "*2\r\n$0\r\n\r\n$1\r\na\r\n",
        "$4\r\nPING\r\n",
        "PING\rx\r\n",
        "*1\r\n$ 4\r\nPING\r\n",
        "*1\r\n\r\n",
        "*2\r\n$3\r\nF\nO\r\n$4\r\n\r\na\n\r\n",
        "*1\r\n$3\r\nF\0O\r\n",
    ]
    .iter()
    .map(|stream| stream.as_bytes().to_vec())
    .chain([
        format!("*1{long}").into_bytes(),
        format!("*1\r\n${long}").into_bytes(),
        long.clone().into_bytes(),
        b"*1\r\n\xff\r\n".to_vec(),
        b"FOO \xff\xfe\r\n".to_vec(),
        format!("FOO {} {} c\r\n", "a".repeat(100), "b".repeat(100)).into_bytes(),
        format!("FOO {} b c\r\n", "a".repeat(124)).into_bytes(),
        format!("FOO {} b c\r\n", "a".repeat(125)).into_bytes(),
        format!("FOO {} bcdef c\r\n", "a".repeat(122)).into_bytes(),
        format!("{} b\r\n", "F".repeat(200)).into_bytes(),
        array(&[&[b'F'; 300], b"x"]),
    ])
    .collect();
    for stream in streams {
        let ours = all_replies(server.client(), &stream);
        let theirs = all_replies(redis.client(), &stream);
        assert_eq!(ours, theirs, "{}", stream[..stream.len().min(60)].escape_ascii());
    }
}

/// Returns the replies to a stream, and whether it has ended the connection.
fn all_replies<S: Read + Write>(mut client: Client<S>, stream: &[u8]) -> (Vec<String>, bool) {
    client.try_send(stream);
    // ECHO marks the end of a stream that does not end the connection. An endless line is refused
    // because of its length, so nothing has to follow it.
    if stream.len() < 1 << 16 {
        client.try_send(b"\r\nECHO end-of-this\r\n");
    }
    let mut replies = Vec::new();
    loop {
        let reply = client.try_reply();
        if reply.is_empty() || reply.ends_with(b"end-of-this\r\n") {
            return (replies, reply.is_empty());
        }
        replies.push(reply.escape_ascii().to_string());
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_hello_has_the_same_reply_as_in_redis_except_for_the_connection_id() {
    let redis = Redis::start();
    let server = Server::plain(Order::AsTheyCome);
    let masked = |reply: String| {
        let (before, after) = reply.split_once("$2\r\nid\r\n:").unwrap_or_else(|| panic!("{reply}"));
        format!("{before}{}", after.split_once("\r\n").expect("a line").1)
    };
    let mut ours = server.client();
    let mut theirs = redis.client();
    for command in ["HELLO", "HELLO 3", "HELLO", "HELLO 2", "HELLO 3 AUTH default x SETNAME me", "HELLO"] {
        // Releases of Redis 7.0 differ in the last number of their version.
        let their = masked(theirs.ask(command));
        let version =
            their.split("version\r\n$6\r\n").nth(1).map(|rest| rest[..6].to_owned()).expect("a version of six letters");
        assert_eq!(masked(ours.ask(command)), their.replace(&version, "7.0.15"), "{command}");
    }
    assert_eq!(ours.ask("CLIENT GETNAME"), "$2\r\nme\r\n");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_shapes_of_command_are_those_of_redis() {
    let redis = Redis::start();
    let server = Server::plain(Order::AsTheyCome);
    for protocol in ["HELLO 2", "HELLO 3"] {
        let mut ours = server.client();
        let mut theirs = redis.client();
        ours.ask(protocol);
        theirs.ask(protocol);
        for command in ["COMMAND INFO get", "COMMAND INFO get nosuch", "COMMAND INFO mset", "COMMAND INFO dbsize"] {
            assert_eq!(shape(&ours.ask(command)), shape(&theirs.ask(command)), "{command} after {protocol}");
        }
        // The keys of a map have the same order as in Redis; some keys of Redis are missing.
        let keys = ["summary", "since", "group", "arguments", "name", "type", "key_spec_index"];
        let order = |reply: &str| {
            let words = reply.split("\r\n").filter(|word| keys.contains(word)).map(str::to_owned);
            words.collect::<Vec<_>>()
        };
        assert_eq!(order(&ours.ask("COMMAND DOCS get")), order(&theirs.ask("COMMAND DOCS get")));
    }
}

/// Returns the types and counts in a reply, without the texts. Flags and categories are left out,
/// because their number differs.
fn shape(reply: &str) -> Vec<char> {
    reply.split("\r\n").filter_map(|line| line.chars().next()).filter(|kind| matches!(kind, '*' | '%' | ':')).collect()
}

/// The commands of the listener that redis-server 7.0 has too.
const OWN: &str = "AUTH|CLIENT|CLIENT GETNAME|CLIENT HELP|CLIENT ID|CLIENT INFO|CLIENT LIST|CLIENT NO-EVICT|\
    CLIENT SETNAME|COMMAND|COMMAND COUNT|COMMAND DOCS|COMMAND HELP|COMMAND INFO|COMMAND LIST|CONFIG|CONFIG GET|\
    CONFIG HELP|CONFIG RESETSTAT|CONFIG REWRITE|CONFIG SET|DISCARD|ECHO|EXEC|HELLO|INFO|MULTI|PING|QUIT|READONLY|\
    READWRITE|RESET|SELECT|TIME|UNWATCH|WAIT|WATCH|NOSUCH|CLIENT NOSUCH|COMMAND NOSUCH|CONFIG NOSUCH";

#[test]
#[ignore = "needs outside programs"]
fn outside_every_own_command_takes_as_many_arguments_as_in_redis_and_refuses_others_in_its_words() {
    let redis = Redis::start();
    let server = Server::plain(Order::AsTheyCome);
    let is_refusal = |reply: &str| reply.starts_with("-ERR wrong number") || reply.starts_with("-ERR unknown");
    let mut refused = 0;
    let mut different = Vec::new();
    for name in OWN.split('|') {
        for count in 0..6 {
            let command = [name, &" x".repeat(count)].concat();
            let ours = say(&mut server.client(), &command);
            let theirs = say(&mut redis.client(), &command);
            refused += usize::from(is_refusal(&theirs));
            if ours != theirs && (is_refusal(&ours) || is_refusal(&theirs)) {
                different.push(format!("{command:?}:\n  {ours:?}\n  {theirs:?}"));
            }
        }
    }
    assert!(different.is_empty(), "the listener, then Redis:\n{}", different.join("\n"));
    assert!(refused > 100, "only {refused} were refused");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_damaged_streams_are_read_as_redis_reads_them_or_more_strictly() {
    const SEEDS: u64 = 1_500;
    let redis = Redis::start();
    let mut same = 0;
    let mut refused = 0;
    let mut answered = 0;
    for seed in 0..SEEDS {
        let stream = damaged(seed);
        // Redis treats a NUL as the end of the received data and waits for the end of the line.
        if stream.contains(&0) {
            continue;
        }
        // Start a new listener, because a command that only one side accepted would change later
        // replies.
        let server = Server::plain(Order::AsTheyCome);
        let mut ours = server.client();
        let mut theirs = redis.client();
        theirs.ask("FLUSHALL");
        ours.send_last(&stream);
        theirs.try_send(&stream);
        // Redis may have closed the connection.
        theirs.get_ref().shutdown(std::net::Shutdown::Write).ok();
        let ours = ours.rest();
        let theirs = theirs.rest();
        let of = |reply: &[u8]| reply.escape_ascii().to_string();
        let ours = of(&ours);
        let theirs = of(&theirs);
        // Redis does not check the bytes where a line or a value must end.
        let is_stricter =
            ours.rsplit_once("-ERR Protocol error: invalid").is_some_and(|(before, _)| theirs.starts_with(before));
        assert!(ours == theirs || is_stricter, "replies to seed {seed}: {}\n{ours}\n{theirs}", stream.escape_ascii());
        same += u64::from(ours == theirs);
        refused += u64::from(ours.contains("Protocol error"));
        answered += u64::from(ours.ends_with("$3\\r\\nend\\r\\n"));
    }
    assert!(same > SEEDS / 2, "only {same} alike");
    assert!(refused > SEEDS / 2 && answered > SEEDS / 10, "{refused} refused, {answered} read to the end");
}
