//! Tests of the whole listener with a made-up node, and of the files for Prometheus and Grafana.

use crate::backend::{Backend, NodeState};
use crate::serve::{Options, serve};
use crate::testing::{report, state};
use outboard_test_support::{assert_generated, files_below, read, require_program, root, table, temp_dir, write_file};
use outboard_wire::archives::{ArchiveStatus, Report, Slot, Span, Survey};
use outboard_wire::backup_times::BackupTimes;
use outboard_wire::bulk::LogPoint;
use outboard_wire::catch_up::{CatchUp, CatchUpStage};
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::gateway::GatewayRequest;
use outboard_wire::health::{FaultCause, MemberFault};
use outboard_wire::limits::MemoryBudget;
use outboard_wire::limits::http::CONNECTIONS_MAX;
use outboard_wire::metrics::{Metrics, Moment, NodeReport};
use outboard_wire::status::{ClusterStatus, MemberStatus};
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

const MONITORING: &str = "host/http/monitoring";

/// A name that a browser would run if the page inserted it as HTML.
const HOSTILE: &str = "<img src=x onerror=\"document.title='taken over'\">";

/// A node of a cluster with one other member, which does not respond.
struct Fake {
    metrics: Metrics,
    report: NodeReport,
}

impl Backend for Fake {
    fn submit(&self, request: GatewayRequest) {
        assert_eq!(request.body, RequestBody::Local(LocalRequest::Status), "the listener only asks for the status");
        let member = |node, name: &str, status| MemberStatus {
            node,
            name: name.into(),
            address: "127.0.0.1:4410".into(),
            voter: true,
            rtt_us: None,
            clock_ahead_ms: None,
            status,
        };
        let members = vec![member(1, "n1", Some(self.report.status.clone())), member(2, HOSTILE, None)];
        (request.reply)(Response::Status(Box::new(ClusterStatus { cluster: "c-1".into(), queried_node: 1, members })));
    }

    fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    fn manifest(&self) -> Option<std::sync::Arc<outboard_wire::manifest::Manifest>> {
        None
    }

    fn stored_bytes(&self) -> Option<u64> {
        None
    }

    fn state(&self) -> Option<NodeState> {
        Some(state(self.report.clone()))
    }
}

/// Serves a made-up node on a thread that ends with the test program.
fn start(report: NodeReport) -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    listener.set_nonblocking(true).expect("a new socket");
    let address = listener.local_addr().expect("bound");
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let listener = tokio::net::TcpListener::from_std(listener).expect("a bound socket");
            let fake = Fake { metrics: Metrics::default(), report };
            fake.metrics.add_event(report_time(), format!("connected to {HOSTILE}"));
            serve(listener, Options { memory: MemoryBudget::default() }, fake).await
        })
    });
    address
}

fn report_time() -> u64 {
    report().status.wall_ms
}

