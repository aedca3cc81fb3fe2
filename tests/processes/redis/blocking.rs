//! Blocking commands of the engine `redis` over QUIC.

use super::engine::cluster;
use outboard_client::Client;
use outboard_tests::runtime;
use std::time::Duration;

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
