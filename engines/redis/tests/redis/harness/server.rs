//! A redis-server for one test. It listens on a free port of the loopback interface, stores nothing
//! and ends with the test.

use std::io::{BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use outboard_sdk::{Protocol, reply};

use super::{Outcome, Value};

/// So long that only a fault exceeds it.
const TIMEOUT: Duration = Duration::from_secs(120);
/// A message on this channel follows the events of each command.
const END: &str = "end of the command";

pub(super) struct Server {
    process: Child,
    port: u16,
}

fn program() -> Command {
    Command::new(std::env::var_os("REDIS_SERVER").unwrap_or_else(|| "redis-server".into()))
}

impl Server {
    /// Starts a server. If there is none of version 7.2, prints a message and returns `None`.
    pub(super) fn start() -> Option<Server> {
        let version = match program().arg("--version").output() {
            Ok(output) => String::from_utf8_lossy(&output.stdout).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        if !version.contains(" v=7.2.") {
            let test = std::thread::current().name().unwrap_or("a test").to_owned();
            let line =
                format!("\n*** SKIPPED {test}: it needs redis-server 7.2 (set REDIS_SERVER); found: {version} ***\n");
            // The output of `eprintln!` is hidden if a test passes.
            std::io::stderr().write_all(line.as_bytes()).expect("stderr can be written");
            return None;
        }
        // Another process may take the free port first.
        Some((0..10).find_map(|_| Server::try_start()).expect("redis-server starts on one of many free ports"))
    }

    fn try_start() -> Option<Server> {
        let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
        let port = free.expect("loopback has free ports").port();
        let process = program()
            .args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--dir"])
            .args([env!("CARGO_TARGET_TMPDIR"), "--notify-keyspace-events", "EA"])
            .args(["--client-output-buffer-limit", "pubsub 0 0 0"])
            // SORT ALPHA compares by the locale.
            .env("LC_ALL", "C")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn();
        let mut server = Server { process: process.expect("redis-server was found before"), port };
        let deadline = Instant::now() + TIMEOUT;
        while server.process.try_wait().expect("the state of a child process can be read").is_none() {
            if let Ok(mut connection) = server.connect() {
                let info = connection.ask(&["INFO", "server"]);
                let ours = format!("process_id:{}\r\n", server.process.id());
                return String::from_utf8_lossy(info.bytes()).contains(&ours).then_some(server);
            }
            assert!(Instant::now() < deadline, "redis-server neither responds nor exits");
            std::thread::sleep(Duration::from_millis(5));
        }
        None
    }

    fn connect(&self) -> std::io::Result<Connection> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Connection { stream: BufReader::new(stream), unsent: Vec::new() })
    }

    /// Empties the server and runs commands on it.
    pub(super) fn run(&self, protocol: Protocol, commands: &[Vec<Vec<u8>>]) -> Vec<Outcome> {
        let [mut client, mut subscriber] = [(); 2].map(|()| self.connect().expect("the server listens"));
        client.ask(&["HELLO", if protocol == Protocol::Resp2 { "2" } else { "3" }]);
        client.ask(&["FLUSHALL"]);
        client.ask(&["SCRIPT", "FLUSH"]);
        subscriber.ask(&["PSUBSCRIBE", "*"]);
        let waits = |words: &[Vec<u8>]| redis_engine::ENGINE.command(&words[0]).is_some_and(|command| command.waits());
        for words in commands {
            if waits(words) {
                client.push(&["MULTI"]).push(words).push(&["EXEC"]);
            } else {
                client.push(words);
            }
            client.push(&["PUBLISH", END, ""]);
        }
        let outcome = |words: &Vec<Vec<u8>>| {
            let mut reply = client.receive();
            if waits(words) {
                let (queued, executed) = (client.receive(), client.receive());
                reply = executed.elements().first().cloned().unwrap_or(queued);
            }
            client.receive();
            let (events, messages) = std::iter::from_fn(|| subscriber.message())
                .filter(|(channel, _)| !channel.bytes().ends_with(b"__:expired"))
                .partition(|(channel, _)| channel.bytes().starts_with(b"__keyevent@"));
            Outcome { reply, events, messages }
        };
        commands.iter().map(outcome).collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The server may have ended already.
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

struct Connection {
    stream: BufReader<TcpStream>,
    unsent: Vec<u8>,
}

impl Connection {
    fn push(&mut self, words: &[impl AsRef<[u8]>]) -> &mut Connection {
        reply::write_array_header(&mut self.unsent, words.len());
        words.iter().for_each(|word| reply::write_bytes(&mut self.unsent, word.as_ref()));
        self
    }

    /// Sends the commands that were pushed, and returns the next reply.
    fn receive(&mut self) -> Value {
        self.stream.get_mut().write_all(&std::mem::take(&mut self.unsent)).expect("redis-server takes commands");
        Value::read(&mut self.stream)
    }

    fn ask(&mut self, words: &[&str]) -> Value {
        self.push(words).receive()
    }

    /// Returns the channel and the text of the next message, or `None` at the end of a command.
    fn message(&mut self) -> Option<(Value, Value)> {
        let message = self.receive();
        let [_, _, channel, text] = message.elements() else { panic!("this is not a message: {message:?}") };
        (channel.bytes() != END.as_bytes()).then(|| (channel.clone(), text.clone()))
    }
}
