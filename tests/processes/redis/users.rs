//! Nodes with a users file, and the reloading of certificates.

use crate::OUTBOARD;
use outboard_tests::{Cluster, RedisTools, wait_for, write_file};
use std::fs;

pub(crate) fn user_line(cluster: &Cluster, name: &str, password: &str, role: &str) -> String {
    let made = cluster.program().run_with_input(["redis", "user", name, "--role", role], password.as_bytes()).ok();
    format!("{}\n", made.text())
}

pub(crate) fn start_with_users(cluster: Cluster, text: &str) -> Cluster {
    let users = cluster.folder().join("users");
    write_file(&users, text);
    cluster.with_redis().with_arguments(["--redis-users".as_ref(), users.as_os_str()]).started()
}

/// Sends SIGHUP, and waits until the node logs `text` once more.
fn reload(cluster: &Cluster, text: &str) {
    let before = cluster.log(1).matches(text).count();
    cluster.hang_up(1);
    wait_for(text, || (cluster.log(1).matches(text).count() > before).then_some(()));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_sighup_or_a_change_reloads_the_certificate_unless_its_files_are_wrong() {
    let tools = RedisTools::find();
    let (cluster, other) = (Cluster::create(OUTBOARD, 1), Cluster::create(OUTBOARD, 1));
    // Any certificate works; those of nodes come with their authorities.
    let [old, new] = [&cluster, &other].map(|cluster| cluster.dir(1).join("identity"));
    let [certificate, key] = ["certificate.pem", "key.pem"].map(|name| cluster.folder().join(name));
    let install = |from: &std::path::Path, to: &std::path::Path| {
        fs::copy(from.join(to.file_name().expect("a file")), to).expect("the file can be copied");
    };
    install(&old, &certificate);
    install(&old, &key);
    let flags = ["--redis-cert".as_ref(), certificate.as_os_str(), "--redis-key".as_ref(), key.as_os_str()];
    let cluster = cluster.with_redis().with_arguments(flags).started();
    let trusted = || {
        [&old, &new].map(|identity| {
            let authority = identity.join("ca.pem").display().to_string();
            tools.cli(cluster.redis(1), ["--tls", "--cacert", &authority, "ping"]).code == Some(0)
        })
    };
    wait_for("the first certificate", || (trusted() == [true, false]).then_some(()));
    install(&new, &certificate);
    reload(&cluster, "the Redis listener keeps its certificate");
    fs::remove_file(&key).expect("the file exists");
    reload(&cluster, "the Redis listener keeps its certificate: cannot read");
    assert_eq!(trusted(), [true, false]);
    install(&new, &key);
    reload(&cluster, "reloaded the certificate of the Redis listener");
    assert_eq!(trusted(), [false, true]);
    install(&old, &certificate);
    install(&old, &key);
    wait_for("a reload without a signal", || (trusted() == [true, false]).then_some(()));
}
