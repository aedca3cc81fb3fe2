//! What operators see of real nodes over HTTP, with a real Prometheus if one is installed.

use crate::OUTBOARD;
use outboard_tests::{Cluster, free_addresses, require_program, wait_for, write_file};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Starts the nodes, each with a status page at one of the returned addresses.
pub(crate) fn with_pages(mut cluster: Cluster) -> (Cluster, Vec<SocketAddr>) {
    let pages = free_addresses(cluster.all().len());
    for (n, page) in (1..).zip(&pages) {
        cluster.set_environment(n, vec![("OUTBOARD_HTTP".into(), page.to_string())]);
    }
    (cluster.started(), pages)
}

/// The status code and the body of a page. HTTP/1.0 answers are sent in one piece.
pub(crate) fn get(address: SocketAddr, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(30))).ok()?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

#[test]
fn a_follower_measures_only_writes_as_the_latency_of_writes() {
    let (cluster, pages) = with_pages(Cluster::create(OUTBOARD, 2).with_redis());
    let follower = 3 - cluster.leader();
    let mut client = cluster.redis_client(follower);
    let counts = || {
        let (_, metrics) = wait_for("the metrics", || get(pages[follower - 1], "/metrics"));
        ["forward", "forwarded_write"].map(|name| {
            let name = format!("outboard_{name}_duration_seconds_count ");
            metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse::<u64>().ok()).expect("the metric exists")
        })
    };
    (0..20).for_each(|_| _ = client.call(["GET", "k"]));
    (0..3).for_each(|_| _ = client.call(["SET", "k", "v"]));
    let [all, writes] = counts();
    assert!(all >= 23 && writes == 3, "{all} {writes}");
    wait_for("a sample with the writes", || {
        let status: Value = serde_json::from_str(&get(pages[follower - 1], "/status")?.1).ok()?;
        client.call(["SET", "k", "v"]);
        status["history"]["forwarded_write_us"].as_array()?.iter().any(Value::is_array).then_some(())
    });
}

#[test]
fn nodes_are_ready_while_they_have_a_leader_and_alive_without_one() {
    let (mut cluster, pages) = with_pages(Cluster::create(OUTBOARD, 3));
    for page in &pages {
        wait_for("the node to be ready", || (get(*page, "/readyz")?.0 == 200).then_some(()));
    }
    let metrics = wait_for("the metrics of the leader that took the write", || {
        let term = cluster.status().term();
        cluster.run(["put", "color", "secret-value"]).ok();
        let (_, metrics) = get(pages[cluster.leader() - 1], "/metrics")?;
        (metrics.contains("outboard_role{role=\"leader\"} 1\n") && cluster.status().term() == term).then_some(metrics)
    });
    let writes = metrics.lines().find_map(|line| line.strip_prefix("outboard_write_duration_seconds_count "));
    assert_ne!(writes, Some("0"), "the write was measured");
    let bundle = cluster.run(["debug", "bundle", "-", "-o", "json", "--page", &pages[0].to_string()]).ok();
    let document = bundle.document();
    assert!(document["nodes"][0]["metrics"].as_str().is_some_and(|text| text.contains("outboard_term")), "{document}");
    assert_eq!(document["cluster"]["status"]["$type"], "cluster_status", "{document}");
    for secret in ["color", "secret-value", "PRIVATE KEY", "CERTIFICATE"] {
        assert!(!bundle.text().contains(secret), "the bundle contains {secret}");
    }

    let other = Cluster::create(OUTBOARD, 1);
    let line = ["debug", "bundle", "-", "-o", "json", "--timeout", "5s", "--page", &pages[0].to_string()];
    let bundle = other.run(line).ok().assert_stderr(["belongs to another cluster"]);
    assert!(!bundle.text().contains("outboard_term") && !bundle.text().contains("node_view"), "{bundle}");

    cluster.kill(1);
    cluster.kill(2);
    wait_for("the last node to notice", || (get(pages[2], "/readyz")?.0 == 503).then_some(()));
    assert_eq!(get(pages[2], "/livez").expect("it responds").0, 200);
    let (_, status) = get(pages[2], "/status").expect("it responds");
    let status: Value = serde_json::from_str(&status).expect("JSON");
    assert_eq!(status["headline"]["text"], "There is no leader");
}

#[test]
fn the_metrics_count_the_reads_that_a_read_lease_confirms() {
    let (cluster, pages) = with_pages(Cluster::create(OUTBOARD, 2).with_arguments(["--read-lease"]));
    let lease_reads = |page: &SocketAddr| {
        let (_, metrics) = get(*page, "/metrics")?;
        metrics.lines().find_map(|line| line.strip_prefix("outboard_lease_reads_total ")?.parse::<u64>().ok())
    };
    cluster.run(["put", "k", "v"]).ok();
    wait_for("a read with the lease", || {
        let before: u64 = pages.iter().map(lease_reads).sum::<Option<_>>()?;
        assert_eq!(cluster.run(["get", "k"]).ok().text(), "v");
        (pages.iter().map(lease_reads).sum::<Option<u64>>()? > before).then_some(())
    });
    assert!(cluster.dir(2).join("read-lease").exists());
}

