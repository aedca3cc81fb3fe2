//! The commands of a connection take effect in the order in which they were sent, and at most once.
//!
//! Each connection sends bursts of commands without waiting for replies. Its writes append their
//! numbers to its own list, so the final list shows which of them took effect, and in which order.
//! Reads return the length of the list. A subscriber sees the events of the list between the
//! connection's messages, which shows where PUBLISH took effect.

use super::client::{Call, Client, Connection, Outcome, Request};
use super::ledger;
use super::run::{NODES, Run, Violations, Workload, assert_found, both, on_threads};
use std::collections::BTreeMap;
use std::io::Write;
use std::net::TcpStream;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

pub(super) const WORKLOAD: Workload = Workload {
    name: "order",
    run,
    progress: "Push",
    required: &["Transaction", "Script", "long scripts", "Read", "ReadingScript", "Publish", "BlockingMove", "heard"],
};

/// Number of bursts that a connection sends ahead of its replies.
const BURSTS_AHEAD: usize = 64;
/// Number of short bursts that follow each other quickly when a fault begins.
const QUICK_BURSTS: usize = 60;
/// Number of bursts after which a client takes a new connection and list.
const BURSTS_MAX: usize = 2_000;

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Kind {
    Push,
    Transaction,
    Script,
    /// Goes through the log if a write is in progress.
    Read,
    /// Waits for the writes in progress.
    ReadingScript,
    Publish,
    /// Fills the source of the next command, which is a `BlockingMove`.
    Supply,
    BlockingMove,
}

/// A request of a connection. Its number is its position in the history.
#[derive(Clone, Debug)]
struct Step {
    kind: Kind,
    call: Call,
}

/// What a subscriber has received about one list.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Heard {
    Push,
    Message(usize),
}

/// Requests that are sent with one system call, and the time before it.
type Burst = (Vec<(Kind, Request)>, Duration);

fn run(run: &Run) -> Violations {
    let (heard, histories) = both(
        || on_threads(2, |number| listen(&Client::new(run, number))),
        || on_threads(2 * NODES, |number| pipeline(Client::new(run, number))),
    );
    let mut reader = Connection::open(run, 1);
    let mut violations = Vec::new();
    for (key, steps) in histories {
        let list = reader.insist(&format!("LRANGE {key} 0 -1"));
        let list: Vec<usize> = list.iter().map(|it| it.parse().expect("the list has numbers")).collect();
        violations.extend(check(&steps, &list));
        for (_, heard) in heard.iter().filter(|(of, _)| *of == key) {
            violations.extend(check_messages(&steps, &list, heard));
        }
    }
    violations
}

/// Returns the key and the history of each connection of a client.
fn pipeline(mut client: Client<'_>) -> Vec<(String, Vec<Step>)> {
    let (run, mut histories) = (client.run, Vec::new());
    while !run.is_over() {
        let key = format!("order:{}", client.next_id());
        let mut connection = client.connect();
        let socket = connection.redis.socket().try_clone().expect("the socket can be shared");
        let (sender, bursts) = sync_channel::<Burst>(BURSTS_AHEAD);
        let receive = move || {
            let mut steps = Vec::new();
            for (requests, sent) in bursts {
                for (kind, request) in requests {
                    let call = connection.receive(&request, sent);
                    if call.outcome.is_done() {
                        run.count(&format!("{kind:?}"));
                    }
                    steps.push(Step { kind, call });
                }
            }
            steps
        };
        let (steps, ()) = both(receive, || send_bursts(&mut client, &key, socket, sender));
        histories.push((key, steps));
    }
    histories
}

