//! Runs commands on a real Redis, and collects what each of them causes.

use outboard_sdk::Protocol;
use outboard_test_support::{Connection, RedisServer};

use super::{Outcome, Value};

/// A message on this channel follows the events of each command.
const END: &str = "end of the command";
const SETTINGS: &[&str] = &["--notify-keyspace-events", "EA", "--client-output-buffer-limit", "pubsub 0 0 0"];

pub(super) struct Server(RedisServer);

impl Server {
    pub(super) fn start() -> Server {
        Server(RedisServer::of_version("7.2", SETTINGS))
    }

    /// Starts a server that has the commands of Redis 8.
    pub(super) fn newer() -> Server {
        Server(RedisServer::start(&RedisServer::newer_program(), SETTINGS))
    }

    /// Empties the server and runs commands on it.
    pub(super) fn run(&self, protocol: Protocol, commands: &[Vec<Vec<u8>>]) -> Vec<Outcome> {
        let [mut client, mut subscriber] = [(); 2].map(|()| self.0.connect());
        client.ask(&["HELLO", if protocol == Protocol::Resp2 { "2" } else { "3" }]);
        client.ask(&["FLUSHALL"]);
        client.ask(&["SCRIPT", "FLUSH"]);
        client.ask(&["FUNCTION", "FLUSH"]);
        subscriber.ask(&["PSUBSCRIBE", "*"]);
        let waits = |words: &[Vec<u8>]| redis_engine::ENGINE.command(&words[0]).is_some_and(|command| command.waits());
        for words in commands {
            if waits(words) {
                client.push(&["MULTI"]);
                client.push(words);
                client.push(&["EXEC"]);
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
            let (events, messages) = std::iter::from_fn(|| message(&mut subscriber))
                .filter(|(channel, _)| !channel.bytes().ends_with(b"__:expired"))
                .partition(|(channel, _)| channel.bytes().starts_with(b"__keyevent@"));
            Outcome { reply, events, messages }
        };
        commands.iter().map(outcome).collect()
    }
}

/// Returns the channel and the text of the next message, or `None` at the end of a command.
fn message(subscriber: &mut Connection) -> Option<(Value, Value)> {
    let message = subscriber.receive();
    let [_, _, channel, text] = message.elements() else { panic!("this is not a message: {message:?}") };
    (channel.bytes() != END.as_bytes()).then(|| (channel.clone(), text.clone()))
}
