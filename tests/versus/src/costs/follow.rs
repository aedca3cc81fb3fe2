//! `import --follow` under load: its lag, its pause and its memory.

use super::Settings;
use super::load::{at_pace, beside};
use crate::outboard::Cluster;
use crate::pages;
use crate::process::Server;
use crate::redis::peer::Peer;
use crate::redis::protocol::{Connection, words};
use crate::site::Local;
use crate::usage::peak_mib;
use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const VALUE_BYTES: u64 = 1_000;
/// The writes are sent in this many pipelines per second.
const TICKS: u64 = 100;
/// The time until the switch begins with the first lag below this.
const CAUGHT_UP_MS: u64 = 100;

/// The source gets `--rate` writes per second, and the import follows it for `--seconds`.
pub(super) fn measure(settings: &Settings) -> Result<()> {
    let keys = settings.flags.number("--megabytes")? * 1_000_000 / VALUE_BYTES;
    let rate = settings.flags.number("--rate")?;
    let length = Duration::from_secs(settings.flags.number("--seconds")?);
    let cluster = settings.start(settings.flags.number("--nodes")? as usize, "redis", "1GiB")?;
    let flags = words("--enable-debug-command yes --rdbcompression no");
    let source = Peer::Redis.start_with(Path::new(settings.flags.text("--redis")), cluster.folder(), &Local, &flags)?;
    let port = source.port;
    Connection::open(port)?.text(&format!("DEBUG POPULATE {keys} key {VALUE_BYTES}"))?;

    let sent = AtomicU64::new(0);
    let pipeline = |tick: u64| {
        let numbers = tick * rate / TICKS..(tick + 1) * rate / TICKS;
        sent.store(numbers.start, Ordering::Relaxed);
        numbers.map(|number| write(number, keys)).collect()
    };
    let (_, lines) = beside(
        |is_done| at_pace(port, Duration::from_millis(1_000 / TICKS), is_done, pipeline),
        || {
            let lines = import(&cluster, port, length, &sent);
            Connection::open(port)?.text("CLIENT UNPAUSE")?;
            lines
        },
    )?;
    println!("peak memory of n1 {} MiB", peak_mib(cluster.node(1))?);
    for line in lines.lines().filter(|line| !line.contains("import_lag")) {
        println!("{line}");
    }
    Ok(())
}

/// Runs the import, lets it switch when it has followed for `length`, and returns its output.
fn import(cluster: &Cluster, port: u16, length: Duration, sent: &AtomicU64) -> Result<String> {
    let log = cluster.folder().join("import.log");
    let mut command = cluster.admin();
    command.args([
        "--timeout",
        "2m",
        "-o",
        "json",
        "import",
        "--follow",
        "--from",
        &format!("redis://127.0.0.1:{port}"),
    ]);
    let mut import = Server::start(&mut command, &log)?;
    let began = Instant::now();
    let mut following = None;
    let mut is_switching = false;
    let mut peak = 0;
    let status = loop {
        if let Some(status) = import.exit_status()? {
            break status;
        }
        // A process that has just ended has no memory any more.
        peak = peak_mib(&import).unwrap_or(peak);
        if following.is_none() && lags_ms(&log)?.iter().any(|lag| *lag < CAUGHT_UP_MS) {
            following = Some((Instant::now(), sent.load(Ordering::Relaxed)));
        }
        if let Some((since, before)) = following.filter(|(since, _)| !is_switching && since.elapsed() >= length) {
            let rate = (sent.load(Ordering::Relaxed) - before) as f64 / since.elapsed().as_secs_f64();
            println!("the source took {rate:.0} writes/s; the lag in each second, in ms: {:?}", lags_ms(&log)?);
            import.signal(Signal::USR1)?;
            is_switching = true;
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    println!("ended after {:.1?}; peak memory of the import {peak} MiB", began.elapsed());
    let lines = pages::read(&log)?;
    ensure!(status.success(), "the import has failed: {lines}");
    Ok(lines)
}

/// The lags since the end of the copy.
fn lags_ms(log: &Path) -> Result<Vec<u64>> {
    let lag = |line: &str| serde_json::from_str::<Value>(line).ok()?["lag_ms"].as_u64();
    Ok(pages::read(log)?.lines().filter_map(lag).collect())
}

/// The writes set keys all over the data, count, and move elements through a queue.
fn write(number: u64, keys: u64) -> String {
    let value = "v".repeat(100);
    match number % 4 {
        0 => format!("SET key:{} {value}", number.wrapping_mul(2_654_435_761) % keys),
        1 => format!("INCR count:{}", number % 1_000),
        2 => format!("LPUSH queue {value}"),
        _ => "RPOP queue".to_owned(),
    }
}
