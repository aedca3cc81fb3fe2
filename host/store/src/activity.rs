//! Which threads of this process are using a disk right now, so that a node can notice one that
//! does not return. The node marks the uses of its other files in the same way.
//!
//! A mark costs two stores to memory of its own thread, and reads no clock. It must not span a wait
//! for anything but the disk, except that [`Activity::WriteTables`] may pause for a second.

use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// What a thread uses the disk for.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Activity {
    /// One lookup, or one step of a scan.
    ReadTables = 1,
    /// A flush or a compaction. It may take minutes, and syncs whole files.
    WriteTables,
    /// A small write beside the tables, with its sync.
    SyncTables,
    /// A read of entries.
    ReadLog,
    /// A write or a sync of the log.
    WriteLog,
    /// A small operation on another file of the node.
    OtherFile,
}

/// The low bits of a slot hold the activity, or 0. The other bits count the marks of its thread.
const ACTIVITY_BITS: u64 = 7;

/// Has a cache line of its own, because its thread writes it all the time.
#[repr(align(128))]
struct Slot {
    thread: u32,
    state: AtomicU64,
}

static SLOTS: Mutex<Vec<Weak<Slot>>> = Mutex::new(Vec::new());

thread_local! {
    static OWN: Arc<Slot> = {
        let slot = Arc::new(Slot { thread: thread_id(), state: AtomicU64::new(0) });
        let mut slots = SLOTS.lock().unwrap_or_else(PoisonError::into_inner);
        slots.retain(|slot| slot.strong_count() > 0);
        slots.push(Arc::downgrade(&slot));
        slot
    };
}

#[cfg(target_os = "linux")]
fn thread_id() -> u32 {
    rustix::thread::gettid().as_raw_nonzero().get().unsigned_abs()
}

#[cfg(not(target_os = "linux"))]
fn thread_id() -> u32 {
    static NEXT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    NEXT.fetch_add(1, Relaxed)
}

/// Sets the activity of this thread, and returns the one before.
fn replace(activity: u64) -> u64 {
    OWN.with(|slot| {
        let before = slot.state.load(Relaxed);
        slot.state.store((before | ACTIVITY_BITS) + 1 + activity, Relaxed);
        before & ACTIVITY_BITS
    })
}

/// An operation that has begun and not ended. No two operations are equal.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Operation {
    /// The thread. On Linux, this is its id in `/proc`.
    pub thread: u32,
    /// What the thread does.
    pub activity: Activity,
    number: u64,
}

/// Ends an operation when it is dropped, on the thread that has begun it.
#[must_use]
pub struct ActivityMark {
    outer: u64,
    _thread: PhantomData<*const ()>,
}

impl Drop for ActivityMark {
    fn drop(&mut self) {
        replace(self.outer);
    }
}

impl Activity {
    /// Begins an operation of this thread.
    pub fn begin(self) -> ActivityMark {
        ActivityMark { outer: replace(self as u64), _thread: PhantomData }
    }

    /// Interrupts the operation of this thread while it waits for another thread.
    pub fn suspend() -> ActivityMark {
        ActivityMark { outer: replace(0), _thread: PhantomData }
    }

    /// Runs `work` as one operation.
    pub fn run<T>(self, work: impl FnOnce() -> T) -> T {
        let _mark = self.begin();
        work()
    }

    /// Returns the operations of all threads. It never waits for any of them.
    pub fn in_progress() -> Vec<Operation> {
        use Activity::{OtherFile, ReadLog, ReadTables, SyncTables, WriteLog, WriteTables};
        let operation = |slot: Arc<Slot>| {
            let number = slot.state.load(Relaxed);
            let all = [ReadTables, WriteTables, SyncTables, ReadLog, WriteLog, OtherFile];
            let activity = all.into_iter().find(|activity| *activity as u64 == number & ACTIVITY_BITS)?;
            Some(Operation { thread: slot.thread, activity, number })
        };
        let slots = SLOTS.lock().unwrap_or_else(PoisonError::into_inner);
        slots.iter().filter_map(Weak::upgrade).filter_map(operation).collect()
    }
}
