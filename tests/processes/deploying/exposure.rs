//! Listeners outside loopback, on a machine whose network leads nowhere.

use super::network::{Network, wait_for_log};
use crate::OUTBOARD;
use outboard_tests::wait_for;

const START: &str = "start --data-dir data --listen 127.0.0.1:4410 --http off";
const TLS: &str = "--redis-cert own.crt --redis-key own.key";

#[test]
#[ignore = "needs outside programs"]
fn outside_a_listener_outside_loopback_demands_a_login_whatever_happens_to_the_password() {
    let network = Network::create(&["redis-cli", "openssl"]);
    let machine = &network.hub;
    machine.sh("openssl req -x509 -newkey ed25519 -nodes -subj /CN=own -keyout own.key -out own.crt");
    let start = |flags: &str| {
        let mut node = machine.outboard(&format!("{START} {flags}"));
        wait_for_log(&mut node, "listens on");
        node
    };
    let expect = |arguments: &str, reply: &str| {
        let line = ["redis-cli"].into_iter().chain(arguments.split(' '));
        wait_for(reply, || machine.spawn(line.clone()).finish().text().starts_with(reply).then_some(()));
    };
    let set_default = |rules: &str| {
        let line = format!("echo secret | {OUTBOARD} -c data/admin.toml redis acl setuser default {rules}");
        wait_for("a change of the user", || {
            (machine.spawn(["sh", "-c", &line]).finish().code == Some(0)).then_some(())
        });
    };

    let node = start(&format!("--redis 0.0.0.0:6379 --redis-sentinel 0.0.0.0:26379 {TLS}"));
    set_default("on");
    expect("--tls --insecure flushall", "DENIED");
    expect("--tls --insecure -p 26379 sentinel masters", "DENIED");
    set_default("--add-password");
    expect("--tls --insecure flushall", "NOAUTH");
    expect("--tls --insecure --pass secret flushall", "OK");
    set_default("nopass");
    expect("--tls --insecure flushall", "DENIED");
    expect("--tls --insecure --user default --pass any flushall", "DENIED");
    drop(node);

    let node = start(&format!("--redis 0.0.0.0:6379 {TLS} --redis-ca-cert own.crt --redis-tls-auth-clients optional"));
    expect("--tls --insecure flushall", "DENIED");
    drop(node);
    let node = start(&format!("--redis 0.0.0.0:6379 {TLS} --redis-ca-cert own.crt"));
    expect("--tls --insecure --cert own.crt --key own.key flushall", "OK");
    drop(node);

    let contradiction = format!("{START} --redis 0.0.0.0:6379 --redis-allow-anonymous --redis-require-login");
    machine.outboard(&contradiction).finish().assert_exit(2);
    let _node = start("--redis 0.0.0.0:6379 --redis-allow-anonymous");
    expect("flushall", "OK");
}
