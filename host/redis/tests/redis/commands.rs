//! Tests the commands of the listener that are not compared with a real Redis.

use crate::by_hand::until;
use crate::fake::Order;
use crate::harness::Server;
use crate::threads::number;

#[test]
fn info_has_what_tools_look_for() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.ask("SET a 1");
    client.ask("SET b 1");
    let text = client.ask("INFO");
    for line in [
        "# Server\r\n",
        "redis_version:7.0.15\r\n",
        "redis_mode:standalone\r\n",
        "connected_clients:1\r\n",
        "loading:0\r\n",
        "role:master\r\n",
        "cluster_enabled:0\r\n",
        "db0:keys=2\r\n",
        "total_commands_processed:",
        "# Outboard\r\n",
        "node:n1\r\n",
        "voters:3\r\n",
    ] {
        assert!(text.contains(line), "{line} in {text}");
    }
    let memory = number(&mut client, "memory", "used_memory");
    assert!(memory > 100_000 || cfg!(not(target_os = "linux")), "{memory}");
    assert!(
        text.contains("used_memory_peak_human:") && text.contains("total_system_memory:")
            || cfg!(not(target_os = "linux"))
    );
    for unknown in ["expired_keys", "keyspace_hits", "keyspace_misses", "cmdstat_"] {
        assert!(!text.contains(unknown), "{unknown} in {text}");
    }
    assert!(client.ask("INFO all").contains("cmdstat_set:calls=2,usec="));
    let keyspace = client.ask("INFO keyspace");
    assert_eq!(keyspace, "$24\r\n# Keyspace\r\ndb0:keys=2\r\n\r\n");
    assert!(client.ask("INFO CPU memory").contains("# Memory") && !client.ask("INFO cpu").contains("# Memory"));
}

#[test]
fn client_list_shows_every_connection_and_client_info_its_own() {
    let server = Server::plain(Order::AsTheyCome);
    let mut one = server.client();
    let mut two = server.client();
    one.ask("CLIENT SETNAME one");
    two.ask("CLIENT SETNAME two");
    assert_eq!(two.ask("CLIENT SETINFO lib-name some-lib"), "+OK\r\n");
    assert_eq!(two.ask("CLIENT SETINFO LIB-VER 1.2.3"), "+OK\r\n");
    assert!(two.ask("CLIENT SETINFO lib-other x").starts_with("-ERR Unrecognized option 'lib-other'"));
    assert!(two.ask("CLIENT SETINFO lib-name \"a b\"").starts_with("-ERR lib-name cannot contain spaces"));
    assert_eq!(two.ask("CLIENT NO-TOUCH on"), "+OK\r\n");
    let list = one.ask("CLIENT LIST");
    assert_eq!(list.matches("id=").count(), 2, "{list}");
    assert!(list.contains(" name=one ") && list.contains(" name=two "), "{list}");
    assert!(list.contains("cmd=client|list ") && list.contains("cmd=client|no-touch "), "{list}");
    assert!(list.contains("lib-name=some-lib lib-ver=1.2.3\n"), "{list}");
    let id = two.ask("CLIENT ID");
    let id = id.trim_start_matches(':').trim_end();
    let mine = two.ask("CLIENT INFO");
    assert!(mine.contains(&format!("id={id} ")) && mine.contains("name=two") && !mine.contains("name=one"), "{mine}");
    let one_of = one.ask(&format!("CLIENT LIST ID {id}"));
    assert!(one_of.contains("name=two") && !one_of.contains("name=one"), "{one_of}");
    two.ask("GET k");
    assert!(one.ask("CLIENT LIST").contains("cmd=get "));
    assert!(one.ask("HELLO 3").starts_with('%') && one.ask("CLIENT LIST").starts_with("="));
    drop(two);
    until(|| !one.ask("CLIENT LIST").contains("name=two"));
}

#[test]
fn time_returns_the_time_of_the_cluster_and_wait_counts_the_other_replicas() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    // This is the time that decides which keys have expired, not the clock of the machine.
    assert_eq!(client.ask("TIME"), "*2\r\n$10\r\n1234567890\r\n$2\r\n12\r\n");
    // Two of the three nodes have every acknowledged write. WAIT does not count the one that a
    // Redis client would have written to.
    assert_eq!(client.ask("WAIT 2 100"), ":1\r\n");
    assert_eq!(client.ask("READONLY"), "+OK\r\n");
    assert_eq!(client.ask("READWRITE"), "+OK\r\n");
}

