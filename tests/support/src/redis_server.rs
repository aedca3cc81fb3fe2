//! A real redis-server for one test. It listens on a free port of the loopback interface and on a
//! Unix socket, saves nothing by itself, and ends with the test.

use crate::{Value, command, free_addresses, is_installed, require};
use std::io::{BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// So long that only a fault exceeds it.
const TIMEOUT: Duration = Duration::from_secs(120);
/// How often to try to start. Another process may take the free port first.
const ATTEMPTS_MAX: usize = 10;
const LOG: &str = "log";
const SOCKET: &str = "socket";

/// A server, which runs until this is dropped.
#[derive(Debug)]
pub struct RedisServer {
    process: Child,
    address: SocketAddr,
    folder: TempDir,
}

impl RedisServer {
    /// Returns the installed servers: that on the PATH, and that which `REDIS_SERVER` names. Fails
    /// the test if there is none.
    pub fn programs() -> Vec<String> {
        let programs = installed();
        require(!programs.is_empty(), "redis-server (apt-get install redis-server)");
        programs
    }

    /// Returns the server that `NEWER_REDIS_SERVER` names. Fails the test if there is none.
    pub fn newer_program() -> String {
        let program = std::env::var("NEWER_REDIS_SERVER").ok();
        require(program.is_some(), "redis-server 8.8 in NEWER_REDIS_SERVER (conda-forge has it)");
        program.expect("it is required above")
    }

    /// Returns the server that `VALKEY_SERVER` names. Fails the test if there is none.
    pub fn valkey_program() -> String {
        let program = std::env::var("VALKEY_SERVER").ok();
        require(program.is_some(), "valkey-server 9 in VALKEY_SERVER (conda-forge has it)");
        program.expect("it is required above")
    }

    /// Starts the installed server of a version such as `7.2`. Fails the test if there is none.
    pub fn of_version(version: &str, settings: &[&str]) -> RedisServer {
        let has_version = |program: &String| {
            let output = Command::new(program).arg("--version").output();
            output.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).contains(&format!(" v={version}.")))
        };
        let program = installed().into_iter().find(has_version);
        let sources = "Debian 12 has 7.0, conda-forge has 7.2";
        require(program.is_some(), &format!("redis-server {version}, on the PATH or in REDIS_SERVER ({sources})"));
        RedisServer::start(&program.expect("it is required above"), settings)
    }

    /// Starts `program` with these further arguments, and waits until it accepts connections.
    pub fn start(program: &str, settings: &[&str]) -> RedisServer {
        let mut log = String::new();
        for _ in 0..ATTEMPTS_MAX {
            let mut server = RedisServer::spawn(program, settings);
            let deadline = Instant::now() + TIMEOUT;
            loop {
                let has_ended = server.process.try_wait().expect("the state of a child can be read").is_some();
                log = std::fs::read_to_string(server.folder().join(LOG)).unwrap_or_default();
                if has_ended {
                    break;
                }
                // A reply on the port could come from another process.
                if log.contains("Ready to accept connections") {
                    return server;
                }
                assert!(Instant::now() < deadline, "{program} neither becomes ready nor exits:\n{log}");
                std::thread::sleep(Duration::from_millis(5));
            }
        }
        panic!("{program} does not start:\n{log}");
    }

    fn spawn(program: &str, settings: &[&str]) -> RedisServer {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let address = free_addresses(1)[0];
        let process = Command::new(program)
            .args(["--port", &address.port().to_string(), "--bind", "127.0.0.1", "--save", ""])
            .args(["--logfile", LOG, "--unixsocket", SOCKET])
            .args(settings)
            .current_dir(folder.path())
            // SORT ALPHA compares by the locale.
            .env("LC_ALL", "C")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn();
        RedisServer { process: process.unwrap_or_else(|error| panic!("{program}: {error}")), address, folder }
    }

    /// Returns the address of its port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the path of its Unix socket.
    pub fn socket(&self) -> PathBuf {
        self.folder().join(SOCKET)
    }

    /// Returns the directory in which it saves its data.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Connects to its port.
    pub fn connect(&self) -> Connection {
        let stream = TcpStream::connect(self.address).expect("the server listens");
        stream.set_nodelay(true).expect("TCP has this option");
        stream.set_read_timeout(Some(TIMEOUT)).expect("the timeout is not zero");
        Connection { stream: BufReader::new(stream), unsent: Vec::new() }
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        crate::end_process(&mut self.process);
    }
}

fn installed() -> Vec<String> {
    let on_path = is_installed("redis-server").then(|| "redis-server".to_owned());
    on_path.into_iter().chain(std::env::var("REDIS_SERVER").ok()).collect()
}

/// A connection to a [`RedisServer`] that sends commands in batches.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<TcpStream>,
    unsent: Vec<u8>,
}

impl Connection {
    /// Adds a command to the batch.
    pub fn push(&mut self, words: &[impl AsRef<[u8]>]) {
        self.unsent.extend(command(words));
    }

    /// Sends the batch, and returns the next reply.
    pub fn receive(&mut self) -> Value {
        self.stream.get_mut().write_all(&std::mem::take(&mut self.unsent)).expect("redis-server takes commands");
        Value::read(&mut self.stream).expect("redis-server replies in RESP").expect("redis-server keeps the connection")
    }

    /// Sends one command, and returns its reply.
    pub fn ask(&mut self, words: &[impl AsRef<[u8]>]) -> Value {
        self.push(words);
        self.receive()
    }
}
