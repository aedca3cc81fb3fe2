//! The limits of a command as a setting of the cluster: refusals, `outboard limits`, and nodes that
//! are too small.

use super::engine::run;
use crate::OUTBOARD;
use crate::monitoring::get;
use outboard_tests::{Cluster, Reply, free_addresses, wait_for};
use serde_json::Value;

/// Counts to its argument. A million steps need about 150 million units of fuel.
const COUNT: &str = "local n = 0 while n < ARGV[1] + 0 do n = n + 1 end return redis.call('incr', 'runs')";

fn set_memory(cluster: &mut Cluster, n: usize, memory: &str) {
    cluster.set_environment(n, vec![("OUTBOARD_MEMORY".to_owned(), memory.to_owned())]);
}

fn limit(cluster: &Cluster, name: &str) -> Value {
    let document = cluster.run(["limits", "-o", "json"]).ok().document();
    let limits = document["limits"].as_array().expect("a list");
    limits.iter().find(|limit| limit["name"] == name).expect("the limit exists").clone()
}

fn wait_for_limit(cluster: &Cluster, name: &str, mib: u64) {
    wait_for(&format!("{name} of {mib} MiB"), || (limit(cluster, name)["value"] == mib << 20).then_some(()));
}

fn warnings(cluster: &Cluster) -> String {
    cluster.status().0["warnings"].to_string()
}

fn error(reply: Reply) -> String {
    if let Reply::Error(text) = reply { text } else { panic!("no error: {reply:?}") }
}

#[test]
fn a_refusal_names_the_way_out_and_an_admin_can_take_it() {
    let http = free_addresses(1)[0];
    let cluster = Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis");
    let mut cluster = cluster.with_arguments(["--http", &http.to_string(), "--memory", "1GiB"]).started();
    cluster.run(["limits", "set", "fuel", "100000000"]).ok();
    let mut client = cluster.redis_client(1);
    let Reply::Bulk(sha) = client.call(["SCRIPT", "LOAD", COUNT]) else { panic!("it is loaded") };
    let sha = String::from_utf8(sha).expect("digits");
    let clean_up = format!("EVALSHA {sha} 0 3000000");

    let refusal = error(run(&mut client, &clean_up));
    assert!(refusal.contains("ran out of fuel and changed nothing: the limit 'fuel' is 100000000 units"), "{refusal}");
    wait_for("a warning", || warnings(&cluster).contains(&sha).then_some(()));
    assert!(warnings(&cluster).contains("outboard limits set fuel") && cluster.status().health() == "healthy");
    cluster.wait_for_log(1, &sha);
    let (_, metrics) = get(http, "/metrics").expect("the page is served");
    assert!(metrics.contains("outboard_limit_refusals_total{limit=\"fuel\"} 1\n"), "{metrics}");

    let (_, way_out) = refusal.split_once("raise it with: outboard ").expect("a command");
    cluster.run(way_out.split(' ')).ok();
    assert_eq!(run(&mut client, &clean_up), Reply::Integer(1));
    assert_eq!(warnings(&cluster), "[]");

    // The setting is part of the log, and of a backup.
    let chosen = limit(&cluster, "fuel");
    assert_eq!(chosen["source"], "admin");
    cluster.kill(1);
    cluster.start_all();
    assert_eq!(run(&mut cluster.redis_client(1), "GET runs"), Reply::bulk("1"));
    assert_eq!(limit(&cluster, "fuel"), chosen);
    cluster.run(["limits", "reset"]).ok();
    assert_eq!(limit(&cluster, "fuel")["source"], "default");
}

#[test]
fn every_size_has_a_refusal_with_its_name_and_a_wrong_value_changes_nothing() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis");
    let cluster = cluster.with_arguments(["--memory", "512MiB"]).started();
    let mut client = cluster.redis_client(1);
    let ten = vec![b'x'; 10 << 20];
    assert_eq!(client.call([&b"SET"[..], b"ten", &ten]), Reply::ok());
    let copies = "for i = 1, 7 do redis.call('copy', 'ten', 'copy' .. i) end";
    let strings = "local all = {} for i = 1, 1e4 do all[i] = string.rep('x', 1e5) .. i end";
    let refusals = [
        ("command' is 18 MiB", client.call([&b"MSET"[..], b"a", &ten, b"b", &ten])),
        ("arguments' is 524288", client.call(std::iter::once("DEL").chain(std::iter::repeat_n("k", 1 << 19)))),
        ("replies' is 32 MiB", run(&mut client, "MGET ten ten ten ten")),
        ("writes' is 64 MiB", client.call(["EVAL", copies, "0"])),
        ("memory' is 128 MiB", client.call(["EVAL", strings, "0"])),
    ];
    for (named, refusal) in refusals {
        let (refusal, (name, _)) = (error(refusal), named.split_once('\'').expect("a name"));
        assert!(refusal.contains(named) && refusal.contains(&format!("outboard limits set {name} ")), "{refusal}");
        wait_for("its count", || limit(&cluster, name)["refusals"]["count"].as_u64());
    }
    assert_eq!(run(&mut client, "DBSIZE"), Reply::Integer(1));

    cluster.run(["limits", "set", "writes", "128MiB"]).assert_stderr(["needs --memory 1GiB", "n1 has --memory 512MiB"]);
    cluster.run(["limits", "set", "writes", "128"]).assert_exit(2).assert_stderr(["between 64 MiB and 2048 MiB"]);
    cluster.run(["limits", "set", "fule", "60s"]).assert_exit(2).assert_stderr(["fuel"]);
    cluster.run(["limits", "set", "fuel", "60s", "--dry-run"]).ok();
    assert_eq!([&limit(&cluster, "writes")["source"], &limit(&cluster, "fuel")["source"]], ["reduced", "default"]);
}

#[test]
fn the_limits_rise_with_the_smallest_member_and_fall_only_when_an_admin_says_so() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_redis();
    for (n, memory) in [(1, "1GiB"), (2, "2GiB"), (3, "512MiB")] {
        set_memory(&mut cluster, n, memory);
    }
    let mut cluster = cluster.started();
    wait_for("a warning", || warnings(&cluster).contains("reduced to fit the memory of n3").then_some(()));
    wait_for_limit(&cluster, "writes", 64);

    cluster.terminate(3);
    set_memory(&mut cluster, 3, "1GiB");
    cluster.start_node(3);
    wait_for_limit(&cluster, "writes", 128);
    cluster.settled();
    assert_eq!(warnings(&cluster), "[]");

    cluster.terminate(3);
    cluster.try_start_with(3, ["--memory", "512MiB"]).assert_exit(2).assert_stderr(["--memory 1GiB", "limits fit"]);
    set_memory(&mut cluster, 3, "1GiB");
    cluster.start_node(3);
    cluster.settled();

    let token = cluster.run(["token", "create", "--uses", "2"]).ok().text().to_owned();
    let [seed, listen] = [cluster.address(1), free_addresses(1)[0]].map(|address| address.to_string());
    let dir = cluster.folder().join("small").display().to_string();
    let join = ["join", &seed, &token, "--data-dir", &dir, "--listen", &listen, "--memory", "512MiB", "--http", "off"];
    cluster.program().run(join).assert_exit(2).assert_stderr(["--memory 1GiB"]);

    cluster.run(["limits", "fit", "512MiB"]).ok();
    wait_for_limit(&cluster, "writes", 64);
    let _small = cluster.program().spawn(["start", "--data-dir", &dir, "--memory", "512MiB", "--http", "off"]);
    wait_for("four nodes", || cluster.try_status().filter(|it| it.nodes().len() == 4 && it.is_settled()));
}
