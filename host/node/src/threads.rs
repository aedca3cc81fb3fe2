//! Threads for work that blocks.

use outboard_sandbox::THREAD_STACK_BYTES_MIN;
use std::thread::JoinHandle;

/// The event loop runs engines, and has its own state on its stack as well.
const STACK_BYTES: usize = 2 * THREAD_STACK_BYTES_MIN;

/// Starts a thread with this name, which debuggers and process monitors show.
pub(crate) fn thread<T: Send + 'static>(name: &str, work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let builder = std::thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);
    builder.spawn(work).expect("the system can start a thread")
}

/// Lowers the priority of this thread, so that other threads and other nodes on the same machine
/// run first. It gets a tenth of a processor that another thread also uses.
pub(crate) fn lower_priority() {
    set_nice(10);
}

/// The same for work that a client waits for: it gets a quarter.
pub(crate) fn yield_to_others() {
    set_nice(5);
}

#[cfg(target_os = "linux")]
fn set_nice(nice: i32) {
    if let Err(error) = rustix::process::setpriority_process(Some(rustix::thread::gettid()), nice) {
        tracing::warn!(%error, "background work runs with normal priority: it can't be lowered");
    }
}

/// Other systems only support priorities for whole processes.
#[cfg(not(target_os = "linux"))]
fn set_nice(_: i32) {}

/// Runs blocking work on a separate thread, and waits for the result.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

/// Runs `work` on a thread with low priority, so that it hardly delays the requests of clients.
pub(crate) fn at_low_priority<T: Send>(work: impl FnOnce() -> Result<T, String> + Send) -> Result<T, String> {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            lower_priority();
            work()
        });
        thread.join().unwrap_or_else(|_| Err("the thread that copies the data has panicked".to_owned()))
    })
}
