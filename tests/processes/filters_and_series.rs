//! Bloom filters and time series on real nodes. The modules' own tests compare them with models.

use crate::OUTBOARD;
use crate::disks::fill;
use crate::redis::acl::{boss, create_boss, log_in, ok};
use crate::redis::engine::{cluster_of, run};
use crate::space::start_on_small_disk;
use crate::stack::redis_stack;
use outboard_tests::{Cluster, Redis, Reply, command, free_addresses, wait_for};
use std::ops::Range;
use std::path::Path;

/// Commands whose replies show everything that [`create`] and [`add`] store.
const QUESTIONS: [&str; 9] = [
    "BF.INFO seen",
    "BF.MEXISTS seen 0 1 999 1999 2999 3000 3001",
    "BF.MEXISTS large 0 1 999 1999 2999 3000 3001",
    "BF.CARD large",
    "TS.RANGE meter - +",
    "TS.RANGE hourly - + LATEST",
    "TS.MRANGE - + WITHLABELS AGGREGATION max 50000 FILTER site=roof",
    "TS.QUERYINDEX site=roof",
    "PEXPIRETIME meter",
];

fn create(client: &mut Redis) {
    ok(client, "CONFIG SET bf-initial-size 50 ts-duplicate-policy sum");
    ok(client, "BF.RESERVE large 0.001 1000000");
    ok(client, "TS.CREATE meter LABELS site roof");
    ok(client, "TS.CREATE hourly LABELS site roof kind total");
    ok(client, "TS.CREATERULE meter hourly AGGREGATION sum 3600");
    assert_eq!(run(client, "PEXPIREAT meter 9000000000000"), Reply::Integer(1));
}

/// Adds items and samples in one pipeline. Each tenth sample is late.
fn add(client: &mut Redis, numbers: Range<u64>) {
    let time = |number: u64| 100 * if number % 10 == 9 { number / 2 } else { number };
    let of_number =
        |it| [format!("BF.ADD seen {it}"), format!("BF.ADD large {it}"), format!("TS.ADD meter {} {it}", time(it))];
    let lines: Vec<String> = numbers.flat_map(of_number).collect();
    for pipeline in lines.chunks(300) {
        client.send(&Vec::from_iter(pipeline.iter().flat_map(|line| command(line.split(' '))))).expect("it is sent");
        pipeline.iter().for_each(|line| assert!(matches!(client.reply(), Ok(Reply::Integer(_))), "{line}"));
    }
}

fn answers(client: &mut Redis) -> [Reply; 9] {
    QUESTIONS.map(|line| wait_for(line, || Some(run(client, line)).filter(|reply| !reply.is_error())))
}

/// The sum of the values in a reply of TS.RANGE.
fn total(samples: &Reply) -> u64 {
    let value = |sample: &Reply| {
        let Reply::Array(pair) = sample else { panic!("{sample:?} is no sample") };
        let Reply::Simple(value) = &pair[1] else { panic!("{sample:?} has no value") };
        value.parse::<u64>().expect("a whole number")
    };
    if let Reply::Array(samples) = samples { samples.iter().map(value).sum() } else { panic!("{samples:?}") }
}

#[test]
fn acknowledged_items_and_samples_survive_a_lost_leader_and_a_crash_of_all_nodes() {
    let mut cluster = cluster_of(redis_stack(), 3);
    let leader = cluster.leader();
    let client = &mut cluster.redis_client(leader % 3 + 1);
    create(client);
    add(client, 0..2_000);
    let before = answers(client);
    cluster.kill(leader);
    assert_eq!(answers(client), before);

    // The rule follows its destination.
    ok(client, "RENAME hourly aside");
    add(client, 2_000..3_000);
    ok(client, "RENAME aside hourly");
    let Reply::Integer(logged_ms) = run(client, "TS.ADD clock * 1") else { panic!("TS.ADD returns the time") };
    cluster.start_node(leader);
    // This also compares what the nodes have written.
    cluster.settled();
    cluster.crash_and_restart_all();
    cluster.settled();

    let client = &mut cluster.redis_client(leader);
    let [_, seen, large, _, meter, hourly, ..] = answers(client);
    assert_eq!([total(&meter), total(&hourly)], [(0..3_000).sum::<u64>(); 2]);
    for found in [seen, large] {
        assert!(matches!(&found, Reply::Array(found) if found[..5].iter().all(|it| *it == Reply::Integer(1))));
    }
    let sample = Reply::Array(vec![Reply::Integer(logged_ms), Reply::Simple("1".into())]);
    assert_eq!(run(client, "TS.GET clock"), sample);
}

#[test]
fn they_come_back_from_exports_and_from_a_backup() {
    let cluster = cluster_of(redis_stack(), 1);
    let client = &mut cluster.redis_client(1);
    create(client);
    add(client, 0..3_000);
    let expected = answers(client);
    let backup = cluster.folder().join("all.obk").display().to_string();
    cluster.run(["backup", "save", &backup]).ok();
    for format in ["jsonl", "rdb"] {
        let exported = cluster.run(["export", "-", "--format", format]).ok().stdout;
        ok(client, "FLUSHALL");
        cluster.run_with_input(["import", "-"], &exported).ok();
        assert_eq!(answers(client), expected, "{format}");
    }
    // The rule and its open bucket have come back too.
    add(client, 3_000..3_100);
    assert_eq!(total(&run(client, "TS.RANGE hourly - + LATEST")), (0..3_100).sum::<u64>());

    let dir = cluster.folder().join("restored").display().to_string();
    let [address, redis] = free_addresses(2)[..] else { panic!("two addresses are free") };
    cluster.program().run(["backup", "restore", &backup, "--data-dir", &dir, "--listen", &address.to_string()]).ok();
    outboard_tests::copy_folder(&cluster.dir(1).join("compiled"), &Path::new(&dir).join("compiled"));
    let _node = cluster.program().spawn(["start", "--data-dir", &dir, "--redis", &redis.to_string(), "--http", "off"]);
    let restored = &mut wait_for("the restored node", || Redis::connect(redis).ok());
    assert_eq!(answers(restored), expected);
    let setting = Reply::Array(["bf-initial-size", "50"].map(Reply::bulk).into());
    assert_eq!(run(restored, "CONFIG GET bf-initial-size"), setting);
}

