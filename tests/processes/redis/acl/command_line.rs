//! `outboard redis acl`.

use super::passwords::read;
use super::{acl, connect, create_boss, fails, log_in, ok};
use crate::OUTBOARD;
use crate::redis::users::user_line;
use outboard_client::Client;
use outboard_tests::{Cluster, runtime, utf8, write_file};
use serde_json::json;

#[test]
fn an_admin_manages_users_through_whichever_node_has_a_listener() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_redis();
    cluster.set_redis(1, None);
    let cluster = cluster.started();
    cluster.make_leader(1);
    create_boss(&cluster);
    acl(&cluster, "setuser app on ~app:* +@all -@dangerous +info --add-password", "first\r\n")
        .ok()
        .assert_stderr(["outboard redis acl setuser default off"]);
    acl(&cluster, "setuser app --add-password --remove-password", "second\nfirst\n").ok();
    assert_eq!(["first", "second"].map(|password| log_in(&cluster, 2, "app", password).is_some()), [false, true]);
    let user = acl(&cluster, "getuser app -o json", "").ok().document();
    assert_eq!([&user["flags"], &user["keys"]], [&json!(["on"]), &json!("~app:*")]);
    let line = "user app on ~app:* resetchannels +@all -@dangerous +info";
    assert_eq!(acl(&cluster, "list", "").ok().text().lines().next(), Some(line));
    assert!(acl(&cluster, "cat @dangerous", "").ok().text().lines().any(|name| name == "flushall"));
    assert_eq!(acl(&cluster, "genpass 64", "").ok().text().len(), 16);
    acl(&cluster, "dryrun app incrby app:1 -1", "").ok();
    acl(&cluster, "dryrun app get other", "").assert_exit(6).assert_stderr(["the 'other' key"]);

    fails(&mut log_in(&cluster, 3, "app", "second").expect("it is right"), "FLUSHALL", "NOPERM");
    let log = acl(&cluster, "log -o json", "").ok().document();
    let entries = log["entries"].as_array().expect("a list").iter().map(|it| json!([it["node"], it["object"]]));
    assert_eq!(entries.collect::<Vec<_>>(), [json!(["n3", "flushall"]), json!(["n2", "AUTH"])]);
    acl(&cluster, "log --reset", "").ok();
    assert_eq!(acl(&cluster, "log", "").ok().text(), "nothing was denied");

    for (words, code, help) in [
        ("setuser app >visible", 2, "--add-password"),
        ("setuser app --add-password", 2, "on stdin"),
        ("setuser app off -o json", 2, "put options before the rules"),
        ("setuser app (+get)", 2, "not supported"),
        ("getuser nobody", 3, "outboard redis acl list"),
        ("deluser default", 2, "cannot be removed"),
    ] {
        let refused = acl(&cluster, words, "").assert_exit(code).assert_stderr([help]);
        assert!(!refused.stderr.contains(">visible"));
    }
    acl(&cluster, "deluser app", "").ok();
    assert!(log_in(&cluster, 3, "app", "second").is_none());
}

#[test]
fn the_users_of_a_redis_server_keep_their_passwords() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    create_boss(&cluster);
    let hello = "#2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
    let file = cluster.folder().join("users.acl");
    write_file(
        &file,
        format!(
            "\u{feff}user default on sanitize-payload {hello} ~* &* +@all\r\n\
             user viewer on >p ~a (~b +get) +@all\r\n\
             user app on >p ~app:* resetchannels %R~* -@all +@string -debug +bgsave -@timeseries -flushal -acl|sve -get -@module:json\r\n"
        ),
    );
    let loaded = cluster.run(["redis".as_ref(), "acl".as_ref(), "load".as_ref(), file.as_os_str()]);
    let loaded = loaded.assert_exit(2).assert_stderr(["line 2", "not supported"]);
    assert_eq!(loaded.text(), "stored default\nstored app");
    loaded.assert_stderr(["check their spelling: -@module:json -@timeseries -acl|sve -debug -flushal\n"]);
    let mut client = connect(&cluster, 1);
    fails(&mut client, "GET k", "NOAUTH");
    ok(&mut client, "AUTH hello");
    ok(&mut client, "ACL SAVE");
    ok(&mut log_in(&cluster, 1, "app", "p").expect("it is right"), "SET app:1 v");
    assert!(log_in(&cluster, 1, "viewer", "p").is_none());
    let listed = acl(&cluster, "list", "").ok();
    acl(&cluster, "load -", listed.text()).assert_exit(2).assert_stderr(["would lose its passwords"]);
    assert!(log_in(&cluster, 1, "app", "p").is_some());
}

#[test]
fn setuser_takes_a_user_over_from_the_only_node_whose_file_has_it() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_redis().with_arguments(["--redis-require-login"]);
    let file = cluster.folder().join("users");
    write_file(&file, user_line(&cluster, "app", "old", "writer"));
    cluster.set_environment(3, vec![("OUTBOARD_REDIS_USERS_FILE".into(), utf8(&file).into())]);
    let cluster = cluster.started();
    cluster.make_leader(1);
    create_boss(&cluster);
    acl(&cluster, "setuser app --add-password", "new").ok();
    acl(&cluster, "setuser default --add-password", "secret").ok();
    for (name, password) in [("app", "old"), ("app", "new"), ("default", "secret")] {
        ok(&mut log_in(&cluster, 2, name, password).expect("it is right"), "SET k v");
    }
}

#[test]
fn a_password_in_a_command_for_the_engine_stays_in_the_client() {
    const SECRET: &str = "correct-horse";
    let mut cluster = Cluster::start(OUTBOARD, 1);
    let rule = format!(">{SECRET}");
    let refused = [
        (cluster.run(["call", "ACL", "SETUSER", "app", &rule]), "outboard redis acl setuser"),
        (cluster.run(["call", "CONFIG", "SET", "requirepass", SECRET]), "outboard redis acl setuser"),
        (cluster.run(["shell", "--exec", &format!("call hello 3 auth app {SECRET}")]), "redis-cli --user"),
        (cluster.run_with_input(["shell"], format!("auth {SECRET}").as_bytes()), "redis-cli --user"),
    ];
    for (result, advice) in refused {
        let result = result.assert_exit(7).assert_stderr([advice]);
        assert!(!result.text().contains(SECRET) && !result.stderr.contains(SECRET), "{result}");
    }
    runtime().block_on(async {
        let client = Client::connect_with(&cluster.client_context(), cluster.client_options()).await.expect("it runs");
        let error = client.transaction().command(["SET", "k", "v"]).command(["AUTH", SECRET]).await;
        assert_eq!(error.expect_err("there is no AUTH").unknown_command(), Some("AUTH"));
        client.set("last", "in-the-log").await.expect("it is written");
    });
    cluster.kill(1);
    let mut log = Vec::new();
    read(&cluster.dir(1).join("log"), &mut log);
    let log = String::from_utf8_lossy(&log);
    assert!(log.contains("in-the-log") && !log.contains(SECRET));
}

#[test]
fn without_a_listener_the_error_names_the_flag() {
    let cluster = Cluster::start(OUTBOARD, 1);
    acl(&cluster, "list", "").assert_exit(4).assert_stderr(["--redis IP:PORT"]);
}
