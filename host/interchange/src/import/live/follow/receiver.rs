//! Holds the connection of a replica to the source, on a thread of its own.
//!
//! After a break, it asks for the byte after the last one that it has, so no command is lost or
//! repeated. If the source no longer has that byte, everything starts again from a new snapshot.
//!
//! It never tells the source how far it is. FAILOVER would choose it as the new primary as soon as
//! it has caught up, and WAIT would count it as a replica that can take over.

use std::io::{self, BufRead, ErrorKind};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use super::backlog::{Backlog, Reader};
use super::tap::Tap;
use super::watch::Seen;
use crate::import::error::{ImportError, Obstacle};
use crate::import::live::access::Access;
use crate::import::live::info::Info;
use crate::import::live::replication::{Answer, NoSpace, Snapshot, synchronize};
use crate::import::live::server::{Server, unexpected};
use crate::import::progress::Progress;
use crate::import::sink::lock;

/// How often the source gets a sign of life. It sends no commands before the first time.
const ACKNOWLEDGE_EVERY: Duration = Duration::from_millis(100);
const RECONNECT_EVERY: Duration = Duration::from_millis(200);
const POLL_EVERY: Duration = Duration::from_millis(20);

/// A snapshot, and the commands after it.
pub(super) type Start = (Snapshot, Reader);

/// The thread ends when this is dropped.
pub(super) struct Receiver(Arc<Mutex<Link>>);

/// What the thread shares with its owner.
#[derive(Default)]
struct Link {
    /// The latest start that the owner has not taken, or why the thread has ended.
    news: Option<Result<Start, ImportError>>,
    is_connected: bool,
    wants_snapshot: bool,
    is_dropped: bool,
}

impl Receiver {
    /// A source that is away for longer than `patience` is given up.
    pub(super) fn start(
        access: Arc<Access>,
        seen: Arc<Mutex<Seen>>,
        patience: Duration,
        progress: Arc<dyn Progress>,
    ) -> Receiver {
        let link = Arc::<Mutex<Link>>::default();
        let mut replica = Replica {
            access,
            progress,
            link: link.clone(),
            seen,
            tap: Tap::default(),
            backlog: None,
            acknowledged_offset: 0,
            broken: None,
        };
        thread::spawn(move || {
            let ended = replica.run(patience);
            lock(&replica.link).news = ended.err().map(Err);
        });
        Receiver(link)
    }

