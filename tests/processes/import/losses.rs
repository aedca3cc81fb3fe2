//! Whatever an import from a server or an export leaves out needs `--allow-loss`.

use super::redis_server::Source;
use super::round_trip::fetch;
use super::save;
use crate::redis::engine::{cluster, run};
use outboard_tests::{Cluster, CommandResult, RedisServer, Reply, read_bytes, utf8, wait_for};
use serde_json::json;

/// Imports as the user `reader`, whose password is `secret`. `rest` follows the address.
fn import_as_reader(cluster: &Cluster, address: impl std::fmt::Display, rest: &str) -> CommandResult {
    let program = cluster.program().with_variables(&[("REDISCLI_AUTH", "secret")]);
    let line = format!("import -o json --from redis://reader@{address}{rest}");
    program.run(["-c", utf8(cluster.context())].into_iter().chain(line.split(' ')))
}

#[track_caller]
fn assert_needs(result: CommandResult, kinds: &str) -> CommandResult {
    let result = result.assert_exit(1);
    assert!(result.stderr.contains(&format!("--allow-loss {kinds}\"")), "{result}");
    result
}

#[test]
#[ignore = "needs outside programs"]
fn outside_what_the_user_of_a_source_may_not_read_stops_an_import_before_its_first_write() {
    let (mut server, cluster) = (Source::start(&RedisServer::newer_program(), &[]), cluster(1));
    let (address, client) = (server.address, &mut cluster.redis_client(1));
    let import = |rest| import_as_reader(&cluster, address, rest);
    server.run("SET a new; SELECT 7; SET b 1; ACL SETUSER reader on >secret ~* +@read");
    run(client, "SET a old");

    assert_needs(import(""), "databases,functions").assert_stderr(["OB1014", "nothing was imported", "SELECT"]);
    assert_needs(import(" --allow-loss functions"), "databases,functions");
    assert_needs(import(" --dry-run"), "databases,functions");
    assert_eq!(run(client, "GET a"), Reply::bulk("old"));
    assert_eq!(
        import(" --allow-loss databases,functions").ok().document()["losses"],
        json!(["databases", "functions"])
    );
    assert_eq!(run(client, "GET a"), Reply::bulk("new"));

    // INFO shows which databases have keys, and that there is no library.
    server.run("ACL SETUSER reader +info");
    assert_needs(import(""), "databases").assert_stderr(["database 7"]);
    import(" --allow-loss databases").ok();
    assert_eq!(import("/0").ok().document()["losses"], json!([]));
    server.load_library();
    assert_needs(import("/0"), "functions");

    server.run("SELECT 0; HSETEX h EX 1000 FIELDS 1 f v; ACL SETUSER reader -info +select +function|list");
    import("").ok();
    server.run("ACL SETUSER reader -hpexpiretime");
    assert_needs(import(""), "expiries");
    import(" --allow-loss expiries").ok();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_single_database_that_valkey_denies_does_not_hide_the_later_ones() {
    let (mut server, cluster) = (Source::start(&RedisServer::valkey_program(), &[]), cluster(1));
    server.run("SELECT 2; SET denied 1; SELECT 3; SET later 1");
    server.run("ACL SETUSER reader on >secret ~* db=0,1,3 +@read +select +function|list");

    assert_needs(import_as_reader(&cluster, server.address, ""), "databases");
    import_as_reader(&cluster, server.address, " --allow-loss databases").ok();
    assert_eq!(cluster.run(["get", "later", "--database", "3"]).ok().text(), "1");
}

#[test]
fn a_user_who_sees_only_some_keys_of_a_cluster_gets_no_copy_that_looks_complete() {
    let (source, target) = (cluster(1), cluster(1));
    let client = &mut source.redis_client(1);
    assert_eq!(run(client, "MSET app:a 1 other 2"), Reply::ok());
    source.run_with_input("redis acl setuser reader --add-password on ~app:* +@all".split(' '), b"secret").ok();
    wait_for("the user", || (run(client, "AUTH reader secret") == Reply::ok()).then_some(()));

    assert_needs(import_as_reader(&target, source.redis(1), ""), "records").assert_stderr(["%R~*"]);
    assert_eq!(import_as_reader(&target, source.redis(1), " --allow-loss records").ok().document()["records"], 1);
    run(client, "REPLCONF rdb-only 1");
    assert!(run(client, "SYNC").is_error_of("NOPERM"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_no_rdb_file_makes_a_server_misread_a_stream() {
    let cluster = cluster(1);
    let (client, path) = (&mut cluster.redis_client(1), save(&cluster, "dump.rdb", b"old"));
    let [old, new, valkey] = [
        RedisServer::programs().pop().expect("there is one"),
        RedisServer::newer_program(),
        RedisServer::valkey_program(),
    ];

    for (name, value) in [(1, 16_378), (16_378, 1), (1, 2_097_146)] {
        run(client, "DEL s");
        client.call(["XADD", "s", "1-1", &"n".repeat(name), &"v".repeat(value), "last", "field"]);
        run(client, "XADD s 2-1 next entry");
        let before = read_bytes(&path);
        for flags in [&[][..], &["--target", "redis-7.4"]] {
            let refused = cluster.run(["export", &path, "--format", "rdb"].iter().chain(flags));
            refused.assert_exit(2).assert_stderr(["the stream s", "--target redis-7.2"]);
        }
        assert!(read_bytes(&path) == before);

        let fetched = fetch(&mut cluster.redis_client(1)).expect("there is a file");
        assert!(fetched.starts_with(b"REDIS0014"), "earlier servers refuse this version");
        let exported = |target| {
            cluster.run(["export", &path, "--target", target]).ok();
            read_bytes(&path)
        };
        assert!(exported("redis-8.8") == fetched);
        for (program, target) in [(&old, "redis-7.2"), (&new, "redis-8.8"), (&valkey, "valkey-9")] {
            let mut server = Source::with_snapshot(program, &exported(target));
            for line in ["XRANGE s - +", "XREVRANGE s + -"] {
                assert!(run(&mut server.client, line) == run(client, line), "{target}: {line}");
            }
        }
    }
}

#[test]
fn a_cluster_with_a_custom_engine_gives_no_copy_that_looks_complete() {
    let source = Cluster::create(crate::OUTBOARD, 1).with_redis();
    let engine = source.engine_file("relay", outboard_test_engines::RELAY);
    let (source, target) = (source.with_engine(&engine).started(), cluster(1));
    assert_eq!(run(&mut source.redis_client(1), "SET a 1"), Reply::ok());
    let line = format!("import -o json --from redis://{}", source.redis(1));
    assert_needs(target.run(line.split(' ')), "tables,timers");
    assert_eq!(target.run(format!("{line} --allow-loss tables,timers").split(' ')).ok().document()["records"], 1);
}
