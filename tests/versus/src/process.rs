//! Child processes that end together with this one, their ports and directory, and waits for them.

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A server process. Dropping it kills the process; after Ctrl-C, the terminal signals it too.
#[derive(Debug)]
pub(crate) struct Server(Child);

impl Server {
    /// Starts the server and redirects its output to a log file.
    pub(crate) fn start(command: &mut Command, log: &Path) -> Result<Server> {
        let log = File::create(log).with_context(|| format!("{} can't be written", log.display()))?;
        let program = command.get_program().to_owned();
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let child = command.spawn().with_context(|| format!("{} can't be started", program.to_string_lossy()))?;
        Ok(Server(child))
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }

    /// Sends a signal, and waits until the process has ended.
    pub(crate) fn stop(&mut self, signal: Signal) -> Result<()> {
        self.signal(signal)?;
        self.0.wait()?;
        Ok(())
    }

    /// Returns `None` while the process runs.
    pub(crate) fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.0.try_wait()?)
    }

    /// Returns the processor time of the process and of its finished children so far, in
    /// microseconds.
    pub(crate) fn processor_us(&self) -> f64 {
        /// Linux reports hundredths of a second on every machine.
        const TICK_US: f64 = 10_000.0;
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.0.id())).unwrap_or_default();
        let Some((_, fields)) = stat.rsplit_once(") ") else { return f64::NAN };
        // These four are utime, stime, cutime and cstime.
        fields.split(' ').skip(11).take(4).map(|ticks| ticks.parse().unwrap_or(f64::NAN) * TICK_US).sum()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have ended already.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Runs a command and returns its stdout.
pub(crate) fn output(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?} can't be run"))?;
    if !output.status.success() {
        bail!("{command:?} failed ({}): {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(output.stdout)
}

pub(crate) fn wait_for(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !holds()? {
        ensure!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Creates the data directory next to this build, because a temporary directory may be in memory,
/// where a sync costs nothing.
pub(crate) fn folder() -> Result<tempfile::TempDir> {
    Ok(tempfile::Builder::new().prefix("versus-").tempdir_in(build_folder()?)?)
}

/// The directory of this program.
pub(crate) fn build_folder() -> Result<PathBuf> {
    Ok(std::env::current_exe()?.parent().context("the path of this program has no directory")?.to_owned())
}

/// Keeps consecutive calls from returning the same ports.
static NEXT: AtomicU16 = AtomicU16::new(0);

/// Returns ports that are free for TCP and UDP, below the ephemeral range.
pub(crate) fn free_ports(count: usize) -> Result<Vec<u16>> {
    let first = 12_000 + (std::process::id() % 6_000) as u16;
    let free =
        |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok() && UdpSocket::bind(("127.0.0.1", *port)).is_ok();
    let candidates = std::iter::repeat_with(|| first + NEXT.fetch_add(1, Ordering::Relaxed));
    let ports: Vec<u16> = candidates.take(2_000).filter(free).take(count).collect();
    if ports.len() < count { bail!("there are not enough free ports from {first} on") } else { Ok(ports) }
}
