//! A library for `LD_PRELOAD` that gives `fsync` and `fdatasync` a minimum duration: it syncs, and
//! sleeps for the rest of the time.
//!
//! `VERSUS_SYNC_FILE` names a file that holds a [`Control`]. Through it, `src/distant/disk.rs` sets
//! the duration and reads what the syncs have taken.

#![cfg(target_os = "linux")]
#![expect(unsafe_code, reason = "it replaces functions of the C library")]

use std::ffi::{CStr, c_char, c_int, c_long, c_void};
use std::fs::File;
use std::os::fd::AsRawFd;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

const RTLD_NEXT: isize = -1;
const PROT_READ_WRITE: c_int = 3;
const MAP_SHARED: c_int = 1;
const MAP_FAILED: isize = -1;

type SyncFn = extern "C" fn(c_int) -> c_int;

unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> Option<SyncFn>;
    fn mmap(at: *mut c_void, bytes: usize, protection: c_int, flags: c_int, fd: c_int, offset: c_long) -> *mut c_void;
}

#[repr(C)]
struct Control {
    minimum_ns: AtomicU64,
    syncs: AtomicU64,
    total_ns: AtomicU64,
}

static CONTROL: LazyLock<&Control> = LazyLock::new(|| {
    let path = std::env::var_os("VERSUS_SYNC_FILE").expect("the benchmark sets VERSUS_SYNC_FILE");
    let file = File::options().read(true).write(true).open(path).expect("the benchmark has created the file");
    // SAFETY: The mapping is new, aligned and never removed, and any bytes are a valid `Control`.
    unsafe {
        let at = mmap(std::ptr::null_mut(), size_of::<Control>(), PROT_READ_WRITE, MAP_SHARED, file.as_raw_fd(), 0);
        assert!(at as isize != MAP_FAILED, "the file can be mapped");
        &*at.cast()
    }
});

/// Replaces `fsync` of the C library.
#[unsafe(no_mangle)]
pub extern "C" fn fsync(fd: c_int) -> c_int {
    static ORIGINAL: LazyLock<SyncFn> = LazyLock::new(|| original(c"fsync"));
    prolong(*ORIGINAL, fd)
}

/// Replaces `fdatasync` of the C library.
#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(fd: c_int) -> c_int {
    static ORIGINAL: LazyLock<SyncFn> = LazyLock::new(|| original(c"fdatasync"));
    prolong(*ORIGINAL, fd)
}

fn original(name: &CStr) -> SyncFn {
    // SAFETY: Both callers name a function with this signature.
    unsafe { dlsym(RTLD_NEXT as *mut c_void, name.as_ptr()) }.expect("the C library has the function")
}

fn prolong(sync: SyncFn, fd: c_int) -> c_int {
    let began = Instant::now();
    let result = sync(fd);
    // A failure returns at once, which preserves `errno`.
    if result == 0 {
        std::thread::sleep(Duration::from_nanos(CONTROL.minimum_ns.load(Relaxed)).saturating_sub(began.elapsed()));
        CONTROL.syncs.fetch_add(1, Relaxed);
        CONTROL.total_ns.fetch_add(began.elapsed().as_nanos() as u64, Relaxed);
    }
    result
}
