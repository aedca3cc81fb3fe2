//! The settings that the engine stores: those of modules, and that which decides the order of a
//! hash's fields.

use super::acl::{boss, create_boss, log_in, ok};
use super::engine::{cluster_of, run};
use crate::releases::built_redis;
use crate::stack::redis_stack;
use crate::{OUTBOARD, audit};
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

#[test]
fn the_settings_of_a_module_hold_on_all_nodes_and_outlast_the_module() {
    const SIZE: &str = "bf-initial-size";
    let mut cluster = cluster_of(redis_stack(), 3);
    create_boss(&cluster);
    let client = &mut boss(&cluster, 1);
    assert_eq!(run(client, "CONFIG GET bf-initial-*"), setting(SIZE, "100"));
    ok(client, "CONFIG SET bf-initial-size 50 hash-max-listpack-value 1kb");
    audit::expect(&cluster, "user boss: CONFIG SET bf-initial-size hash-max-listpack-value: ok");

    let refused = run(client, "CONFIG SET bf-initial-size 60 hash-max-listpack-value 5 timeout 9 bf-error-rate 7");
    let start = "ERR CONFIG SET failed (possibly related to argument 'bf-error-rate') - ";
    assert!(matches!(&refused, Reply::Error(text) if text.starts_with(start)), "{refused:?}");
    audit::expect(&cluster, "user boss: CONFIG SET * bf-error-rate: failed");
    assert_eq!(run(client, "CONFIG GET timeout"), setting("timeout", "0"));
    ok(client, "ACL SETUSER app on >secret ~* +@all -config|set");
    let app = &mut log_in(&cluster, 1, "app", "secret").expect("the password is right");
    for line in ["CONFIG SET bf-initial-size 70", "HOUSEKEEPING.SETTINGS bf-initial-size 70"] {
        assert!(run(app, line).is_error_of("NOPERM"), "{line}");
    }

    ok(client, "FLUSHALL");
    cluster.run(["engine", "upgrade", "redis", "--trial", "0", "--timeout", "100s"]).ok();
    assert_eq!(run(client, "CONFIG GET bf-*"), Reply::Array(Vec::new()));
    cluster.run(["engine", "rollback", "--timeout", "100s"]).ok();
    cluster.crash_and_restart_all();
    cluster.settled();
    for node in cluster.all() {
        let client = &mut boss(&cluster, node);
        assert_eq!(run(client, "CONFIG GET bf-initial-size"), setting(SIZE, "50"));
        assert_eq!(client.call(["CONFIG", "GET", VALUE]), setting(VALUE, "1024"));
    }
    let client = &mut boss(&cluster, 2);
    assert_eq!(run(client, "BF.ADD seen a"), Reply::Integer(1));
    assert_eq!(run(client, "BF.INFO seen CAPACITY"), Reply::Array(vec![Reply::Integer(50)]));
}
