//! The order of a hash's fields, which depends on a setting that the engine stores.

use crate::OUTBOARD;
use crate::releases::built_redis;
use outboard_tests::{Cluster, Redis, Reply};

const VALUE: &str = "hash-max-listpack-value";

fn setting(name: &str, value: &str) -> Reply {
    Reply::Array(vec![Reply::bulk(name), Reply::bulk(value)])
}

fn fields() -> impl Iterator<Item = String> {
    (0..20).rev().map(|number| format!("f{number}"))
}

/// Writes a hash that is too large to keep its order by default.
pub(crate) fn fill(client: &mut Redis, key: &str) {
    fields().for_each(|field| assert_eq!(client.call(["HSET", key, &field, &field.repeat(1_000)]), Reply::Integer(1)));
}

/// Checks the values of such a hash, and returns whether it has kept its order.
pub(crate) fn is_ordered(client: &mut Redis, key: &str) -> bool {
    fields().for_each(|field| assert!(client.call(["HGET", key, &field]) == Reply::bulk(field.repeat(1_000))));
    client.call(["HKEYS", key]) == Reply::Array(fields().map(Reply::bulk).collect())
}

#[test]
fn the_order_survives_exports_and_a_rollback_to_the_released_engine() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let released = cluster.engine_file("redis", &built_redis("e7a8f6e"));
    let cluster = cluster.with_engine(&released).started();
    let mut client = cluster.redis_client(1);
    assert_eq!(client.call(["CONFIG", "SET", VALUE, "5000"]), Reply::ok());
    assert_eq!(client.call(["CONFIG", "GET", VALUE]), setting(VALUE, "5000"), "the node keeps it for that engine");

    cluster.run(["engine", "upgrade", "redis", "--trial", "0", "--timeout", "100s"]).ok();
    fill(&mut client, "before");
    assert!(!is_ordered(&mut client, "before"));
    assert_eq!(client.call(["CONFIG", "SET", VALUE, "5000"]), Reply::ok());
    fill(&mut client, "h");
    for export in [&["export", "-"][..], &["export", "-", "--format", "rdb"]] {
        let file = cluster.run(export).ok().stdout;
        assert_eq!(client.call(["FLUSHALL"]), Reply::ok());
        cluster.run_with_input(["import", "-"], &file).ok();
        assert!(is_ordered(&mut client, "h"), "{export:?}");
    }

    cluster.run(["engine", "rollback", "--timeout", "100s"]).ok();
    assert!(is_ordered(&mut client, "h"));
    assert_eq!(client.call(["HSET", "h", "new", "1"]), Reply::Integer(1));
    assert_eq!(client.call(["HDEL", "h", "new"]), Reply::Integer(1));
    assert!(!is_ordered(&mut client, "h"), "that engine has made it large");
}
