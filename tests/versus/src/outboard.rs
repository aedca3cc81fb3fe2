//! Builds Outboard and runs a cluster of it.

use crate::flags::Flags;
use crate::pages;
use crate::process::{self, Server, build_folder, free_ports, output};
use crate::site::{Local, Site};
use anyhow::{Context, Result};
use rustix::process::Signal;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

pub(crate) const NODES: usize = 3;
/// A node may have to compile its engine at a low priority, which takes minutes on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// The nodes, which are numbered from 1, and the administrator's context.
pub(crate) struct Cluster {
    program: PathBuf,
    folder: PathBuf,
    /// The directory of the compiled engines that each node gets.
    compiled: PathBuf,
    /// Ports for Redis clients; empty if the nodes serve none.
    redis_ports: Vec<u16>,
    /// The command that starts each node.
    commands: Vec<Command>,
    servers: Vec<Server>,
    /// Owns the directory, unless the caller does. It is dropped after the processes have ended.
    _temporary: Option<tempfile::TempDir>,
}

/// Returns the program of `--outboard`, or else builds that of this workspace.
pub(crate) fn program(flags: &Flags) -> Result<PathBuf> {
    if let Some(path) = flags.path("--outboard") {
        return Ok(path);
    }
    let executable = |message: &Value| message["executable"].as_str().map(PathBuf::from);
    build_package("outboard")?.iter().rev().find_map(executable).context("cargo did not report an executable")
}

/// Returns the name or the file that `--engine` gives, or else builds the engine `redis-stack`.
pub(crate) fn engine_with_modules(program: &Path, flags: &Flags) -> Result<String> {
    if let Some(engine) = flags.get("--engine") {
        return Ok(engine.to_owned());
    }
    output(Command::new(program).args(["engine", "build", "redis-stack"]))?;
    Ok("redis-stack".to_owned())
}

