//! What scripts for earlier releases expect of `watch`.

use super::engine::{cluster, run};
use outboard_tests::{Cluster, Reply, wait_for};
use serde_json::{Value, json};

/// Returns the first documents of `watch`, which has these further arguments.
fn watched(cluster: &Cluster, arguments: &[&str], count: usize) -> Vec<Value> {
    let watch = cluster.spawn(["watch", "-o", "json", "--from", "1"].iter().chain(arguments));
    wait_for("the changes", || {
        let text = watch.stdout_text();
        let documents = serde_json::Deserializer::from_str(&text).into_iter().map_while(Result::ok);
        Some(documents.take(count).collect::<Vec<Value>>()).filter(|documents| documents.len() == count)
    })
}

#[test]
fn watch_lists_each_written_or_flushed_key_once() {
    let cluster = cluster(1);
    let client = &mut cluster.redis_client(1);
    for line in ["SET user/1 x EX 100", "SET other x", "FLUSHALL", "SET other x", "FLUSHDB", "SET user/2 x"] {
        assert_eq!(run(client, line), Reply::ok());
    }
    let all = watched(&cluster, &["--values"], 3);
    assert_eq!([&all[0]["keys"], &all[0]["events"]], [&json!([{ "utf8": "user/1" }]), &json!(["set"])]);
    assert_eq!((&all[0]["all_events"][1]["event"], &all[0]["values"]), (&json!("expire"), &json!([null])));
    assert_eq!((&all[2]["command"], all[2]["keys"].as_array().map(Vec::len)), (&json!("FLUSHALL"), Some(2)));
    let keys: Vec<Value> = watched(&cluster, &["--prefix", "user/"], 3).iter().map(|it| it["keys"].clone()).collect();
    assert_eq!(keys, ["user/1", "user/1", "user/2"].map(|key| json!([{ "utf8": key }])));

    // Too many keys to name them.
    client.call(["MSET".to_owned()].into_iter().chain((0..2 * 15_001).map(|word| word.to_string())));
    run(client, "FLUSHALL");
    let flush = watched(&cluster, &["--prefix", "user/"], 4).remove(3);
    assert_eq!([&flush["command"], &flush["keys"]], [&json!("FLUSHALL"), &Value::Null]);
}
