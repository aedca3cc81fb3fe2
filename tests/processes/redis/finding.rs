//! How clients find a node: the replies of SENTINEL, ROLE and CLUSTER while members fail, move and
//! leave, and the keys of commands.

use super::engine::{fields, run};
use super::installation;
use crate::OUTBOARD;
use outboard_tests::{Cluster, LinkConditions, Program, Redis, Reply, free_addresses, wait_for};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn text(reply: &Reply) -> String {
    match reply {
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::Integer(number) => number.to_string(),
        Reply::Simple(text) | Reply::Error(text) => text.clone(),
        Reply::Nil => "nil".to_owned(),
        Reply::Array(items) | Reply::Push(items) => items.iter().map(text).collect::<Vec<_>>().join(" "),
    }
}

pub(crate) fn items(reply: Reply) -> Vec<Reply> {
    let Reply::Array(items) = reply else { panic!("expected an array, got {reply:?}") };
    items
}

pub(super) fn map(reply: Reply) -> BTreeMap<String, String> {
    items(reply).chunks(2).map(|pair| (text(&pair[0]), text(&pair[1]))).collect()
}

/// Connects to a node, which need not have a leader.
pub(super) fn connect(cluster: &Cluster, n: usize) -> Redis {
    wait_for("the Redis listener", || Redis::connect(cluster.redis(n)).ok())
}

/// Returns the address of a node as Sentinel writes it.
pub(super) fn address(cluster: &Cluster, n: usize) -> String {
    cluster.redis(n).to_string().replace(':', " ")
}

fn master(cluster: &Cluster, n: usize) -> String {
    text(&run(&mut connect(cluster, n), "SENTINEL GET-MASTER-ADDR-BY-NAME any-name"))
}

fn sentinels(cluster: &Cluster, n: usize) -> BTreeSet<String> {
    let others = items(run(&mut connect(cluster, n), "SENTINEL SENTINELS any-name"));
    others.into_iter().map(map).map(|other| format!("{} {}", other["ip"], other["port"])).collect()
}

/// Waits until each of these nodes lists exactly the others as Sentinels.
pub(super) fn wait_for_members(cluster: &Cluster, nodes: &[usize]) {
    for n in nodes {
        let others = nodes.iter().filter(|other| *other != n).map(|other| address(cluster, *other)).collect();
        wait_for(&format!("node {n} to list {others:?}"), || (sentinels(cluster, *n) == others).then_some(()));
    }
}

/// Waits until these nodes name the leader as the master, and returns it.
pub(super) fn wait_for_master(cluster: &Cluster, nodes: &[usize]) -> usize {
    wait_for("all nodes to name the leader", || {
        let leader = cluster.try_leader()?;
        nodes.iter().all(|n| master(cluster, *n) == address(cluster, leader)).then_some(leader)
    })
}

pub(super) fn without(cluster: &Cluster, n: usize) -> Vec<usize> {
    cluster.all().into_iter().filter(|other| *other != n).collect()
}

#[test]
fn every_node_names_the_leader_and_reports_its_successor() {
    let mut cluster =
        Cluster::create(OUTBOARD, 3).with_redis().with_arguments(["--redis-master-names", "a,b"]).started();
    wait_for_members(&cluster, &cluster.all());
    let leader = wait_for_master(&cluster, &cluster.all());
    let survivors = without(&cluster, leader);
    let mut client = connect(&cluster, survivors[0]);
    let masters: Vec<_> = items(run(&mut client, "SENTINEL MASTERS")).into_iter().map(map).collect();
    assert_eq!(masters.iter().map(|master| &master["name"]).collect::<Vec<_>>(), ["a", "b"]);
    let described = map(run(&mut client, "SENTINEL MASTER other"));
    let shown = ["name", "flags", "num-slaves", "num-other-sentinels", "quorum"].map(|field| &described[field]);
    assert_eq!(shown, ["other", "master", "0", "2", "2"]);
    assert_eq!(run(&mut client, "SENTINEL REPLICAS a"), Reply::Array(Vec::new()));
    assert_eq!(text(&client.call(["SENTINEL", "MASTER", "a b"])), "ERR No such master with that name");
    assert_eq!(items(run(&mut client, "ROLE"))[0], Reply::bulk("master"));
    assert_eq!(text(&run(&mut client, "CLUSTER SLOTS")), "ERR This instance has cluster support disabled");
    assert_eq!(fields(&mut client, "server")["redis_mode"], "standalone");

    assert_eq!(text(&run(&mut client, "SUBSCRIBE +switch-master")), "subscribe +switch-master 1");
    cluster.kill(leader);
    // There is a message for each name that is configured or was asked for.
    let mut names = BTreeSet::new();
    while names.len() < 4 {
        let message = text(&client.reply().expect("a message"));
        let words: Vec<&str> = message.split(' ').collect();
        let (old, new) = (words[3..5].join(" "), words[5..].join(" "));
        // On a busy machine, there may have been an election before.
        if old == address(&cluster, leader) {
            assert!(survivors.iter().any(|n| address(&cluster, *n) == new), "{message}");
            names.insert(words[2].to_owned());
        }
    }
    assert_eq!(Vec::from_iter(names), ["a", "any-name", "b", "other"]);
    wait_for_master(&cluster, &survivors);
    wait_for_members(&cluster, &survivors);
}

