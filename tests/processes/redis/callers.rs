//! Commands know who has sent them, on every way into the cluster.

use super::engine::{fields, run};
use super::programs::follower_of;
use super::users::start_with_users;
use crate::OUTBOARD;
use bytes::Bytes;
use outboard_client::Client;
use outboard_net::ClientConnection;
use outboard_test_engines::{NOTARY, NOTARY_REDIS};
use outboard_tests::{Cluster, Redis, Reply, command, runtime, wait_for};
use outboard_wire::client::{
    CommandRequest, Consistency, Request, RequestBody, Response, ResponseFrame, TransactionRequest,
};
use outboard_wire::context::Context;
use outboard_wire::sender::{Caller, Sender};
use std::sync::atomic::{AtomicBool, Ordering};

/// Returns a line of the users file. The password is the name.
pub(crate) fn user_line(cluster: &Cluster, name: &str, flags: &[&str]) -> String {
    let arguments = [&["redis", "user", name], flags].concat();
    format!("{}\n", cluster.program().run_with_input(arguments, name.as_bytes()).ok().text())
}

pub(crate) fn log_in(cluster: &Cluster, n: usize, name: &str) -> Redis {
    let mut client = wait_for("the Redis listener", || Redis::connect(cluster.redis(n)).ok());
    assert_eq!(client.call(["AUTH", name, name]), Reply::ok());
    client
}

fn upgrade(cluster: &Cluster, component: &[u8]) {
    let file = cluster.engine_file("notary", component);
    cluster.run(["engine", "upgrade", &file, "--trial", "0s", "--allow-removed", "SET", "--timeout", "120s"]).ok();
}

/// Starts three nodes with the Redis users `admin` and `bo`. The native client is also `admin`.
fn start(base: &str, component: &[u8]) -> Cluster {
    let cluster = Cluster::create(OUTBOARD, 3).with_engine(base);
    let users = user_line(&cluster, "admin", &[]) + &user_line(&cluster, "bo", &[]);
    let cluster = start_with_users(cluster, &users);
    cluster.settled();
    upgrade(&cluster, component);
    cluster
}

fn check_all_ways(cluster: &mut Cluster) {
    let leader = cluster.leader();
    for n in [leader, follower_of(leader)] {
        let mut client = log_in(cluster, n, "admin");
        assert_eq!(run(&mut client, "WHO"), Reply::bulk("user:admin"));
        assert_eq!(run(&mut client, "DEED SIGN lease"), Reply::bulk("user:admin"));
        assert_eq!(run(&mut client, "AUTH bo bo"), Reply::ok());
        let replies = ["MULTI", "DEED SIGN will", "WHO", "EXEC"].map(|line| run(&mut client, line));
        assert_eq!(replies[3], Reply::Array(vec![Reply::bulk("user:bo"); 2]));
        assert_eq!(["READONLY", "WHO"].map(|line| run(&mut client, line))[1], Reply::bulk("user:bo"));

        let endpoint = cluster.address(n).to_string();
        let call = |words: &[&str]| cluster.run([&["call", "--endpoint", &endpoint], words].concat()).ok();
        for consistency in ["linearizable", "follower", "stale"] {
            assert_eq!(call(&["WHO", "--consistency", consistency]).text(), "client:admin");
        }
        // The command that is woken keeps its own caller.
        let (mut waiter, document) = (log_in(cluster, n, "bo"), format!("contract-{n}"));
        waiter.send(&command(["COSIGN", &document])).expect("the node is reachable");
        wait_for("a blocked client", || (fields(&mut client, "clients")["blocked_clients"] == "1").then_some(()));
        assert_eq!(call(&["DEED", "SIGN", &document]).text(), "client:admin");
        assert_eq!(waiter.reply().expect("a reply"), Reply::bulk("user:bo"));
        check_claims(cluster, n);
    }
    let signer = |cluster: &Cluster, n: usize, document: &str| {
        let endpoint = cluster.address(n).to_string();
        let line = ["call", "DEED", "SIGNER", document, "--consistency", "follower", "--endpoint", &endpoint];
        cluster.run(line).ok().text().to_owned()
    };
    cluster.run(["call", "DEED", "SIGN", "tidy"]).ok();
    wait_for("housekeeping", || (signer(cluster, leader, "tidy") == "nobody").then_some(()));

    cluster.crash_and_restart_all();
    cluster.settled();
    for n in cluster.all() {
        let signers = ["lease", "will", "forged"].map(|document| signer(cluster, n, document));
        assert_eq!(signers, ["user:admin", "user:bo", "client:admin"], "node {n}");
    }
}

