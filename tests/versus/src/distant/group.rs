//! The servers of one peer behind a proxy and a slow disk, and the delays that they really get.

use super::disk::SlowDisk;
use super::proxy::{Probe, Proxy};
use crate::figures::{median, ms};
use crate::redis::peer::{Peer, Servers};
use crate::site::Site;
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Pause between two probes of the round trip.
const PROBE_INTERVAL: Duration = Duration::from_millis(25);

#[derive(Copy, Clone, Default, Debug)]
pub(super) struct Delays {
    pub(super) round_trip: Duration,
    pub(super) sync: Duration,
}

/// The delays that were observed during a measurement.
#[derive(Copy, Clone, Debug)]
pub(super) struct Achieved {
    /// The median of the probes.
    pub(super) round_trip_ms: f64,
    /// The mean of the servers' syncs; not a number if there were none.
    pub(super) sync_ms: f64,
}

pub(super) struct Group {
    pub(super) peer: Peer,
    pub(super) servers: Servers,
    site: Distant,
    probe: Probe,
}

struct Distant {
    proxy: Proxy,
    disk: SlowDisk,
}

impl Site for Distant {
    fn command(&self, program: &Path) -> Command {
        self.disk.command(program)
    }

    fn udp_route(&self, port: u16) -> Result<u16> {
        self.proxy.udp_route(port)
    }

    fn tcp_route(&self, port: u16) -> Result<u16> {
        self.proxy.tcp_route(port)
    }
}

impl Group {
    /// Starts the servers without delays.
    pub(super) fn start(peer: Peer, program: &Path, folder: &Path) -> Result<Group> {
        let site = Distant { proxy: Proxy::start()?, disk: SlowDisk::create(folder)? };
        let servers = peer.start(program, &folder.join("servers"), &site)?;
        ensure!(site.disk.syncs()?.count > 0, "{} ignores the preloaded library; link it dynamically", peer.title());
        Ok(Group { peer, servers, probe: site.proxy.probe()?, site })
    }

    /// Whether a wait in one pipeline with its write can take a second. A replica of Valkey answers
    /// it before it syncs the write, and reports the sync with the next wait or on a timer.
    pub(super) fn stalls_pipelined_waits(&self) -> bool {
        self.peer == Peer::Valkey
    }

    /// Sets the delays, and observes them while a client runs in a thread of its own.
    pub(super) fn observe<T: Send>(
        &self,
        delays: Delays,
        client: impl FnOnce() -> Result<T> + Send,
    ) -> Result<(T, Achieved)> {
        self.site.proxy.set_round_trip(delays.round_trip)?;
        self.site.disk.set_minimum(delays.sync)?;
        let before = self.site.disk.syncs()?;
        let mut probes = Vec::new();
        let result = std::thread::scope(|scope| {
            let client = scope.spawn(client);
            while !client.is_finished() {
                probes.push(ms(self.probe.round_trip().context("the proxy has lost a probe")?));
                std::thread::sleep(PROBE_INTERVAL);
            }
            client.join().expect("the client does not panic")
        })?;
        let after = self.site.disk.syncs()?;
        let sync_ms = ms(after.total - before.total) / (after.count - before.count) as f64;
        Ok((result, Achieved { round_trip_ms: median(probes), sync_ms }))
    }
}
