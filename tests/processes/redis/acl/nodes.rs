//! Nodes that have missed a change of the users.

use super::{boss, connect, create_boss, log_in, ok};
use crate::redis::engine::run;
use crate::redis::on_threads;
use outboard_tests::{Reply, wait_for};

#[test]
fn a_node_that_has_missed_a_change_passes_on_no_command_with_the_old_rights() {
    let mut cluster = on_threads(3);
    create_boss(&cluster);
    ok(&mut boss(&cluster, 1), "ACL SETUSER app on >old ~* +@all");
    cluster.caught_up();
    cluster.terminate(3);
    let mut client = boss(&cluster, 1);
    wait_for("a leader", || (run(&mut client, "ACL SETUSER default off") == Reply::ok()).then_some(()));
    ok(&mut client, "ACL SETUSER app resetpass >new");
    cluster.kill_all();

    // Alone, the node has only the users that it has applied.
    cluster.start_node(3);
    let mut clients = [connect(&cluster, 3), log_in(&cluster, 3, "app", "old").expect("the node knows no better")];
    for client in &mut clients {
        ok(client, "READONLY");
        assert_eq!(run(client, "GET k"), Reply::Nil);
    }
    cluster.start_all();
    std::thread::scope(|scope| {
        for mut client in clients {
            scope.spawn(move || {
                let refusal = wait_for("the end of the old rights", || match client.try_call(["SET", "k", "v"]) {
                    Ok(reply) if reply.is_error_of("CLUSTERDOWN") || reply.is_error_of("TRYAGAIN") => None,
                    reply => Some(reply),
                });
                assert!(refusal.as_ref().map_or(true, |reply| reply.is_error_of("NOAUTH")), "{refusal:?}");
            });
        }
    });
    cluster.settled();
    assert_eq!(run(&mut log_in(&cluster, 3, "app", "new").expect("it is right"), "GET k"), Reply::Nil);
}

#[test]
fn a_leader_that_was_replaced_while_it_was_frozen_lets_no_old_password_write() {
    let cluster = on_threads(3);
    create_boss(&cluster);
    let (frozen, other) = (cluster.leader(), cluster.leader() % 3 + 1);
    ok(&mut boss(&cluster, other), "ACL SETUSER app on >old ~* +@all");
    ok(&mut boss(&cluster, other), "ACL SETUSER leaked on >old ~leaked:* +@all");
    let mut leaked = log_in(&cluster, frozen, "leaked", "old").expect("it is right");
    let mut clients = [(); 2].map(|()| log_in(&cluster, frozen, "app", "old").expect("it is right"));
    cluster.freeze(frozen);
    let mut client = boss(&cluster, other);
    for line in ["ACL SETUSER app resetpass >new", "ACL DELUSER leaked", "ACL SETUSER leaked on >new ~* +@all"] {
        wait_for("a new leader", || (!run(&mut client, line).is_error()).then_some(()));
    }
    let [old, new] = &mut clients;
    old.send(b"RESET\r\nAUTH app old\r\nCLIENT GETNAME\r\nACL WHOAMI\r\n").expect("the kernel takes it");
    new.send(b"AUTH app new\r\n").expect("the kernel takes it");
    cluster.thaw(frozen);
    assert_eq!(new.reply().expect("it stays open"), Reply::ok());
    let is_app = (0..4).filter_map(|_| old.reply().ok()).last() == Some(Reply::bulk("app"));
    assert!(!is_app || old.try_call(["SET", "k", "v"]).ok() != Some(Reply::ok()));
    wait_for("the end of the deleted user", || leaked.try_call(["PING"]).is_err().then_some(()));
}