#[test]
fn wait_comes_behind_the_writes_before_it() {
    let server = Server::plain(Order::Held);
    let mut client = server.client();
    // A command that does not wait lets the next write start at once.
    client.send("SET a 1\r\nPING\r\nSET b 1\r\n");
    server.fake.wait_for(2);
    server.fake.release(None);
    assert_eq!([client.text(), client.text(), client.text()], ["+OK\r\n", "+PONG\r\n", "+OK\r\n"]);
    for (wait, reply) in [("WAIT 1 0", ":1\r\n"), ("WAITAOF 0 1 0", "*2\r\n:1\r\n:1\r\n")] {
        let submitted = || server.fake.state().requests.lock().expect("no panics").len();
        let before = submitted();
        client.send(format!("SET a 2\r\n{wait}\r\nSET b 2\r\n"));
        server.fake.wait_for(1);
        // The listener has had time to go on when it has served another client.
        assert_eq!(server.client().ask("PING"), "+PONG\r\n");
        assert_eq!(submitted(), before + 1, "{wait} has run before the first write was acknowledged");
        server.fake.release(None);
        assert_eq!([client.text(), client.text()], ["+OK\r\n", reply]);
        server.fake.wait_for(1);
        server.fake.release(None);
        assert_eq!(client.text(), "+OK\r\n");
    }
}

#[test]
fn config_get_returns_the_actual_settings() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    assert_eq!(client.ask("CONFIG GET appendonly"), "*2\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n");
    assert_eq!(client.ask("CONFIG GET save"), "*2\r\n$4\r\nsave\r\n$0\r\n\r\n");
    let port = server.address.port().to_string();
    assert_eq!(client.ask("CONFIG GET port"), format!("*2\r\n$4\r\nport\r\n${}\r\n{port}\r\n", port.len()));
    assert!(client.ask("CONFIG GET *").starts_with("*102\r\n"));
    client.ask("HELLO 3");
    assert_eq!(client.ask("CONFIG GET save"), "%1\r\n$4\r\nsave\r\n$0\r\n\r\n");
}

#[test]
fn commands_of_the_engine_are_documented_from_its_manifest() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    let docs = client.ask("COMMAND DOCS SET");
    for word in [
        "set",
        "as in Redis.",
        "0.0.1",
        "fake",
        "key",
        "value",
        "oneof",
        "NX",
        "pure-token",
        "seconds",
        "optional",
        "EX",
    ] {
        assert!(docs.contains(&format!("{word}\r\n")), "{word} in {docs}");
    }
    let count: usize = client.ask("COMMAND COUNT").trim_start_matches(':').trim_end().parse().expect("a number");
    let listed = client.ask("COMMAND LIST");
    let (subcommands, commands): (Vec<&str>, Vec<&str>) =
        listed.lines().filter(|line| !line.starts_with(['*', '$'])).partition(|name| name.contains('|'));
    assert!(commands.len() == count && subcommands.contains(&"config|get"), "{listed}");
    let (all_info, all_docs) = (client.ask("COMMAND"), client.ask("COMMAND DOCS"));
    for name in subcommands {
        let bulk = format!("${}\r\n{name}\r\n", name.len());
        assert!(all_info.contains(&bulk) && all_docs.contains(&bulk), "{name}");
        assert!(client.ask(&format!("COMMAND INFO {name}")).starts_with(&format!("*1\r\n*10\r\n{bulk}")), "{name}");
        assert!(client.ask(&format!("COMMAND DOCS {name}")).starts_with(&format!("*2\r\n{bulk}")), "{name}");
    }
    assert_eq!(client.ask("COMMAND LIST FILTERBY PATTERN *"), listed);
    assert_eq!(client.ask("COMMAND LIST FILTERBY PATTERN CONFIG|G*"), "*1\r\n$10\r\nconfig|get\r\n");
    assert!(client.ask("COMMAND").starts_with(&format!("*{count}\r\n")));
    assert!(client.ask("COMMAND INFO").starts_with(&format!("*{count}\r\n")));
    assert!(client.ask("COMMAND DOCS").starts_with(&format!("*{}\r\n", 2 * count)));
    let info = client.ask("COMMAND INFO mset client|setname");
    assert!(
        info.starts_with("*2\r\n*10\r\n$4\r\nmset\r\n:-3\r\n*2\r\n+write\r\n+denyoom\r\n:1\r\n:-1\r\n:2\r\n"),
        "{info}"
    );
    assert!(info.contains("$14\r\nclient|setname\r\n:3\r\n"), "{info}");
    assert_eq!(
        client.ask("COMMAND LIST FILTERBY ACLCAT write"),
        "*7\r\n$3\r\nset\r\n$4\r\nmset\r\n$3\r\ndel\r\n$4\r\nincr\r\n$4\r\ntrap\r\n$3\r\nodd\r\n$14\r\nfunction|flush\r\n"
    );
    // The engine defines PING too, but the listener's command takes precedence.
    assert_eq!(client.ask("COMMAND LIST FILTERBY PATTERN ping"), "*1\r\n$4\r\nping\r\n");
    assert_eq!(client.ask("PING"), "+PONG\r\n");
    assert_eq!(server.fake.state().requests.lock().expect("no panics").len(), 0);
    for container in ["CLIENT", "CONFIG", "COMMAND"] {
        assert!(client.ask(&format!("{container} HELP")).contains("+HELP\r\n"));
    }
}

