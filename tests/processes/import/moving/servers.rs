//! Replicas and Sentinels for a source.

use crate::import::redis_server::Source;
use crate::redis::engine::{fields, run};
use outboard_tests::{Program, Redis, Reply, Running, free_addresses, wait_for, write_file};
use std::net::SocketAddr;
use tempfile::TempDir;

/// A primary with the key `a`, and its replica.
pub(super) struct Pair {
    pub(super) primary: Source,
    pub(super) replica: Source,
}

impl Pair {
    pub(super) fn start(program: &str) -> Pair {
        let mut primary = Source::start(program, &[]);
        let mut replica = Source::start(program, &["--replicaof", "127.0.0.1", &primary.address.port().to_string()]);
        wait_for("the replica", || {
            (fields(&mut replica.client, "replication")["master_link_status"] == "up").then_some(())
        });
        primary.run("SET a 1");
        wait_for("the first write", || (run(&mut replica.client, "GET a") == Reply::bulk("1")).then_some(()));
        Pair { primary, replica }
    }
}

/// A Sentinel that knows a primary as `shop`.
pub(super) struct Sentinel {
    pub(super) address: SocketAddr,
    process: Running,
    _folder: TempDir,
}

impl Sentinel {
    /// Returns when it knows the replica. It takes a primary for dead after `down_after_ms`.
    pub(super) fn start(program: &str, pair: &Pair, quorum: u32, down_after_ms: u32) -> Sentinel {
        let mut sentinel = wait_for("a free port", || Sentinel::spawn(program));
        let port = pair.primary.address.port();
        sentinel.run(&format!("SENTINEL MONITOR shop 127.0.0.1 {port} {quorum}"));
        sentinel.set_down_after(down_after_ms);
        sentinel.wait_for_event(&format!("+slave slave {}", pair.replica.address));
        sentinel
    }

    fn spawn(program: &str) -> Option<Sentinel> {
        let (folder, address) = (tempfile::tempdir().expect("a folder can be created"), free_addresses(1)[0]);
        let file = folder.path().join("sentinel.conf");
        write_file(&file, format!("port {}\nbind 127.0.0.1\ndir {}\n", address.port(), folder.path().display()));
        let mut process = Program::new(program, folder.path()).spawn([file.as_os_str(), "--sentinel".as_ref()]);
        let is_up = wait_for("the Sentinel", || {
            let is_up = process.stdout_text().contains("Sentinel ID is");
            (is_up || !process.is_running()).then_some(is_up)
        });
        is_up.then_some(Sentinel { address, process, _folder: folder })
    }

    #[track_caller]
    pub(super) fn run(&self, line: &str) -> Reply {
        let reply = run(&mut Redis::connect(self.address).expect("it listens"), line);
        assert!(!reply.is_error(), "{line}: {reply:?}");
        reply
    }

    pub(super) fn set_down_after(&self, time_ms: u32) {
        self.run(&format!("SENTINEL SET shop down-after-milliseconds {time_ms}"));
    }

    /// The address to which it sends clients.
    pub(super) fn master(&self) -> String {
        let Reply::Array(parts) = self.run("SENTINEL GET-MASTER-ADDR-BY-NAME shop") else { panic!("it knows shop") };
        let [Reply::Bulk(host), Reply::Bulk(port)] = &parts[..] else { panic!("it returns a host and a port") };
        format!("{}:{}", host.escape_ascii(), port.escape_ascii())
    }

    /// Whether it takes the primary for dead.
    pub(super) fn misses_primary(&self) -> bool {
        let Reply::Array(fields) = self.run("SENTINEL MASTER shop") else { panic!("it returns an array") };
        fields.iter().any(|field| matches!(field, Reply::Bulk(text) if text.starts_with(b"s_down")))
    }

    pub(super) fn has_logged(&self, event: &str) -> bool {
        self.process.stdout_text().contains(event)
    }

    #[track_caller]
    pub(super) fn wait_for_event(&mut self, event: &str) {
        super::wait_for_text(&mut self.process, event, 1);
    }

    pub(super) fn signal(&self, name: &str) {
        self.process.signal(name);
    }
}
