//! Counts the round trips between servers and the syncs that a request waits for. One client times
//! it on idle servers without delays, with a long round trip, and with a long sync. A count is the
//! growth of the median latency divided by the growth of the delay.

use super::PAGE;
use super::group::{Achieved, Delays, Group};
use crate::figures::{markdown, median, ms};
use crate::pages::Section;
use crate::redis::peer::Peer;
use crate::redis::protocol::Connection;
use crate::results::{Benchmark, Figures, P50_MS, Run, Series, figures};
use anyhow::{Context, Result};
use std::thread::sleep;
use std::time::{Duration, Instant};

pub(crate) const COUNTS: Benchmark = Benchmark { name: "distant-counts", sections, goals: &[], appendix: |_| None };
const ROUND_TRIPS: &str = "round_trips";
const SYNCS: &str = "syncs";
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

/// The groups run concurrently, because they mostly sleep.
pub(super) fn measure(run: &mut Run, groups: &[Group]) -> Result<()> {
    std::thread::scope(|scope| {
        let groups = groups.iter().filter(|group| group.peer == group.peer.plain());
        let threads: Vec<_> = groups.map(|group| (group.peer, scope.spawn(|| Passes::measure(group)))).collect();
        for (peer, thread) in threads {
            let passes = thread.join().expect("the thread does not panic");
            let passes = passes.with_context(|| format!("failed to measure {}", peer.title()))?;
            for (index, (title, ..)) in CASES.iter().enumerate() {
                if let Some(counts) = passes.counts(index) {
                    run.record(title, peer, counts);
                }
            }
        }
        Ok(())
    })
}

fn sections(run: &Run) -> Vec<Section> {
    let rows = CASES.into_iter().map(|(title, request, _)| {
        let least = match request {
            Request::Write | Request::Handover => "1 + 1",
            Request::Read => "1 + 0",
        };
        let cells = run.peers().map(|peer| run.series(title, peer).map(cell).unwrap_or_default());
        [title.to_owned(), least.to_owned()].into_iter().chain(cells).collect()
    });
    let mut head = vec!["round trips + syncs", "least possible"];
    head.extend(run.peers().map(Peer::title));
    vec![Section::marked(PAGE, "counts", format!("{}\n\n{}", markdown(&head, rows), run.origin()))]
}

fn cell(series: &Series) -> String {
    match series.median(P50_MS) {
        plain_ms @ TIMER_MS.. => format!("a timer ({plain_ms:.0} ms)"),
        _ => format!("{:.1} + {:.1}", series.median(ROUND_TRIPS), series.median(SYNCS)),
    }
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

    fn counts(&self, index: usize) -> Option<Figures> {
        let plain_ms = self.plain.0[index]?;
        let growth_ms = |(latencies, _): &Pass| Some((latencies[index]? - plain_ms).max(0.0));
        let round_trips = growth_ms(&self.long_trip)? / (self.long_trip.1.round_trip_ms - self.plain.1.round_trip_ms);
        // One stall of the disk distorts a mean. The typical long sync takes its minimum, and the
        // typical plain one no longer than the request.
        let syncs = growth_ms(&self.long_sync)? / (ms(LONG) - self.plain.1.sync_ms.min(plain_ms));
        Some(figures([(ROUND_TRIPS, round_trips), (SYNCS, syncs), (P50_MS, plain_ms)]))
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
        for (index, expected) in ["2.0 + 1.0", "a timer (990 ms)"].into_iter().enumerate() {
            let mut run = Run::default();
            run.record("write", Peer::Outboard, passes.counts(index).expect("the case has run"));
            assert_eq!(run.series("write", Peer::Outboard).map(cell).as_deref(), Some(expected));
        }
    }
}
