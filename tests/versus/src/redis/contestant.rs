//! A server under test that speaks the Redis protocol, filled with keys.

use super::{CLIENTS, KEYS, Load, Measured};
use crate::outboard::Cluster;
use crate::process::{Server, free_ports, output};
use anyhow::{Context, Result, bail, ensure};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout after which a server counts as stuck.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of commands that are sent before their replies are read.
const FILL_PIPELINE: u64 = 200;

/// A server configuration.
pub(super) enum Setting {
    /// redis-server without persistence.
    Redis,
    /// redis-server that syncs before it replies.
    RedisSynced,
    /// Three nodes of this Outboard program, with a title for the report.
    Outboard(&'static str, PathBuf),
    /// Three nodes of this program of github.com/jinyyu/raft-kv. They do not sync, and each node
    /// answers GET from its own, possibly old data.
    RaftKv(PathBuf),
    /// A primary and two replicas of the Valkey in this directory, which all sync every write.
    Valkey(PathBuf),
}

/// A running server.
pub(super) struct Contestant {
    title: String,
    port: u16,
    runs: Runs,
}

enum Runs {
    Servers { _servers: Vec<Server> },
    Valkey { _servers: Vec<Server>, benchmark: PathBuf },
    Outboard(Cluster),
}

impl Setting {
    pub(super) fn start(self, folder: &Path) -> Result<Contestant> {
        match self {
            Setting::Redis => redis("redis-server", &["--appendonly", "no"], folder),
            Setting::RedisSynced => {
                redis("redis, fsync always", &["--appendonly", "yes", "--appendfsync", "always"], folder)
            }
            Setting::Outboard(title, program) => {
                let cluster = Cluster::start_with_redis(&program, folder)?;
                let port = cluster.leaders_redis_port()?;
                Ok(Contestant { title: title.to_owned(), port, runs: Runs::Outboard(cluster) })
            }
            Setting::RaftKv(program) => raft_kv(&program, folder),
            Setting::Valkey(programs) => valkey(&programs, folder),
        }
    }
}

fn redis(title: &str, settings: &[&str], folder: &Path) -> Result<Contestant> {
    output(Command::new("redis-benchmark").arg("--version"))
        .and(output(Command::new("redis-server").arg("--version")))
        .context("redis-server or redis-benchmark is missing: apt-get install redis-server")?;
    std::fs::create_dir_all(folder)?;
    let port = free_ports(1)?[0];
    let mut command = Command::new("redis-server");
    command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--dir"]).arg(folder);
    let server = Server::start(command.args(settings), &folder.join("log"))?;
    await_set(port, title)?;
    Ok(Contestant { title: title.to_owned(), port, runs: Runs::Servers { _servers: vec![server] } })
}

fn valkey(programs: &Path, folder: &Path) -> Result<Contestant> {
    let ports = free_ports(3)?;
    let mut servers = Vec::new();
    for port in &ports {
        let folder = folder.join(port.to_string());
        std::fs::create_dir_all(&folder)?;
        let mut command = Command::new(programs.join("valkey-server"));
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--dir"]).arg(&folder);
        command.args(["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"]);
        if *port != ports[0] {
            command.args(["--replicaof", "127.0.0.1", &ports[0].to_string()]);
        }
        servers.push(Server::start(&mut command, &folder.join("log"))?);
    }
    await_reply(ports[0], "valkey", &format!("{}WAITAOF 1 2 500\r\n", set("k")), "+OK\r\n*2\r\n:1\r\n:2\r\n")?;
    let runs = Runs::Valkey { _servers: servers, benchmark: programs.join("valkey-benchmark") };
    Ok(Contestant { title: "valkey, WAITAOF".into(), port: ports[0], runs })
}

fn raft_kv(program: &Path, folder: &Path) -> Result<Contestant> {
    let program = program.canonicalize().with_context(|| format!("{} can't be found", program.display()))?;
    let ports = free_ports(6)?;
    let cluster = ports[..3].iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",");
    let mut servers = Vec::new();
    for (index, port) in ports[3..].iter().enumerate() {
        let folder = folder.join(index.to_string());
        std::fs::create_dir_all(&folder)?;
        let mut command = Command::new(&program);
        command.current_dir(&folder).args(["--id", &(index + 1).to_string(), "--port", &port.to_string()]);
        servers.push(Server::start(command.arg(format!("--cluster={cluster}")), &folder.join("log"))?);
    }
    // The leader answers fastest.
    let times = ports[3..].iter().map(|port| {
        await_set(*port, "raft-kv")?;
        let began = Instant::now();
        (0..300).try_for_each(|_| await_set(*port, "raft-kv"))?;
        Ok((began.elapsed(), *port))
    });
    let (_, port) = times.collect::<Result<Vec<_>>>()?.into_iter().min().expect("there are three nodes");
    Ok(Contestant { title: "raft-kv, no sync".into(), port, runs: Runs::Servers { _servers: servers } })
}

