//! `import --from`: running servers, clusters and TLS.

use super::redis_server::{NO_SNAPSHOT, Source, Writer};
use crate::OUTBOARD;
use crate::redis::engine::cluster;
use crate::redis::transfer::{fill, observe};
use outboard_tests::{Cluster, Program, RedisServer, Reply, free_addresses, require_program, utf8, wait_for};
use serde_json::json;

#[test]
#[ignore = "needs outside programs"]
fn outside_all_types_and_databases_of_a_server_are_imported_and_the_rest_is_named() {
    let cluster = cluster(1);
    for settings in [&[][..], &NO_SNAPSHOT] {
        import_all_types(&cluster, Source::any(settings));
        cluster.run(["call", "FLUSHALL"]).ok();
    }
}

fn import_all_types(cluster: &Cluster, mut server: Source) {
    let url = server.url();
    fill(&mut server.client);
    let imported = cluster.run(["import", "--from", &url, "-o", "json"]).ok();
    assert_eq!(imported.document()["records"], 15);
    assert!(!imported.stderr.contains("after its snapshot"), "{imported}");
    let mut client = cluster.redis_client(1);
    assert!(observe(&mut client) == observe(&mut server.client));
    assert_eq!(client.call(["PEXPIRETIME", "big:zset"]), Reply::Integer(4_102_444_800_789));
    cluster.run(["import", "--from", &format!("{url}/15"), "--database", "2"]).ok();
    assert_eq!(cluster.run(["scan", "--database", "2"]).ok().text(), "jobs\nplain");

    // The list is left out whole, although its first pieces were written.
    let (short, long) = ("a ".repeat(2_000), "x".repeat(36 << 20));
    server.run(&format!("FLUSHDB; SET a 1; RPUSH queue {short}{long}; SET {} v", "k".repeat(70_000)));
    server.load_library();
    let named = ["outboard limits set value 37MiB", "a key is longer", "2 keys in database 15"];
    cluster.run(["import", "--from", &url, "--database", "4"]).assert_exit(1).assert_stderr(named);
    assert_eq!(cluster.run(["scan", "--database", "4"]).ok().text(), "a");
    assert_eq!(client.call(["FCALL", "one", "0"]), Reply::Integer(1));

    server.run("FLUSHALL");
    assert_eq!(client.call(["FUNCTION", "FLUSH"]), Reply::ok());
    cluster.run_with_input(["import", "-"], &server.snapshot()).ok();
    assert_eq!(client.call(["FCALL", "one", "0"]), Reply::Integer(1), "a snapshot has the library too");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_server_that_changes_gives_a_snapshot_or_makes_the_import_fail() {
    let (mut server, cluster) = (Source::any(&[]), cluster(1));
    let (url, mut client) = (server.url(), cluster.redis_client(1));
    server.run(&format!("RPUSH jobs {}", (0..5_000).map(|job| job.to_string()).collect::<Vec<_>>().join(" ")));
    let writer = Writer::start(&server, "MULTI; LMOVE jobs jobs LEFT RIGHT; INCR moved; EXEC");
    // On a busy machine, the writer may not get a turn during an import.
    let incomplete = || Some(cluster.run(["import", "--from", &url])).filter(|result| result.code != Some(0));
    wait_for("the advice", incomplete).assert_exit(1).assert_stderr(["--follow", "--allow-loss writes"]);
    cluster.run(["import", "--from", &url, "--allow-loss", "writes"]).ok();
    let Reply::Array(jobs) = client.call(["SORT", "jobs"]) else { panic!("SORT returns an array") };
    assert!(jobs.into_iter().eq((0..5_000).map(|job| Reply::bulk(job.to_string()))));
    for rule in ["-psync", "-info"] {
        server.run(&format!("ACL SETUSER default {rule}"));
        let import = || Some(cluster.run(["import", "--from", &url])).filter(|result| result.code != Some(0));
        wait_for("a write during the import", import).assert_exit(1).assert_stderr(["what has changed in"]);
        // Writes to another database do not matter.
        cluster.run(["import", "--from", &format!("{url}/1")]).ok();
    }
    writer.wait_for_more();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_user_who_may_only_read_imports_a_stream_with_released_entries() {
    let (mut server, cluster) = (Source::start(&RedisServer::newer_program(), &[]), cluster(1));
    server.run("XADD s 1-1 a b; XADD s 2-1 a b; XGROUP CREATE s g 0; XREADGROUP GROUP g ana STREAMS s >");
    server.run("XNACK s g FAIL IDS 1 1-1; SELECT 7; SET other 1 EX 1000; ACL SETUSER reader on >secret ~* +@read");
    let url = format!("redis://reader@{}", server.address);
    let program = cluster.program().with_variables(&[("REDISCLI_AUTH", "secret")]);
    let import = ["-c", utf8(cluster.context()), "import", "--from", &url];
    program.run(import.into_iter().chain(["--allow-loss", "databases,functions"])).ok();
    let mut client = cluster.redis_client(1);
    let Reply::Array(pending) = client.call("XPENDING s g - + 9".split(' ')) else { panic!("it returns an array") };
    assert_eq!(pending.len(), 2);
    let claimed = client.call("XCLAIM s g ben 3600000 1-1 2-1 JUSTID".split(' '));
    assert_eq!(claimed, Reply::Array(vec![Reply::bulk("1-1")]), "only the released entry is due");
    server.run("ACL SETUSER reader +select +function|list");
    program.run(import).ok();
    assert_eq!(cluster.run(["get", "other", "--database", "7"]).ok().text(), "1");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_an_engine_with_only_strings_gets_those_of_database_0_and_names_the_other_keys() {
    // Servers before version 7 lack this command.
    let mut server = Source::any(&[["--rename-command", "PEXPIRETIME", ""], NO_SNAPSHOT].concat());
    let (cluster, url) = (Cluster::start(OUTBOARD, 1), server.url());
    (0..3_000).for_each(|number| server.run(&format!("SET k/{number} {number}\r\n")));
    server.run("SET soon v EX 100000; SELECT 3; SET other 1; SELECT 0");
    let import = || cluster.run(["import", "--from", &url, "-o", "json"]).assert_exit(1);
    let imported = import().assert_stderr(["1 key in database 3", "engine upgrade redis"]).document();
    assert_eq!((&imported["records"], &imported["skipped_databases"]), (&json!(3_001), &json!({ "3": 1 })));
    assert_eq!(cluster.run(["get", "k/2999", "-o", "raw"]).ok().stdout, b"2999\r\n");
    let left_ms: u64 = cluster.run(["call", "PTTL", "soon"]).ok().text().parse().expect("it expires");
    assert!((99_000_000..=100_100_000).contains(&left_ms));
    cluster.run(["import", "--from", &format!("{url}/3")]).ok();
    server.run("HSET h field 1; RPUSH l 1; RPUSH l2 1");
    assert_eq!(import().document()["skipped_types"], json!({ "hash": 1, "list": 2 }));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_every_shard_of_a_cluster_is_imported_and_a_missing_one_is_named() {
    let program = RedisServer::programs().pop().expect("there is one");
    let start = |slots: &str| {
        let bus = free_addresses(1)[0].port().to_string();
        let settings = ["--cluster-enabled", "yes", "--cluster-port", &bus, "--cluster-node-timeout", "600000"];
        let mut shard = Source::start(&program, &settings);
        shard.run(&format!("CLUSTER ADDSLOTSRANGE {slots}"));
        (shard, bus)
    };
    let mut shards = Vec::from(["0 2999 9000 10999", "3000 8999", "11000 16383"].map(start));
    let meet = format!("CLUSTER MEET 127.0.0.1 {} {}", shards[0].0.address.port(), shards[0].1);
    shards[1..].iter_mut().for_each(|(shard, _)| shard.run(&meet));
    for (shard, _) in &mut shards {
        wait_for("the cluster", || {
            let Reply::Bulk(info) = shard.client.call(["CLUSTER", "INFO"]) else { return None };
            info.starts_with(b"cluster_state:ok").then_some(())
        });
        // Each shard accepts its own keys.
        (0..300)
            .for_each(|number| drop(shard.client.call(["SET", &format!("k/{number}"), "v", "PXAT", "4102444800123"])));
    }
    let (cluster, url) = (Cluster::start(OUTBOARD, 1), shards[1].0.url());
    cluster.run(["import", "--from", &url]).ok();
    let exported = cluster.run(["export", "-"]).ok().documents();
    assert!(exported.len() == 300 && exported.iter().all(|line| line["expires_ms"] == 4_102_444_800_123_u64));

    shards[2].0.run("ACL SETUSER default -info -cluster");
    let hidden = format!("{}/0", shards[2].0.url());
    cluster.run(["import", "--from", &hidden]).assert_exit(1).assert_stderr(["does not list the shards"]);
    shards[2].0.run("ACL SETUSER default +@all");

    let (mut lost, _) = shards.remove(0);
    let Reply::Integer(keys) = lost.client.call(["DBSIZE"]) else { panic!("DBSIZE returns a number") };
    lost.run("CONFIG SET requirepass other");
    let result = cluster.run(["import", "--from", &url, "-o", "json"]).assert_exit(1);
    let shard = format!("keys of the shard {}", lost.address);
    assert_eq!(result.assert_stderr([shard.as_str()]).document()["records"], 300 - keys);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_server_with_tls_is_imported_only_if_its_certificate_is_trusted() {
    require_program("openssl", "openssl");
    let cluster = Cluster::start(OUTBOARD, 1);
    let path = |name: &str| cluster.folder().join(name).display().to_string();
    let certify = |name: &str, more: &[&str]| {
        let (certificate, key, subject) = (path(name), path(&format!("{name}.key")), format!("/CN={name}"));
        let usual = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256".split(' ');
        let files = ["-subj", &subject, "-out", &certificate, "-keyout", &key];
        Program::new("openssl", cluster.folder()).run(usual.chain(files).chain(more.iter().copied())).ok();
        (certificate, key)
    };
    let ((ca, ca_key), (other, _)) = (certify("ca", &[]), certify("other", &[]));
    let extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"];
    let (certificate, key) = certify("server", &[&["-CA", &ca, "-CAkey", &ca_key][..], &extensions].concat());
    let port = free_addresses(1)[0].port().to_string();
    let tls = ["--tls-port", &port, "--tls-cert-file", &certificate, "--tls-key-file", &key, "--tls-ca-cert-file", &ca];
    let mut server = Source::any(&tls);
    server.run("SET a 1; ACL SETUSER ana on >secret ~* +@all; ACL SETUSER default resetpass >other");
    let import = |host: &str, flags: &[&str], system_ca: &str| {
        let mut command = cluster.program().command();
        command.env("REDISCLI_AUTH", "secret").env("SSL_CERT_FILE", system_ca).env_remove("SSL_CERT_DIR");
        let url = format!("rediss://ana@{host}:{port}");
        let output = command.arg("-c").arg(cluster.context()).args(["import", "--from", &url]).args(flags).output();
        let output = output.expect("the program can be run");
        if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
    };
    let identity = ["--from-cert", &certificate, "--from-key", &key];
    assert!(import("127.0.0.1", &[], &ca).is_err());
    assert!(import("127.0.0.1", &identity, &other).expect_err("another authority").contains("--from-ca"));
    assert!(import("localhost", &identity, &ca).expect_err("another name").contains("not valid for name"));
    cluster.run(["import", "--from", &server.url(), "--from-ca", &ca]).assert_exit(2).assert_stderr(["rediss://"]);
    cluster.run(["get", "a"]).assert_exit(3);
    assert_eq!(import("127.0.0.1", &identity, &ca), Ok(()));
    assert_eq!(cluster.run(["get", "a"]).ok().text(), "1");
    assert_eq!(import("127.0.0.1", &[&identity[..], &["--from-ca", &ca]].concat(), &other), Ok(()));
    assert_eq!(import("localhost", &[&identity[..], &["--from-ca", &certificate]].concat(), &other), Ok(()));

    server.run("CONFIG SET tls-protocols TLSv1.2; SET a 2");
    assert!(import("127.0.0.1", &identity, &other).expect_err("another authority").contains("--from-ca"));
    assert!(import("127.0.0.1", &[], &ca).expect_err("no certificate").contains("--from-cert"));
    assert_eq!(import("127.0.0.1", &identity, &ca), Ok(()));
    assert_eq!(cluster.run(["get", "a"]).ok().text(), "2");
}
