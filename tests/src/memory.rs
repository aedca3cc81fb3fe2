//! Measures the memory use of the nodes of a cluster by sampling `/proc` several times a second.

use crate::{Cluster, utf8};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, sleep};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Samples the memory use of nodes. It finds their processes by the data directory in their command
/// lines, so it also finds a node that was restarted.
#[derive(Debug)]
pub struct MemoryWatch {
    shared: Arc<Shared>,
    thread: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Shared {
    is_stopped: AtomicBool,
    peaks: Mutex<BTreeMap<String, u64>>,
}

/// Peak resident memory of each node, in bytes.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Peaks(pub BTreeMap<String, u64>);

impl MemoryWatch {
    /// Watches all nodes of a cluster.
    pub fn start(cluster: &Cluster) -> MemoryWatch {
        let folders: Vec<String> = cluster.all().into_iter().map(|n| utf8(cluster.dir(n)).to_owned()).collect();
        let shared = Arc::new(Shared::default());
        let state = Arc::clone(&shared);
        let thread = std::thread::spawn(move || {
            while !state.is_stopped.load(Ordering::Relaxed) {
                for (folder, bytes) in resident(&folders) {
                    let mut peaks = state.peaks.lock().expect("no thread panics while it holds this lock");
                    let peak = peaks.entry(folder).or_default();
                    *peak = bytes.max(*peak);
                }
                sleep(POLL_INTERVAL);
            }
        });
        MemoryWatch { shared, thread }
    }

    /// Returns the peaks so far.
    pub fn peaks(&self) -> Peaks {
        Peaks(self.shared.peaks.lock().expect("no thread panics while it holds this lock").clone())
    }

    /// Stops watching and returns the peaks.
    pub fn finish(self) -> Peaks {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        let peaks = self.peaks();
        self.thread.join().expect("the thread does not panic");
        peaks
    }
}

impl Peaks {
    /// Returns the highest peak of all nodes, in bytes.
    pub fn highest(&self) -> u64 {
        self.0.values().copied().max().unwrap_or_default()
    }
}

impl fmt::Display for Peaks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each = self.0.iter().map(|(folder, bytes)| {
            let name = folder.rsplit('/').next().unwrap_or(folder);
            format!("{name} {} MiB", bytes >> 20)
        });
        write!(f, "peak resident memory: {}", each.collect::<Vec<_>>().join(", "))
    }
}

/// Returns the directory and the resident memory, in bytes, of every process that has one of these
/// directories among its arguments.
fn resident(folders: &[String]) -> Vec<(String, u64)> {
    let processes = std::fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let found = processes.filter_map(|process| {
        let arguments = std::fs::read_to_string(process.path().join("cmdline")).ok()?;
        let folder = folders.iter().find(|folder| arguments.split('\0').any(|argument| argument == **folder))?;
        let status = std::fs::read_to_string(process.path().join("status")).ok()?;
        let line = status.lines().find(|line| line.starts_with("VmHWM"))?;
        let kib: u64 = line.split_whitespace().nth(1)?.parse().ok()?;
        Some((folder.clone(), kib << 10))
    });
    found.collect()
}
