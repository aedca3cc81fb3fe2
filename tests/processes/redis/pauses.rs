//! CLIENT PAUSE stops the writes through all nodes.

use super::engine::{cluster, run};
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, command as encode, wait_for};

/// The ways in which a client adds 1 to the key `n`, each with the number of its replies.
fn increment(random: &mut Random) -> (Vec<u8>, usize) {
    match random.below(3) {
        0 => (encode(["INCR", "n"]), 1),
        1 => (encode(["EVAL", "return redis.call('INCR', 'n')", "0"]), 1),
        _ => ([encode(["MULTI"]), encode(["INCR", "n"]), encode(["EXEC"])].concat(), 3),
    }
}

/// Reads the key through every node, also in a transaction, which goes through the log.
#[track_caller]
fn assert_counter(cluster: &Cluster, expected: u64, context: &str) {
    for node in cluster.all() {
        let mut client = cluster.redis_client(node);
        let replies = ["GET n", "MULTI", "GET n", "EXEC"].map(|line| run(&mut client, line));
        let value = Reply::bulk(expected.to_string());
        assert_eq!([&replies[0], &replies[3]], [&value, &Reply::Array(vec![value.clone()])], "n{node}, {context}");
    }
}

#[test]
fn no_write_takes_effect_during_a_pause_and_each_one_after_it() {
    let (cluster, mut random, mut count) = (cluster(3), Random::new(7), 0);
    assert_eq!(run(&mut cluster.redis_client(1), "SET n 0"), Reply::ok());
    cluster.settled();
    for round in 0..6 {
        let leader = cluster.leader();
        let mut writers: Vec<Redis> = cluster.all().into_iter().map(|node| cluster.redis_client(node)).collect();
        // This node gets a write before it has learnt of the pause.
        let lagging = (round % 3 == 1).then_some(leader % 3 + 1);
        let nodes = Vec::from_iter(cluster.all().into_iter().filter(|node| Some(*node) != lagging));
        let mut admin = cluster.redis_client(*random.pick(&nodes));
        lagging.into_iter().for_each(|node| cluster.freeze(node));
        assert_eq!(run(&mut admin, "CLIENT PAUSE 600000 WRITE"), Reply::ok());
        let mut send = |writer: &mut Redis| {
            let (bytes, replies) = increment(&mut random);
            writer.send(&bytes).expect("the system takes it");
            replies
        };
        let replies: Vec<usize> = writers.iter_mut().map(&mut send).collect();
        lagging.into_iter().for_each(|node| cluster.thaw(node));
        assert_counter(&cluster, count, &format!("round {round}"));
        if round % 2 == 1 {
            cluster.make_leader(leader % 3 + 1);
            assert_counter(&cluster, count, &format!("round {round} with a new leader"));
        }
        assert_eq!(run(&mut cluster.redis_client(*random.pick(&nodes)), "CLIENT UNPAUSE"), Reply::ok());
        for (writer, replies) in writers.iter_mut().zip(replies) {
            (0..replies).for_each(|_| assert!(!writer.reply().expect("a reply").is_error(), "round {round}"));
        }
        count += 3;
        assert_counter(&cluster, count, &format!("after round {round}"));
    }
}

#[test]
fn a_pause_outlasts_a_restart_and_stops_native_clients_and_the_removal_of_keys() {
    let mut cluster = cluster(2);
    cluster.settled();
    let mut admin = cluster.redis_client(1);
    admin
        .send(&[encode(["SET", "brief", "1", "PX", "700"]), encode(["CLIENT", "PAUSE", "600000", "WRITE"])].concat())
        .expect("the node is reachable");
    assert_eq!([(); 2].map(|()| admin.reply().expect("a reply")), [Reply::ok(), Reply::ok()]);
    let before = run(&mut admin, "DBSIZE");
    cluster.crash_and_restart_all();
    let early = run(&mut super::finding::connect(&cluster, 1), "ECHO early");
    assert_eq!(early, Reply::bulk("early"), "what waits for the start of a node does not wait for its pause");
    cluster.leader();
    let refused = cluster.run(["put", "city", "Bern", "--timeout", "2s"]);
    assert!(refused.code != Some(0), "{refused}");
    let mut client = cluster.redis_client(2);
    assert_eq!(
        ["GET city", "GET brief", "DBSIZE"].map(|line| run(&mut client, line)),
        [Reply::Nil, Reply::Nil, before]
    );
    assert_eq!(run(&mut client, "CLIENT UNPAUSE"), Reply::ok());
    wait_for("the removal of the key", || (run(&mut client, "DBSIZE") == Reply::Integer(0)).then_some(()));

    // A pause ends by itself, on every node.
    assert_eq!(run(&mut client, "CLIENT PAUSE 300"), Reply::ok());
    assert_eq!(run(&mut cluster.redis_client(1), "SET city Bern"), Reply::ok());
}
