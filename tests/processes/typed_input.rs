//! Files, flags and variables as people save and type them.

use crate::OUTBOARD;
use crate::monitoring::get;
use outboard_client::{Client, ClientError};
use outboard_tests::{Cluster, Program, Redis, Reply, free_addresses, runtime, temp_dir, wait_for, write_file};
use std::path::Path;
use std::time::{Duration, Instant};

/// Returns a text as editors and shells on other systems save it.
fn saved_forms(text: &str) -> [Vec<u8>; 5] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [
        windows.clone().into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ]
}

fn write(folder: &Path, name: &str, content: impl AsRef<[u8]>) -> String {
    let path = folder.join(name);
    write_file(&path, content);
    path.display().to_string()
}

#[test]
fn scripts_contexts_and_tokens_are_read_in_every_encoding() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let script = "# prüfen\nput city Zürich\nget city => Zürich\nput path C:\\Users\\ana\nput json {\"a\": 1}\n";
    for script in saved_forms(script) {
        cluster.run_with_input(["shell"], &script).ok();
        assert_eq!(cluster.run(["get", "path"]).ok().text(), r"C:\Users\ana");
        assert_eq!(cluster.run(["get", "json"]).ok().text(), r#"{"a": 1}"#);
        assert_eq!(cluster.run(["del", "city", "path", "json"]).ok().text(), "3");
    }
    cluster.run_with_input(["shell"], b"\nput a name=\"Ana\"").assert_exit(2).assert_stderr(["line 2", "quote"]);
    cluster.run_with_input(["shell"], b"put a caf\xe9").assert_exit(1).assert_stderr(["line 1 is not UTF-8"]);
    cluster.run_with_input(["shell"], b"put a two words").assert_exit(7).assert_stderr(["line 1", "in quotes"]);
    cluster.run(["get", "a"]).assert_exit(3);

    let context = std::fs::read_to_string(cluster.context()).expect("the context exists");
    for context in saved_forms(&context) {
        write(cluster.folder(), "COPY.TOML", context);
        let mut status = cluster.program().command();
        let status =
            status.current_dir(cluster.folder()).args(["-c", "COPY.TOML", "status"]).output().expect("it runs");
        assert!(status.status.success(), "{status:?}");
    }

    let seed = format!("localhost:{}", cluster.address(1).port());
    let token = format!("{}\n", cluster.run(["token", "create", "--client", "reader", "--uses", "10"]).ok().text());
    for (number, token) in saved_forms(&token).into_iter().enumerate() {
        let [from_file, from_stdin] = ["file", "stdin"].map(|source| format!("{source}{number}"));
        let file = write(cluster.folder(), "token", &token);
        cluster.program().run(["-c", &from_file, "join", &seed, "--token-file", &file]).ok();
        cluster.program().run_with_input(["-c", &from_stdin, "join", &seed, "-"], &token).ok();
    }
}

#[test]
fn the_files_of_an_authority_are_read_in_every_encoding() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let context = cluster.context().display().to_string();
    let ca = cluster.context().with_file_name("ca");
    let read = |name| saved_forms(&std::fs::read_to_string(ca.join(name)).expect("the authority exists"));
    for (certificate, key) in read("ca.pem").into_iter().zip(read("ca-key.pem")) {
        write(&ca, "ca.pem", certificate);
        write(&ca, "ca-key.pem", key);
        cluster.run(["cluster", "renew", &context, "--ca", &ca.display().to_string()]).ok();
    }
}

#[test]
fn passwords_users_and_certificates_of_the_redis_listener_are_read_in_every_encoding() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let lines = saved_forms("geheim-ü\n").into_iter().enumerate().map(|(number, password)| {
        format!(
            "{}\n",
            cluster.program().run_with_input(["redis", "user", &format!("u{number}")], &password).ok().text()
        )
    });
    cluster.program().run_with_input(["redis", "user", "ana"], b"secret \r\n").ok().assert_stderr(["with a space"]);
    let users = saved_forms(&lines.collect::<String>());
    let read = |name| std::fs::read_to_string(cluster.dir(1).join("identity").join(name)).expect("the file exists");
    let pairs = saved_forms(&read("certificate.pem")).into_iter().zip(saved_forms(&read("key.pem")));
    // The files are read before the port is bound, so this error shows that they were accepted.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let taken = taken.local_addr().expect("it is bound").to_string();
    for ((certificate, key), users) in pairs.zip(&users) {
        let [certificate, key, users] = [("cert", &certificate), ("key", &key), ("users", users)]
            .map(|(name, content)| format!("--redis-{name}={}", write(cluster.folder(), name, content)));
        let ended = cluster.try_start_with(1, ["--redis", &taken, &certificate, &key, &users]);
        ended.assert_exit(1).assert_stderr(["cannot listen for Redis clients"]);
    }
    let file = write(cluster.folder(), "users", &users[2]);
    let cluster = cluster.with_arguments(["--redis-users", &file]).started();
    let mut redis = Redis::connect(cluster.redis(1)).expect("the node accepts connections");
    for number in 0..users.len() {
        assert_eq!(redis.call(["AUTH", &format!("u{number}"), "geheim-ü"]), Reply::ok());
    }
}

