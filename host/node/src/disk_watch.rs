//! Measures for how long the threads of this process have been waiting for a disk.
//!
//! Threads mark their operations on files ([`Activity`]), and the event loop looks at the marks at
//! every tick. A tick counts as waiting only if the thread is still in the same operation, sleeps,
//! and has moved no data. So none of these is taken for a sick disk:
//!
//! - a long command, which consists of many short operations;
//! - a long compaction, which moves data;
//! - a machine that lacks CPU time, whose threads do not sleep;
//! - a paused process, which has no ticks.
//!
//! Without Linux's `/proc`, every tick of a short operation counts, and none of a compaction.

use outboard_replica::event::DiskWait;
use outboard_replica::settings::TICK;
use outboard_store::{Activity, Operation};

const TICK_MS: u32 = TICK.as_millis() as u32;
/// A thread that reads or writes this much between two ticks makes progress, in bytes.
const PROGRESS_BYTES_MIN: u64 = 4 << 10;
/// So does a thread that uses this much CPU time during a wait, in ticks of the kernel (10 ms), for
/// example to delete many files.
const PROGRESS_CPU_MIN: u64 = 20;
/// A flush or a compaction may wait this long, in milliseconds. It syncs whole files, so it also
/// gets the time to write the bytes that it has moved, up to those of a large file.
const FILE_SYNC_MS: u64 = 5_000;
const FILE_BYTES_PER_MS: u64 = 32 << 10;
const FILE_BYTES_MAX: u64 = 512 << 20;

/// The operations that were in progress at the last tick.
#[derive(Default)]
pub(crate) struct DiskWatch(Vec<(Operation, Waiting)>);

impl DiskWatch {
    /// Returns the longest wait that is in progress.
    pub(crate) fn on_tick(&mut self) -> Option<DiskWait> {
        let before = std::mem::take(&mut self.0);
        for operation in Activity::in_progress() {
            let known = before.iter().find(|(known, _)| *known == operation);
            let waiting = known.map(|(_, waiting)| waiting.after_tick(ThreadState::of(operation.thread)));
            self.0.push((operation, waiting.unwrap_or_default()));
        }
        self.0.iter().filter_map(|(operation, waiting)| waiting.report(operation.activity)).max_by_key(|wait| wait.ms)
    }
}

/// What the kernel says about a thread.
#[derive(Copy, Clone)]
struct ThreadState {
    is_asleep: bool,
    /// The bytes that it has read and written, if the kernel tells.
    bytes: Option<u64>,
    /// Its CPU time, in ticks of the kernel.
    cpu: u64,
}

impl ThreadState {
    fn of(thread: u32) -> Option<ThreadState> {
        let read = |file| std::fs::read(format!("/proc/self/task/{thread}/{file}")).ok();
        // The kernel may cut the name of a thread within a character.
        let read = |file| read(file).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        let stat = read("stat")?;
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        let is_asleep = fields.next()? != "R";
        let cpu = fields.skip(10).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
        let count = |line: &str| line.split_once("char: ")?.1.parse::<u64>().ok();
        let bytes = read("io").map(|io| io.lines().filter_map(count).sum());
        Some(ThreadState { is_asleep, bytes, cpu })
    }
}

/// How one operation has fared so far.
#[derive(Copy, Clone, Default)]
struct Waiting {
    ms: u32,
    /// The CPU time that the thread has used during this wait, in ticks of the kernel.
    cpu: u64,
    moved_bytes: u64,
    last: Option<ThreadState>,
}

impl Waiting {
    fn after_tick(self, now: Option<ThreadState>) -> Waiting {
        let both = self.last.zip(now);
        let moved = both.and_then(|(last, now)| now.bytes?.checked_sub(last.bytes?));
        let cpu = self.cpu + both.map_or(0, |(last, now)| now.cpu.saturating_sub(last.cpu));
        let ms = if cpu >= PROGRESS_CPU_MIN || moved.map_or(cpu > 0, |bytes| bytes >= PROGRESS_BYTES_MIN) {
            0
        } else if now.is_none_or(|now| now.is_asleep) {
            self.ms.saturating_add(TICK_MS)
        } else {
            self.ms
        };
        Waiting {
            ms,
            cpu: if ms == 0 { 0 } else { cpu },
            moved_bytes: self.moved_bytes + moved.unwrap_or(0),
            last: now,
        }
    }

    fn report(&self, activity: Activity) -> Option<DiskWait> {
        let allowed_ms = FILE_SYNC_MS + self.moved_bytes.min(FILE_BYTES_MAX) / FILE_BYTES_PER_MS;
        let what = match activity {
            Activity::WriteTables if self.last.is_none() || u64::from(self.ms) < allowed_ms => return None,
            Activity::WriteTables | Activity::SyncTables => "writing the tables",
            Activity::ReadTables => "reading the tables",
            Activity::WriteLog => "writing the log",
            Activity::ReadLog => "reading the log",
            Activity::OtherFile => "using the data directory",
        };
        (self.ms > 0).then_some(DiskWait { what, ms: self.ms })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reported wait after so many ticks, at which the thread sleeps or not and has moved bytes.
    fn waited(activity: Activity, ticks: u64, state: impl Fn(u64) -> (bool, u64)) -> Option<u32> {
        let states =
            (0..ticks).map(state).map(|(is_asleep, bytes)| ThreadState { is_asleep, bytes: Some(bytes), cpu: 0 });
        states.map(Some).fold(Waiting::default(), Waiting::after_tick).report(activity).map(|wait| wait.ms)
    }

    #[test]
    fn only_a_thread_that_sleeps_and_moves_no_data_waits() {
        for activity in [Activity::ReadTables, Activity::WriteTables] {
            assert_eq!(waited(activity, 200, |_| (true, 0)), Some(10_000));
            assert_eq!(waited(activity, 200, |_| (false, 0)), None, "it computes, or waits for a processor");
            assert_eq!(waited(activity, 200, |tick| (true, tick << 20)), None, "it keeps a disk busy");
        }
    }

    #[test]
    fn the_sync_of_a_large_file_may_take_longer() {
        let large = |tick: u64| (true, tick.min(1) * (256 << 20));
        assert_eq!(waited(Activity::WriteTables, 202, large), None);
        assert_eq!(waited(Activity::WriteTables, 302, large), Some(15_000));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_kernel_tells_that_this_thread_runs_and_reads() {
        let own = || ThreadState::of(rustix::thread::gettid().as_raw_nonzero().get().unsigned_abs()).expect("/proc");
        let (first, second) = (own(), own());
        assert!(!first.is_asleep && second.bytes > first.bytes);
    }
}
