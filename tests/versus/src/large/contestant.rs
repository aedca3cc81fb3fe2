//! Loads a server, and measures its turns.

use super::clients::Clients;
use super::files::Files;
use super::memory;
use super::records::Records;
use super::usage::{Meter, peak_memory_bytes};
use super::ycsb::Mix;
use crate::generator::Speed;
use crate::outboard::NODES;
use crate::redis::peer::{Peer, Servers};
use crate::site::Local;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Pause between two evictions of the tables from the page cache.
const EVICTION_INTERVAL: Duration = Duration::from_millis(100);

/// What happens to the pages of the tables in the page cache during a turn.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum PageCache {
    Filled,
    Evicted,
}

impl PageCache {
    pub(super) const ALL: [PageCache; 2] = [PageCache::Filled, PageCache::Evicted];

    pub(super) fn name(self) -> &'static str {
        match self {
            PageCache::Filled => "filled",
            PageCache::Evicted => "evicted",
        }
    }
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct Load {
    pub(super) mix: Mix,
    pub(super) page_cache: PageCache,
}

/// The result of a turn. The costs are for one request, summed over the processes.
#[derive(Copy, Clone, Debug)]
pub(super) struct Turn {
    pub(super) speed: Speed,
    /// It includes the flushes and compactions after the turn.
    pub(super) processor_us: f64,
    /// What the page cache did not hold.
    pub(super) read_bytes: f64,
    /// How much of the tables is in the page cache at the end of the turn.
    pub(super) cached_percent: f64,
}

/// What the data set costs. The sizes are those of one process after the load.
#[derive(Copy, Clone, Debug)]
pub(super) struct Footprint {
    /// Time until the last reply of the load.
    pub(super) load_seconds: f64,
    /// Time until the last compaction of the load.
    pub(super) settled_seconds: f64,
    pub(super) table_bytes: f64,
    pub(super) other_bytes: f64,
    /// The highest resident memory of a process so far.
    pub(super) peak_memory_bytes: f64,
}

/// A server with all records. It is paused except during its turns.
pub(super) struct Contestant<'a> {
    pub(super) peer: Peer,
    servers: Servers,
    folder: PathBuf,
    clients: Clients<'a>,
    loaded: Footprint,
}

impl<'a> Contestant<'a> {
    /// Starts the server, writes all records, and waits for their compactions.
    pub(super) fn load(peer: Peer, program: &Path, folder: PathBuf, mib: u64, records: &'a Records) -> Result<Self> {
        let servers = peer.start_with(program, &folder, &Local, &memory::flags(peer, mib))?;
        let clients = Clients::new(records, servers.port, peer.wait());
        let meter = Meter::start(servers.processes())?;
        clients.load()?;
        let (written, settled) = (meter.read()?, meter.read_when_settled()?);
        let (tables, others) = Files::tables_and_others(&folder);
        let loaded = Footprint {
            load_seconds: written.elapsed.as_secs_f64(),
            settled_seconds: settled.elapsed.as_secs_f64(),
            table_bytes: tables.disk_bytes() as f64 / NODES as f64,
            other_bytes: others.disk_bytes() as f64 / NODES as f64,
            peak_memory_bytes: peak_memory_bytes(servers.processes())?,
        };
        servers.pause()?;
        Ok(Contestant { peer, servers, folder, clients, loaded })
    }

    pub(super) fn footprint(&self) -> Result<Footprint> {
        Ok(Footprint { peak_memory_bytes: peak_memory_bytes(self.servers.processes())?, ..self.loaded })
    }

    pub(super) fn check(&self) -> Result<()> {
        self.servers.resume()?;
        self.servers.check(self.peer)
    }

    pub(super) fn take_turn(&mut self, load: Load, length: Duration) -> Result<Turn> {
        let turn = self.servers.resume().and_then(|()| self.run(load, length));
        self.servers.pause()?;
        turn.with_context(|| format!("failed to measure {}", self.peer.title()))
    }

    /// Runs a load, and waits for the flushes and compactions that it has caused.
    fn run(&mut self, load: Load, length: Duration) -> Result<Turn> {
        let tables = || Files::tables_and_others(&self.folder).0;
        match load.page_cache {
            PageCache::Filled => tables().prefetch()?,
            PageCache::Evicted => tables().evict()?,
        }
        let meter = Meter::start(self.servers.processes())?;
        let speed = std::thread::scope(|scope| {
            let clients = scope.spawn(|| self.clients.run(load.mix, length));
            while load.page_cache == PageCache::Evicted && !clients.is_finished() {
                tables().evict()?;
                std::thread::sleep(EVICTION_INTERVAL);
            }
            clients.join().expect("the clients do not panic")
        })?;
        let (read_bytes, tables) = (meter.read()?.read_bytes, tables());
        let cached_percent = 100.0 * tables.cached_bytes()? as f64 / tables.disk_bytes() as f64;
        let (usage, requests) = (meter.read_when_settled()?, speed.requests as f64);
        Ok(Turn {
            speed,
            processor_us: usage.processor_us / requests,
            read_bytes: read_bytes / requests,
            cached_percent,
        })
    }
}
