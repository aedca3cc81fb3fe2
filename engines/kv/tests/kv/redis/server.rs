//! Starts a redis-server for a test. It listens on a free port of the loopback interface, stores
//! nothing on disk and ends with the test.

use std::io::{BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::redis::resp::{self, Value};

/// The version whose behaviour `kv` reproduces. Others have different error texts.
const VERSION: &str = " v=7.0.";
/// Maximum number of sequences that run at the same time. Each has its own database.
pub(crate) const DATABASES: usize = 128;
/// How often to try to start. Another process may take the free port before redis-server does.
const START_TRIES: u32 = 10;
/// Timeout for Redis. It is so long that only a fault exceeds it.
const TEST_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) struct Server {
    process: Child,
    port: u16,
    folder: PathBuf,
}

impl Server {
    /// Starts a server. If there is no redis-server of the right version, prints a message and
    /// returns `None`.
    pub(crate) fn start() -> Option<Server> {
        let asked = Command::new("redis-server").arg("--version").output();
        let version =
            asked.map_or_else(|error| error.to_string(), |ran| String::from_utf8_lossy(&ran.stdout).into_owned());
        if !version.contains(VERSION) {
            skip(version.trim());
            return None;
        }
        let started = (0..START_TRIES).find_map(|_| Server::try_start());
        Some(started.expect("redis-server starts on one of many free ports"))
    }

    fn try_start() -> Option<Server> {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let name = format!("redis-{}-{}", std::process::id(), STARTED.fetch_add(1, Ordering::Relaxed));
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        std::fs::create_dir_all(&folder).expect("cargo gives tests a directory for their files");
        let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        let port = free.local_addr().expect("a listener has an address").port();
        drop(free);

        let process = Command::new("redis-server")
            .args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--daemonize", "no"])
            .args(["--save", "", "--appendonly", "no", "--databases", &DATABASES.to_string()])
            // The smallest limit that Redis allows is the engine's limit. So both reject longer
            // values, with the same error.
            .args(["--proto-max-bulk-len", "1mb"])
            .arg("--dir")
            .arg(&folder)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("redis-server was found before");
        let mut server = Server { process, port, folder };
        server.is_ready().then_some(server)
    }

    /// Waits until the server responds. Returns false if it has ended or if another process uses
    /// its port.
    fn is_ready(&mut self) -> bool {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            if self.process.try_wait().expect("the state of a child process can be read").is_some() {
                return false;
            }
            if let Ok(stream) = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)) {
                let info = Connection::new(stream).ask(&["INFO", "server"]);
                let ours = format!("process_id:{}\r\n", self.process.id());
                return matches!(info, Value::Bulk(text) if String::from_utf8_lossy(&text).contains(&ours));
            }
            assert!(Instant::now() < deadline, "redis-server neither responds nor exits");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    pub(crate) fn connect(&self) -> Connection {
        Connection::new(TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).expect("the server listens"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Ignore errors: the server may have ended already, a leftover directory does no harm, and
        // a panic during a panic would abort the tests.
        _ = self.process.kill();
        _ = self.process.wait();
        _ = std::fs::remove_dir_all(&self.folder);
    }
}

fn skip(found: &str) {
    let thread = std::thread::current();
    let name = thread.name().unwrap_or("a test");
    print_line(&format!(
        "SKIPPED {name}: it needs redis-server 7.0 (Debian 12: apt-get install redis-server); found: {found}"
    ));
}

/// Writes to stderr directly, because the test harness hides the output of `eprintln!` if a test
/// passes. Uses a single write, because tests run in parallel.
pub(crate) fn print_line(text: &str) {
    std::io::stderr().write_all(format!("\n*** {text} ***\n").as_bytes()).expect("stderr can be written");
}

/// A connection to the server. It sends commands in batches and receives their replies in order.
pub(crate) struct Connection {
    writer: TcpStream,
    reader: BufReader<TcpStream>,
    unsent: Vec<u8>,
}

impl Connection {
    fn new(stream: TcpStream) -> Connection {
        stream.set_nodelay(true).expect("TCP has nodelay");
        stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("the timeout is not zero");
        let writer = stream.try_clone().expect("a socket can be cloned");
        Connection { writer, reader: BufReader::new(stream), unsent: Vec::new() }
    }

    /// Adds a command to the batch that [`Connection::send`] sends.
    pub(crate) fn push(&mut self, command: &[impl AsRef<[u8]>]) {
        resp::write_command(&mut self.unsent, command);
    }

    /// Sends the batch.
    pub(crate) fn send(&mut self) {
        self.writer.write_all(&self.unsent).expect("redis-server takes commands");
        self.unsent.clear();
    }

    /// Receives the next reply.
    pub(crate) fn receive(&mut self) -> Value {
        resp::read(&mut self.reader).expect("redis-server answers in RESP")
    }

    /// Sends one command and receives its reply.
    pub(crate) fn ask(&mut self, command: &[impl AsRef<[u8]>]) -> Value {
        self.push(command);
        self.send();
        self.receive()
    }
}
