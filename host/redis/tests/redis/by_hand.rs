//! Helpers for tests that play the node themselves, with an engine of contract 0.3.

use crate::fake::{Fake, NOW_MS, Order, manifest};
use crate::harness::Server;
use bytes::Bytes;
use outboard_redis::Options;
use outboard_wire::changes::{Change, Changes, Effect};
use outboard_wire::client::{RequestBody, RequestId, Response};
use outboard_wire::context::Context;
use outboard_wire::manifest::{CommandSpec, KeyPositions, Manifest};
use std::time::{Duration, Instant};

/// The context of a new connection.
pub(crate) const RESP2: Context =
    Context { database: 0, is_resp2: true, keeps_going: false, may_wait: false, has_waited: false };

pub(crate) fn server(options: Options) -> Server {
    Server::start(fake(), options)
}

/// Starts a node whose engine has 16 databases, blocking commands and subcommands.
pub(crate) fn fake() -> Fake {
    let command = |name: &str, writes, waits, arguments_min, arguments_max| CommandSpec {
        name: name.into(),
        summary: format!("{} key -- as in Redis.", name.replace('|', " ")),
        writes,
        waits,
        arguments_min,
        arguments_max,
        keys: KeyPositions { first: 0, last: 0, step: 0 },
    };
    let mut manifest = Manifest { databases: 16, has_context: true, reports_keys: true, ..(*manifest()).clone() };
    manifest.commands.extend([
        command("BLPOP", true, true, 2, None),
        command("XREAD", false, true, 1, None),
        command("XINFO|STREAM", false, false, 2, Some(2)),
        command("XINFO|GROUPS", false, false, 2, Some(2)),
    ]);
    let fake = Fake::start(Order::ByHand);
    fake.set_manifest(manifest);
    fake
}

pub(crate) fn reply(value: &'static str) -> Response {
    Response::Reply(Bytes::from_static(value.as_bytes()))
}

/// Returns the changes of a command that has these effects at this index.
pub(crate) fn changes(index: u64, command: &'static str, effects: &[Effect]) -> Response {
    let change = |effect| Change { index, time_ms: NOW_MS, command: command.into(), effect };
    Response::Changes(Box::new(Changes { next: index + 1, changes: effects.iter().cloned().map(change).collect() }))
}

/// Separates a command into its context and its words.
pub(crate) fn shown(command: &[Bytes]) -> (Context, String) {
    let (context, words) = Context::split(command);
    (context, String::from_utf8_lossy(&words.join(&b' ')).into_owned())
}

/// Waits until a condition holds.
pub(crate) fn until(mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(30), "the condition never held");
        std::thread::sleep(Duration::from_millis(2));
    }
}

impl Server {
    /// Answers the next request, and returns it.
    pub(crate) fn answer(&self, response: Response) -> RequestBody {
        let request = self.fake.next();
        (request.reply)(response);
        request.body
    }

    /// Answers the next request, which must be this command. Returns its id.
    #[track_caller]
    pub(crate) fn answer_command(&self, context: Context, line: &str, response: Response) -> Option<RequestId> {
        let body = self.answer(response);
        let RequestBody::Command(command) = body else { panic!("{body:?} is not a command") };
        assert_eq!(shown(&command.arguments), (context, line.to_owned()));
        command.id
    }

    /// Answers the next request, which must be a transaction. Returns its commands.
    #[track_caller]
    pub(crate) fn answer_transaction(&self, response: Response) -> Vec<(Context, String)> {
        let body = self.answer(response);
        let RequestBody::Transaction(transaction) = body else { panic!("{body:?} is not a transaction") };
        transaction.commands.iter().map(|command| shown(command)).collect()
    }

    /// Returns how many requests the listener has made.
    pub(crate) fn request_count(&self) -> usize {
        self.fake.state().requests.lock().expect("no panics").len()
    }
}
