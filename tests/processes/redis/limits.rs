//! The limits of a command as a setting of the cluster: a refusal, and the way out that it names.

use super::engine::run;
use crate::OUTBOARD;
use crate::monitoring::get;
use outboard_tests::{Cluster, Reply, free_addresses, wait_for};
use serde_json::Value;

/// Counts to its argument. A million steps need about 150 million units of fuel.
const COUNT: &str = "local n = 0 while n < ARGV[1] + 0 do n = n + 1 end return redis.call('incr', 'runs')";

fn limit(cluster: &Cluster, name: &str) -> Value {
    let document = cluster.run(["limits", "-o", "json"]).ok().document();
    let limits = document["limits"].as_array().expect("a list");
    limits.iter().find(|limit| limit["name"] == name).expect("the limit exists").clone()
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
