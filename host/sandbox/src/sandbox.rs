//! [`Sandbox`] compiles and admits components. [`Applier`](crate::Applier) and
//! [`Querier`](crate::Querier) run them.

use crate::admit::{self, AdmissionError, Compiler};
use crate::cache::Cache;
use crate::compile::{self, Offer};
use crate::component::{Component, Digest};
use crate::engine_log::EngineLog;
use crate::host::Host;
use crate::large_turns::LargeTurns;
use crate::limits::{Limits, VALUE_BYTES_MAX};
use crate::recompile::Recompiler;
use crate::spares::Spares;
use crate::{config, contract, metering};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use wasmtime::Engine;
use wasmtime::component::Linker;

/// All sandboxes of a process count fuel alike, so the first one checks that for all.
static IS_METERING_CHECKED: AtomicBool = AtomicBool::new(false);

/// Compiles and admits components. A node has one; clones share it.
#[derive(Clone)]
pub struct Sandbox {
    inner: Arc<Inner>,
}

struct Inner {
    limits: Limits,
    engine: Engine,
    linker: Linker<Host>,
    cache: Option<Cache>,
    compiler: Compiler,
    spares: Arc<Spares>,
    large_turns: Arc<LargeTurns>,
    engine_log: Arc<EngineLog>,
    /// It stops when the last clone is dropped.
    _maintenance: Ticker,
}

