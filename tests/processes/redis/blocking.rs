//! Blocking commands of the engine `redis`, through any node and over QUIC.

use super::engine::{cluster, fields, run};
use outboard_client::Client;
use outboard_tests::{Cluster, Redis, Reply, command as encode, runtime, wait_for};
use std::time::Duration;

fn blocked_clients(cluster: &Cluster, node: usize) -> u64 {
    fields(&mut cluster.redis_client(node), "clients")["blocked_clients"].parse().expect("a number")
}

/// Sends a command, and returns when it waits.
fn waiter(cluster: &Cluster, node: usize, line: &str) -> Redis {
    let before = blocked_clients(cluster, node);
    let mut client = cluster.redis_client(node);
    client.send(&encode(line.split(' '))).expect("the node is reachable");
    wait_for("a blocked client", || (blocked_clients(cluster, node) > before).then_some(()));
    // The node sends this write after the request for a turn, so the leader has that too.
    cluster.redis_client(node).call(["DEL", "nothing"]);
    client
}

fn popped(key: &str, element: &str) -> Reply {
    Reply::Array(vec![Reply::bulk(key), Reply::bulk(element)])
}

#[test]
fn the_first_waiter_is_served_first_through_any_node_and_one_that_has_left_takes_nothing() {
    let cluster = cluster(3);
    let gone = waiter(&cluster, 2, "BLPOP q 0");
    let mut waiters = [3, 1, 2].map(|node| waiter(&cluster, node, "BLPOP other q 0"));
    drop(gone);
    wait_for("the client to leave", || (blocked_clients(&cluster, 2) == 1).then_some(()));
    let mut client = cluster.redis_client(1);
    for (waiter, element) in waiters.iter_mut().zip(["a", "b", "c"]) {
        run(&mut client, &format!("RPUSH q {element}"));
        assert_eq!(waiter.reply().expect("a reply"), popped("q", element));
    }
    assert_eq!(run(&mut client, "BRPOP q 0.05"), Reply::Nil);
    assert_eq!(run(&mut client, "EXISTS q"), Reply::Integer(0));

    // On a busy machine, a turn may pass before its client takes it.
    wait_for("a newcomer that leaves the element to a waiter", || {
        let mut first = waiter(&cluster, 2, "BLPOP q 0");
        client.send(b"RPUSH q d\r\nBLPOP q 0.01\r\nRPUSH q e\r\n").expect("the node is reachable");
        let replies = [(); 3].map(|()| client.reply().expect("a reply"));
        let served = first.reply().expect("a reply");
        run(&mut client, "DEL q");
        (replies[1] == Reply::Nil && served == popped("q", "d")).then_some(())
    });

    let mut readers = [1, 2].map(|node| waiter(&cluster, node, "XREAD BLOCK 0 STREAMS s $"));
    run(&mut client, "XADD s 1-1 f v");
    let entry = Reply::Array(vec![Reply::bulk("1-1"), popped("f", "v")]);
    let stream = Reply::Array(vec![Reply::Array(vec![Reply::bulk("s"), Reply::Array(vec![entry])])]);
    readers.iter_mut().for_each(|reader| assert_eq!(reader.reply().expect("a reply"), stream));
}

#[test]
fn a_command_waits_over_quic_in_its_own_database() {
    let cluster = cluster(1);
    let pop = cluster.spawn(["--database", "3", "call", "BLPOP", "q", "0"]);
    runtime().block_on(async {
        let client = Client::connect_with(&cluster.client_context(), cluster.client_options()).await.expect("connects");
        let client = client.select(4);
        let blocked = || client.command(["BLPOP", "q", "0"]).may_wait(true).send();
        assert!(tokio::time::timeout(Duration::from_millis(300), blocked()).await.is_err(), "it waits");
        let timed_out = client.command(["BLPOP", "q", "0.1"]).may_wait(true).await;
        assert_eq!(timed_out.expect("a reply"), outboard_client::Reply::Nil);
        client.command(["RPUSH", "q", "kept"]).await.expect("a reply");
        assert_eq!(client.command(["LLEN", "q"]).await.expect("a reply"), outboard_client::Reply::Integer(1));
    });
    cluster.run(["--database", "3", "call", "RPUSH", "q", "job"]).ok();
    assert!(pop.finish().ok().text().contains("job"));
}