/// Builds a package of this workspace in release mode, and returns the messages of cargo.
pub(crate) fn build_package(package: &str) -> Result<Vec<Value>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize()?;
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["build", "--release", "--package", package, "--message-format", "json"]).current_dir(root);
    let messages = String::from_utf8(output(&mut command)?)?;
    Ok(messages.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

/// Returns whether the help of `outboard start` lists a flag.
pub(crate) fn has_start_flag(program: &Path, flag: &str) -> Result<bool> {
    let help = output(Command::new(program).args(["start", "--help"]))?;
    Ok(String::from_utf8_lossy(&help).split([' ', '\n', '[', '=']).any(|word| word == flag))
}

/// Compiles the embedded engines once for all nodes and runs, and returns their directory. Builds
/// can share it, because the name of a file identifies its engine and its compiler.
fn precompile(program: &Path) -> Result<PathBuf> {
    let folder = build_folder()?.join("compiled");
    std::fs::create_dir_all(&folder)?;
    if let Err(error) = output(Command::new(program).args(["precompile", "--out"]).arg(&folder)) {
        eprintln!("the nodes may start slowly: {error}");
    }
    Ok(folder)
}

fn link_files(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for file in std::fs::read_dir(from)? {
        let file = file?;
        let link = to.join(file.file_name());
        if !link.exists() {
            std::fs::hard_link(file.path(), link)?;
        }
    }
    Ok(())
}

impl Cluster {
    /// Creates a cluster, starts its nodes and waits until all of them serve.
    /// `redis_ports` has a port for each node. If it is empty, there are [`NODES`] nodes that serve
    /// no Redis clients. Each node gets the `flags`.
    pub(crate) fn start(
        program: &Path,
        folder: &Path,
        redis_ports: Vec<u16>,
        site: &dyn Site,
        flags: &[String],
    ) -> Result<Cluster> {
        let ports = free_ports(if redis_ports.is_empty() { NODES } else { redis_ports.len() })?;
        let advertised = ports.iter().map(|port| site.udp_route(*port)).collect::<Result<Vec<u16>>>()?;
        let nodes: Vec<String> = (1..).zip(&advertised).map(|(n, port)| format!("n{n}=127.0.0.1:{port}")).collect();
        let mut init = Command::new(program);
        output(init.args(["cluster", "init", "--nodes", &nodes.join(","), "--out"]).arg(folder))?;
        let mut commands = Vec::new();
        for number in 1..=ports.len() {
            let mut command = site.command(program);
            command.args(["start", "--data-dir"]).arg(folder.join(format!("n{number}"))).args(flags);
            if advertised != ports {
                command.args(["--listen", &format!("127.0.0.1:{}", ports[number - 1])]);
                command.args(["--advertise", &format!("127.0.0.1:{}", advertised[number - 1])]);
            }
            // By default, all nodes would compete for one fixed port.
            command.env("OUTBOARD_HTTP", format!("127.0.0.1:{}", free_ports(1)?[0]));
            if let Some(port) = redis_ports.get(number - 1) {
                command.args(["--redis", &format!("127.0.0.1:{port}")]);
            }
            commands.push(command);
        }
        let mut cluster = Cluster {
            program: program.to_owned(),
            folder: folder.to_owned(),
            compiled: precompile(program)?,
            redis_ports,
            commands,
            servers: Vec::new(),
            _temporary: None,
        };
        for number in 1..=ports.len() {
            let server = cluster.spawn(number)?;
            cluster.servers.push(server);
        }
        cluster.check().with_context(|| format!("n1 has logged:\n{}", cluster.log(1).unwrap_or_default()))?;
        Ok(cluster)
    }

    /// Starts nodes that serve Redis clients, in a directory that ends with the cluster.
    pub(crate) fn start_local(program: &Path, nodes: usize, flags: &[&str]) -> Result<Cluster> {
        let temporary = process::folder()?;
        let flags: Vec<String> = flags.iter().map(|flag| flag.to_string()).collect();
        let cluster = Cluster::start(program, &temporary.path().join("cluster"), free_ports(nodes)?, &Local, &flags)?;
        Ok(Cluster { _temporary: Some(temporary), ..cluster })
    }

    fn spawn(&mut self, number: usize) -> Result<Server> {
        link_files(&self.compiled, &self.dir(number).join("compiled"))?;
        Server::start(&mut self.commands[number - 1], &self.folder.join(format!("n{number}.log")))
    }

    /// Sends a signal to a node, and waits until it has ended.
    pub(crate) fn stop_node(&mut self, number: usize, signal: Signal) -> Result<()> {
        self.servers[number - 1].stop(signal)
    }

    /// Starts a stopped node, with an empty log.
    pub(crate) fn start_node(&mut self, number: usize) -> Result<()> {
        self.servers[number - 1] = self.spawn(number)?;
        Ok(())
    }

    /// Returns what a node has logged since its latest start.
    pub(crate) fn log(&self, number: usize) -> Result<String> {
        pages::read(&self.folder.join(format!("n{number}.log")))
    }

    /// The directory with the data directories and the administrator's context.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The data directory of a node.
    pub(crate) fn dir(&self, number: usize) -> PathBuf {
        self.folder.join(format!("n{number}"))
    }

    pub(crate) fn node(&self, number: usize) -> &Server {
        &self.servers[number - 1]
    }

    /// The port of a node for Redis clients.
    pub(crate) fn port(&self, number: usize) -> u16 {
        self.redis_ports[number - 1]
    }

    pub(crate) fn servers(&self) -> &[Server] {
        &self.servers
    }

    /// The ports for Redis clients, in the order of [`Cluster::servers`].
    pub(crate) fn redis_ports(&self) -> &[u16] {
        &self.redis_ports
    }

    /// Returns the leader's port for Redis clients.
    pub(crate) fn leaders_redis_port(&self) -> Result<u16> {
        let status = self.document(&["status"])?;
        let name = status["leader"].as_str().with_context(|| format!("the cluster has no leader: {status}"))?;
        let number = name.trim_start_matches('n').parse::<usize>();
        let number = number.with_context(|| format!("{name} is not a node of this cluster"))?;
        self.redis_ports.get(number - 1).copied().context("the nodes serve no Redis clients")
    }

    /// Waits until the cluster is healthy, and makes the node with this Redis port the leader.
    pub(crate) fn restore_leader(&self, redis_port: u16) -> Result<()> {
        self.check()?;
        if self.leaders_redis_port()? != redis_port {
            let index = self.redis_ports.iter().position(|port| *port == redis_port).context("no node has the port")?;
            self.document(&["leader", "transfer", &format!("n{}", index + 1)])?;
        }
        Ok(())
    }

    /// Waits until the cluster is healthy and the states of all nodes are equal.
    pub(crate) fn check(&self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let status = self.document(&["status"]);
            let is_healthy = |status: &Value| status["health"] == "healthy" && status["state"]["comparison"] == "equal";
            match status {
                Ok(status) if is_healthy(&status) => return Ok(()),
                outcome if Instant::now() > deadline => {
                    return outcome.and_then(|status| anyhow::bail!("the cluster is not healthy: {status}"));
                }
                Ok(_) | Err(_) => std::thread::sleep(Duration::from_millis(200)),
            }
        }
    }

    /// Runs a command as the administrator, and returns its output.
    pub(crate) fn document(&self, arguments: &[&str]) -> Result<Value> {
        Ok(serde_json::from_slice(&output(self.admin().args(["-o", "json"]).args(arguments))?)?)
    }

    /// Returns the beginning of a command line of the administrator. It leaves the user's own
    /// contexts alone.
    pub(crate) fn admin(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.env("XDG_CONFIG_HOME", &self.folder);
        command.arg("-c").arg(self.folder.join("admin.toml"));
        command
    }
}