/// The reason why a sandbox can't be created on this machine.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// The compiler or the machine does not support the configuration.
    #[error("WebAssembly can't run on this machine: {0}")]
    Unsupported(String),
    /// This build counts other fuel for these kinds of work than the releases do.
    #[error(
        "this build of outboard counts other fuel than the releases do (for {}), so it could get other results from the \
         same log; install a released package, or build it from unchanged sources with `cargo build --locked`",
        .0.join(", ")
    )]
    OtherFuel(Vec<&'static str>),
    /// The system can't start a thread.
    #[error("a thread of the sandbox could not be started: {0}")]
    Thread(#[from] std::io::Error),
}

impl Sandbox {
    /// Creates a sandbox. Compiled components are saved in the directory `cache`, to which only
    /// this node may have write access. The directory is created when it is needed. If it can't be
    /// written, components are compiled again at every start.
    pub fn new(limits: Limits, cache: Option<PathBuf>) -> Result<Sandbox, SandboxError> {
        assert!(limits.reply_bytes_max >= VALUE_BYTES_MAX, "an engine can return every value that it can store");
        let unsupported = |error: wasmtime::Error| SandboxError::Unsupported(format!("{error:#}"));
        let engine = config::engine().map_err(unsupported)?;
        if !IS_METERING_CHECKED.load(Ordering::Relaxed) {
            let differences = metering::differences(&engine).map_err(unsupported)?;
            if !differences.is_empty() {
                return Err(SandboxError::OtherFuel(differences));
            }
            IS_METERING_CHECKED.store(true, Ordering::Relaxed);
        }
        let linker = contract::linker(&engine).map_err(unsupported)?;
        let cache = cache.map(|folder| Cache::new(folder, &engine));
        let spares = Arc::new(Spares::default());
        let _maintenance = Ticker::start("outboard-spares", SPARES_EVERY, {
            let spares = spares.clone();
            let limits = limits.clone();
            move || spares.maintain(&limits)
        })?;
        Ok(Sandbox {
            inner: Arc::new(Inner {
                limits,
                engine,
                linker,
                cache,
                compiler: Compiler::Here,
                spares,
                large_turns: Arc::default(),
                engine_log: Arc::new(EngineLog::new()),
                _maintenance,
            }),
        })
    }

    /// Compiles components in a process of their own, with limits on its time and memory. The
    /// program must call [`run_as_compiler`](crate::run_as_compiler) first. The sandbox must have a
    /// cache and no clones yet.
    pub fn compile_apart(mut self) -> Sandbox {
        let inner = Arc::get_mut(&mut self.inner).expect("the sandbox has no clones yet");
        assert!(inner.cache.is_some(), "the compiler stores its results in the cache");
        inner.compiler = Compiler::Apart;
        self
    }

    /// Compiles components for their author: the backtraces of a quick build have source lines.
    /// With the file `functions`, to which only this user may have write access, it compiles only
    /// the functions that the previous component did not have. The sandbox must have no clones yet.
    pub fn for_author(mut self, functions: Option<PathBuf>) -> Sandbox {
        let inner = Arc::get_mut(&mut self.inner).expect("the sandbox has no clones yet");
        inner.compiler = Compiler::ForAuthor(Recompiler { functions });
        self
    }

    pub(crate) fn is_for_author(&self) -> bool {
        matches!(self.inner.compiler, Compiler::ForAuthor(_))
    }

    /// A number that is the same on two nodes if they count the same fuel and have the same limits,
    /// whatever their architectures.
    pub fn environment(&self) -> u32 {
        config::environment(&self.inner.limits)
    }

    /// The limits of this sandbox.
    pub fn limits(&self) -> &Limits {
        &self.inner.limits
    }

    /// Checks and compiles a component, and reads its manifest. This can take seconds for an engine
    /// that is not in the cache, so call it on a separate thread.
    pub fn admit(&self, bytes: &[u8]) -> Result<Arc<Component>, AdmissionError> {
        let Inner { limits, engine, linker, cache, compiler, .. } = &*self.inner;
        admit::admit(engine, linker, limits, cache.as_ref(), compiler, bytes).map(Arc::new)
    }

    /// Creates an instance of this component in the background, so that the next
    /// [`Applier::open_now`](crate::Applier::open_now) does not wait for it.
    pub fn prepare(&self, component: &Arc<Component>) {
        self.inner.spares.request(component);
    }

    /// The latest messages of the engines.
    pub fn engine_log(&self) -> &Arc<EngineLog> {
        &self.inner.engine_log
    }

    pub(crate) fn large_turns(&self) -> Arc<LargeTurns> {
        self.inner.large_turns.clone()
    }

    pub(crate) fn spares(&self) -> &Arc<Spares> {
        &self.inner.spares
    }

    /// Whether the compiled form of a component is saved.
    pub fn has_compiled(&self, digest: Digest) -> bool {
        self.inner.cache.as_ref().is_some_and(|cache| cache.file_bytes(digest) > 0)
    }

    /// The file for the compiled form of a component, which may not exist, and the key of its
    /// checksum. Returns `None` if the sandbox has no cache.
    pub fn compiled_file(&self, digest: Digest) -> Option<(PathBuf, [u8; 32])> {
        self.inner.cache.as_ref().map(|cache| (cache.path(digest), cache.key(digest)))
    }

    /// Offers the saved compiled form of a component to the sandboxes of this process that
    /// [compile apart](Sandbox::compile_apart). Returns `None` if it is not saved.
    pub fn offer_compiled(&self, digest: Digest) -> Option<Offer> {
        let cache = self.inner.cache.as_ref().filter(|_| self.has_compiled(digest))?;
        Some(compile::offer(cache, digest))
    }

    /// Deletes the saved compiled form of a component.
    pub fn delete_compiled(&self, digest: Digest) {
        if let Some(cache) = &self.inner.cache {
            cache.remove(digest);
        }
    }

    /// Deletes the saved compiled forms of all other components.
    pub fn retain_compiled(&self, digests: &[Digest]) {
        if let Some(cache) = &self.inner.cache {
            cache.retain(digests);
        }
    }
}

/// Interval at which spare instances are created and retired ones destroyed. The thread is not
/// woken for a request, because it would take the processor from the one that switches the engine.
const SPARES_EVERY: Duration = Duration::from_millis(50);

/// A thread that calls a function at regular intervals.
struct Ticker {
    /// Dropped to end the thread.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Ticker {
    fn start(name: &str, interval: Duration, tick: impl Fn() + Send + 'static) -> std::io::Result<Ticker> {
        let (stop, stopped) = channel();
        let run = move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                tick();
            }
        };
        let thread = std::thread::Builder::new().name(name.into()).spawn(run)?;
        Ok(Ticker { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // If the thread has panicked, there is nothing left to do.
            let _ = thread.join();
        }
    }
}