#[test]
fn the_metrics_have_redis_clients_keys_the_last_backup_and_the_expiry_of_certificates() {
    let page = free_addresses(1)[0];
    let http = ["--http".to_owned(), page.to_string()];
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_redis().with_arguments(http).started();
    let metric = |name: &str| {
        let (_, metrics) = get(page, "/metrics")?;
        metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<u64>().ok())
    };
    let (mut writer, mut waiter) = (cluster.redis_client(1), cluster.redis_client(1));
    for command in ["MSET a 1 b 2", "SELECT 3", "SET c 3", "NONSENSE"] {
        writer.call(command.split(' '));
    }
    waiter.send(b"BLPOP nothing 0\r\n").expect("it is connected");
    for (name, value) in [
        ("outboard_keys{db=\"0\"}", 2),
        ("outboard_keys{db=\"3\"}", 1),
        ("outboard_redis_clients", 2),
        ("outboard_redis_blocked_clients", 1),
    ] {
        wait_for(name, || (metric(name) == Some(value)).then_some(()));
    }
    assert!(metric("outboard_redis_commands_total") > Some(4) && metric("outboard_redis_errors_total") > Some(0));

    let backup = "outboard_backup_time_seconds";
    cluster.run(["export", "-"]).ok();
    // The end of a pipe that nobody reads.
    let mut failing = cluster.program().command();
    failing.arg("-c").arg(cluster.context()).args(["backup", "save", "-"]).stdout(std::io::pipe().expect("a pipe").1);
    failing.output().expect("the program runs");
    assert_eq!(metric(backup), None, "neither an export nor a failed attempt is a backup");
    cluster.run(["backup", "save", &cluster.folder().join("backup").display().to_string()]).ok();
    let taken = wait_for("the time of the backup", || metric(backup));
    assert!(metric("outboard_start_time_seconds").is_none_or(|started| started <= taken + 1));
    assert_eq!(cluster.terminate(1), Some(0));

    // Any certificate works for the Redis listener.
    let [certificate, key] = ["certificate.pem", "key.pem"].map(|name| cluster.dir(1).join("identity").join(name));
    let flags = ["--redis-cert".as_ref(), certificate.as_os_str(), "--redis-key".as_ref(), key.as_os_str()];
    let _cluster = cluster.with_arguments(flags).started();
    let expiry =
        |of| wait_for(of, || metric(&format!("outboard_certificate_expiry_time_seconds{{certificate=\"{of}\"}}")));
    assert!((80..=90).contains(&((expiry("node") - taken) / 86_400)));
    assert!(expiry("redis") == expiry("node") && expiry("authority") > expiry("node"));
    assert_eq!(metric(backup), Some(taken), "the time outlasts a restart");
}

/// Kills the process when a test ends.
struct Prometheus(Child);

impl Drop for Prometheus {
    fn drop(&mut self) {
        outboard_tests::end_process(&mut self.0);
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_prometheus_scrapes_three_nodes_and_reports_one_that_is_down() {
    require_program("prometheus", "prometheus");
    let (mut cluster, pages) = with_pages(Cluster::create(OUTBOARD, 3));
    let address = free_addresses(1)[0];
    let folder = cluster.folder().join("prometheus");
    std::fs::create_dir_all(&folder).expect("a directory");
    let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("../http/monitoring/alerts.yml");
    let targets: Vec<String> = pages.iter().map(SocketAddr::to_string).collect();
    let settings = format!(
        "global: {{ scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms }}\n\
         rule_files: [{:?}]\n\
         scrape_configs: [{{ job_name: outboard, static_configs: [{{ targets: {targets:?} }}] }}]\n",
        rules.display().to_string()
    );
    write_file(folder.join("prometheus.yml"), settings);
    let started = Command::new("prometheus")
        .arg(format!("--config.file={}", folder.join("prometheus.yml").display()))
        .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
        .arg(format!("--web.listen-address={address}"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("prometheus starts");
    let _prometheus = Prometheus(started);

    // The instances for which an expression has this value.
    let instances = |expression: &str, value: &str| {
        let (_, body) = get(address, &format!("/api/v1/query?query={expression}"))?;
        let answer: Value = serde_json::from_str(&body).ok()?;
        let found = answer["data"]["result"].as_array()?.iter().filter(|sample| sample["value"][1] == value);
        Some(found.filter_map(|sample| Some(sample["metric"]["instance"].as_str()?.to_owned())).collect::<Vec<_>>())
    };
    wait_for("three scraped nodes", || (instances("outboard_has_leader", "1")?.len() == 3).then_some(()));
    // The last scrape may be from before an election.
    let leader = wait_for("Prometheus to name only the leader", || {
        let leads = instances("outboard_role%7Brole%3D%22leader%22%7D", "1")?;
        cluster.try_leader().filter(|leader| leads == [pages[*leader - 1].to_string()])
    });
    cluster.kill(leader);
    wait_for("the alert about it", || {
        let alerts = instances("ALERTS%7Balertname%3D%22OutboardNodeDown%22%7D", "1")?;
        (alerts == [pages[leader - 1].to_string()]).then_some(())
    });
}
