//! LATENCY, and the real redis_exporter.

use super::engine::{self, run};
use super::finding::items;
use crate::monitoring::get;
use outboard_tests::{Program, Redis, RedisServer, Reply, Value, command, free_addresses, require_program, wait_for};

/// Runs one EVAL that takes longer than the threshold on any machine.
fn cause_spike(client: &mut Redis) {
    assert_eq!(run(client, "CONFIG SET latency-monitor-threshold 1"), Reply::ok());
    assert_eq!(client.call(["EVAL", "local n = 0 for i = 1, 2e6 do n = n + i end", "0"]), Reply::Nil);
    assert_eq!(run(client, "CONFIG SET latency-monitor-threshold 0"), Reply::ok());
}

#[test]
fn latency_has_the_histograms_of_all_threads_and_the_spikes_until_each_is_reset() {
    let cluster = engine::cluster(1);
    let mut clients = [(); 3].map(|()| cluster.redis_client(1));
    for client in &mut clients {
        for line in ["SET a 1", "OBJECT ENCODING a", "GET a", "PING"] {
            assert!(!run(client, line).is_error(), "{line}");
        }
    }
    let [client, ..] = &mut clients;
    let found = items(run(client, "LATENCY HISTOGRAM SET object ping nosuch"));
    assert_eq!(Vec::from_iter(found.iter().step_by(2).cloned()), ["object|encoding", "set"].map(Reply::bulk));
    let set = items(found[3].clone());
    assert_eq!(set[..3], [Reply::bulk("calls"), Reply::Integer(3), Reply::bulk("histogram_usec")]);
    assert_eq!(items(set[3].clone()).last(), Some(&Reply::Integer(3)), "the buckets are cumulative");

    run(client, "LATENCY RESET");
    cause_spike(client);
    run(client, "CONFIG RESETSTAT");
    assert_eq!(items(run(client, "LATENCY HISTOGRAM")), []);
    let latest = items(items(run(client, "LATENCY LATEST")).remove(0));
    assert!(latest[0] == Reply::bulk("command") && latest[2] == latest[3], "{latest:?}");
    assert_eq!(items(run(client, "LATENCY HISTORY command")), [Reply::Array(latest[1..3].to_vec())]);
    let resets = ["LATENCY RESET fork", "LATENCY RESET command", "LATENCY RESET"].map(|line| run(client, line));
    assert_eq!((resets, items(run(client, "LATENCY LATEST"))), ([0, 1, 0].map(Reply::Integer), vec![]));
}

/// Leaves only the event `command`. On a busy machine, any other work of Redis can reach the threshold too.
fn forget_other_events(client: &mut Redis) {
    for spike in items(run(client, "LATENCY LATEST")) {
        let Reply::Bulk(event) = items(spike).remove(0) else { panic!("a spike begins with its event") };
        if event != b"command" {
            assert_eq!(client.call([b"LATENCY".as_slice(), b"RESET", &event]), Reply::Integer(1));
        }
    }
}

/// A reply without the values of its integers.
fn shape(value: Value) -> Value {
    match value {
        Value::Line(':', _) => Value::Line(':', String::new()),
        Value::Many(sign, values) => Value::Many(sign, values.into_iter().map(shape).collect()),
        Value::Line(..) | Value::Bulk(_) => value,
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_latency_replies_have_the_shapes_and_the_categories_of_redis() {
    let cluster = engine::cluster(1);
    for server in [RedisServer::of_version("7.2", &[]), RedisServer::start(&RedisServer::newer_program(), &[])] {
        let mut clients = [cluster.redis(1), server.address()].map(|at| Redis::connect(at).expect("it listens"));
        for client in &mut clients {
            for line in ["CONFIG RESETSTAT", "OBJECT ENCODING a", "LATENCY RESET"] {
                run(client, line);
            }
            cause_spike(client);
            forget_other_events(client);
        }
        let mut both = |line: &str| {
            clients.each_mut().map(|client| {
                client.send(&command(line.split(' '))).expect("it is connected");
                client.value().expect("it replies")
            })
        };
        let lines = "LATEST,LATEST x,HISTORY command,HISTORY COMMAND,HISTORY,HISTOGRAM EVAL nosuch get,\
                     HISTOGRAM object,HISTOGRAM object|encoding,HISTOGRAM nosuch,RESET nosuch,NOSUCH";
        for hello in ["HELLO 2", "HELLO 3"] {
            both(hello);
            for line in lines.split(',') {
                let [ours, mut theirs] = both(&format!("LATENCY {line}")).map(shape);
                if let ("HISTORY command", Value::Many(_, seconds)) = (line, &mut theirs) {
                    // Redis also times CONFIG SET, which can add a spike in the second before that of the script.
                    seconds.dedup();
                }
                assert_eq!(ours, theirs, "{line} after {hello}");
            }
        }
        for name in "save bgsave bgrewriteaof latency|latest latency|histogram latency|history latency|reset".split(' ')
        {
            let arity_and_categories = |info: Value| [1, 6].map(|index| info.elements()[0].elements()[index].clone());
            let [ours, theirs] = both(&format!("COMMAND INFO {name}")).map(arity_and_categories);
            assert_eq!(ours, theirs, "{name}");
        }
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_exporter_scrapes_a_node_without_an_error() {
    const EXPORTER: &str = "prometheus-redis-exporter";
    require_program(EXPORTER, EXPORTER);
    let (cluster, address) = (engine::cluster(1), free_addresses(1)[0]);
    let mut client = cluster.redis_client(1);
    run(&mut client, "MSET b 2");
    // The exporter tries PFCOUNT on a string that it checks, which is an error in Redis too.
    run(&mut client, "RPUSH a 1");
    cause_spike(&mut client);
    let flags = format!(
        "--redis.addr={} --web.listen-address={address} --export-client-list --include-config-metrics --check-keys=a*",
        cluster.redis(1)
    );
    let exporter = Program::new(EXPORTER, cluster.folder()).spawn(flags.split(' '));
    let (_, metrics) = wait_for("the exporter", || get(address, "/metrics"));
    for sample in [
        "redis_up 1",
        "redis_exporter_last_scrape_error{err=\"\"} 0",
        "redis_db_keys{db=\"db0\"} 2",
        "redis_commands_total{cmd=\"mset\"} 1",
        "redis_latency_spike_duration_seconds{event_name=\"command\"}",
    ] {
        assert!(metrics.contains(sample), "{sample} is not in {metrics}");
    }
    // Only later versions than that of Debian 12 read the histograms.
    let statistics = run(&mut client, "INFO commandstats");
    let has_asked = matches!(statistics, Reply::Bulk(text) if String::from_utf8_lossy(&text).contains("|histogram:"));
    assert_eq!(metrics.contains("redis_commands_latencies_usec_count{cmd=\"mset\"} 1"), has_asked, "{metrics}");
    // In a background job of a shell, the exporter inherits that SIGINT is ignored.
    exporter.signal("TERM");
    let log = exporter.finish().to_string();
    assert!(log.contains("level=info") && !log.contains("level=error") && !log.contains("level=warn"), "{log}");
    assert_eq!(run(&mut client, "INFO errorstats"), Reply::bulk("# Errorstats\r\n"));
}
