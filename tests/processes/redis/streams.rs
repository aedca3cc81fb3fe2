//! The stream commands of Redis 8 on real nodes: while a client waits, and in exports and imports.

use super::engine::{cluster, fields, run};
use outboard_client::Client;
use outboard_tests::{Redis, RedisServer, Reply, command as encode, runtime, wait_for};
use std::time::{Duration, Instant};

/// Runs commands that are separated by `;`, and returns the last reply.
fn run_all(client: &mut Redis, lines: &str) -> Reply {
    let replies = lines.split(';').map(|line| (line, run(client, line.trim())));
    replies.fold(Reply::Nil, |_, (line, reply)| if reply.is_error() { panic!("{line}: {reply:?}") } else { reply })
}

/// The ids that XREADGROUP has returned for its only stream.
pub(crate) fn delivered(reply: &Reply) -> Vec<String> {
    let parts = |reply: &Reply| if let Reply::Array(parts) = reply { parts.clone() } else { Vec::new() };
    let id = |entry: &Reply| {
        let Reply::Bulk(id) = &parts(entry)[0] else { panic!("this has no id: {entry:?}") };
        String::from_utf8_lossy(id).into_owned()
    };
    parts(reply).iter().flat_map(|stream| parts(&parts(stream)[1])).map(|entry| id(&entry)).collect()
}

fn claim(client: &mut Redis, options: &str) -> Vec<String> {
    delivered(&run_all(client, &format!("XREADGROUP GROUP g claimer CLAIM {options} STREAMS s >")))
}

#[test]
fn a_waiting_consumer_claims_an_entry_when_it_gets_idle_or_is_released() {
    let mut cluster = cluster(3);
    let leader = cluster.leader();
    let node = super::programs::follower_of(leader);
    let (mut client, mut patient) = (cluster.redis_client(node), cluster.redis_client(node));
    run_all(&mut client, "XADD s 1 f v; XGROUP CREATE s g 0");
    let began = Instant::now();
    run_all(&mut client, "XREADGROUP GROUP g c STREAMS s >");
    patient.send(&encode("XREADGROUP GROUP g p BLOCK 0 CLAIM 3600000 STREAMS s >".split(' '))).expect("it listens");
    wait_for("a blocked client", || (fields(&mut client, "clients")["blocked_clients"] == "1").then_some(()));
    assert_eq!(run(&mut client, "XREADGROUP GROUP g c BLOCK 50 CLAIM 60000 STREAMS s >"), Reply::Nil);
    assert_eq!(claim(&mut client, "400 BLOCK 0"), ["1-0"]);
    assert!(began.elapsed() >= Duration::from_millis(390));

    runtime().block_on(async {
        let native = Client::connect_with(&cluster.client_context(), cluster.client_options()).await.expect("connects");
        let reply =
            native.command("XREADGROUP GROUP g n BLOCK 0 CLAIM 300 STREAMS s >".split(' ')).may_wait(true).await;
        assert!(format!("{reply:?}").contains("1-0"), "{reply:?}");
    });

    cluster.kill(leader);
    wait_for("a new leader", || (run(&mut client, "XACK s g 77") == Reply::Integer(0)).then_some(()));
    run_all(&mut client, "XNACK s g FAIL IDS 1 1");
    assert_eq!(delivered(&patient.reply().expect("a reply")), ["1-0"]);
}

/// Writes a stream whose ids are in the far future, so that no message expires.
fn fill(client: &mut Redis) {
    let script = "for i = 1, 1200 do redis.call('XADD', 's', 'IDMP', 'p' .. i % 2, i, '*', 'f', i) end";
    run_all(client, "XADD s 9999999999999-0 f v; XCFGSET s IDMP-MAXSIZE 1000 IDMP-DURATION 500");
    assert_eq!(client.call(["EVAL", script, "0"]), Reply::Nil);
    run_all(client, "XADD s IDMPAUTO p0 MAXLEN ~ 5000 LIMIT 100 ACKED * a 1 b 2; XGROUP CREATE s g 0");
    run_all(client, "XREADGROUP GROUP g c STREAMS s >; XNACK s g FAIL IDS 2 9999999999999-900 9999999999999-7");
    run_all(client, "XACKDEL s g DELREF IDS 1 9999999999999-3; XDELEX s ACKED IDS 1 9999999999999-4");
}