fn send_bursts(client: &mut Client<'_>, key: &str, mut socket: TcpStream, bursts: SyncSender<Burst>) {
    let (mut next, mut faults, mut quick_until) = (0, 0, 0);
    for burst in 0..BURSTS_MAX {
        let begun = client.run.shared.faults.load(Ordering::Relaxed);
        if std::mem::replace(&mut faults, begun) != begun {
            quick_until = burst + QUICK_BURSTS;
        }
        let (size_max, pause_ms_max) = if burst < quick_until { (4, 15) } else { (12, 400) };
        let kinds: Vec<Kind> = (0..client.random.scale(1, size_max)).flat_map(|_| choose(client)).copied().collect();
        let requests: Vec<_> = kinds.iter().zip(next..).map(|(it, n)| (*it, request(client, *it, key, n))).collect();
        next += requests.len();
        let bytes: Vec<u8> = requests.iter().flat_map(|(_, request)| &request.bytes).copied().collect();
        bursts.send((requests, client.run.now())).expect("the replies are read");
        if socket.write_all(&bytes).is_err() || client.run.is_over() {
            return;
        }
        client.pause(pause_ms_max);
    }
}

/// One client of each node sends no command that would make its pipeline wait.
fn choose(client: &mut Client<'_>) -> &'static [Kind] {
    match client.random.below(if client.number < NODES { 28 } else { 30 }) {
        0..16 => &[Kind::Push],
        16..19 => &[Kind::Transaction],
        19..21 => &[Kind::Script],
        21..25 => &[Kind::Read],
        25..28 => &[Kind::Publish],
        28 => &[Kind::ReadingScript],
        _ => &[Kind::Supply, Kind::BlockingMove],
    }
}

fn request(client: &mut Client<'_>, kind: Kind, key: &str, number: usize) -> Request {
    let (push, read) = (format!("RPUSH {key} {number}"), format!("LLEN {key}"));
    match kind {
        Kind::Push => Request::line(&push),
        Kind::Transaction => Request::transaction(&[&push, &read]),
        Kind::Script => client.script(&[&push]),
        Kind::Read => Request::line(&read),
        Kind::ReadingScript => Request::line(&format!("EVAL_RO return(redis.call('llen',KEYS[1])) 1 {key}")),
        Kind::Publish => Request::line(&format!("PUBLISH {key} {number}")),
        Kind::Supply => Request::line(&format!("RPUSH source:{key}:{0} {0}", number + 1)),
        Kind::BlockingMove => Request::line(&format!("BLMOVE source:{key}:{number} {key} LEFT RIGHT 0.01")),
    }
}

/// Returns what each connection of a subscriber has received about each list.
fn listen(client: &Client<'_>) -> Vec<(String, Vec<Heard>)> {
    let mut all = Vec::new();
    while !client.run.is_over() {
        let mut connection = client.connect();
        let mut by_key: BTreeMap<String, Vec<Heard>> = BTreeMap::new();
        let is_subscribed = connection.subscribe("PSUBSCRIBE __keyspace@0__:order:* order:*");
        while is_subscribed && !client.run.is_over() && connection.ask("PING").is_done() {
            for push in connection.pushes.drain(..) {
                let [_, _, channel, text] = &push[..] else { continue };
                let key = channel.trim_start_matches("__keyspace@0__:").to_owned();
                by_key.entry(key).or_default().push(text.parse().map_or(Heard::Push, Heard::Message));
                client.run.count("heard");
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        all.extend(by_key);
    }
    all
}

impl Step {
    /// Whether the request adds its number to the list if it takes effect.
    fn appends(&self) -> bool {
        matches!(self.kind, Kind::Push | Kind::Transaction | Kind::Script)
            || self.kind == Kind::BlockingMove && self.call.outcome.last() != Some("")
    }
}

/// Compares the history of a connection with its final list.
fn check(steps: &[Step], list: &[usize]) -> Violations {
    let ids: Vec<String> = (0..steps.len()).map(|number| number.to_string()).collect();
    let writes = ids.iter().zip(steps).filter(|(_, step)| step.appends()).map(|(id, step)| (id, &step.call));
    let mut violations = ledger::check(writes, &list.iter().map(usize::to_string).collect::<Vec<_>>());
    for [first, second] in list.array_windows().filter(|[first, second]| first > second) {
        violations.push(format!("writes are inverted: {first} precedes {second}{}", show(steps, [*second, *first])));
    }
    // After an inversion, the lengths would only repeat it.
    let is_sorted = list.is_sorted();
    for (number, step) in steps.iter().enumerate() {
        let Some(reply) = step.call.outcome.last() else { continue };
        let length = list.partition_point(|written| *written <= number);
        let has_length = !matches!(step.kind, Kind::Publish | Kind::Supply | Kind::BlockingMove);
        if is_sorted && has_length && reply != length.to_string() {
            let shown =
                show(steps, list[..length].last().into_iter().chain([&number]).chain(list.get(length)).copied());
            violations.push(format!("a command misses an earlier write or sees a later one: expected {length}{shown}"));
        }
        if step.kind == Kind::BlockingMove && reply.is_empty() && steps[number - 1].call.outcome.is_done() {
            violations
                .push(format!("a blocking command misses an earlier write: {}", show(steps, [number - 1, number])));
        }
    }
    // A library sends the whole burst again after such an error.
    for number in list {
        let mut burst = (0..*number).rev().take_while(|earlier| steps[*earlier].call.sent == steps[*number].call.sent);
        if let Some(refused) = burst.find(|earlier| steps[*earlier].call.outcome.invites_retry()) {
            violations
                .push(format!("a write follows an error that invites a retry: {}", show(steps, [refused, *number])));
        }
    }
    violations
}

/// Checks that a subscriber has received between two messages what the connection sent between
/// them.
fn check_messages(steps: &[Step], list: &[usize], heard: &[Heard]) -> Violations {
    let message = |(at, it): (usize, &Heard)| if let Heard::Message(number) = it { Some((at, *number)) } else { None };
    let messages: Vec<(usize, usize)> = heard.iter().enumerate().filter_map(message).collect();
    let mut violations = Vec::new();
    for &[(start, first), (end, second)] in messages.array_windows() {
        let is_published = |step: &Step| step.kind == Kind::Publish && step.call.outcome.is_done();
        let writes = list.iter().filter(|number| (first..second).contains(number)).count();
        let events = end - start - 1;
        if matches!(steps[second].call.outcome, Outcome::Refused(_)) {
            violations.push(format!("a refused message is delivered: {}", show(steps, [second])));
        } else if first >= second || events != writes || steps[first + 1..second].iter().any(is_published) {
            let shown = show(steps, [first, second]);
            violations.push(format!("messages are out of order: {events} events for {writes} writes between{shown}"));
        }
    }
    violations
}

fn show(steps: &[Step], numbers: impl IntoIterator<Item = usize>) -> String {
    numbers.into_iter().map(|number| format!("\n    {number}: {:?}", steps[number])).collect()
}

#[test]
fn the_checker_rejects_wrong_histories() {
    let step = |kind, outcome| Step { kind, call: Call::at(0, outcome) };
    let (unknown, push) = (step(Kind::Push, Outcome::Unknown), step(Kind::Push, Outcome::done(1)));
    let read = |length| step(Kind::Read, Outcome::done(length));
    assert!(check(&[unknown.clone(), read(0), push.clone(), read(1)], &[2]).is_empty());
    assert_found(&check(&[unknown.clone(), push.clone()], &[1, 0]), "inverted");
    assert_found(&check(&[unknown, read(0)], &[0]), "misses an earlier write");
    assert_found(&check(&[read(1), push.clone()], &[1]), "sees a later one");
    assert_found(&check(&[step(Kind::Push, Outcome::Refused("TRYAGAIN".into())), push.clone()], &[1]), "a retry");
    let moves = [step(Kind::Supply, Outcome::done(1)), step(Kind::BlockingMove, Outcome::done(""))];
    assert_found(&check(&moves, &[]), "a blocking command");

    let publish = step(Kind::Publish, Outcome::done(0));
    let steps = [publish.clone(), push, publish];
    let [first, second] = [0, 2].map(Heard::Message);
    assert!(check_messages(&steps, &[1], &[first, Heard::Push, second]).is_empty());
    assert_found(&check_messages(&steps, &[1], &[first, second, Heard::Push]), "out of order");
    assert_found(&check_messages(&steps, &[1], &[second, first]), "out of order");
}
