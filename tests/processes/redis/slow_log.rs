//! SLOWLOG lists the commands that have run for long, and not those that have waited for them.

use super::engine::{cluster, run};
use outboard_tests::{Redis, Reply, command as encode};

const LOOP: &str = "for _ = 1, ARGV[1] do end return 1";
const WAITERS: usize = 300;

/// Returns the name of each entry's command, and that of its client.
fn listed(client: &mut Redis) -> Vec<(Reply, Reply)> {
    let Reply::Array(entries) = run(client, "SLOWLOG GET -1") else { panic!("SLOWLOG GET returns a list") };
    let names = |entry: Reply| {
        let Reply::Array(fields) = entry else { panic!("an entry is a list") };
        let Reply::Array(words) = &fields[3] else { panic!("a command is a list") };
        (words[0].clone(), fields[5].clone())
    };
    entries.into_iter().map(names).collect()
}

#[test]
fn every_node_lists_a_long_script_and_not_the_writes_behind_it() {
    let cluster = cluster(3);
    let mut admins: Vec<Redis> = cluster.all().into_iter().map(|node| cluster.redis_client(node)).collect();
    for node in [cluster.leader(), cluster.leader() % 3 + 1] {
        admins.iter_mut().for_each(|admin| assert_eq!(run(admin, "SLOWLOG RESET"), Reply::ok()));
        let (mut culprit, mut others) = (cluster.redis_client(node), [(); 10].map(|()| cluster.redis_client(node)));
        run(&mut culprit, "CLIENT SETNAME report");
        culprit.send(&encode(["EVAL", LOOP, "0", "5000000"])).expect("the node is reachable");
        let done = std::thread::spawn(move || culprit.reply().expect("a reply"));
        while !done.is_finished() {
            let sets = encode(["SET", "k", "v"]).repeat(WAITERS / others.len());
            others.iter_mut().for_each(|other| other.send(&sets).expect("the node is reachable"));
            for other in &mut others {
                (0..WAITERS / 10).for_each(|_| drop(other.reply().expect("a reply")));
            }
        }
        assert_eq!(done.join().expect("no panic"), Reply::Integer(1));
        cluster.caught_up();
        for (listing, admin) in (1..).zip(&mut admins) {
            let (scripts, rest): (Vec<_>, _) = listed(admin).into_iter().partition(|it| it.0 == Reply::bulk("EVAL"));
            assert_eq!(scripts.len(), 1, "n{listing}: {rest:?}");
            assert!(listing == node || scripts[0].1 == Reply::bulk(""));
            // A busy machine may interrupt a few writes while they run.
            assert!(rest.len() < WAITERS / 3, "n{listing}: {rest:?}");
        }
    }
}

#[test]
fn a_long_read_a_transaction_and_an_endless_script_are_listed_with_their_client() {
    let cluster = cluster(1);
    cluster.run(["limits", "set", "fuel", "1s"]).ok();
    let mut client = cluster.redis_client(1);
    run(&mut client, "CLIENT SETNAME report");
    assert_eq!(client.call(["EVAL_RO", LOOP, "0", "5000000"]), Reply::Integer(1));
    run(&mut client, "MULTI");
    client.call(["EVAL", LOOP, "0", "5000000"]);
    assert_eq!(run(&mut client, "EXEC"), Reply::Array(vec![Reply::Integer(1)]));
    assert!(client.call(["EVAL", "while true do end", "0"]).is_error());
    let expected = ["EVAL", "EXEC", "EVAL_RO"].map(|name| (Reply::bulk(name), Reply::bulk("report")));
    // On a busy machine, the engine's own housekeeping can take long too.
    let mut own = listed(&mut client);
    own.retain(|(name, _)| !matches!(name, Reply::Bulk(name) if name.starts_with(b"HOUSEKEEPING")));
    assert_eq!(own, expected);
}
