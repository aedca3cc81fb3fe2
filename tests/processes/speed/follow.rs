//! `import --follow` under load: its lag, its pause and its memory.

use super::{program, setting};
use crate::import::redis_server::Source;
use outboard_tests::{Cluster, Redis, resident_kib};
use serde_json::Value;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

const VALUE_BYTES: u64 = 1_000;
/// The writes are sent in this many pipelines per second.
const TICKS: u64 = 100;
/// The time until the switch begins with the first lag below this.
const CAUGHT_UP_MS: u64 = 100;

#[test]
#[ignore = "a measurement: FOLLOW_MB move to FOLLOW_NODES nodes, under FOLLOW_RATE writes/s for FOLLOW_SECONDS"]
fn follow_manually() {
    let (keys, rate) = (setting("FOLLOW_MB", 2_000) * 1_000_000 / VALUE_BYTES, setting("FOLLOW_RATE", 10_000));
    let mut server = Source::any(&["--enable-debug-command", "yes", "--rdbcompression", "no"]);
    server.run(&format!("DEBUG POPULATE {keys} key {VALUE_BYTES}"));
    let cluster = Cluster::create(&program(), setting("FOLLOW_NODES", 1) as usize).with_engine("redis");
    let cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    let (sent, is_done) = (AtomicU64::new(0), AtomicBool::new(false));
    let (writer, url) = (Redis::connect(server.address).expect("the server listens"), server.url());
    let result = std::thread::scope(|scope| {
        scope.spawn(|| write(writer, keys, rate, &sent, &is_done));
        let mut import = cluster.spawn(["import", "--from", &url, "--follow", "-o", "json"]);
        let (began, mut following, mut peak_kib) = (Instant::now(), None, 0);
        let (duration, mut is_switching) = (Duration::from_secs(setting("FOLLOW_SECONDS", 60)), false);
        while import.is_running() {
            let status = std::fs::read_to_string(format!("/proc/{}/status", import.pid())).unwrap_or_default();
            let kib =
                status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB")?.trim().parse().ok());
            peak_kib = kib.unwrap_or(peak_kib);
            if following.is_none() && lags_ms(&import.stdout_text()).iter().any(|lag| *lag < CAUGHT_UP_MS) {
                following = Some((Instant::now(), sent.load(Ordering::Relaxed)));
            }
            if let Some((since, before)) = following.filter(|(since, _)| !is_switching && since.elapsed() >= duration) {
                let rate = (sent.load(Ordering::Relaxed) - before) as f64 / since.elapsed().as_secs_f64();
                let lags = lags_ms(&import.stdout_text());
                println!("the source took {rate:.0} writes/s; the lag in each second, in ms: {lags:?}");
                import.signal("USR1");
                is_switching = true;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        println!("ended after {:.1?}; peak memory of the import {} MiB", began.elapsed(), peak_kib >> 10);
        is_done.store(true, Ordering::Relaxed);
        server.run("CLIENT UNPAUSE");
        import.finish().ok()
    });
    println!("peak memory of n1 {} MiB", resident_kib(cluster.pid(1), "VmHWM") >> 10);
    result.text().lines().filter(|line| !line.contains("import_lag")).for_each(|line| println!("{line}"));
}

/// The lags since the end of the copy.
fn lags_ms(output: &str) -> Vec<u64> {
    output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()?["lag_ms"].as_u64()).collect()
}

/// Sets keys all over the data, counts, and moves elements through a queue.
fn write(mut client: Redis, keys: u64, rate: u64, sent: &AtomicU64, is_done: &AtomicBool) {
    let (began, value, mut count) = (Instant::now(), "v".repeat(100), 0_u64);
    for tick in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
        let numbers = count..tick * rate / TICKS;
        let line = |number: u64| match number % 4 {
            0 => format!("SET key:{} {value}\r\n", number.wrapping_mul(2_654_435_761) % keys),
            1 => format!("INCR count:{}\r\n", number % 1_000),
            2 => format!("LPUSH queue {value}\r\n"),
            _ => "RPOP queue\r\n".to_owned(),
        };
        client.send(numbers.clone().map(line).collect::<String>().as_bytes()).expect("the server takes commands");
        count = numbers.end;
        numbers.for_each(|_| assert!(!client.reply().expect("the server replies").is_error()));
        sent.store(count, Ordering::Relaxed);
        std::thread::sleep(Duration::from_millis(tick * 1_000 / TICKS).saturating_sub(began.elapsed()));
    }
}