/// The whole answer to a request with this first line.
fn ask(address: SocketAddr, line: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the listener accepts connections");
    stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
    let request = format!("{line} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    let mut answer = String::new();
    // The listener resets the connection if it refuses a request before it has read all of it.
    drop(stream.write_all(request.as_bytes()).and_then(|()| stream.read_to_string(&mut answer)));
    answer
}

#[test]
fn the_listener_answers_get_and_head_and_nothing_else() {
    let address = start(report());
    assert!(ask(address, "GET /metrics").contains("\noutboard_has_leader 1\n"));
    assert!(ask(address, "GET /readyz?verbose").ends_with("[+]shutdown ok\nreadyz check passed\n"));
    assert!(ask(address, "GET /livez").ends_with("\r\n\r\nok\n"));
    assert!(ask(address, "GET /status").contains("\"$type\":\"node_view\""));
    let head = ask(address, "HEAD /");
    assert!(head.starts_with("HTTP/1.1 200") && head.ends_with("\r\n\r\n"), "{head}");
    assert!(ask(address, "POST /metrics").starts_with("HTTP/1.1 405"));
    assert!(ask(address, "GET /no/such/page").starts_with("HTTP/1.1 404"));
    let long = format!("GET /{}", "x".repeat(20_000));
    assert!(!ask(address, &long).starts_with("HTTP/1.1 200"));
}

#[test]
fn idle_connections_do_not_keep_health_checks_out() {
    let address = start(report());
    let idle: Vec<TcpStream> =
        (0..2 * CONNECTIONS_MAX).map(|_| TcpStream::connect(address).expect("accepted")).collect();
    assert!(ask(address, "GET /livez").ends_with("ok\n"));
    let mut oldest = &idle[0];
    assert_eq!(oldest.read(&mut [0]).unwrap_or(0), 0, "it was closed");
}

/// Runs the page in Chromium, as a user would see it.
#[test]
#[ignore = "needs outside programs"]
fn outside_the_page_shows_the_cluster_in_a_browser_and_runs_nothing_that_comes_from_it() {
    require_program("chromium", "chromium");
    let mut report = report();
    report.status.leader = None;
    let address = start(report);
    let profile = temp_dir();
    let mut command = Command::new("chromium");
    command
        .args(["--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking"])
        .args(["--disable-component-update", "--disable-sync", "--virtual-time-budget=3000", "--dump-dom"])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(format!("http://{address}/"));
    let output = command.output().expect("the browser runs");
    let page = String::from_utf8_lossy(&output.stdout);
    assert!(page.contains("<title>There is no leader – Outboard</title>"), "{page}");
    assert!(page.contains("no answer") && page.contains("kv 0.1.0"), "{page}");
    for (title, is_measured) in [("Memory", true), ("Size", false), ("Keys", false), ("Redis clients", false)] {
        assert_eq!(page.contains(&format!("<h2>{title}</h2>")), is_measured, "{title}: {page}");
    }
    let shown = HOSTILE.replace('<', "&lt;").replace('>', "&gt;");
    assert!(page.matches(&shown).count() >= 2, "the name is shown as text: {page}");
}

#[test]
fn the_reference_has_every_metric() {
    let page = exposition();
    let rows = families().into_iter().map(|(name, kind, help)| {
        let sample =
            page.lines().find_map(|line| line.strip_prefix(&name)?.trim_start_matches("_sum").strip_prefix('{'));
        let labels = sample.into_iter().flat_map(|it| it.split(',')).filter_map(|label| label.split_once('='));
        [format!("`{name}`"), kind, Vec::from_iter(labels.map(|(label, _)| format!("`{label}`"))).join(", "), help]
    });
    assert_generated("metrics.md", "metrics", &table(["metric", "type", "labels", "meaning"], rows));
}

#[test]
fn alerts_and_the_dashboard_use_metrics_that_exist() {
    let mut known: BTreeSet<String> = families().into_iter().map(|(name, ..)| name).collect();
    let parts = known.iter().filter(|name| name.ends_with("_duration_seconds"));
    let parts: Vec<String> =
        parts.flat_map(|name| ["_bucket", "_count", "_sum"].map(|it| format!("{name}{it}"))).collect();
    known.extend(parts);
    for file in files_below(&root().join(MONITORING)).into_iter().chain(["host/docs/operating/monitoring.md".into()]) {
        let text = read(&file);
        let words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
        for name in words.filter(|word| word.starts_with("outboard_")) {
            assert!(known.contains(name), "{file:?} uses {name}, which no node has");
        }
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_prometheus_accepts_the_metrics_the_rules_and_the_expressions_of_the_dashboard() {
    require_program("promtool", "prometheus");
    let folder = temp_dir();
    let check = |arguments: &[&str], input: &str| {
        let path = folder.path().join("input");
        write_file(&path, input);
        let input = fs::File::open(&path).expect("written");
        let mut command = Command::new("promtool");
        let output = command.args(arguments).current_dir(root().join(MONITORING)).stdin(input).output();
        let output = output.expect("promtool runs");
        let text = [output.stdout, output.stderr].concat();
        assert!(output.status.success(), "promtool {arguments:?}: {}", String::from_utf8_lossy(&text));
    };
    check(&["check", "metrics"], &exposition());
    check(&["check", "rules", "alerts.yml"], "");
    check(&["test", "rules", "alerts.test.yml"], "");

    // promtool reads no dashboards, but an expression is also valid in a rule.
    let dashboard = read(format!("{MONITORING}/dashboard.json"));
    let dashboard: serde_json::Value = serde_json::from_str(&dashboard).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let mut rules = "groups:\n  - name: dashboard\n    rules:\n".to_owned();
    for (number, target) in targets.enumerate() {
        let expression = target["expr"].as_str().expect("an expression").replace("$__rate_interval", "5m");
        let expression = serde_json::Value::from(expression);
        rules.push_str(&format!("      - {{ record: \"panel:{number}\", expr: {expression} }}\n"));
    }
    let path = folder.path().join("dashboard.yml");
    write_file(&path, rules);
    check(&["check", "rules", path.to_str().expect("a plain path")], "");
}

/// An archive that can be restored until this time.
fn archive(time_ms: u64, flaw: Option<&str>) -> ArchiveStatus {
    let span = Some(Span { first: LogPoint::default(), last: LogPoint { time_ms, ..LogPoint::default() } });
    let survey = Some(Survey { span, flaw: flaw.map(str::to_owned), ..Survey::default() });
    let slot = Slot { report: Report { survey, ..Report::default() }, ..Slot::default() };
    ArchiveStatus { slot, now_ms: 0, log_bytes: Some(5) }
}

#[test]
fn a_healthy_archive_does_not_hide_the_age_of_a_broken_one() {
    let metrics = Metrics::default();
    metrics.merge_backup_times(BackupTimes { backup_ms: None, archive_ms: Some(900) }, 900);
    metrics.set_archives(vec![archive(800, None)]);
    assert_eq!(metrics.archive_ms(), Some(900));
    metrics.set_archives(vec![archive(800, None), archive(100, Some("a hole"))]);
    assert_eq!(metrics.archive_ms(), Some(100));
}

fn exposition() -> String {
    let metrics = Metrics::default();
    metrics.set_redis(Default::default());
    metrics.merge_backup_times(BackupTimes { backup_ms: None, archive_ms: Some(1) }, 1);
    metrics.set_archives(vec![archive(1, None)]);
    for moment in [Moment::Backup, Moment::NodeCertificateExpiry] {
        metrics.set_time(moment, Some(std::time::SystemTime::now()));
    }
    let mut fault = MemberFault::new(1, FaultCause::Behind, "it is catching up");
    let stage = CatchUpStage::Log { entries: 9 };
    fault.catch_up = Some(CatchUp { stage, snapshots: 1, stalled_ms: 0, left_ms: Some(5), failure: None });
    crate::metrics::page(
        &state(NodeReport { faults: vec![fault], ..report() }),
        &metrics,
        &[7],
        MemoryBudget::default(),
    )
}

/// Name, type and description of every metric.
fn families() -> Vec<(String, String, String)> {
    let page = exposition();
    let lines: Vec<&str> = page.lines().collect();
    let family = |pair: &[&str]| {
        let (name, help) = pair[0].strip_prefix("# HELP ")?.split_once(' ')?;
        let (_, kind) = pair[1].strip_prefix("# TYPE ")?.split_once(' ')?;
        Some((name.to_owned(), kind.to_owned(), help.to_owned()))
    };
    lines.windows(2).filter_map(family).collect()
}
