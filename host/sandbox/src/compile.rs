//! Compiles components in a process of their own.
//!
//! A component comes from outside, and compiling it can need much time and memory. The node
//! therefore starts its own program again as a compiler ([`run_as_compiler`]), and ends that
//! process if it exceeds a limit. The result is a file in the [`Cache`], which the node loads.
//!
//! The compiler is also ended before the container runs out of memory, because Kubernetes would
//! then kill all its processes. Only Linux tells how much memory a process and a container use.
//!
//! Programs that don't support this, such as tests, compile components in their own process: see
//! [`Sandbox::compile_apart`](crate::Sandbox::compile_apart).

use crate::admit::{AdmissionError, text};
use crate::cache::Cache;
use crate::component::Digest;
use crate::config;
use crate::container::Container;
use outboard_wire::limits::{COMPILER_MEMORY_BYTES_MAX, COMPILER_TIME_MAX};
use rustix::process::{Resource, Rlimit, Signal};
use std::fs;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};
use wasmtime::Engine;
use wasmtime::component::Component;

/// First argument of a process that compiles a component. The others are the file of the component
/// and the directory for the result.
const ARGUMENT: &str = "compile-component";
/// Exit code for a component that can't be compiled. Stderr has the reason.
const INVALID: u8 = 10;
const REASON_BYTES_MAX: usize = 4 << 10;
/// From this size of a component on, the log explains the wait.
const SLOW_BYTES_MIN: usize = 512 << 10;
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(10);
/// On a busy machine, the process may take this many times its processor time.
const WAIT_FACTOR: u32 = 4;

/// The reason why another process has not compiled a component.
pub(crate) enum NotCompiled {
    /// No process could be started, for example because the disk is full.
    Unavailable(String),
    /// The component is refused, or this machine could not compile it now.
    Refused(AdmissionError),
}

/// Compiles a component and returns if this process was started for that. A program that uses
/// [`Sandbox::compile_apart`](crate::Sandbox::compile_apart) must call this first.
pub fn run_as_compiler() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    let is_compiler = arguments.next().is_some_and(|argument| argument == ARGUMENT);
    let (true, Some(component), Some(folder)) = (is_compiler, arguments.next(), arguments.next()) else { return None };
    let code = match compile_file(component.as_ref(), folder.as_ref()) {
        Ok(()) => ExitCode::SUCCESS,
        Err((code, reason)) => {
            // The node reads this only after the end of the process, so it must fit into the pipe.
            // Nobody is left to tell if this fails.
            let reason = &reason.as_bytes()[..reason.len().min(REASON_BYTES_MAX)];
            let _ = std::io::Write::write_all(&mut std::io::stderr(), reason);
            ExitCode::from(code)
        }
    };
    Some(code)
}

fn compile_file(component: &Path, folder: &Path) -> Result<(), (u8, String)> {
    // Commands of clients come first. (With a lower priority, a node could hardly start on a busy
    // machine.) If memory runs out, the system ends this process, not the node.
    // The compiler also works where the system refuses one of these settings.
    let _ = rustix::process::nice(5);
    let seconds = COMPILER_TIME_MAX.as_secs();
    let _ = rustix::process::setrlimit(Resource::Cpu, Rlimit { current: Some(seconds), maximum: Some(seconds + 1) });
    // If the node is killed, so is this process.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    let failed = |reason: String| (1, reason);
    let engine = config::engine().map_err(|error| failed(text(&error)))?;
    let bytes = fs::read(component).map_err(|error| failed(error.to_string()))?;
    let compiled = compile_here(&engine, &bytes).map_err(|reason| (INVALID, reason))?;
    Cache::new(folder.to_owned(), &engine).store(&compiled, Digest::of(&bytes)).map_err(failed)
}

/// Compiles a component in this process. Returns the reason if that is not possible. A panic of the
/// compiler must not end the caller.
pub(crate) fn compile_here(engine: &Engine, bytes: &[u8]) -> Result<Component, String> {
    let compiled = catch_unwind(AssertUnwindSafe(|| Component::from_binary(engine, bytes)));
    compiled.map_err(|_| "the compiler failed".to_owned())?.map_err(|error| text(&error))
}

/// Compiles a component with another process, which stores the result in the cache. If several
/// nodes of this process need it at the same time, as in the demo, one compiles it for all. If
/// there is an [`Offer`], it is copied instead.
pub(crate) fn compile_apart(cache: &Cache, digest: Digest, bytes: &[u8]) -> Result<(), NotCompiled> {
    let shared = shared_result(digest);
    let mut result = shared.lock().unwrap_or_else(PoisonError::into_inner);
    let target = cache.path(digest);
    let copy = |file: &PathBuf| fs::create_dir_all(cache.folder()).and_then(|()| fs::copy(file, &target));
    if result.as_ref().is_some_and(|file| *file == target || copy(file).is_ok()) {
        return Ok(());
    }
    run_compiler(cache, digest, bytes)?;
    *result = Some(target);
    Ok(())
}

/// The file with a compiled component, once there is one. It is locked while a compiler runs.
type SharedResult = Mutex<Option<PathBuf>>;

/// While this exists, other sandboxes of this process copy a compiled component from one sandbox's
/// cache instead of compiling it. If the file is gone, they compile the component after all.
#[must_use = "the offer ends when it is dropped"]
pub struct Offer {
    _result: Arc<SharedResult>,
}

pub(crate) fn offer(cache: &Cache, digest: Digest) -> Offer {
    let result = shared_result(digest);
    *result.lock().unwrap_or_else(PoisonError::into_inner) = Some(cache.path(digest));
    Offer { _result: result }
}

