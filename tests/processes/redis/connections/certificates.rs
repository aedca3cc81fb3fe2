//! Client certificates from OpenSSL, with redis-cli. `host/redis/tests` has the cases of a handshake.

use crate::OUTBOARD;
use crate::audit;
use crate::redis::acl::acl;
use outboard_tests::{Cluster, Program, RedisTools, require_program, utf8, wait_for};
use std::fs;
use std::path::Path;

/// Creates `NAME.crt` and `NAME.key` in the folder: a CA, or a certificate that the CA has signed.
fn create(folder: &Path, name: &str, authority: Option<&str>) {
    let file = |name: &str, extension| format!("{}/{name}.{extension}", utf8(folder));
    let mut line = format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN={name} -keyout {} -out {}",
        file(name, "key"),
        file(name, "crt")
    );
    if let Some(authority) = authority {
        line += &format!(" -CA {} -CAkey {}", file(authority, "crt"), file(authority, "key"));
        line += " -addext basicConstraints=CA:FALSE";
    }
    Program::new("openssl", folder).run(line.split(' ')).ok();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_certificate_logs_its_user_in_on_every_node_until_the_user_or_the_ca_is_replaced() {
    require_program("openssl", "openssl");
    let tools = RedisTools::find();
    let cluster = Cluster::create(OUTBOARD, 2);
    let folder = cluster.folder().to_owned();
    ["ca", "next-ca"].iter().for_each(|name| create(&folder, name, None));
    for (name, authority) in [("server", "ca"), ("ana", "ca"), ("nobody", "ca"), ("ben", "next-ca")] {
        create(&folder, name, Some(authority));
    }
    let file = |name: &str| utf8(&folder.join(name)).to_owned();
    fs::copy(file("ca.crt"), file("clients.crt")).expect("the file can be copied");
    let [certificate, key, clients] = ["server.crt", "server.key", "clients.crt"].map(file);
    let flags = ["--redis-cert", &certificate, "--redis-key", &key, "--redis-ca-cert", &clients];
    let logins = ["--redis-require-login", "--redis-tls-auth-clients-user", "CN"];
    let mut cluster = cluster.with_redis().with_arguments(flags).with_arguments(logins).started();
    for user in ["ana", "ben"] {
        let create = || acl(&cluster, &format!("setuser {user} on ~{user}:* +@all"), "");
        wait_for("the format level with users", || (create().code == Some(0)).then_some(()));
    }
    let ask = |cluster: &Cluster, node, client: Option<&str>, line: &str| {
        let mut arguments = vec!["--tls".to_owned(), "--cacert".to_owned(), file("ca.crt")];
        if let Some(name) = client {
            arguments.extend([
                "--cert".into(),
                file(&format!("{name}.crt")),
                "--key".into(),
                file(&format!("{name}.key")),
            ]);
        }
        arguments.extend(line.split(' ').map(str::to_owned));
        let result = tools.cli(cluster.redis(node), arguments);
        (result.code == Some(0)).then(|| result.text().to_owned())
    };
    for node in cluster.all() {
        wait_for("the write", || (ask(&cluster, node, Some("ana"), "set ana:1 v")? == "OK").then_some(()));
        assert!(ask(&cluster, node, Some("ana"), "get ben:1").is_some_and(|reply| reply.starts_with("NOPERM")));
        assert!(ask(&cluster, node, Some("nobody"), "get ana:1").is_some_and(|reply| reply.starts_with("NOAUTH")));
        assert_eq!([None, Some("ben")].map(|client| ask(&cluster, node, client, "ping")), [None, None]);
        cluster.wait_for_log(node, "that a CA in --redis-ca-cert has signed");
    }
    audit::expect(&cluster, "unknown: login certificate nobody: denied");

    // A client that connects while its node starts is the same user.
    let follower = 3 - cluster.leader();
    cluster.kill(follower);
    cluster.start_node(follower);
    assert_eq!(wait_for("the listener", || ask(&cluster, follower, Some("ana"), "acl whoami")), "ana");

    acl(&cluster, "setuser ana off", "").ok();
    assert!(ask(&cluster, follower, Some("ana"), "get ana:1").is_some_and(|reply| reply.starts_with("NOAUTH")));
    fs::rename(file("next-ca.crt"), file("clients.crt")).expect("the file can be replaced");
    wait_for("the next CA", || (ask(&cluster, 1, Some("ben"), "acl whoami")? == "ben").then_some(()));
    assert_eq!(ask(&cluster, 1, Some("nobody"), "ping"), None);
}