fn assert_is_filled(client: &mut Redis) {
    let id = |sequence: u32| format!("9999999999999-{sequence}");
    for (line, sequence) in [("IDMP p1 3 * f v", 3), ("IDMP p0 1200 * f v", 1200), ("IDMPAUTO p0 * b 2 a 1", 1201)] {
        assert_eq!(run(client, &format!("XADD s {line}")), Reply::bulk(id(sequence)));
    }
    let Reply::Array(info) = run(client, "XINFO STREAM s") else { panic!("it is a stream") };
    let field = |name| info.chunks(2).find(|field| field[0] == Reply::bulk(name)).map(|field| field[1].clone());
    let expected = [1201, 500, 1201].map(|number| Some(Reply::Integer(number)));
    assert_eq!(["length", "idmp-duration", "iids-added"].map(field), expected);
    assert_eq!(claim(client, "3600000"), [id(900), id(7)]);
}

#[test]
fn producers_and_released_entries_are_exported_and_imported() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    fill(&mut client);
    let rdb = |flags: &[&str]| cluster.run(["export", "-", "--format", "rdb", "--target"].iter().chain(flags));
    let refused = rdb(&["valkey-9"]).assert_exit(1);
    let without_end = refused.assert_stderr(["XADD IDMP", "--target redis-8.8", "--allow-loss streams"]).stdout;
    let older = rdb(&["valkey-9", "--allow-loss", "streams"]).ok().stdout;
    assert!(without_end.len() < older.len());
    let newer = rdb(&["redis-8.8"]).ok().stdout;
    assert!(crate::import::round_trip::fetch(&mut cluster.redis_client(1)).is_ok_and(|file| file == newer));
    for file in [cluster.run(["export", "-"]).ok().stdout, newer] {
        run_all(&mut client, "FLUSHALL");
        cluster.run_with_input(["import", "-"], &file).ok();
        run_all(&mut client, "COPY s t; RENAME t s");
        assert_is_filled(&mut client);
    }
    run_all(&mut client, "FLUSHALL");
    cluster.run_with_input(["import", "-"], &older).ok();
    assert_eq!(claim(&mut client, "3600000").len(), 2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_producers_and_released_entries_are_imported_from_a_server_and_follow_it() {
    let cluster = cluster(1);
    let server = RedisServer::start(&RedisServer::newer_program(), &["--repl-diskless-sync-delay", "0"]);
    let (mut source, mut client) = (Redis::connect(server.address()).expect("it listens"), cluster.redis_client(1));
    let url = format!("redis://{}", server.address());
    let import = cluster.spawn(["import", "--follow", "-o", "json", "--from", &url]);
    wait_for("the first copy", || import.stdout_text().contains("import_following").then_some(()));
    fill(&mut source);
    run_all(&mut source, "XADD s IDMP p1 3 * f v");
    import.signal("USR1");
    let result = import.finish().ok();
    assert_eq!(result.documents().pop().expect("there is a summary")["copied_again"], 0, "{result}");
    assert_is_filled(&mut client);

    run_all(&mut source, "CLIENT UNPAUSE");
    run_all(&mut client, "FLUSHALL");
    cluster.run(["import", "--from", &url]).ok();
    assert_is_filled(&mut client);

    run_all(&mut source, "ACL SETUSER default -psync -sync");
    run_all(&mut client, "FLUSHALL");
    cluster.run(["import", "--from", &url]).ok();
    assert_eq!(client.call("XADD s IDMP p1 3 * f v".split(' ')), Reply::bulk("9999999999999-3"));

    // No other command lists the messages.
    run_all(&mut source, "ACL SETUSER default -dump");
    cluster.run(["import", "--from", &url]).assert_exit(1).assert_stderr(["XADD IDMP"]);
    assert_eq!(claim(&mut client, "3600000").len(), 2);
}
