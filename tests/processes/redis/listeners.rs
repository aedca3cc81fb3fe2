//! The Redis listener with passwords, with TLS, and with a config file.

use super::users::{start_with_users, user_line};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, RedisTools, Reply, free_addresses, utf8, wait_for, write_file};

const PASSWORD: &str = "correct horse";
const WRONG: &str = "battery staple";

#[test]
#[ignore = "needs outside programs"]
fn outside_commands_require_a_login_with_the_right_password() {
    let tools = RedisTools::find();
    let cluster = Cluster::create(OUTBOARD, 3);
    let users = ["ana", "default"].map(|name| user_line(&cluster, name, &format!("{PASSWORD}\n"), "writer"));
    assert!(users[0].starts_with("ana $argon2id$"), "{users:?}");
    let cluster = start_with_users(cluster, &users.concat());
    for n in cluster.all() {
        let mut redis = Redis::connect(cluster.redis(n)).expect("the node accepts connections");
        assert!(redis.call(["AUTH", "ana", WRONG]).is_error_of("WRONGPASS"));
        assert_eq!(redis.call(["AUTH", PASSWORD]), Reply::ok());
        wait_for("the engine", || (redis.call(["GET", "k"]) == Reply::Nil).then_some(()));
    }
    let as_ana = ["--no-auth-warning", "--user", "ana", "--pass"];
    let line =
        |password, command: &[&'static str]| as_ana.into_iter().chain([password]).chain(command.to_vec()).collect();
    let run_cli = |n, line: Vec<&str>| tools.cli(cluster.redis(n), line).ok();
    assert_eq!(run_cli(1, line(PASSWORD, &["set", "k", "v"])).text(), "OK");
    assert_eq!(run_cli(2, line(PASSWORD, &["get", "k"])).text(), "v");
    assert!(run_cli(3, line(WRONG, &["get", "k"])).to_string().contains("NOAUTH"));
    for n in cluster.all() {
        let log = cluster.log(n);
        assert!(!log.contains(PASSWORD) && !log.contains(WRONG), "the log contains a password: {log}");
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_tls_listener_serves_only_clients_with_tls() {
    let tools = RedisTools::find();
    let mut cluster = Cluster::create(OUTBOARD, 1).with_redis();
    // Any certificate works; this one comes with its authority.
    let identity = cluster.dir(1).join("identity");
    let certificate = identity.join("certificate.pem");
    let key = identity.join("key.pem");
    cluster = cluster.with_arguments(["--redis-cert", utf8(&certificate), "--redis-key", utf8(&key)]).started();
    let at = cluster.redis(1);
    let authority = identity.join("ca.pem");
    let tls_options = ["--tls", "--cacert", utf8(&authority)];
    let run_cli = |command: &[&'static str]| tools.cli(at, tls_options.into_iter().chain(command.to_vec()));
    assert_eq!(run_cli(&["set", "k", "v"]).ok().text(), "OK");
    assert_eq!(run_cli(&["get", "k"]).ok().text(), "v");
    assert_eq!(run_cli(&["config", "get", "tls-port"]).ok().text(), format!("tls-port\n{}", at.port()));
    let value = vec![b'x'; 700_000];
    let set_arguments = ["--tls", "--cacert", utf8(&authority), "-x", "set", "large"];
    assert_eq!(tools.cli_with_input(at, set_arguments, &value).ok().text(), "OK");
    assert_eq!(run_cli(&["get", "large"]).ok().text().len(), value.len());
    // A client that verifies certificates rejects another authority.
    let other = Cluster::create(OUTBOARD, 1);
    let wrong = other.dir(1).join("identity").join("ca.pem");
    assert_ne!(tools.cli(at, ["--tls", "--cacert", utf8(&wrong), "get", "k"]).code, Some(0));
    let mut plain = Redis::connect(at).expect("the node accepts connections");
    plain.send(b"*1\r\n$4\r\nPING\r\n").expect("the connection is open");
    // The response contains at most a TLS alert.
    let response = plain.rest();
    assert!(!response.starts_with(b"+") && response.len() < 64, "{response:?}");
    cluster.wait_for_log(1, "TLS");
    assert_eq!(run_cli(&["get", "k"]).ok().text(), "v");
}

#[test]
fn the_config_file_can_set_the_listener_and_config_show_prints_the_origin_of_each_setting() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let in_file = free_addresses(1)[0];
    let by_flag = free_addresses(1)[0];
    let file = cluster.folder().join("node.toml");
    write_file(&file, format!("redis = \"{in_file}\"\ndurability = \"none\"\n"));
    let shown = cluster.program().run(["config", "show", "--origin", "--config", utf8(&file)]).ok();
    let line = |key: &str| {
        let found = shown.text().lines().find(|line| line.split_whitespace().next() == Some(key));
        found.unwrap_or_else(|| panic!("{key} is missing in {shown}")).to_owned()
    };
    assert!(line("redis").contains(&in_file.to_string()) && line("redis").contains("node.toml"), "{shown}");
    assert!(line("engine").contains("redis") && line("engine").contains("default"), "{shown}");
    write_file(&file, format!("redsi = \"{in_file}\"\n"));
    cluster.try_start_with(1, ["--config", utf8(&file)]).assert_exit(2).assert_stderr(["redsi", "did you mean redis?"]);
    // A flag takes precedence over the file.
    write_file(&file, format!("redis = \"{in_file}\"\n"));
    let cluster = cluster.with_arguments(["--config", utf8(&file), "--redis", &by_flag.to_string()]).started();
    cluster.wait_for_log(1, &format!("Redis clients: {by_flag}"));
    assert!(Redis::connect(by_flag).is_ok() && Redis::connect(in_file).is_err());
}
