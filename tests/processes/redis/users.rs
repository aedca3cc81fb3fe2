//! Users that may only read, and the reloading of users and certificates at SIGHUP.

use super::engine::run;
use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, RedisTools, Reply, wait_for, write_file};
use std::fs;

pub(crate) fn user_line(cluster: &Cluster, name: &str, password: &str, role: &str) -> String {
    let made = cluster.program().run_with_input(["redis", "user", name, "--role", role], password.as_bytes()).ok();
    format!("{}\n", made.text())
}

pub(super) fn write_users(cluster: &Cluster, text: &str) {
    write_file(cluster.folder().join("users"), text);
}

pub(crate) fn start_with_users(cluster: Cluster, text: &str) -> Cluster {
    write_users(&cluster, text);
    let users = cluster.folder().join("users");
    cluster.with_redis().with_arguments(["--redis-users".as_ref(), users.as_os_str()]).started()
}

fn log_in(cluster: &Cluster, name: &str, password: &str) -> Option<Redis> {
    let mut client = wait_for("the Redis listener", || Redis::connect(cluster.redis(1)).ok());
    (client.call(["AUTH", name, password]) == Reply::ok()).then_some(client)
}

/// Sends SIGHUP, and waits until the node logs `text` once more.
pub(super) fn reload(cluster: &Cluster, text: &str) {
    let before = cluster.log(1).matches(text).count();
    cluster.hang_up(1);
    wait_for(text, || (cluster.log(1).matches(text).count() > before).then_some(()));
}

#[test]
fn a_reader_can_change_nothing() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis");
    let users = user_line(&cluster, "ana", "a", "writer") + &user_line(&cluster, "bob", "b", "reader");
    let cluster = start_with_users(cluster, &users);
    let [mut writer, mut subscriber] = [(); 2].map(|()| log_in(&cluster, "ana", "a").expect("the password is right"));
    wait_for("the first write", || (run(&mut writer, "SET k v") == Reply::ok()).then_some(()));
    assert_eq!(run(&mut writer, "ACL USERS"), Reply::Array(vec![Reply::bulk("ana"), Reply::bulk("bob")]));
    run(&mut subscriber, "SUBSCRIBE news");
    let mut reader = log_in(&cluster, "bob", "b").expect("the password is right");
    assert_eq!(run(&mut reader, "ACL WHOAMI"), Reply::bulk("bob"));
    let refused = "NOPERM User bob has no permissions to run the 'set' command";
    assert_eq!(run(&mut reader, "SET k x"), Reply::Error(refused.into()));
    for line in [
        "GETDEL k",
        "FLUSHALL",
        "BLPOP list 0",
        "XGROUP CREATE stream group $ MKSTREAM",
        "EVAL return 0",
        "SCRIPT FLUSH",
        "PUBLISH news x",
        "WATCH k",
        "CONFIG SET notify-keyspace-events KEA",
        "CONFIG RESETSTAT",
        "CLIENT UNBLOCK 1",
        "ACL USERS",
    ] {
        assert!(run(&mut reader, line).is_error_of("NOPERM"), "{line}");
        assert_eq!(run(&mut reader, "MULTI"), Reply::ok());
        assert!(run(&mut reader, line).is_error_of("NOPERM"), "{line} in MULTI");
        assert!(run(&mut reader, "EXEC").is_error_of("EXECABORT"), "{line}");
    }
    for script in ["redis.call('set','k','x')", "redis.call('publish','news','x')"] {
        let line = format!("EVAL_RO {script} 0");
        assert!(run(&mut reader, &line).is_error(), "{line}");
        let replies = ["MULTI", &line, "EXEC"].map(|line| run(&mut reader, line));
        assert!(replies[2].is_error_of("EXECABORT"), "{replies:?}");
    }
    assert_eq!(reader.call(["EVAL_RO", "return redis.call('get','k')", "0"]), Reply::bulk("v"));
    let replies = ["MULTI", "GET k", "DBSIZE", "EXEC"].map(|line| run(&mut reader, line));
    assert_eq!(replies[3], Reply::Array(vec![Reply::bulk("v"), Reply::Integer(1)]));
    for line in ["INFO", "SENTINEL MASTERS", "CONFIG GET databases", "SCAN 0", "SUBSCRIBE other"] {
        assert!(!run(&mut reader, line).is_error(), "{line}");
    }
    run(&mut writer, "PUBLISH news first");
    let first = ["message", "news", "first"].map(Reply::bulk).to_vec();
    assert_eq!(subscriber.reply().expect("a message"), Reply::Array(first));
}