/// Waits until the server accepts a SET.
fn await_set(port: u16, title: &str) -> Result<()> {
    await_reply(port, title, &set("k"), "+OK\r\n")
}

fn await_reply(port: u16, title: &str, request: &str, reply: &str) -> Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    while !replies(port, request, reply).unwrap_or(false) {
        ensure!(Instant::now() < deadline, "{title} accepted no write within {START_TIMEOUT:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Returns whether the reply to a request begins as expected.
fn replies(port: u16, request: &str, expected: &str) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(request.as_bytes())?;
    let mut reply = vec![0; expected.len()];
    stream.read_exact(&mut reply)?;
    Ok(reply == expected.as_bytes())
}

fn set(key: &str) -> String {
    format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n$3\r\nVXK\r\n", key.len())
}

impl Contestant {
    pub(super) fn title(&self) -> String {
        self.title.clone()
    }

    pub(super) fn port(&self) -> u16 {
        self.port
    }

    /// Whether the server takes part in this load.
    pub(super) fn supports(&self, load: Load) -> bool {
        match &self.runs {
            Runs::Servers { .. } => !self.title.starts_with("raft-kv") || ["set", "get"].contains(&load.test),
            Runs::Valkey { .. } => load.write.is_some(),
            Runs::Outboard(_) => {
                load.needs_only_strings() || replies(self.port, "LLEN mylist\r\n", ":").unwrap_or(false)
            }
        }
    }

    /// Writes a value to every key of the benchmark.
    pub(super) fn fill(&self) -> Result<()> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))?;
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        for first in (0..KEYS).step_by(FILL_PIPELINE as usize) {
            let count = FILL_PIPELINE.min(KEYS - first);
            // The key format of redis-benchmark.
            let sets = (first..first + count).map(|key| set(&format!("key:{key:012}")));
            stream.write_all(sets.collect::<String>().as_bytes())?;
            let mut replies = vec![0; 5 * count as usize];
            stream.read_exact(&mut replies)?;
            ensure!(replies.chunks(5).all(|reply| reply == b"+OK\r\n"), "{} rejected a SET", self.title);
        }
        Ok(())
    }

    /// Runs redis-benchmark once.
    pub(super) fn measure(&self, load: Load, requests: u64) -> Result<Measured> {
        let port = self.port.to_string();
        let clients = CLIENTS.to_string();
        let keys = KEYS.to_string();
        let pipeline = load.pipeline.to_string();
        let (program, test, requests_per_write) = match (&self.runs, load.write) {
            // valkey-benchmark counts the wait as a request.
            (Runs::Valkey { benchmark, .. }, Some(write)) => {
                (&**benchmark, format!("-- {write} ; WAITAOF 1 1 0"), 2u32)
            }
            _ => (Path::new("redis-benchmark"), format!("-t {}", load.test), 1),
        };
        let requests = (requests * load.times * u64::from(requests_per_write)).to_string();
        let mut command = Command::new(program);
        command.args(["-p", &port, "-c", &clients, "-r", &keys, "-n", &requests, "-P", &pipeline, "--csv"]);
        let printed = output(command.args(test.split(' ')))?;
        let printed = String::from_utf8_lossy(&printed);
        // Columns: test, requests per second, and the latencies in milliseconds: average, minimum,
        // p50, p95, p99 and maximum.
        let row = printed.lines().find(|line| line.to_lowercase().starts_with(&format!("\"{}", load.test)));
        let Some(row) = row else { bail!("redis-benchmark printed no result for {}: {printed}", self.title) };
        let columns: Vec<&str> = row.split("\",\"").map(|column| column.trim_matches('"')).collect();
        let number = |index: usize| -> Result<f64> {
            let column = columns.get(index).with_context(|| format!("a column is missing: {row}"))?;
            column.parse().with_context(|| format!("a column is not a number: {row}"))
        };
        Ok(Measured { per_second: number(1)? / f64::from(requests_per_write), p50_ms: number(4)?, p99_ms: number(6)? })
    }

    /// Checks that the leader has not changed and that the states of all nodes are equal.
    pub(super) fn check(&self) -> Result<()> {
        match &self.runs {
            Runs::Servers { .. } | Runs::Valkey { .. } => Ok(()),
            Runs::Outboard(cluster) => {
                ensure!(cluster.leaders_redis_port()? == self.port, "{}: the leader has changed", self.title);
                cluster.check()
            }
        }
    }
}