    /// Waits for the next snapshot. This method is cancel safe.
    pub(super) async fn next(&self) -> Result<Start, ImportError> {
        loop {
            if let Some(news) = lock(&self.0).news.take() {
                return news;
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        lock(&self.0).is_connected
    }

    pub(super) fn ask_for_snapshot(&self) {
        lock(&self.0).wants_snapshot = true;
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        lock(&self.0).is_dropped = true;
    }
}

/// The state of the thread.
struct Replica {
    access: Arc<Access>,
    progress: Arc<dyn Progress>,
    link: Arc<Mutex<Link>>,
    seen: Arc<Mutex<Seen>>,
    tap: Tap,
    /// The commands after the latest snapshot.
    backlog: Option<Arc<Backlog>>,
    /// An offset that the source does not have, and that is below those of all its later writes.
    acknowledged_offset: u64,
    /// Since when there is no connection.
    broken: Option<Instant>,
}

impl Replica {
    fn run(&mut self, patience: Duration) -> Result<(), ImportError> {
        while !lock(&self.link).is_dropped {
            let ended = self.connect_and_receive();
            lock(&self.link).is_connected = false;
            lock(&self.seen).streaming_since = None;
            let error = match ended {
                Ok(None) => continue,
                Ok(Some(Obstacle::NoReplication(why))) if self.backlog.is_some() => io::Error::other(why),
                Ok(Some(obstacle)) => return Err(self.access.obstacle(obstacle)),
                Err(error) => error,
            };
            if let Some(NoSpace(error)) = error.get_ref().and_then(|inner| inner.downcast_ref()) {
                return Err(ImportError::Spool(tempfile::env::temp_dir(), error.to_string()));
            }
            if self.backlog.is_none() || self.broken.is_some_and(|since| since.elapsed() > patience) {
                return Err(self.access.failure(&error));
            }
            if self.broken.is_none() {
                self.broken = Some(Instant::now());
                let (address, why) = (&self.access.url.address, self.access.describe(&error));
                self.progress.on_note(&format!("connecting to {address} again, because of a break: {why}"));
            }
            thread::sleep(RECONNECT_EVERY);
        }
        Ok(())
    }

    /// Returns why the source cannot be followed, or nothing if the owner has a new wish.
    fn connect_and_receive(&mut self) -> io::Result<Option<Obstacle>> {
        let mut server = self.access.connect(&self.access.url.address)?;
        // A replica would serve the request too, perhaps with a snapshot that replaces the copy.
        if let Some(primary) = Info::of(&mut server, "replication")?.and_then(|info| info.successor()) {
            return Ok(Some(Obstacle::Demoted(primary)));
        }
        let known = self.backlog.clone().filter(|_| !lock(&self.link).wants_snapshot);
        let backlog = match (synchronize(&mut server, known.as_ref().map(|backlog| backlog.end()).as_ref())?, known) {
            (Answer::Refused(why), _) => return Ok(Some(Obstacle::NoReplication(why))),
            (Answer::Continued(_), None) => return Err(unexpected("PSYNC")),
            (Answer::Continued(position), Some(backlog)) => {
                self.progress.on_note("the source continues where it has stopped");
                backlog.rename(position.id);
                backlog
            }
            (Answer::Snapshot(position, snapshot), known) => {
                if known.is_some() {
                    self.progress.on_note("the source no longer has the missed changes, so the copy begins again");
                }
                let (offset, backlog) = (position.offset, Backlog::new(position));
                (self.tap, self.acknowledged_offset) = (Tap::default(), u64::from(offset == 0));
                let mut link = lock(&self.link);
                link.news = Some(Ok((snapshot, Reader { backlog: backlog.clone(), offset })));
                link.wants_snapshot = false;
                self.backlog = Some(backlog.clone());
                backlog
            }
        };
        (self.broken, lock(&self.link).is_connected) = (None, true);
        lock(&self.seen).streaming_since = Some(Instant::now());
        self.receive(&mut server, &backlog).map(|()| None)
    }

    fn receive(&mut self, server: &mut Server, backlog: &Backlog) -> io::Result<()> {
        server.set_read_timeout(ACKNOWLEDGE_EVERY)?;
        let (mut heard, mut acknowledged) = (Instant::now(), None::<Instant>);
        while !matches!(*lock(&self.link), Link { is_dropped: true, .. } | Link { wants_snapshot: true, .. }) {
            if acknowledged.is_none_or(|time| time.elapsed() >= ACKNOWLEDGE_EVERY) {
                // SHUTDOWN blocks the writers until every replica has caught up.
                let is_awaited = lock(&self.seen).is_shutting_down;
                let offset = if is_awaited { backlog.end().offset } else { self.acknowledged_offset };
                server.send(["REPLCONF", "ACK", &offset.to_string()]);
                server.flush()?;
                acknowledged = Some(Instant::now());
            }
            let is_silence =
                |kind| [ErrorKind::WouldBlock, ErrorKind::TimedOut, ErrorKind::Interrupted].contains(&kind);
            let count = match server.input().fill_buf() {
                Ok([]) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(chunk) => {
                    backlog.append(chunk)?;
                    let mut seen = lock(&self.seen);
                    self.tap.feed(chunk, |words| seen.on_command(words));
                    chunk.len()
                }
                Err(error) if is_silence(error.kind()) && heard.elapsed() < self.access.timeout => continue,
                Err(error) => return Err(error),
            };
            server.input().consume(count);
            heard = Instant::now();
        }
        Ok(())
    }
}