#[test]
fn sighup_reloads_the_users_and_closes_the_connections_of_those_that_changed() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let [kept, removed, rotated, limited] =
        ["kept", "removed", "rotated", "limited"].map(|name| user_line(&cluster, name, "old", "writer"));
    let cluster = start_with_users(cluster, &format!("{kept}{removed}{rotated}{limited}"));
    let [mut stays, changed @ ..] =
        ["kept", "removed", "rotated", "limited"].map(|name| log_in(&cluster, name, "old").expect("it is right"));
    for broken in ["", "kept plaintext\n"] {
        write_users(&cluster, broken);
        reload(&cluster, "the Redis listener keeps its users");
        assert!(log_in(&cluster, "removed", "old").is_some());
        assert!(run(&mut Redis::connect(cluster.redis(1)).expect("it listens"), "PING").is_error_of("NOAUTH"));
    }
    let new = user_line(&cluster, "rotated", "new", "writer") + &user_line(&cluster, "added", "new", "writer");
    write_users(&cluster, &format!("\u{feff}{kept}{new}{} reader\r\n", limited.trim_end()));
    reload(&cluster, "reloaded the users of the Redis listener");
    for mut client in changed {
        assert!(client.try_call(["PING"]).is_err());
    }
    assert_eq!(run(&mut stays, "ACL WHOAMI"), Reply::bulk("kept"));
    let logins = [("removed", "old"), ("rotated", "old"), ("rotated", "new"), ("added", "new")];
    assert_eq!(logins.map(|(name, password)| log_in(&cluster, name, password).is_some()), [false, false, true, true]);
    assert!(run(&mut log_in(&cluster, "limited", "old").expect("it is right"), "SET k v").is_error_of("NOPERM"));
    assert!(!cluster.log(1).contains("plaintext") && !cluster.log(1).contains("$argon2id$v=19$m=19456"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_sighup_reloads_the_certificate_unless_its_files_are_wrong() {
    let tools = RedisTools::find();
    let (cluster, other) = (Cluster::create(OUTBOARD, 1), Cluster::create(OUTBOARD, 1));
    // Any certificate works; those of nodes come with their authorities.
    let [old, new] = [&cluster, &other].map(|cluster| cluster.dir(1).join("identity"));
    let [certificate, key] = ["certificate.pem", "key.pem"].map(|name| cluster.folder().join(name));
    let install = |from: &std::path::Path, to: &std::path::Path| {
        fs::copy(from.join(to.file_name().expect("a file")), to).expect("the file can be copied");
    };
    install(&old, &certificate);
    install(&old, &key);
    let flags = ["--redis-cert".as_ref(), certificate.as_os_str(), "--redis-key".as_ref(), key.as_os_str()];
    let cluster = cluster.with_redis().with_arguments(flags).started();
    let trusted = || {
        [&old, &new].map(|identity| {
            let authority = identity.join("ca.pem").display().to_string();
            tools.cli(cluster.redis(1), ["--tls", "--cacert", &authority, "ping"]).code == Some(0)
        })
    };
    wait_for("the first certificate", || (trusted() == [true, false]).then_some(()));
    install(&new, &certificate);
    reload(&cluster, "the Redis listener keeps its certificate");
    fs::remove_file(&key).expect("the file exists");
    reload(&cluster, "the Redis listener keeps its certificate: cannot read");
    assert_eq!(trusted(), [true, false]);
    install(&new, &key);
    reload(&cluster, "reloaded the certificate of the Redis listener");
    assert_eq!(trusted(), [false, true]);
}

#[test]
fn sighup_does_not_end_a_node_without_a_listener() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    reload(&cluster, "SIGHUP reloads nothing");
    cluster.run(["put", "k", "v"]).ok();
    assert_eq!(cluster.terminate(1), Some(0));
}
