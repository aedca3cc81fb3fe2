//! Redis clients have no certificates or roles, so they have a separate listener with its own
//! users.

use super::{DeniedRequest, TargetCluster, utf8};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, free_addresses, wait_for, write_file};

const PASSWORD: &str = "correct horse";

/// Commands on a connection that is not logged in, and the first word of the reply.
const WITHOUT_LOGIN: [(&[&str], &str); 9] = [
    (&["GET", "protected"], "NOAUTH"),
    (&["SET", "protected", "changed"], "NOAUTH"),
    (&["FLUSHALL"], "NOAUTH"),
    (&["MULTI"], "NOAUTH"),
    (&["CONFIG", "GET", "*"], "NOAUTH"),
    (&["HELLO", "3"], "NOAUTH"),
    (&["AUTH", "ana", "battery staple"], "WRONGPASS"),
    (&["AUTH", "eve", PASSWORD], "WRONGPASS"),
    (&["AUTH", PASSWORD], "WRONGPASS"),
];

/// Administrative commands. A Redis user has access to data only.
const ADMINISTRATIVE_COMMANDS: [&[&str]; 8] = [
    &["MEMBER", "REMOVE", "n1"],
    &["TOKEN", "CREATE"],
    &["CONFIG", "SET", "requirepass", ""],
    &["ACL", "SETUSER", "eve", "on", "nopass"],
    &["SHUTDOWN", "NOSAVE"],
    &["REPLICAOF", "NO", "ONE"],
    &["DEBUG", "RELOAD"],
    &["MODULE", "LOAD", "/tmp/x.so"],
];

#[test]
fn a_redis_client_needs_a_password_and_has_access_to_data_only() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let generated = cluster.program().run_with_input(["redis", "user", "ana"], format!("{PASSWORD}\n").as_bytes()).ok();
    let users = cluster.folder().join("users");
    write_file(&users, generated.text());
    let cluster = cluster.with_arguments(["--redis-users", utf8(&users)]).started();
    let target = TargetCluster::of(&cluster);
    let mut redis = wait_for("the Redis listener", || Redis::connect(cluster.redis(1)).ok());
    let before = target.content();
    for (command, error) in WITHOUT_LOGIN {
        let refused = redis.call(command);
        assert!(refused.is_error_of(error), "{command:?} returned {refused:?}");
        assert_eq!(target.content(), before, "{command:?} changed the cluster");
    }
    assert_eq!(redis.call(["AUTH", "ana", PASSWORD]), Reply::ok());
    assert_eq!(redis.call(["GET", "protected"]), Reply::bulk("unchanged"));
    for command in ADMINISTRATIVE_COMMANDS {
        let refused = redis.call(command);
        assert!(refused.is_error(), "{command:?} returned {refused:?}");
        assert_eq!(target.content(), before, "{command:?} changed the cluster");
    }
    public_listener(&cluster, &target);
}

/// A node refuses to start with a Redis listener that is open to everyone.
fn public_listener(cluster: &Cluster, target: &TargetCluster) {
    let port = free_addresses(1)[0].port();
    let dir = target.folder.join("another");
    for open in [format!("0.0.0.0:{port}"), format!("[::]:{port}")] {
        let line = ["start", "--data-dir", utf8(&dir), "--redis", &open];
        let stderr = ["OB2001", &open, "--redis-users FILE", "--redis-cert FILE"];
        target.assert_denied(
            cluster.context(),
            &DeniedRequest { label: "a public Redis listener", line: &line, exit: 2, stderr: &stderr },
        );
    }
    assert!(!dir.exists(), "a rejected start creates no directory");
}