#[test]
fn they_work_with_transactions_scripts_events_and_access_rules() {
    let cluster = cluster_of(redis_stack(), 1);
    create_boss(&cluster);
    let (client, subscriber) = (&mut boss(&cluster, 1), &mut boss(&cluster, 1));
    create(client);
    ok(client, "CONFIG SET notify-keyspace-events KA");
    run(subscriber, "SUBSCRIBE __keyspace@0__:meter");

    for line in ["MULTI", "TS.ADD meter 1 5", "TS.CREATE new LABELS site yard", "TS.QUERYINDEX site=yard"] {
        assert!(!run(client, line).is_error(), "{line}");
    }
    let replies = vec![Reply::Integer(1), Reply::ok(), Reply::Array(vec![Reply::bulk("new")])];
    assert_eq!(run(client, "EXEC"), Reply::Array(replies));
    let message = ["message", "__keyspace@0__:meter", "ts.add"].map(Reply::bulk);
    assert_eq!(subscriber.reply().expect("a message"), Reply::Array(message.into()));

    let once = "if redis.call('BF.ADD', KEYS[1], ARGV[1]) == 1 then return redis.call('TS.ADD', KEYS[2], 2, 1) end";
    let replies = [(); 2].map(|()| client.call(["EVAL", once, "2", "seen", "meter", "order 7"]));
    assert_eq!(replies, [Reply::Integer(2), Reply::Nil]);

    ok(client, "WATCH seen");
    assert_eq!(run(&mut boss(&cluster, 1), "BF.ADD seen other"), Reply::Integer(1));
    ok(client, "MULTI");
    assert_eq!(run(client, "EXEC"), Reply::Nil);

    ok(client, "ACL SETUSER filters on >secret ~* +@bloom -@write");
    ok(client, "ACL SETUSER series on >secret ~meter +@timeseries");
    for (user, allowed, refused) in [
        ("filters", "BF.EXISTS seen other", ["BF.ADD seen more", "TS.GET meter"]),
        ("series", "TS.ADD meter 3 1", ["BF.EXISTS meter other", "TS.GET hourly"]),
    ] {
        let client = &mut log_in(&cluster, 1, user, "secret").expect("the password is right");
        assert!(matches!(run(client, allowed), Reply::Integer(_)), "{allowed}");
        refused.iter().for_each(|line| assert!(run(client, line).is_error_of("NOPERM"), "{line}"));
        let by_labels = format!("{:?}", run(client, "TS.MGET WITHLABELS FILTER kind=total"));
        assert!(!by_labels.contains(&format!("{:?}", Reply::bulk("hourly"))), "{by_labels}");
    }

    ok(client, "ACL SETUSER careful on >secret ~* +@all -@dangerous");
    let careful = &mut log_in(&cluster, 1, "careful", "secret").expect("the password is right");
    assert!(run(careful, "RDB.LOAD seen MBbloom-- 4 0 MORE x").is_error_of("NOPERM"));

    client.send(&[command(["HELLO", "3"]), command(["BF.EXISTS", "seen", "other"])].concat()).expect("it is sent");
    client.send(&command(["TS.GET", "meter"])).expect("it is sent");
    let [_, exists, sample] = [(); 3].map(|()| format!("{:?}", client.value().expect("a reply")));
    assert_eq!([exists, sample], ["#t", "*[:3, ,1]"]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_full_disk_refuses_items_and_samples_and_lets_them_be_read_and_deleted() {
    let (cluster, _disk) = start_on_small_disk(Cluster::create(OUTBOARD, 1).with_engine(redis_stack()), 260);
    let client = &mut cluster.redis_client(1);
    create(client);
    add(client, 0..1_000);
    let expected = answers(client);
    fill(client, 60_000);
    // A connection that keeps trying can add nothing at all after a drain.
    let value = "v".repeat(100_000);
    (0..100).for_each(|_| assert!(client.call(["SET", "more", &value]).is_error_of("DISKFULL")));
    cluster.run(["queues", "drain"]).ok();
    // A single sample may still fit into the allowance for counters.
    let samples: String = (100_000..100_100).map(|time| format!(" meter {time} 0.{time}7")).collect();
    for line in ["BF.ADD large new", "BF.RESERVE other 0.1 10", &format!("TS.MADD{samples}"), "TS.CREATE other"] {
        assert!(run(client, line).is_error_of("DISKFULL"), "{line}");
    }
    assert_eq!(answers(client), expected);
    assert!(matches!(run(client, "TS.DEL meter 0 50000"), Reply::Integer(1..)));
    ok(client, "TS.DELETERULE meter hourly");
    assert_eq!(run(client, "DEL large hourly"), Reply::Integer(2));
    assert_eq!(run(client, "TS.QUERYINDEX site=roof"), Reply::Array(vec![Reply::bulk("meter")]));
}
