//! Threads for work that blocks.

use std::thread::JoinHandle;

/// Starts a thread with this name, which debuggers and process monitors show.
pub(crate) fn thread<T: Send + 'static>(name: &str, work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let builder = std::thread::Builder::new().name(name.to_owned());
    builder.spawn(work).expect("the system can start a thread")
}

/// Lowers the priority of this thread, so that other threads and other nodes on the same machine
/// run first.
#[cfg(target_os = "linux")]
pub(crate) fn lower_priority() {
    /// With this value, a thread gets a tenth of a processor that another thread also uses.
    const NICE: i32 = 10;
    if let Err(error) = rustix::process::setpriority_process(Some(rustix::thread::gettid()), NICE) {
        tracing::warn!(%error, "background work runs with normal priority: it can't be lowered");
    }
}

/// Other systems only support priorities for whole processes.
#[cfg(not(target_os = "linux"))]
pub(crate) fn lower_priority() {}

/// Runs blocking work on a separate thread, and waits for the result.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
