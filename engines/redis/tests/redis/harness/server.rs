//! Runs commands on a real Redis, and collects what each of them causes.

use outboard_sdk::Protocol;
use outboard_test_support::{Connection, RedisServer};

use super::{Outcome, Value};

/// A message on this channel follows the events of each command.
const END: &str = "end of the command";
const SETTINGS: &[&str] = &["--notify-keyspace-events", "EA", "--client-output-buffer-limit", "pubsub 0 0 0"];

pub(crate) struct Server {
    client: Connection,
    subscriber: Option<Connection>,
    /// The number of commands from [`Server::prepare`] whose replies are not read yet.
    prepared: usize,
    _process: RedisServer,
}

impl Server {
    pub(super) fn start() -> Server {
        Server::of_version("7.2", &[])
    }

    pub(crate) fn of_version(version: &str, settings: &[&str]) -> Server {
        Server::connect(RedisServer::of_version(version, &[SETTINGS, settings].concat()))
    }

    /// Starts a server that has the commands of Redis 8.
    pub(super) fn newer() -> Server {
        Server::connect(RedisServer::start(&RedisServer::newer_program(), SETTINGS))
    }

    /// Starts a server that has the commands of Valkey 9.
    pub(super) fn valkey() -> Server {
        Server::connect(RedisServer::start(&RedisServer::valkey_program(), SETTINGS))
    }

    fn connect(process: RedisServer) -> Server {
        let [client, mut subscriber] = [(); 2].map(|()| process.connect());
        subscriber.ask(&["PSUBSCRIBE", "*"]);
        Server { client, subscriber: Some(subscriber), prepared: 0, _process: process }
    }

    /// Collects no events and messages, which is faster. The steps must ignore events.
    pub(crate) fn replies_only(self) -> Server {
        Server { subscriber: None, ..self }
    }

    /// Removes all keys, scripts and functions, and selects database 0.
    pub(super) fn reset(&mut self, protocol: Protocol) {
        self.prepare(&["HELLO", if protocol == Protocol::Resp2 { "2" } else { "3" }]);
        self.prepare(&["SELECT", "0"]);
        self.prepare(&["FLUSHALL"]);
        self.prepare(&["SCRIPT", "FLUSH"]);
        self.prepare(&["FUNCTION", "FLUSH"]);
    }

    /// Sends a command of the test itself ahead of the next run. It must succeed.
    pub(super) fn prepare(&mut self, words: &[&str]) {
        self.client.push(words);
        self.prepared += 1;
    }

    /// Runs commands. Also returns the time of Redis before and after them, in ms since 1970.
    pub(super) fn run(&mut self, commands: &[Vec<Vec<u8>>]) -> (Vec<Outcome>, [u64; 2]) {
        let Server { client, subscriber, prepared, .. } = self;
        client.push(&["TIME"]);
        let waits = |words: &[Vec<u8>]| redis_engine::ENGINE.command(&words[0]).is_some_and(|command| command.waits());
        let commands: Vec<_> = commands.iter().map(|words| (words, waits(words))).collect();
        for &(words, waits) in &commands {
            if waits {
                client.push(&["MULTI"]);
                client.push(words);
                client.push(&["EXEC"]);
            } else {
                client.push(words);
            }
            if subscriber.is_some() {
                client.push(&["PUBLISH", END, ""]);
            }
        }
        client.push(&["TIME"]);
        for _ in 0..std::mem::take(prepared) {
            let reply = client.receive();
            assert!(!reply.is_error(), "Redis rejects a command of the test itself: {reply:?}");
        }
        let start_ms = receive_time_ms(client);
        let outcome = |(_, waits)| {
            let mut reply = client.receive();
            if waits {
                let (queued, executed) = (client.receive(), client.receive());
                reply = executed.elements().first().cloned().unwrap_or(queued);
            }
            let Some(subscriber) = subscriber else {
                return Outcome { reply, events: Vec::new(), messages: Vec::new() };
            };
            client.receive();
            let (events, messages) = std::iter::from_fn(|| message(subscriber))
                .filter(|(channel, _)| !channel.bytes().ends_with(b"__:expired"))
                .partition(|(channel, _)| channel.bytes().starts_with(b"__keyevent@"));
            Outcome { reply, events, messages }
        };
        (commands.into_iter().map(outcome).collect(), [start_ms, receive_time_ms(client)])
    }
}

fn receive_time_ms(client: &mut Connection) -> u64 {
    let time = client.receive();
    let [seconds, micros] = [0, 1].map(|at| time.elements()[at].number().expect("TIME returns two numbers") as u64);
    seconds * 1000 + micros / 1000
}

/// Returns the channel and the text of the next message, or `None` at the end of a command.
fn message(subscriber: &mut Connection) -> Option<(Value, Value)> {
    let message = subscriber.receive();
    let [_, _, channel, text] = message.elements() else { panic!("this is not a message: {message:?}") };
    (channel.bytes() != END.as_bytes()).then(|| (channel.clone(), text.clone()))
}
