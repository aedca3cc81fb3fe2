//! What the processes of a server use of the machine, as Linux reports it.

use crate::process::Server;
use anyhow::{Context, Result, ensure};
use std::time::{Duration, Instant};

/// An idle server uses less than this share of a core. Heartbeats and polling replicas stay below
/// it, and a compaction does not.
const IDLE_CORES_MAX: f64 = 0.1;
/// An idle server writes less than this. Reads do not count, because an idle Outboard node keeps
/// verifying the checksums of its files.
const IDLE_BYTES_PER_SECOND_MAX: f64 = 1e6;
/// A server has settled once it is idle for this long.
const QUIET: Duration = Duration::from_millis(250);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Sums over the processes of a server, for a period.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Usage {
    pub(crate) elapsed: Duration,
    pub(crate) processor_us: f64,
    pub(crate) read_bytes: f64,
    written_bytes: f64,
}

/// Counts the usage of some processes from its start.
pub(crate) struct Meter<'a> {
    processes: &'a [Server],
    began: Instant,
    before: [f64; 3],
}

impl<'a> Meter<'a> {
    pub(crate) fn start(processes: &'a [Server]) -> Result<Meter<'a>> {
        Ok(Meter { processes, began: Instant::now(), before: counters(processes)? })
    }

    pub(crate) fn read(&self) -> Result<Usage> {
        let now = counters(self.processes)?;
        let [processor_us, read_bytes, written_bytes] = std::array::from_fn(|index| now[index] - self.before[index]);
        Ok(Usage { elapsed: self.began.elapsed(), processor_us, read_bytes, written_bytes })
    }

    /// Waits until the processes have finished their flushes and compactions, and returns their
    /// usage until then.
    pub(crate) fn read_when_settled(&self) -> Result<Usage> {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            let (usage, since) = (self.read()?, Meter::start(self.processes)?);
            std::thread::sleep(QUIET);
            let rest = since.read()?;
            if rest.is_idle() {
                return Ok(usage);
            }
            ensure!(Instant::now() < deadline, "the server is still busy after {SETTLE_TIMEOUT:?}: {rest:?}");
        }
    }
}

impl Usage {
    fn is_idle(self) -> bool {
        let seconds = self.elapsed.as_secs_f64();
        self.processor_us / 1e6 < IDLE_CORES_MAX * seconds && self.written_bytes < IDLE_BYTES_PER_SECOND_MAX * seconds
    }
}

/// Waits until the processes have finished their background work.
pub(crate) fn settle(processes: &[Server]) -> Result<()> {
    Meter::start(processes)?.read_when_settled().map(drop)
}

/// Returns the highest resident memory that any of the processes has had, in bytes.
pub(crate) fn peak_memory_bytes(processes: &[Server]) -> Result<f64> {
    processes.iter().try_fold(0.0, |peak, process| Ok((field(process, "status", "VmHWM:")? * 1_024.0).max(peak)))
}

/// Returns the resident memory of a process, in MiB.
pub(crate) fn resident_mib(process: &Server) -> Result<u64> {
    Ok(field(process, "status", "VmRSS:")? as u64 >> 10)
}

/// Returns the highest resident memory that a process has had, in MiB.
pub(crate) fn peak_mib(process: &Server) -> Result<u64> {
    Ok(field(process, "status", "VmHWM:")? as u64 >> 10)
}

fn counters(processes: &[Server]) -> Result<[f64; 3]> {
    let io = |name: &str| processes.iter().map(|process| field(process, "io", name)).sum::<Result<f64>>();
    Ok([processes.iter().map(Server::processor_us).sum(), io("read_bytes:")?, io("write_bytes:")?])
}

/// Reads the number after a name in a file of `/proc`.
fn field(process: &Server, file: &str, name: &str) -> Result<f64> {
    let path = format!("/proc/{}/{file}", process.id());
    let text = std::fs::read_to_string(&path).with_context(|| format!("{path} can't be read"))?;
    let number = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok());
    number.with_context(|| format!("{path} lacks {name}"))
}
