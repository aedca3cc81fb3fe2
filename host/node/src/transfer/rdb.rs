//! Writes the keys of one view as an RDB file, for the Redis listener.
//!
//! The file is made twice and stored nowhere. The first pass finds its length and its version, and
//! every reason why it cannot be made, before the client gets a byte. A client cannot accept a loss,
//! so a file that would lack something is refused.

use super::backup::latest;
use super::beside_keys;
use super::export::Pages;
use super::frames::Frames;
use super::pace::Pace;
use crate::task_context::TaskContext;
use crate::threads::at_low_priority;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_sandbox::Sandbox;
use outboard_state::state_machine::Published;
use outboard_wire::gateway::RdbPart;
use outboard_wire::limits::BACKUPS_MAX;
use redis_rdb::write::{EXPIRING_HASH, File, Piece};
use redis_rdb::{Spool, Version};
use std::io::{self, Write};
use std::path::PathBuf;
use tokio::sync::mpsc::{Receiver, Sender};
use tokio::sync::oneshot;

/// Maximum size of a part, in bytes.
const PART_BYTES_MAX: usize = 64 << 10;
/// What a stream holds back moves to a temporary file beyond this size, in bytes.
const SPOOL_BYTES_MAX: usize = 1 << 20;

/// Answers the requests of the gateway until the node ends.
pub(crate) async fn serve(context: TaskContext, mut requests: Receiver<Sender<RdbPart>>) {
    while let Some(parts) = requests.recv().await {
        let context = context.clone();
        tokio::spawn(async move {
            // If a part cannot be sent, the client has left. That ends the work here.
            let sent = tokio::select! {
                sent = send(&context, &parts) => sent,
                () = parts.closed() => return,
            };
            if let Err(reason) = sent {
                tracing::warn!(reason, "an RDB file was not sent");
                parts.send(RdbPart::Failed(reason)).await.ok();
            }
        });
    }
}

async fn send(context: &TaskContext, parts: &Sender<RdbPart>) -> Result<(), String> {
    let busy = || format!("the node is already sending {BACKUPS_MAX} backups or exports; try again later");
    let _turn = context.backups.try_acquire().map_err(|_| busy())?;
    let published = latest(context, false).await?;
    tracing::info!(index = published.state.position.index.0, "sending an RDB file to a Redis client");
    let source = Source { sandbox: context.component_store.sandbox().clone(), published, dir: context.dir.clone() };
    let first = source.clone();

    let (result, measured) = oneshot::channel();
    tokio::task::spawn_blocking(move || {
        let mut found = None;
        let ended = at_low_priority(|| first.measure(|| !result.is_closed()).map(|facts| found = Some(facts)));
        result.send(ended.map(|()| found.expect("the pass has ended"))).ok();
    });
    let (bytes, version) = measured.await.map_err(|_| "the node is stopping")??;
    parts.send(RdbPart::Length(bytes)).await.ok();

    let mut frames = Frames::from_reader(move |take| {
        at_low_priority(|| source.write(version, &mut |part| take(Bytes::copy_from_slice(part))).map(drop))
    });
    let mut pace = Pace::new(context);
    while let Some(part) = frames.next().await {
        let bytes = part.len();
        parts.send(RdbPart::Bytes(part)).await.ok();
        pace.pause(bytes).await;
    }
    frames.end().await
}

/// The view of which the file is made.
#[derive(Clone)]
struct Source {
    sandbox: Sandbox,
    published: Published,
    /// The directory for temporary files.
    dir: PathBuf,
}

impl Source {
    fn pages(&self) -> Result<Pages, String> {
        let pages = Pages::new(&self.sandbox, &self.published, b"", None).map(Pages::for_rdb);
        Ok(pages.ok_or("the engine cannot list its values; use outboard export --format rdb")?)
    }

    /// Returns the length of the file in bytes, and the first version that has all it needs.
    fn measure(&self, is_wanted: impl Fn() -> bool) -> Result<(u64, Version), String> {
        if let Some(what) = beside_keys::find(&self.sandbox, &self.published)? {
            return Err(would_lack(what));
        }

        let pass = |version| {
            let mut bytes = 0;
            let needed = self.write(version, &mut |part| {
                bytes += part.len() as u64;
                is_wanted()
            });
            needed.map(|needed| (bytes, needed))
        };
        // The earlier versions differ only in the header, and not in its length.
        match pass(Version::REDIS_7_4)? {
            (_, Version::REDIS_8_8) => pass(Version::REDIS_8_8),
            measured => Ok(measured),
        }
    }

    /// Passes the file to a function until that returns false. Returns the version that it needs.
    fn write(&self, version: Version, take: &mut dyn FnMut(&[u8]) -> bool) -> Result<Version, String> {
        let (mut pages, mut needed) = (self.pages()?, Version::REDIS_7_2);
        let spool = || Box::new(tempfile::spooled_tempfile_in(SPOOL_BYTES_MAX, &self.dir)) as Box<dyn Spool>;
        let mut target = Parts(take);
        let text = |error: io::Error| error.to_string();
        let mut file = File::begin(&mut target, version, &spool).map_err(text)?;
        while let Some(pieces) = pages.next_pieces() {
            for piece in pieces.map_err(|error| error.to_string())? {
                add(&mut file, piece, &mut needed)
                    .ok_or("the engine lists a value in an unknown form")?
                    .map_err(text)?;
            }
        }
        file.finish().map(|()| needed).map_err(text)
    }
}

/// Adds a piece of a page, and raises the version to what it needs.
fn add(file: &mut File<'_>, piece: Reply, needed: &mut Version) -> Option<io::Result<()>> {
    let [database, key, kind, expires_ms, length, _, more, words] = piece.into_array()?.try_into().ok()?;
    let number = |reply: Reply| u64::try_from(reply.as_integer()?).ok();
    let (kind, words) = (kind.into_bytes()?, words.into_array()?);
    let words: Vec<&[u8]> = words.iter().map(Reply::as_bytes).collect::<Option<_>>()?;
    let piece = Piece { kind: &kind, length: number(length)?, words: &words, more: number(more)? == 1 };
    if piece.is_foreign() {
        return Some(Err(io::Error::other(would_lack("keys of modules' types that only Outboard can read"))));
    }
    // Servers that would misread the encoding of Redis 8.8 refuse its version.
    if piece.needs_producers() || piece.has_disputed_length() {
        *needed = Version::REDIS_8_8;
    } else if kind == EXPIRING_HASH && *needed == Version::REDIS_7_2 {
        *needed = Version::REDIS_7_4;
    }
    Some(file.add(number(database)?, key.as_bytes()?, number(expires_ms), piece))
}

fn would_lack(what: &str) -> String {
    format!(
        "an RDB file would lack {what}; use outboard backup save, or outboard export --format rdb with --allow-loss"
    )
}

/// Passes bytes to a function, which returns whether it wants more.
struct Parts<'a>(&'a mut dyn FnMut(&[u8]) -> bool);

impl Write for Parts<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let part = &bytes[..bytes.len().min(PART_BYTES_MAX)];
        if (self.0)(part) { Ok(part.len()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
