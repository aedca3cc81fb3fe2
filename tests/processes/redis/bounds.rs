//! What an operator watches and bounds with INFO and CONFIG SET. `host/redis/tests/redis/guards.rs`
//! has the rules of the listener.

use super::engine::{self, fields, run};
use outboard_tests::{Reply, command, wait_for};

#[test]
fn info_counts_the_stored_scripts_however_many_there_are() {
    let cluster = engine::cluster(1);
    let (mut client, mut watcher) = (cluster.redis_client(1), cluster.redis_client(1));
    let mut await_count = |count: &str| {
        let mut shown = || fields(&mut watcher, "memory").remove("number_of_cached_scripts");
        wait_for("the number of scripts", || shown().filter(|shown| shown == count));
    };
    for words in [["EVAL", "return 1", "0"], ["SCRIPT", "LOAD", "return 1"], ["SCRIPT", "LOAD", "return 2"]] {
        assert!(!client.call(words).is_error());
    }
    await_count("2");
    let loads = (1..=600).flat_map(|number| command(["SCRIPT", "LOAD", &format!("return {number}")]));
    client.send(&loads.collect::<Vec<u8>>()).expect("it is sent");
    (0..600).for_each(|_| assert!(!client.reply().expect("a reply").is_error()));
    await_count("600");
    assert_eq!(run(&mut client, "SCRIPT FLUSH"), Reply::ok());
    await_count("0");
}
