//! Nodes with a users file, and the reloading of certificates.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, RedisTools, Reply, wait_for, write_file};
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
fn a_password_file_protects_the_default_user_beside_a_users_file_and_is_reloaded() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let (file, users) = (cluster.folder().join("password"), user_line(&cluster, "ana", "hers", "reader"));
    write_file(&file, "\u{feff}first wörd\r\n");
    let cluster = cluster.with_arguments(["--redis-password-file".as_ref(), file.as_os_str()]);
    let cluster = start_with_users(cluster, users.trim_end());
    let connect = || Redis::connect(cluster.redis(1)).expect("the node listens");
    let mut early = connect();
    assert!(early.call(["GET", "k"]).is_error_of("NOAUTH"));
    assert_eq!(early.call(["AUTH", "first wörd"]), Reply::ok());
    assert_eq!(connect().call(["AUTH", "ana", "hers"]), Reply::ok());
    for wrong in ["\n", "two\nlines"] {
        write_file(&file, wrong);
        reload(&cluster, "expected one line with a password");
    }
    write_file(&file, "\nfirst wörd\n  \n");
    reload(&cluster, "reloaded the users");
    assert_eq!(early.call(["SET", "k", "v"]), Reply::ok(), "the password is the same");
    write_file(&file, "second");
    wait_for("the new password", || (connect().call(["AUTH", "second"]) == Reply::ok()).then_some(()));
    assert!(connect().call(["AUTH", "first wörd"]).is_error_of("WRONGPASS"));
    assert!(!cluster.log(1).contains("wörd"));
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