fn shared_result(digest: Digest) -> Arc<SharedResult> {
    static AWAITED: Mutex<Vec<(Digest, Weak<SharedResult>)>> = Mutex::new(Vec::new());
    let mut awaited = AWAITED.lock().unwrap_or_else(PoisonError::into_inner);
    awaited.retain(|(_, result)| result.strong_count() > 0);
    let found = awaited.iter().find_map(|(other, result)| result.upgrade().filter(|_| *other == digest));
    found.unwrap_or_else(|| {
        let result = Arc::default();
        awaited.push((digest, Arc::downgrade(&result)));
        result
    })
}

fn run_compiler(cache: &Cache, digest: Digest, bytes: &[u8]) -> Result<(), NotCompiled> {
    if bytes.len() >= SLOW_BYTES_MIN {
        tracing::info!("compiling an engine of {} KiB, once; this takes several seconds", bytes.len() >> 10);
    }
    // Two sandboxes of one process can use the same directory.
    static UNIQUE: AtomicU64 = AtomicU64::new(0);
    let unique = UNIQUE.fetch_add(1, Ordering::Relaxed);
    let input = cache.folder().join(format!("{digest}-{}-{unique}.component", std::process::id()));
    let compiled = fs::create_dir_all(cache.folder()).and_then(|()| fs::write(&input, bytes)).and_then(|()| {
        let mut command = Command::new(own_program()?);
        command.arg(ARGUMENT).arg(&input).arg(cache.folder());
        command.env_clear().stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
    });
    let unavailable = |error| NotCompiled::Unavailable(format!("the compiler did not run: {error}"));
    let ended = compiled.map_err(unavailable).and_then(|mut child| {
        let ended = wait(&mut child, COMPILER_MEMORY_BYTES_MAX, &Container::current()).map_err(NotCompiled::Refused);
        if ended.is_err() {
            // It may have ended in the meantime.
            let _ = child.kill();
            let _ = child.wait();
        }
        ended
    });
    // Best effort: a file that remains only takes up space until the next start.
    let _ = fs::remove_file(&input);
    ended
}

/// The file of this program. It can be started even if a newer one has replaced it.
fn own_program() -> std::io::Result<PathBuf> {
    let running = Path::new("/proc/self/exe");
    if running.exists() { Ok(running.to_owned()) } else { std::env::current_exe() }
}

/// Waits for the end of the compiler, within its limits.
fn wait(child: &mut Child, memory_bytes_max: u64, container: &Container) -> Result<(), AdmissionError> {
    let began = Instant::now();
    let invalid = |detail: String| Err(AdmissionError::Invalid { detail });
    let failed = |detail: String| Err(AdmissionError::Node { detail });
    let status = loop {
        match child.try_wait() {
            Ok(Some(status)) => break status,
            Ok(None) => {}
            Err(error) => return failed(error.to_string()),
        }
        if resident_bytes(child.id()) > memory_bytes_max {
            return invalid(format!("compiling it needs more than {} MiB of memory", memory_bytes_max >> 20));
        }
        if let Some(limit) = container.exhausted_limit() {
            return failed(format!("compiling it would exceed the container's memory limit of {} MiB", limit >> 20));
        }
        if began.elapsed() > COMPILER_TIME_MAX * WAIT_FACTOR {
            return failed("the machine is too busy to compile it".to_owned());
        }
        std::thread::sleep((began.elapsed() / 8).clamp(Duration::from_millis(1), CHECK_INTERVAL_MAX));
    };
    if status.success() {
        return Ok(());
    }
    let mut reason = Vec::new();
    // Without the text, the exit status still reports the failure.
    let _ = child.stderr.take().map(|stderr| stderr.take(REASON_BYTES_MAX as u64).read_to_end(&mut reason));
    let reason = String::from_utf8_lossy(&reason).trim().replace('\n', " ");
    match (status.code(), status.signal()) {
        (Some(code), _) if code == i32::from(INVALID) => invalid(reason),
        (_, Some(signal)) if signal == Signal::XCPU.as_raw() => {
            invalid(format!("compiling it takes more than {} s", COMPILER_TIME_MAX.as_secs()))
        }
        // This signal usually comes from the system, because memory has run out.
        (_, Some(signal)) if signal == Signal::KILL.as_raw() => failed("the system ended the compiler".to_owned()),
        (_, Some(_)) => invalid("the compiler crashed".to_owned()),
        _ => failed(reason),
    }
}

/// Memory that a process uses, in bytes; 0 if the system does not tell.
fn resident_bytes(process: u32) -> u64 {
    let pages = fs::read_to_string(format!("/proc/{process}/statm")).ok();
    let resident = pages.and_then(|pages| pages.split(' ').nth(1)?.parse::<u64>().ok());
    resident.unwrap_or(0) * rustix::param::page_size() as u64
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn exceeding_a_limit_refuses_the_component_but_a_lack_of_memory_on_the_machine_does_not() {
        let end = |script, memory_bytes_max| {
            let mut child = Command::new("sh").args(["-c", script]).spawn().expect("a shell");
            let ended = wait(&mut child, memory_bytes_max, &Container::default());
            child.kill().and_then(|()| child.wait()).expect("it ends");
            ended.expect_err("it fails")
        };
        let says = |error, text| matches!(error, AdmissionError::Invalid { detail } if detail.contains(text));
        assert!(says(end("exec sleep 60", 1), "needs more than"));
        assert!(says(end("ulimit -c 0; kill -XCPU $$", u64::MAX), "takes more than"));
        assert!(matches!(end("kill -KILL $$", u64::MAX), AdmissionError::Node { .. }));
    }
}
