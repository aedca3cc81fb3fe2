//! The servers that take part, their guarantees, and how each is started.

use super::data::Data;
use super::protocol::{Connection, PROBE, await_reply, await_set, words};
use crate::outboard::{Cluster, NODES};
use crate::process::{Server, free_ports, output};
use crate::random::Random;
use crate::site::Site;
use crate::usage::settle;
use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// The flag of a node that turns on leases.
pub(super) const LEASE_FLAG: &str = "--read-lease";
/// Number of commands that are sent before their replies are read.
const FILL_PIPELINE: u64 = 200;
const IO_THREADS_MAX: usize = 8;

/// A server and its configuration, in the order of the columns of a table.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(crate) enum Peer {
    /// Three nodes that sync every batch. Requests go to the leader, and reads are linearizable.
    Outboard,
    /// The same with another build of the program, and its title.
    OtherBuild(&'static str),
    /// Like [`Peer::Outboard`], but the leader has a lease and does not confirm each read.
    Leased,
    /// A primary and two replicas that sync every write. After a write, the client waits until the
    /// primary and one replica have it on disk. Reads are not linearizable across a failover.
    Valkey,
    /// Valkey whose primary has I/O threads during its turns.
    ValkeyThreaded,
    /// Valkey whose clients send their wait after the replies to their writes.
    ValkeySeparateWait,
    /// Like Valkey, with the data on disk.
    Kvrocks,
    /// Three nodes of github.com/jinyyu/raft-kv. They never sync, and each node answers GET from
    /// its own, possibly old data.
    RaftKv,
    /// One redis-server that syncs before it replies.
    RedisSynced,
    /// One redis-server without persistence.
    Redis,
    /// Three nodes of etcd, which only its own benchmark starts.
    Etcd,
}

/// The processes of a peer.
pub(crate) struct Servers {
    /// The port to which requests go.
    pub(crate) port: u16,
    pub(crate) processes: Processes,
}

pub(crate) enum Processes {
    Outboard(Cluster),
    /// The first process gets the requests.
    Others(Vec<Server>),
}

impl Servers {
    pub(crate) fn processes(&self) -> &[Server] {
        match &self.processes {
            Processes::Outboard(cluster) => cluster.servers(),
            Processes::Others(servers) => servers,
        }
    }

    /// The process to which requests go.
    pub(super) fn leader(&self) -> &Server {
        let Processes::Outboard(cluster) = &self.processes else { return &self.processes()[0] };
        let index = cluster.redis_ports().iter().position(|port| *port == self.port);
        &cluster.servers()[index.expect("the port belongs to a node")]
    }

    /// Writes a value to every key of a data set, and waits until the server is idle.
    pub(crate) fn fill(&self, peer: Peer, data: Data) -> Result<()> {
        let mut connection = Connection::open(self.port)?;
        let (keys, mut random) = (data.keys(), Random::unseeded());
        for first in (0..keys).step_by(FILL_PIPELINE as usize) {
            let pair = |key: u64| format!(" key:{key:012} {}", data.value(&mut random));
            let pairs = (first..keys.min(first + FILL_PIPELINE)).map(pair);
            let commands: Vec<Vec<String>> = match peer {
                // It would sync each SET of a pipeline.
                Peer::Kvrocks => vec![words(&format!("MSET{}", pairs.collect::<String>()))],
                _ => pairs.map(|pair| words(&format!("SET{pair}"))).collect(),
            };
            connection.call(&commands).with_context(|| format!("failed to fill {}", peer.title()))?;
        }
        settle(self.processes())
    }

    /// Runs a turn, with I/O threads if the peer has them. They end with the turn, because they
    /// would keep polling for many seconds and take a core from the next server.
    pub(crate) fn with_io_threads<T>(&self, peer: Peer, turn: impl FnOnce() -> Result<T>) -> Result<T> {
        if peer != Peer::ValkeyThreaded {
            return turn();
        }
        let mut connection = Connection::open(self.port)?;
        // The count includes the main thread.
        let mut set_threads =
            |count: usize| connection.call(&[words(&format!("CONFIG SET io-threads {count}"))]).map(drop);
        set_threads(std::thread::available_parallelism()?.get().clamp(2, IO_THREADS_MAX))?;
        let result = turn()?;
        set_threads(1)?;
        Ok(result)
    }

    /// Checks that the leader has not changed and that the states of all nodes are equal.
    pub(crate) fn check(&self, peer: Peer) -> Result<()> {
        let Processes::Outboard(cluster) = &self.processes else { return Ok(()) };
        ensure!(cluster.leaders_redis_port()? == self.port, "{}: the leader has changed", peer.title());
        cluster.check()
    }

    /// Stops the processes, so that they do no background work.
    pub(crate) fn pause(&self) -> Result<()> {
        self.processes().iter().try_for_each(|process| process.signal(Signal::STOP))
    }

