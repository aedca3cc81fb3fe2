//! Loads a server, and measures its turns.

use super::clients::Clients;
use super::records::Records;
use super::ycsb::Mix;
use super::{MIB, memory};
use crate::files::Files;
use crate::outboard::NODES;
use crate::redis::peer::{Peer, Servers};
use crate::results::{CPU_US, Figures, figures};
use crate::site::Local;
use crate::usage::{Meter, peak_memory_bytes};
use anyhow::Result;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What the page cache did not hold, for one request and summed over the processes.
pub(super) const READ_KB: &str = "read_kb";
/// Time until the last reply of the load.
pub(super) const LOAD_SECONDS: &str = "load_seconds";
/// Time until the last compaction of the load.
pub(super) const SETTLED_SECONDS: &str = "settled_seconds";
// The sizes are those of one process.
pub(super) const TABLES_MIB: &str = "tables_mib";
pub(super) const OTHER_MIB: &str = "other_mib";
pub(super) const PEAK_MEMORY_MIB: &str = "peak_memory_mib";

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

/// A server with all records. It is paused except during its turns.
pub(super) struct Contestant<'a> {
    pub(super) peer: Peer,
    servers: Servers,
    folder: PathBuf,
    clients: Clients<'a>,
    loaded: Figures,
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
        let mib_per_process = |files: Files| files.disk_bytes() as f64 / MIB as f64 / NODES as f64;
        let loaded = figures([
            (LOAD_SECONDS, written.elapsed.as_secs_f64()),
            (SETTLED_SECONDS, settled.elapsed.as_secs_f64()),
            (TABLES_MIB, mib_per_process(tables)),
            (OTHER_MIB, mib_per_process(others)),
        ]);
        servers.pause()?;
        Ok(Contestant { peer, servers, folder, clients, loaded })
    }

    /// What the data set costs.
    pub(super) fn footprint(&self) -> Result<Figures> {
        let mut footprint = self.loaded.clone();
        footprint.insert(PEAK_MEMORY_MIB.to_owned(), peak_memory_bytes(self.servers.processes())? / MIB as f64);
        Ok(footprint)
    }

    pub(super) fn check(&self) -> Result<()> {
        self.servers.resume()?;
        self.servers.check(self.peer)
    }

    pub(super) fn take_turn(&mut self, load: Load, length: Duration) -> Result<Figures> {
        let turn = self.servers.resume().and_then(|()| self.run(load, length));
        self.servers.pause()?;
        turn
    }

    /// Runs a load, and waits for the flushes and compactions that it has caused.
    fn run(&mut self, load: Load, length: Duration) -> Result<Figures> {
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
        let mut turn = speed.figures();
        turn.extend(figures([
            (CPU_US, usage.processor_us / requests),
            (READ_KB, read_bytes / 1e3 / requests),
            ("cached_percent", cached_percent),
        ]));
        Ok(turn)
    }
}
