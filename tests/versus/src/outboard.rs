//! Builds Outboard and runs three nodes of it.

use crate::process::{Server, build_folder, free_ports, output};
use crate::site::Site;
use anyhow::{Context, Result};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

pub(crate) const NODES: usize = 3;
/// A node may have to compile its engine at a low priority, which takes minutes on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// The nodes and the administrator's context.
pub(crate) struct Cluster {
    program: PathBuf,
    context: PathBuf,
    /// Ports for Redis clients; empty if the nodes serve none.
    redis_ports: Vec<u16>,
    servers: Vec<Server>,
}

/// Builds the program of this workspace in release mode.
pub(crate) fn build() -> Result<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize()?;
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["build", "--release", "--package", "outboard", "--message-format", "json"]).current_dir(root);
    let messages = String::from_utf8(output(&mut command)?)?;
    let mut executables = messages.lines().filter_map(|line| {
        let message: Value = serde_json::from_str(line).ok()?;
        message["executable"].as_str().map(PathBuf::from)
    });
    executables.next_back().context("cargo did not report an executable")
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
        std::fs::hard_link(file.path(), to.join(file.file_name()))?;
    }
    Ok(())
}

impl Cluster {
    /// Creates a cluster, starts its nodes and waits until all of them serve.
    /// `redis_ports` has a port for each node, or none. Each node gets the `flags`.
    pub(crate) fn start(
        program: &Path,
        folder: &Path,
        redis_ports: Vec<u16>,
        site: &dyn Site,
        flags: &[String],
    ) -> Result<Cluster> {
        let ports = free_ports(NODES)?;
        let advertised = ports.iter().map(|port| site.udp_route(*port)).collect::<Result<Vec<u16>>>()?;
        let nodes: Vec<String> = (1..).zip(&advertised).map(|(n, port)| format!("n{n}=127.0.0.1:{port}")).collect();
        let mut init = Command::new(program);
        output(init.args(["cluster", "init", "--nodes", &nodes.join(","), "--out"]).arg(folder))?;
        let compiled = precompile(program)?;
        let start = |number: usize| {
            let name = format!("n{number}");
            link_files(&compiled, &folder.join(&name).join("compiled"))?;
            let mut command = site.command(program);
            command.args(["start", "--data-dir"]).arg(folder.join(&name)).args(flags);
            if advertised != ports {
                command.args(["--listen", &format!("127.0.0.1:{}", ports[number - 1])]);
                command.args(["--advertise", &format!("127.0.0.1:{}", advertised[number - 1])]);
            }
            // By default, all nodes would compete for one fixed port.
            command.env("OUTBOARD_HTTP", format!("127.0.0.1:{}", free_ports(1)?[0]));
            if let Some(port) = redis_ports.get(number - 1) {
                command.args(["--redis", &format!("127.0.0.1:{port}")]);
            }
            Server::start(&mut command, &folder.join(format!("{name}.log")))
        };
        let servers = (1..=NODES).map(start).collect::<Result<Vec<Server>>>()?;
        let context = folder.join("admin.toml");
        let cluster = Cluster { program: program.to_owned(), context, redis_ports, servers };
        cluster.wait_until_healthy()?;
        Ok(cluster)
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
        let number: usize =
            name.trim_start_matches('n').parse().with_context(|| format!("{name} is not a node of this cluster"))?;
        self.redis_ports.get(number - 1).copied().context("the nodes serve no Redis clients")
    }

    /// Waits until the cluster is healthy, and makes the node with this Redis port the leader.
    pub(crate) fn restore_leader(&self, redis_port: u16) -> Result<()> {
        self.wait_until_healthy()?;
        if self.leaders_redis_port()? != redis_port {
            let index = self.redis_ports.iter().position(|port| *port == redis_port).context("no node has the port")?;
            self.document(&["leader", "transfer", &format!("n{}", index + 1)])?;
        }
        Ok(())
    }

    /// Checks that the states of all nodes are equal after the benchmark.
    pub(crate) fn check(&self) -> Result<()> {
        self.wait_until_healthy()
    }

    fn wait_until_healthy(&self) -> Result<()> {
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
        let mut command = Command::new(&self.program);
        command.arg("-c").arg(&self.context).args(["-o", "json"]).args(arguments);
        Ok(serde_json::from_slice(&output(&mut command)?)?)
    }
}