/// A native client that names another caller in its requests remains itself.
fn check_claims(cluster: &Cluster, n: usize) {
    let claiming = |line: &'static str| {
        let sender = Sender { caller: Some(Caller::User(b"bo")), ..Sender::default() };
        Context::default().attach_from(sender, line.split(' ').map(Bytes::from).collect())
    };
    let single =
        |line, consistency| RequestBody::Command(CommandRequest { arguments: claiming(line), consistency, id: None });
    let commands = vec![claiming("WHO"), claiming("DEED SIGN forged")];
    let itself = Bytes::from("$12\r\nclient:admin\r\n");
    runtime().block_on(async {
        let credentials = cluster.client_context().credentials;
        let connection = ClientConnection::connect(cluster.address(n), &credentials).await.expect("it connects");
        let send = async |body| {
            let answer = connection.request(Request { timeout_ms: 30_000, body }.encode().into()).await;
            ResponseFrame::decode(&answer.expect("the node answers")).expect("a response").response
        };
        for consistency in [Consistency::Linearizable, Consistency::Follower, Consistency::Stale] {
            for line in ["WHO", "DEED SIGN forged"] {
                assert_eq!(send(single(line, consistency)).await, Response::Reply(itself.clone()));
            }
        }
        let transaction = RequestBody::Transaction(TransactionRequest { commands, watcher: None, id: None });
        assert_eq!(send(transaction).await, Response::Replies(vec![itself.clone(); 2]));
    });
}

#[test]
fn the_commands_of_an_engine_know_their_callers() {
    check_all_ways(&mut start("kv", NOTARY));
}

#[test]
fn the_commands_of_an_extension_know_their_callers_also_in_scripts() {
    let mut cluster = start("redis", NOTARY_REDIS);
    let mut client = log_in(&cluster, follower_of(cluster.leader()), "bo");
    assert_eq!(client.call(["EVAL", "return redis.call('DEED', 'SIGN', 'x')", "0"]), Reply::bulk("user:bo"));
    assert_eq!(client.call(["EVAL_RO", "return redis.call('WHO')", "0"]), Reply::bulk("user:bo"));
    check_all_ways(&mut cluster);
}

#[test]
fn the_log_has_callers_only_for_an_engine_that_asks_and_from_its_first_command_on() {
    const USER: &str = "unmistakable";
    let cluster = Cluster::create(OUTBOARD, 1);
    let users = user_line(&cluster, USER, &[]);
    let cluster = start_with_users(cluster, &users);
    cluster.run(["put", "k", "v"]).ok();
    let is_in_log = |text: &str| {
        let files = std::fs::read_dir(cluster.dir(1).join("log")).expect("there is a log").flatten();
        let mut contents = files.filter_map(|file| std::fs::read(file.path()).ok());
        contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(text))
    };
    let mut client = log_in(&cluster, 1, USER);
    assert_eq!(run(&mut client, "SET recognizable v"), Reply::ok());
    assert!(is_in_log("recognizable") && !is_in_log(USER));

    // These writes reach the log although `kv` lacks them, so some follow the upgrade directly.
    let has_switched = AtomicBool::new(false);
    let sign = async || {
        let client = Client::connect_with(&cluster.client_context(), cluster.client_options()).await.expect("a client");
        let sign_once = async || {
            while !has_switched.load(Ordering::Relaxed) {
                match client.transaction().command(["DEED", "SIGN", "first"]).send().await {
                    Ok(replies) => return assert_eq!(replies[0].as_bytes(), Some(&b"client:admin"[..])),
                    Err(error) => assert!(error.to_string().contains("unknown command"), "{error}"),
                }
            }
        };
        tokio::join!(sign_once(), sign_once(), sign_once(), sign_once());
    };
    std::thread::scope(|scope| {
        scope.spawn(|| runtime().block_on(sign()));
        let upgraded = scope.spawn(|| upgrade(&cluster, NOTARY)).join();
        has_switched.store(true, Ordering::Relaxed);
        upgraded.expect("the upgrade succeeds");
    });
    assert_eq!(run(&mut client, "DEED SIGN x"), Reply::bulk(format!("user:{USER}")));
    assert!(is_in_log(USER));
}