#[test]
fn the_slow_log_has_the_latest_commands_of_the_engine_and_no_password() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    assert_eq!(client.ask("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2"), "+OK\r\n");
    let long = format!("DEL {} {}", "k".repeat(130), "k ".repeat(40));
    for line in
        ["CLIENT SETNAME worker", "SET a 1", "GET a", &long, "AUTH default secret", "HELLO 2 AUTH default secret"]
    {
        client.ask(line);
    }
    assert_eq!(client.ask("SLOWLOG LEN"), ":2\r\n");
    let log = client.ask("SLOWLOG GET -1");
    assert!(log.starts_with("*2\r\n*6\r\n:2\r\n") && !log.contains("secret"), "{log}");
    for part in ["k... (2 more bytes)\r\n", "... (11 more arguments)", "*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "worker"] {
        assert!(log.contains(part), "{part} in {log}");
    }
    assert!(client.ask("CONFIG SET slowlog-max-len 100000").starts_with("-ERR "));
    let replies =
        ["CONFIG SET slowlog-log-slower-than -1", "SLOWLOG RESET", "GET a", "SLOWLOG GET"].map(|line| client.ask(line));
    assert_eq!(replies[3], "*0\r\n");
}

#[test]
fn waitaof_counts_the_disks_of_a_majority() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    assert_eq!(client.ask("WAITAOF 1 1 0"), "*2\r\n:1\r\n:1\r\n");
    for line in ["WAITAOF 2 0 0", "WAITAOF x 0 0", "WAITAOF 0 -1 0", "WAITAOF 0 0 -1"] {
        assert!(client.ask(line).starts_with("-ERR "), "{line}");
    }
}

#[test]
fn the_options_of_tracking_are_checked_and_shown() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    for options in
        ["MAYBE", "ON PREFIX a", "ON BCAST OPTIN", "ON REDIRECT 99", "ON BCAST PREFIX a PREFIX ab", "ON PREFIX"]
    {
        assert!(client.ask(&format!("CLIENT TRACKING {options}")).starts_with("-ERR "), "{options}");
    }
    assert_eq!(client.ask("CLIENT GETREDIR"), ":-1\r\n");
    assert_eq!(client.ask("CLIENT TRACKING ON BCAST PREFIX a REDIRECT 1"), "+OK\r\n");
    let shown = client.ask("CLIENT TRACKINGINFO");
    let words: Vec<&str> = shown.lines().filter(|line| !line.starts_with(['*', '$'])).collect();
    assert_eq!(words, ["flags", "on", "bcast", "redirect", ":1", "prefixes", "a"]);
    assert!(
        client.ask("CLIENT TRACKING ON").starts_with("-ERR ") && client.ask("CLIENT CACHING YES").starts_with("-ERR ")
    );
    client.ask("RESET");
    assert!(client.ask("INFO clients").contains("tracking_clients:0\r\n"));
}
