//! The servers that take part, their guarantees, and how each is started.

use super::protocol::{await_reply, await_set, set};
use crate::outboard::Cluster;
use crate::process::{Server, free_ports, output};
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// A server and its configuration.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Peer {
    /// Three nodes that sync every batch. Requests go to the leader, and reads are linearizable.
    Outboard,
    /// The same with another version of the program.
    Earlier,
    /// A primary and two replicas that sync every write. After a write, the client waits until the
    /// primary and one replica have it on disk. Reads are not linearizable across a failover.
    Valkey,
    /// Like Valkey, with the data on disk.
    Kvrocks,
    /// Three nodes of github.com/jinyyu/raft-kv. They never sync, and each node answers GET from
    /// its own, possibly old data.
    RaftKv,
    /// One redis-server that syncs before it replies.
    RedisSynced,
    /// One redis-server without persistence.
    Redis,
}

/// The processes of a peer.
pub(super) struct Servers {
    /// The port to which requests go.
    pub(super) port: u16,
    pub(super) processes: Processes,
}

pub(super) enum Processes {
    Outboard(Cluster),
    Others(Vec<Server>),
}

impl Peer {
    /// In the order of the columns of a table.
    pub(super) const ALL: [Peer; 7] =
        [Peer::Outboard, Peer::Earlier, Peer::Valkey, Peer::Kvrocks, Peer::RaftKv, Peer::RedisSynced, Peer::Redis];

    /// The argument that adds this server to a run, unless it always takes part.
    pub(super) fn flag(self) -> Option<&'static str> {
        match self {
            Peer::Earlier => Some("--against PATH"),
            Peer::Valkey => Some("--valkey DIR"),
            Peer::Kvrocks => Some("--kvrocks PATH"),
            Peer::RaftKv => Some("--raft-kv PATH"),
            Peer::Outboard | Peer::RedisSynced | Peer::Redis => None,
        }
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Peer::Outboard => "Outboard",
            Peer::Earlier => "earlier Outboard",
            Peer::Valkey => "Valkey, WAITAOF",
            Peer::Kvrocks => "Kvrocks, WAIT",
            Peer::RaftKv => "raft-kv, no sync",
            Peer::RedisSynced => "one redis-server, sync",
            Peer::Redis => "one redis-server, no sync",
        }
    }

    /// The command that waits until earlier writes are on two disks, if replies come before that.
    pub(super) fn wait(self) -> Option<&'static str> {
        match self {
            Peer::Valkey => Some("WAITAOF 1 1 0"),
            // Without a timeout, this sometimes never ends.
            Peer::Kvrocks => Some("WAIT 1 2000"),
            Peer::Outboard | Peer::Earlier | Peer::RaftKv | Peer::RedisSynced | Peer::Redis => None,
        }
    }

    /// Starts the processes in a new directory, and waits until they accept writes.
    pub(super) fn start(self, program: &Path, folder: &Path) -> Result<Servers> {
        let servers = match self {
            Peer::Outboard | Peer::Earlier => outboard(program, folder),
            Peer::Valkey => valkey(program, folder),
            Peer::Kvrocks => kvrocks(program, folder),
            Peer::RaftKv => raft_kv(program, folder),
            Peer::RedisSynced => redis(program, "--appendonly yes --appendfsync always", folder),
            Peer::Redis => redis(program, "--appendonly no", folder),
        };
        servers.with_context(|| format!("failed to start {}", self.title()))
    }
}

fn outboard(program: &Path, folder: &Path) -> Result<Servers> {
    let cluster = Cluster::start_with_redis(program, folder)?;
    Ok(Servers { port: cluster.leaders_redis_port()?, processes: Processes::Outboard(cluster) })
}

fn redis(program: &Path, settings: &str, folder: &Path) -> Result<Servers> {
    output(Command::new("redis-benchmark").arg("--version"))
        .and(output(Command::new(program).arg("--version")))
        .context("redis-server or redis-benchmark is missing: apt-get install redis-server")?;
    let servers = start_group(program, 1, folder, |command, _| {
        command.args(["--save", ""]).args(settings.split(' '));
    })?;
    await_set(servers.port)?;
    Ok(servers)
}

fn valkey(program: &Path, folder: &Path) -> Result<Servers> {
    let servers = start_group(program, 3, folder, |command, primary| {
        command.args(["--save", "", "--appendonly", "yes", "--appendfsync", "always"]);
        command.args(["--repl-diskless-sync-delay", "0"]);
        if let Some(port) = primary {
            command.args(["--replicaof", "127.0.0.1", &port.to_string()]);
        }
    })?;
    await_reply(servers.port, &format!("{}WAITAOF 1 2 500\r\n", set("k")), "+OK\r\n*2\r\n:1\r\n:2\r\n")?;
    Ok(servers)
}

fn kvrocks(program: &Path, folder: &Path) -> Result<Servers> {
    let servers = start_group(program, 3, folder, |command, primary| {
        command.args(["--rocksdb.write_options.sync", "yes", "--replication-group-sync", "yes"]);
        if let Some(port) = primary {
            command.args(["--slaveof", &format!("127.0.0.1 {port}")]);
        }
    })?;
    await_reply(servers.port, &format!("{}WAIT 2 500\r\n", set("k")), "+OK\r\n:2\r\n")?;
    Ok(servers)
}

/// Starts processes that have the flags of redis-server. `configure` adds further flags, and gets
/// the port of the first process for all others.
fn start_group(
    program: &Path,
    count: usize,
    folder: &Path,
    configure: impl Fn(&mut Command, Option<u16>),
) -> Result<Servers> {
    let ports = free_ports(count)?;
    let start = |port: &u16| {
        let folder = folder.join(port.to_string());
        std::fs::create_dir_all(&folder)?;
        let mut command = Command::new(program);
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--dir"]).arg(&folder);
        configure(&mut command, Some(ports[0]).filter(|first| first != port));
        Server::start(&mut command, &folder.join("log"))
    };
    Ok(Servers { port: ports[0], processes: Processes::Others(ports.iter().map(start).collect::<Result<_>>()?) })
}

fn raft_kv(program: &Path, folder: &Path) -> Result<Servers> {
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
        await_set(*port)?;
        let began = Instant::now();
        (0..300).try_for_each(|_| await_set(*port))?;
        Ok((began.elapsed(), *port))
    });
    let (_, port) = times.collect::<Result<Vec<_>>>()?.into_iter().min().expect("there are three nodes");
    Ok(Servers { port, processes: Processes::Others(servers) })
}
