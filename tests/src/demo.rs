//! Runs `outboard demo`: three nodes in one process, controlled through its shell.

use crate::{CommandResult, Program, Running, TEST_TIMEOUT, wait_for};
use outboard_test_support::TestFolder;
use rustix::net::{self, AddressFamily, SocketType};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::OnceLock;

/// A running demo. Dropping it ends the process.
#[derive(Debug)]
pub struct Demo {
    running: Running,
    redis: Vec<SocketAddr>,
    // Must be the last field, so that the directory is deleted after the process has ended.
    _home: TestFolder,
}

/// Keeps the default port of nodes in use, so that every demo chooses other ports. Another test
/// could otherwise take the default port while a node of the demo is stopped.
pub fn occupy_default_port() {
    static TAKEN: OnceLock<Option<OwnedFd>> = OnceLock::new();
    TAKEN.get_or_init(|| {
        // Tests in other processes hold the port too, and each of them may end first.
        let socket = net::socket(AddressFamily::INET, SocketType::DGRAM, None).ok()?;
        net::sockopt::set_socket_reuseport(&socket, true).ok()?;
        net::bind(&socket, &SocketAddr::from((Ipv4Addr::LOCALHOST, 4410))).ok()?;
        Some(socket)
    });
}

impl Demo {
    /// Starts a demo with three nodes and the engine `kv`, and waits until it is ready.
    pub fn start(program: &str) -> Demo {
        occupy_default_port();
        let home = TestFolder::create();
        let mut running = Program::new(program, home.path()).spawn(["demo", "--engine", "kv"]);
        let banner = wait_for("the demo", || {
            assert!(running.is_running(), "the demo exited: {}", running.stderr_text());
            Some(running.stderr_text()).filter(|text| text.contains("Ctrl-D exits"))
        });
        let redis = redis_ports(&banner);
        assert_eq!(redis.len(), 3, "the demo does not print three Redis ports: {banner}");
        Demo { running, redis, _home: home }
    }

    /// Returns the address on which a node serves Redis clients. Nodes are numbered from 1.
    pub fn redis(&self, n: usize) -> SocketAddr {
        self.redis[n - 1]
    }

    /// Types a command and waits until the output contains `expected`.
    pub fn step(&mut self, command: &str, expected: &str) {
        let before = self.running.stdout_text().len();
        self.running.type_line(command);
        wait_for(&format!("{expected:?} after {command}"), || {
            self.running.stdout_text().get(before..).is_some_and(|new| new.contains(expected)).then_some(())
        });
    }

    /// Leaves the shell.
    pub fn finish(self) -> CommandResult {
        self.running.finish_within(TEST_TIMEOUT)
    }
}

/// Parses a line like `redis-cli -p 63791         (n2 63792, n3 63793; any node accepts writes)`.
fn redis_ports(banner: &str) -> Vec<SocketAddr> {
    let line = banner.lines().find_map(|line| line.split_once("redis-cli -p ")).map_or("", |(_, rest)| rest);
    let words = line.split(|letter: char| !letter.is_ascii_alphanumeric());
    words.filter_map(|word| word.parse().ok()).map(|port: u16| (Ipv4Addr::LOCALHOST, port).into()).collect()
}
