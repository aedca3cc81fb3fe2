//! Passwords that are typed into the command line or given to the native client.

use super::passwords::read;
use crate::OUTBOARD;
use outboard_client::Client;
use outboard_tests::{Cluster, runtime};

#[test]
fn a_password_in_a_command_for_the_engine_stays_in_the_client() {
    const SECRET: &str = "correct-horse";
    let mut cluster = Cluster::start(OUTBOARD, 1);
    let rule = format!(">{SECRET}");
    let refused = [
        (cluster.run(["call", "ACL", "SETUSER", "app", &rule]), "outboard redis acl setuser"),
        (cluster.run(["call", "CONFIG", "SET", "requirepass", SECRET]), "outboard redis acl setuser"),
        (cluster.run(["shell", "--exec", &format!("call hello 3 auth app {SECRET}")]), "redis-cli --user"),
        (cluster.run_with_input(["shell"], format!("auth {SECRET}").as_bytes()), "redis-cli --user"),
    ];
    for (result, advice) in refused {
        let result = result.assert_exit(7).assert_stderr([advice]);
        assert!(!result.text().contains(SECRET) && !result.stderr.contains(SECRET), "{result}");
    }
    runtime().block_on(async {
        let client = Client::connect_with(&cluster.client_context(), cluster.client_options()).await.expect("it runs");
        let error = client.transaction().command(["SET", "k", "v"]).command(["AUTH", SECRET]).await;
        assert_eq!(error.expect_err("there is no AUTH").unknown_command(), Some("AUTH"));
        client.set("last", "in-the-log").await.expect("it is written");
    });
    cluster.kill(1);
    let mut log = Vec::new();
    read(&cluster.dir(1).join("log"), &mut log);
    let log = String::from_utf8_lossy(&log);
    assert!(log.contains("in-the-log") && !log.contains(SECRET));
}
