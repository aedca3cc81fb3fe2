//! Counts the round trips between servers and the syncs that a request waits for. One client times
//! it on idle servers without delays, with a long round trip, and with a long sync. A count is the
//! growth of the median latency divided by the growth of the delay.

use super::group::{Achieved, Delays, Group};
use crate::figures::{markdown, median, ms};
use crate::redis::peer::Peer;
use crate::redis::protocol::Connection;
use anyhow::Result;
use std::thread::sleep;
use std::time::{Duration, Instant};

const LONG: Duration = Duration::from_millis(20);
const SAMPLES: usize = 11;
/// Time after which a request gets no further samples.
const SAMPLING_MAX: Duration = Duration::from_secs(3);
/// Pause before a request without delays.
const PAUSE_MIN: Duration = Duration::from_millis(13);
/// Pause between a reply and a separate wait, so that a replica does not read both at once.
const WAIT_GAP: Duration = Duration::from_millis(1);
/// A request that takes this long without delays waits for a timer, which hides the delays.
const TIMER_MS: f64 = 100.0;

#[derive(Copy, Clone)]
enum Request {
    Write,
    Read,
    /// From an LPUSH until a client that is blocked in BRPOP has the element.
    Handover,
}

#[derive(Copy, Clone)]
enum Node {
    Leader,
    Follower,
}

const CASES: [(&str, Request, Node); 6] = [
    ("write", Request::Write, Node::Leader),
    ("read", Request::Read, Node::Leader),
    ("write through a follower", Request::Write, Node::Follower),
    ("read through a follower", Request::Read, Node::Follower),
    ("handover", Request::Handover, Node::Leader),
    ("handover at a follower", Request::Handover, Node::Follower),
];

/// The median latency of each case that a server supports, in milliseconds, and the delays.
type Pass = (Vec<Option<f64>>, Achieved);

/// The three passes of one server.
struct Passes {
    plain: Pass,
    long_trip: Pass,
    long_sync: Pass,
}

/// Returns the results as Markdown. The groups run concurrently, because they mostly sleep.
pub(super) fn measure(groups: &[Group]) -> Result<String> {
    let all: Vec<Passes> = std::thread::scope(|scope| {
        let threads: Vec<_> = groups.iter().map(|group| scope.spawn(|| Passes::measure(group))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the thread does not panic")).collect::<Result<_>>()
    })?;
    let row = |title: &str, least: &str, cell: &dyn Fn(&Passes) -> String| {
        [title.to_owned(), least.to_owned()].into_iter().chain(all.iter().map(cell)).collect()
    };
    let rows = CASES.iter().enumerate().map(|(index, (title, request, _))| {
        let least = match request {
            Request::Write | Request::Handover => "1 + 1",
            Request::Read => "1 + 0",
        };
        row(title, least, &|passes| passes.cell(index).unwrap_or_default())
    });
    let delays = row("the long delays, ms", "", &|passes| {
        format!("{:.1} and {:.1}", passes.long_trip.1.round_trip_ms, passes.long_sync.1.sync_ms)
    });
    let mut head = vec!["round trips + syncs", "least possible"];
    head.extend(groups.iter().map(|group| group.peer.title()));
    Ok(format!("In brackets is the latency without delays.\n\n{}", markdown(&head, rows.chain([delays]))))
}

impl Passes {
    fn measure(group: &Group) -> Result<Passes> {
        let pass = |round_trip: Duration, sync: Duration| {
            let pause = PAUSE_MIN + 2 * (round_trip + sync);
            let time = |&(_, request, node): &(&str, Request, Node)| {
                let port = match node {
                    Node::Leader => Some(group.servers.port),
                    Node::Follower => group.servers.follower_port(),
                };
                let takes_part = group.peer != Peer::Leased || matches!(request, Request::Read);
                port.filter(|_| takes_part).map(|port| median_ms(group, request, port, pause)).transpose()
            };
            group.observe(Delays { round_trip, sync }, || CASES.iter().map(time).collect())
        };
        Ok(Passes {
            plain: pass(Duration::ZERO, Duration::ZERO)?,
            long_sync: pass(Duration::ZERO, LONG)?,
            long_trip: pass(LONG, Duration::ZERO)?,
        })
    }

    fn cell(&self, index: usize) -> Option<String> {
        let plain_ms = self.plain.0[index]?;
        if plain_ms >= TIMER_MS {
            return Some(format!("a timer ({plain_ms:.0} ms)"));
        }
        let growth_ms = |(latencies, _): &Pass| Some((latencies[index]? - plain_ms).max(0.0));
        let round_trips = growth_ms(&self.long_trip)? / (self.long_trip.1.round_trip_ms - self.plain.1.round_trip_ms);
        // One stall of the disk distorts a mean. The typical long sync takes its minimum, and the
        // typical plain one no longer than the request.
        let syncs = growth_ms(&self.long_sync)? / (ms(LONG) - self.plain.1.sync_ms.min(plain_ms));
        Some(format!("{round_trips:.1} + {syncs:.1} ({plain_ms:.1} ms)"))
    }
}

/// Times a request. The pause before each sample lets the servers finish the previous one.
fn median_ms(group: &Group, request: Request, port: u16, pause: Duration) -> Result<f64> {
    let (wait, later_wait) = match request {
        Request::Read => (None, None),
        _ if group.stalls_pipelined_waits() => (None, group.peer.wait()),
        _ => (group.peer.wait(), None),
    };
    let (mut client, mut producer) = (Connection::open(port)?, Connection::open(port)?);
    if let Request::Read = request {
        client.send("SET counted VXK", None)?;
        client.await_replies()?;
    }
    let deadline = Instant::now() + SAMPLING_MAX;
    let mut samples = Vec::new();
    while samples.len() < SAMPLES && Instant::now() < deadline {
        if let Request::Handover = request {
            client.send("BRPOP jobs 0", wait)?;
            // A pop takes several round trips until it blocks.
            sleep(2 * pause);
        }
        sleep(pause);
        let began = Instant::now();
        match request {
            Request::Write => client.send("SET counted VXK", wait)?,
            Request::Read => client.send("GET counted", None)?,
            Request::Handover => producer.send("LPUSH jobs VXK", None)?,
        }
        client.await_replies()?;
        if let Some(wait) = later_wait {
            sleep(WAIT_GAP);
            client.send(wait, None)?;
            client.await_replies()?;
        }
        samples.push(ms(began.elapsed()));
        producer.await_replies()?;
    }
    Ok(median(samples))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_ignores_the_time_that_no_delay_causes() {
        let pass = |ms, round_trip_ms, sync_ms| (vec![Some(ms), Some(990.0)], Achieved { round_trip_ms, sync_ms });
        let passes =
            Passes { plain: pass(9.0, 1.0, 2.0), long_trip: pass(49.0, 21.0, 2.0), long_sync: pass(27.0, 1.0, 20.0) };
        assert_eq!(passes.cell(0).as_deref(), Some("2.0 + 1.0 (9.0 ms)"));
        assert_eq!(passes.cell(1).as_deref(), Some("a timer (990 ms)"));
    }
}