    /// Continues the processes of Outboard or Kvrocks, and waits until they replicate as before.
    pub(crate) fn resume(&self) -> Result<()> {
        self.processes().iter().try_for_each(|process| process.signal(Signal::CONT))?;
        match &self.processes {
            Processes::Outboard(cluster) => cluster.restore_leader(self.port),
            Processes::Others(_) => await_replicas(self.port),
        }
    }

    /// The port of another node that accepts all commands, if there is one.
    pub(crate) fn follower_port(&self) -> Option<u16> {
        let Processes::Outboard(cluster) = &self.processes else { return None };
        cluster.redis_ports().iter().copied().find(|port| *port != self.port)
    }
}

impl Peer {
    /// The build of `--against PATH`.
    pub(crate) const UNNAMED: Peer = Peer::OtherBuild("earlier Outboard");

    /// All servers except for named builds.
    pub(crate) const FIXED: [Peer; 11] = [
        Peer::Outboard,
        Peer::UNNAMED,
        Peer::Leased,
        Peer::Valkey,
        Peer::ValkeyThreaded,
        Peer::ValkeySeparateWait,
        Peer::Kvrocks,
        Peer::RaftKv,
        Peer::RedisSynced,
        Peer::Redis,
        Peer::Etcd,
    ];

    /// The build of `--against NAME=PATH`. Its title lives until the program ends.
    pub(crate) fn named(name: &str) -> Peer {
        Peer::OtherBuild(format!("Outboard, {name}").leak())
    }

    pub(crate) fn from_title(title: &str) -> Option<Peer> {
        let peer = Peer::FIXED.into_iter().find(|peer| peer.title() == title);
        peer.or_else(|| title.strip_prefix("Outboard, ").map(Peer::named))
    }

    /// The name in `--peers`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Peer::Outboard => "outboard",
            Peer::OtherBuild(title) => title.strip_prefix("Outboard, ").unwrap_or("earlier"),
            Peer::Leased => "lease",
            Peer::Valkey | Peer::ValkeyThreaded | Peer::ValkeySeparateWait => "valkey",
            Peer::Kvrocks => "kvrocks",
            Peer::RaftKv => "raft-kv",
            Peer::RedisSynced => "redis-sync",
            Peer::Redis => "redis",
            Peer::Etcd => "etcd",
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Peer::Outboard => "Outboard",
            Peer::OtherBuild(title) => title,
            Peer::Leased => "Outboard, lease",
            Peer::Valkey => "Valkey",
            Peer::ValkeyThreaded => "Valkey, I/O threads",
            Peer::ValkeySeparateWait => "Valkey, separate wait",
            Peer::Kvrocks => "Kvrocks",
            Peer::RaftKv => "raft-kv, no sync",
            Peer::RedisSynced => "one Redis",
            Peer::Redis => "one Redis, no sync",
            Peer::Etcd => "etcd",
        }
    }

    pub(crate) fn is_outboard(self) -> bool {
        matches!(self, Peer::Outboard | Peer::OtherBuild(_) | Peer::Leased)
    }

    /// The server of which this is a variant with the same guarantees, or else the server itself.
    pub(crate) fn plain(self) -> Peer {
        if matches!(self, Peer::ValkeyThreaded | Peer::ValkeySeparateWait) { Peer::Valkey } else { self }
    }

    /// The command that waits until earlier writes are on two disks, if replies come before that.
    pub(crate) fn wait(self) -> Option<&'static str> {
        match self.plain() {
            Peer::Valkey => Some("WAITAOF 1 1 0"),
            // Without a timeout, this sometimes never ends.
            Peer::Kvrocks => Some("WAIT 1 2000"),
            _ => None,
        }
    }

    /// How often a failed turn is repeated. With `WAIT`, Kvrocks sometimes sends a reply too many.
    pub(crate) fn repeats_max(self) -> usize {
        if self == Peer::Kvrocks { 4 } else { 0 }
    }

    /// Runs a turn of a load, and repeats it up to [`Peer::repeats_max`] times if it fails.
    pub(crate) fn repeating<T>(self, load: &str, mut turn: impl FnMut() -> Result<T>) -> Result<T> {
        let mut result = turn();
        for _ in 0..self.repeats_max() {
            let Err(error) = &result else { break };
            eprintln!("repeating {load} on {}: {error:#}", self.title());
            result = turn();
        }
        result.with_context(|| format!("failed to measure {load} on {}", self.title()))
    }

    /// Starts the processes in a new directory, and waits until they accept writes.
    pub(crate) fn start(self, program: &Path, folder: &Path, site: &dyn Site) -> Result<Servers> {
        self.start_with(program, folder, site, &[])
    }

    /// Like [`Peer::start`], with further flags for each process.
    pub(crate) fn start_with(
        self,
        program: &Path,
        folder: &Path,
        site: &dyn Site,
        flags: &[String],
    ) -> Result<Servers> {
        let servers = match self {
            Peer::Outboard | Peer::OtherBuild(_) => outboard(program, folder, site, flags),
            Peer::Leased => outboard(program, folder, site, &[flags, &[LEASE_FLAG.to_owned()]].concat()),
            Peer::Valkey | Peer::ValkeyThreaded | Peer::ValkeySeparateWait => valkey(program, folder, site, flags),
            Peer::Kvrocks => kvrocks(program, folder, site, flags),
            Peer::RaftKv => raft_kv(program, folder, flags),
            Peer::RedisSynced => redis(program, "--appendonly yes --appendfsync always", folder, site, flags),
            Peer::Redis => redis(program, "--appendonly no", folder, site, flags),
            Peer::Etcd => bail!("etcd serves no Redis clients"),
        };
        servers.with_context(|| format!("failed to start {}", self.title()))
    }
}

