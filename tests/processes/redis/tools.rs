//! Tests each mode of redis-cli and redis-benchmark by its output.

use crate::OUTBOARD;
use outboard_tests::{Cluster, RedisTools, Reply, command, wait_for};

const KEYS: usize = 1_500;

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_cli_shows_replies_errors_and_the_help_of_the_engine() {
    let tools = RedisTools::find();
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    cluster.redis_client(1);
    let at = cluster.redis(1);
    let lines = "set k \"a b\"\nget k\nincr n\nget missing\nkeys *\nmulti\nincr n\nexec\nincr k\nnosuch a\nhelp incr\n";
    let result = tools.terminal(at, lines);
    let printed = result.ok().text().replace('\r', "");
    let prompt = format!("{at}> ");
    for shown in [
        "OK\n",
        "\"a b\"\n",
        "(integer) 1\n",
        "(nil)\n",
        "1) \"k\"\n2) \"n\"\n",
        &format!("{at}(TX)> "),
        "QUEUED\n",
        "1) (integer) 2\n",
        "(error) ERR value is not an integer or out of range\n",
        "(error) ERR unknown command 'nosuch', with args beginning with: 'a' \n",
        // From the engine's manifest, through COMMAND DOCS.
        "INCR",
        "adds 1 to the number and returns the result",
    ] {
        assert!(printed.contains(shown), "redis-cli does not show {shown:?}: {printed}");
    }
    assert!(printed.matches(&prompt).count() >= 9, "{printed}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_mass_insertion_scan_and_bigkeys_see_every_key_once() {
    let tools = RedisTools::find();
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    let at = cluster.redis(1);
    let other = cluster.redis(2);
    let key = |number: usize| format!("key:{number:05}");
    let stream: Vec<u8> =
        (0..KEYS).flat_map(|number| command(["SET", &key(number), &"x".repeat(number % 100)])).collect();
    let piped = tools.cli_with_input(at, ["--pipe"], &stream).ok();
    assert!(piped.text().contains(&format!("errors: 0, replies: {KEYS}")), "{piped}");
    // The stream may also contain inline commands. redis-cli counts the rejected command, and the
    // others are executed.
    let piped = tools.cli_with_input(at, ["--pipe"], b"SET inline 1\r\nINCR key:00001\r\nINCR inline\r\n");
    assert!(piped.text().contains("errors: 1, replies: 3"), "{piped}");
    tools.cli(at, ["append", "key:00042", &"y".repeat(5_000)]).ok();

    let scanned = tools.cli(other, ["--scan"]).ok();
    let mut keys: Vec<&str> = scanned.text().lines().collect();
    keys.sort_unstable();
    let expected: Vec<String> = std::iter::once("inline".to_owned()).chain((0..KEYS).map(key)).collect();
    assert!(keys == expected, "SCAN does not return each key once: {scanned}");
    let matching = tools.cli(other, ["--scan", "--pattern", "key:0149?"]).ok();
    assert_eq!(matching.text().lines().count(), 10, "{matching}");

    let big = tools.cli(other, ["--bigkeys"]).ok();
    assert!(big.text().contains(&format!("Sampled {} keys in the keyspace!", KEYS + 1)), "{big}");
    assert!(big.text().contains("Biggest string found '\"key:00042\"' has 5042 bytes"), "{big}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_stat_and_latency_print_measurements() {
    let tools = RedisTools::find();
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let mut redis = cluster.redis_client(1);
    for number in 0..7 {
        assert_eq!(redis.call(["SET", &format!("k{number}"), "v"]), Reply::ok());
    }
    let at = cluster.redis(1);
    let mut stat = tools.spawn_cli(at, ["--stat", "-i", "0.05"]);
    // Columns: keys, memory, clients, blocked, requests and connections.
    let is_line = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        columns.len() >= 6 && columns[0] == "7" && columns[1].ends_with(['K', 'M', 'G']) && columns[2] == "2"
    };
    wait_for("three lines of --stat", || {
        assert!(stat.is_running(), "redis-cli exited: {}", stat.stderr_text());
        (stat.stdout_text().lines().filter(|line| is_line(line)).count() >= 3).then_some(())
    });
    drop(stat);
    // If the first PING takes the whole interval, it is the only sample.
    let latency = wait_for("a second sample", || {
        let result = tools.cli(at, ["--latency", "-i", "0.3"]).ok();
        (result.text().split_whitespace().last() != Some("1")).then_some(result)
    });
    let values: Vec<f64> = latency.text().split_whitespace().filter_map(|column| column.parse().ok()).collect();
    // Columns: minimum, maximum, average and number of samples.
    assert!(values.len() == 4 && values[3] > 1.0 && values[1] < 10_000.0, "{latency}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_benchmark_completes_with_and_without_pipelining() {
    const TESTS: [&str; 6] = ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"];
    let tools = RedisTools::find();
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    for n in cluster.all() {
        let mut redis = cluster.redis_client(n);
        // redis-benchmark sends these commands and expects an array of two elements.
        assert_eq!(redis.call(["CONFIG", "GET", "save"]), Reply::Array(vec![Reply::bulk("save"), Reply::bulk("")]));
        for pipeline in ["1", "16"] {
            let load =
                ["-t", "ping,set,get,incr,mset", "-n", "1600", "-c", "20", "-r", "1000", "--csv", "-P", pipeline];
            let result = tools.benchmark(cluster.redis(n), load).ok();
            assert!(!result.to_string().contains("rror"), "{result}");
            let rows: Vec<(&str, f64)> = result.text().lines().skip(1).map(row).collect();
            assert_eq!(rows.iter().map(|row| row.0).collect::<Vec<_>>(), TESTS, "{result}");
            assert!(rows.iter().all(|row| row.1 > 0.0), "{result}");
        }
        // 1,600 increments for each pipeline depth and node. All must be applied, both on one key
        // and spread over a thousand keys.
        assert_eq!(redis.call(["SET", "counter:all", "0"]), Reply::ok());
        tools.benchmark(cluster.redis(n), ["-n", "1000", "-c", "20", "-q", "INCR", "counter:all"]).ok();
        assert_eq!(redis.call(["GET", "counter:all"]), Reply::bulk("1000"), "n{n} lost or repeated increments");
    }
    cluster.settled();
}

/// Parses a line like `"SET","33444.82",…`.
fn row(line: &str) -> (&str, f64) {
    let mut columns = line.split("\",\"").map(|column| column.trim_matches('"'));
    let name = columns.next().unwrap_or_default();
    let rate = columns.next().unwrap_or_default();
    (name, rate.parse().unwrap_or(0.0))
}