#[test]
fn the_addresses_follow_restarts_with_other_settings_and_removals() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let restart = |cluster: &mut Cluster, redis, environment: &[(&str, &str)]| {
        cluster.kill(1);
        cluster.set_redis(1, redis);
        cluster.set_environment(1, environment.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect());
        cluster.start_node(1);
    };
    let wait_for_named = |cluster: &Cluster, named: &str| {
        wait_for(&format!("the master {named}"), || {
            cluster.make_leader(1);
            [2, 3].iter().all(|n| master(cluster, *n) == named).then_some(())
        });
    };
    wait_for_members(&cluster, &[1, 2, 3]);
    let moved = free_addresses(1)[0];
    restart(&mut cluster, Some(moved), &[]);
    wait_for_members(&cluster, &[1, 2, 3]);

    restart(&mut cluster, Some(moved), &[("OUTBOARD_REDIS_ADVERTISE", "localhost:7")]);
    wait_for_named(&cluster, "localhost 7");

    // The leader has no listener, and the others agree on one of them.
    restart(&mut cluster, None, &[]);
    wait_for_named(&cluster, &address(&cluster, 2));
    wait_for_members(&cluster, &[2, 3]);

    restart(&mut cluster, Some(moved), &[]);
    wait_for_members(&cluster, &[1, 2, 3]);
    cluster.settled();
    cluster.run(["member", "remove", "n3"]).ok();
    wait_for_members(&cluster, &[1, 2]);
}

/// Some libraries, such as redis-rb 4, reconnect only once, and without a pause.
#[test]
fn no_node_leads_a_client_back_to_the_node_that_has_sent_it_away() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let check = |cluster: &Cluster, leave: &(dyn Fn(usize) + Sync)| {
        wait_for_members(cluster, &cluster.all());
        let leader = wait_for_master(cluster, &cluster.all());
        let mut client = cluster.redis_client(leader);
        let others = Vec::from_iter(without(cluster, leader).into_iter().map(|n| cluster.redis_client(n)));
        std::thread::scope(|scope| {
            scope.spawn(|| leave(leader));
            assert_eq!(client.rest(), b"");
            for mut other in others {
                let named = text(&run(&mut other, "SENTINEL GET-MASTER-ADDR-BY-NAME a"));
                assert!(without(cluster, leader).iter().any(|n| address(cluster, *n) == named), "{named}");
                assert!(items(run(&mut other, "SENTINEL SENTINELS a")).len() < 2, "n{leader} is still listed");
            }
        });
        leader
    };
    // Each start shifts the ticks of one node against those of the others.
    for _ in 0..3 {
        let stopped = check(&cluster, &|n| cluster.ask_to_stop(n));
        assert_eq!(cluster.wait_for_end(stopped), Some(0));
        cluster.start_node(stopped);
    }
    check(&cluster, &|n| _ = cluster.run(["member", "remove", &format!("n{n}")]).ok());
}