fn outboard(program: &Path, folder: &Path, site: &dyn Site, flags: &[String]) -> Result<Servers> {
    let cluster = Cluster::start(program, folder, free_ports(NODES)?, site, flags)?;
    Ok(Servers { port: cluster.leaders_redis_port()?, processes: Processes::Outboard(cluster) })
}

fn redis(program: &Path, settings: &str, folder: &Path, site: &dyn Site, flags: &[String]) -> Result<Servers> {
    output(Command::new(program).arg("--version")).context("redis-server is missing: apt-get install redis-server")?;
    let servers = start_group(program, 1, folder, site, |command, _| {
        command.args(["--save", ""]).args(settings.split(' ')).args(flags);
    })?;
    await_set(servers.port)?;
    Ok(servers)
}

fn valkey(program: &Path, folder: &Path, site: &dyn Site, flags: &[String]) -> Result<Servers> {
    let servers = start_group(program, 3, folder, site, |command, primary| {
        command.args(["--save", "", "--appendonly", "yes", "--appendfsync", "always"]);
        command.args(["--repl-diskless-sync-delay", "0"]).args(flags);
        if let Some(port) = primary {
            command.args(["--replicaof", "127.0.0.1", &port.to_string()]);
        }
    })?;
    await_reply(servers.port, &format!("{PROBE}WAITAOF 1 2 500\r\n"), "+OK\r\n*2\r\n:1\r\n:2\r\n")?;
    Ok(servers)
}

fn kvrocks(program: &Path, folder: &Path, site: &dyn Site, flags: &[String]) -> Result<Servers> {
    let servers = start_group(program, 3, folder, site, |command, primary| {
        command.args(["--rocksdb.write_options.sync", "yes", "--replication-group-sync", "yes"]).args(flags);
        if let Some(port) = primary {
            command.args(["--slaveof", &format!("127.0.0.1 {port}")]);
        }
    })?;
    await_replicas(servers.port)?;
    Ok(servers)
}

/// Waits until both replicas of a primary acknowledge a write.
fn await_replicas(port: u16) -> Result<()> {
    await_reply(port, &format!("{PROBE}WAIT 2 500\r\n"), "+OK\r\n:2\r\n")
}

/// Starts processes that have the flags of redis-server. `configure` adds further flags, and gets
/// the port of the first process for all others.
fn start_group(
    program: &Path,
    count: usize,
    folder: &Path,
    site: &dyn Site,
    configure: impl Fn(&mut Command, Option<u16>),
) -> Result<Servers> {
    let ports = free_ports(count)?;
    let primary = site.tcp_route(ports[0])?;
    let start = |port: &u16| {
        let folder = folder.join(port.to_string());
        std::fs::create_dir_all(&folder)?;
        let mut command = site.command(program);
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--dir"]).arg(&folder);
        configure(&mut command, (*port != ports[0]).then_some(primary));
        Server::start(&mut command, &folder.join("log"))
    };
    Ok(Servers { port: ports[0], processes: Processes::Others(ports.iter().map(start).collect::<Result<_>>()?) })
}

fn raft_kv(program: &Path, folder: &Path, flags: &[String]) -> Result<Servers> {
    let program = program.canonicalize().with_context(|| format!("{} can't be found", program.display()))?;
    let ports = free_ports(6)?;
    let cluster = ports[..3].iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",");
    let mut servers = Vec::new();
    for (index, port) in ports[3..].iter().enumerate() {
        let folder = folder.join(index.to_string());
        std::fs::create_dir_all(&folder)?;
        let mut command = Command::new(&program);
        command.current_dir(&folder).args(["--id", &(index + 1).to_string(), "--port", &port.to_string()]);
        servers.push(Server::start(command.arg(format!("--cluster={cluster}")).args(flags), &folder.join("log"))?);
    }
    // The leader answers fastest.
    let times = ports[3..].iter().map(|port| {
        await_set(*port)?;
        let began = Instant::now();
        (0..300).try_for_each(|_| await_set(*port))?;
        Ok((began.elapsed(), *port))
    });
    let (_, port) = times.collect::<Result<Vec<_>>>()?.into_iter().min().expect("there are three nodes");
    servers.swap(0, ports[3..].iter().position(|other| *other == port).expect("the port belongs to a node"));
    Ok(Servers { port, processes: Processes::Others(servers) })
}
