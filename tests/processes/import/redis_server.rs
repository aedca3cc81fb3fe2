//! Real Redis servers, from which the tests import.

use outboard_tests::{Redis, RedisServer, Reply, read_bytes, wait_for, write_file};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The settings of a server that gives no snapshot.
pub(super) const NO_SNAPSHOT: [&str; 3] = ["--rename-command", "PSYNC", ""];

/// A server and a connection to it.
pub(crate) struct Source {
    pub(crate) address: SocketAddr,
    pub(super) client: Redis,
    server: RedisServer,
}

impl Source {
    /// Starts the first installed version.
    pub(crate) fn any(settings: &[&str]) -> Source {
        Source::start(&RedisServer::programs()[0], settings)
    }

    pub(super) fn start(program: &str, settings: &[&str]) -> Source {
        // A server otherwise waits five seconds for further replicas.
        let server = RedisServer::start(program, &[&["--repl-diskless-sync-delay", "0"], settings].concat());
        let client = Redis::connect(server.address()).expect("the server listens");
        Source { address: server.address(), client, server }
    }

    /// Starts a server that checks and loads an RDB file.
    pub(super) fn with_snapshot(program: &str, snapshot: &[u8]) -> Source {
        let mut source = Source::start(program, &["--enable-debug-command", "yes", "--sanitize-dump-payload", "yes"]);
        write_file(source.server.folder().join("dump.rdb"), snapshot);
        source.run("DEBUG RELOAD NOSAVE");
        source
    }

    pub(super) fn folder(&self) -> &std::path::Path {
        self.server.folder()
    }

    pub(crate) fn url(&self) -> String {
        format!("redis://{}", self.address)
    }

    /// Runs commands that are separated by semicolons, and must succeed.
    #[track_caller]
    pub(crate) fn run(&mut self, lines: &str) {
        for line in lines.split("; ") {
            let reply = self.client.call(line.split(' '));
            assert!(!reply.is_error(), "{line}: {reply:?}");
        }
    }

    pub(super) fn load_library(&mut self) {
        let library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)";
        assert_eq!(self.client.call(["FUNCTION", "LOAD", library]), Reply::bulk("shop"));
    }

    pub(super) fn snapshot(&mut self) -> Vec<u8> {
        self.run("SAVE");
        read_bytes(self.server.folder().join("dump.rdb"))
    }
}

/// A client that repeats some commands until it is dropped.
pub(super) struct Writer(Arc<AtomicU64>);

impl Writer {
    /// The commands are separated by semicolons. Returns after their first round.
    pub(super) fn start(source: &Source, lines: &'static str) -> Writer {
        let (writer, mut client) = (Writer(Arc::default()), Redis::connect(source.address).expect("it listens"));
        let rounds = Arc::downgrade(&writer.0);
        std::thread::spawn(move || {
            while lines.split("; ").all(|line| client.try_call(line.split(' ')).is_ok_and(|reply| !reply.is_error()))
                && let Some(rounds) = rounds.upgrade()
            {
                rounds.fetch_add(1, Ordering::Relaxed);
                // A debug build on a busy machine must still be able to catch up.
                std::thread::sleep(Duration::from_millis(lines.split("; ").count() as u64));
            }
        });
        writer.wait_for_more();
        writer
    }

    /// Waits for a whole further round.
    pub(super) fn wait_for_more(&self) {
        let before = self.0.load(Ordering::Relaxed);
        wait_for("further writes", || (self.0.load(Ordering::Relaxed) > before + 1).then_some(()));
    }
}