#[test]
fn a_node_that_is_cut_off_names_no_master_and_sends_its_clients_away() {
    let cluster = Cluster::create_behind_proxy(OUTBOARD, 3).with_redis().with_arguments(["--redis-cluster"]).started();
    wait_for_members(&cluster, &cluster.all());
    let leader = cluster.leader();
    let others = without(&cluster, leader);
    // The node learns from the others that clients look for the master.
    master(&cluster, others[0]);
    let mut subscriber = connect(&cluster, leader);
    run(&mut subscriber, "SUBSCRIBE news");
    assert_eq!(run(&mut cluster.redis_client(leader), "SET k old"), Reply::ok());
    wait_for_master(&cluster, &others);
    others.iter().for_each(|n| {
        cluster.proxy().set_both(leader, *n, LinkConditions { is_cut: true, ..LinkConditions::default() })
    });

    wait_for_members(&cluster, &others);
    wait_for("no master", || (master(&cluster, leader) == "nil").then_some(()));
    assert!(others.iter().all(|n| master(&cluster, *n) != address(&cluster, leader)));
    assert_eq!(run(&mut cluster.redis_client(others[0]), "SET k new"), Reply::ok());
    assert_eq!(subscriber.rest(), b"");
    cluster.wait_for_log(leader, "this node has no leader, and the client may find another");

    let mut client = connect(&cluster, leader);
    assert_eq!(run(&mut client, "SENTINEL MASTERS"), Reply::Array(Vec::new()));
    assert!(run(&mut client, "SENTINEL CKQUORUM any-name").is_error_of("NOQUORUM"));
    assert!(run(&mut client, "CLUSTER SLOTS").is_error_of("CLUSTERDOWN"));
    assert!(text(&run(&mut client, "CLUSTER INFO")).starts_with("cluster_state:fail\r\n"));
    assert_eq!(run(&mut client, "READONLY"), Reply::ok());
    assert!(run(&mut client, "GET k").is_error_of("CLUSTERDOWN"), "READONLY does not allow a stale read");

    cluster.proxy().heal();
    wait_for_members(&cluster, &cluster.all());
    wait_for_master(&cluster, &cluster.all());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_cluster_clients_learn_the_keys_of_every_command() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis").with_arguments(["--redis-cluster"]);
    let cluster = cluster.started();
    let mut client = cluster.redis_client(1);
    for (line, keys) in [
        ("MSET a 1 b 2", "a b"),
        ("MSETEX 2 a 1 b 2 EX 5", "a b"),
        ("BLPOP a b 0", "a b"),
        ("XINFO stream a", "a"),
        ("WATCH a b", "a b"),
        ("EVAL s 2 a b c", "a b"),
        ("EVALSHA_RO s 0 c", ""),
        ("ZUNIONSTORE d 2 a b WEIGHTS 1 2", "d a b"),
        ("BLMPOP 0 2 a b LEFT", "a b"),
        ("XREAD COUNT 1 STREAMS a b 0 0", "a b"),
        ("XREADGROUP GROUP streams streams NOACK STREAMS a >", "a"),
        ("SORT a BY store LIMIT 0 1 STORE d", "a d"),
        ("GEORADIUSBYMEMBER a store 1 km STOREDIST d", "a d"),
        ("ZUNION 3 a b", "ERR Invalid arguments specified for command"),
        ("GET a b", "ERR Invalid number of arguments specified for command"),
        ("PING a", "ERR The command has no key arguments"),
        ("NONSENSE a", "ERR Invalid command specified"),
    ] {
        assert_eq!(text(&run(&mut client, &format!("COMMAND GETKEYS {line}"))), keys, "{line}");
    }
    let commands = items(run(&mut client, "COMMAND")).into_iter().map(items);
    let movable: BTreeSet<String> =
        commands.filter(|it| text(&it[2]).contains("movablekeys")).map(|it| text(&it[0])).collect();
    let expected = "blmpop bzmpop eval eval_ro evalsha evalsha_ro fcall fcall_ro georadius georadiusbymember lmpop \
                    msetex sintercard sort xread xreadgroup zdiff zdiffstore zinter zintercard zinterstore zmpop \
                    zunion zunionstore";
    assert_eq!(Vec::from_iter(movable).join(" "), expected);

    let python = installation::python();
    let arguments =
        [python.folder.join("cluster_commands.py").into_os_string(), cluster.redis(1).port().to_string().into()];
    let result = Program::new(&python.program, cluster.folder()).run(arguments).ok();
    assert!(result.text().starts_with("verified "), "{result}");
}