#[test]
fn a_node_starts_with_settings_as_people_write_them() {
    let home = temp_dir();
    let program = Program::new(OUTBOARD, home.path());
    let addresses = free_addresses(3);
    let [node, page, redis] = [0, 1, 2].map(|place| addresses[place].port());
    let settings = format!(
        "# Größe\ndata-dir = '~/data'\nengine = 'kv'\nlisten = 'localhost:{node}'\nhttp = 'localhost:{page}'\n\
         redis = 'localhost:{redis}'\nhttp-public = true\ndisk-reserve = 0\nmemory = '1gb'\n"
    );
    let file = write(home.path(), "node.toml", &settings);
    let shown = program.run(["config", "show", "--config", &file]).ok().text().to_owned();
    program.run(["config", "show", "-c", &file]).ok().assert_stderr(["pass --config"]);
    for settings in saved_forms(&settings) {
        write(home.path(), "node.toml", settings);
        assert_eq!(program.run(["config", "show", "--config=~/node.toml"]).ok().text(), shown);
    }
    let running = program.spawn(["start", "--config", &file]);
    wait_for("the node to start", || running.stderr_text().contains("status page").then_some(()));
    assert!(home.path().join("data/node.toml").exists());
    program
        .run(["put", "k", "v", "-c", "~/data/admin.toml", "-e", &format!(" localhost:{node}, 127.0.0.1:{node},")])
        .ok();
    let metrics = get(addresses[1], "/metrics").expect("the page is served").1;
    assert!(metrics.contains("outboard_memory_limit_bytes{part=\"all\"} 1073741824"), "{metrics}");
    let url = format!("http://localhost:{page}/");
    assert_eq!(program.run(["top", &url, "-o", "json"]).ok().document()["$type"], "node_view");
}

#[test]
fn a_data_directory_below_a_directory_named_tilde_is_still_found() {
    let home = temp_dir();
    let folder = home.path().join("service");
    std::fs::create_dir_all(folder.join("~/data")).expect("the directory can be created");
    let nodes = format!("n1={}", free_addresses(1)[0]);
    let mut init = Program::new(OUTBOARD, home.path()).command();
    let init = init.current_dir(&folder).args(["cluster", "init", "--yes", "--nodes", &nodes, "--out", "~/data"]);
    assert!(init.output().expect("it runs").status.success());
    assert!(folder.join("~/data/n1").exists() && !home.path().join("data").exists());
}

#[test]
fn a_url_or_several_lines_do_not_become_the_address_of_a_member() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let out = cluster.folder().join("new").display().to_string();
    let listen = free_addresses(1)[0].to_string();
    let runtime = runtime();
    let client = runtime.block_on(Client::connect_with(&cluster.client_context(), cluster.client_options()));
    let client = client.expect("the node is running");
    for wrong in ["http://localhost:4410", "localhost\nlocalhost:4410", "local host:4410"] {
        let named = format!("n2={wrong}");
        for line in [
            &["member", "address", "n1", wrong][..],
            &["member", "add", &named, "--out", &out],
            &["cluster", "init", "--nodes", &named, "--out", &out],
            &["start", "--data-dir", &out, "--listen", &listen, "--http", "off", "--advertise", wrong],
            &["backup", "restore", "none.obk", "--data-dir", &out, "--advertise", wrong],
            &["status", "--endpoint", wrong],
        ] {
            cluster.run(line).assert_exit(2).assert_stderr(["is not HOST:PORT"]);
        }
        let refused = runtime.block_on(client.set_address(1, wrong));
        assert!(matches!(refused, Err(ClientError::Invalid(_))), "{refused:?}");
    }
    assert!(!Path::new(&out).exists());
    assert!(cluster.run(["member", "list"]).ok().text().contains(&cluster.address(1).to_string()));
}

#[test]
fn commands_wait_for_a_node_as_long_as_the_timeout_says() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    let token = cluster.run(["token", "create", "--client", "reader"]).ok().text().to_owned();
    cluster.kill(1);
    let seed = cluster.address(1).to_string();
    let joining = cluster.program().spawn(["-c", "late", "join", &seed, &token, "--timeout", "100s"]);
    let [backup, export] = ["backup", "export"].map(|name| cluster.folder().join(name).display().to_string());
    let waiting = [
        &["status"][..],
        &["backup", "save", &backup],
        &["export", &export],
        &["shell", "--exec", "put a 1"],
        &["member", "list"],
        &["token", "list"],
        &["client", "list"],
        &["engine", "list"],
        &["bench", "put", "--clients", "1", "--requests", "1"],
    ]
    .map(|line| cluster.spawn(line.iter().chain(&["--timeout", "100s"])));
    // This is longer than one attempt to connect.
    let began = Instant::now();
    cluster.run(["status", "--timeout", "6s"]).assert_exit(5).assert_stderr(["no response from"]);
    assert!(began.elapsed() >= Duration::from_secs(6));
    wait_for("a failed attempt to join", || (!joining.stderr_text().is_empty()).then_some(()));
    cluster.start_node(1);
    joining.finish().ok();
    for command in waiting {
        let ended = command.finish();
        // `status` exits with 10 if it comes before the election.
        assert!(matches!(ended.code, Some(0 | 10)), "{}", ended.stderr);
    }
}
