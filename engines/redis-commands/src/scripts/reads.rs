//! Tells the Redis listener which keys a script has read, for a client with a cache.
//!
//! The listener asks for that with a mark before the word that names the script. `host/wire/src/script_reads.rs`
//! specifies the exchange.

use std::cell::RefCell;

use outboard_sdk::reply::{Encoded, encode};
use outboard_sdk::{Command, Result, Set, Value};

use crate::limits;

const MARK: &[u8] = b"\0reads\0";
const REPLY_START: &[u8] = b"*3\r\n+\0reads\0\r\n";
/// If the keys need more bytes than this, the client is told to cache nothing.
const BYTES_MAX: usize = 1 << 20;
/// What a key counts for besides its name, in bytes.
const KEY_BYTES: usize = 64;

thread_local! {
    /// The keys of the running script, if it reports them.
    static READS: RefCell<Option<Reads>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Reads {
    keys: Set<Vec<u8>>,
    bytes: usize,
}

/// Forgets the keys, also after a panic in a native test.
struct Reset;

impl Drop for Reset {
    fn drop(&mut self) {
        READS.take();
    }
}

/// Runs the script that a word names, and adds its keys to its reply if the word has the mark.
#[inline(always)]
pub(super) fn reported(mut script: Value, run: impl FnOnce(Value) -> Result<Encoded>) -> Result<Encoded> {
    let _reset = script.starts_with(MARK).then(|| {
        script.0.drain(..MARK.len());
        READS.set(Some(Reads::default()));
        Reset
    });
    let reply = run(script)?;
    Ok(match READS.take() {
        Some(reads) if !reply.0.starts_with(b"-") => reads.before(&reply),
        Some(_) | None => reply,
    })
}

/// Notes the keys of a command that only reads.
#[inline]
pub(super) fn note(command: &Command, words: &[Vec<u8>]) {
    READS.with_borrow_mut(|reads| reads.iter_mut().for_each(|reads| reads.add(command, words)));
}

impl Reads {
    #[inline(never)]
    fn add(&mut self, command: &Command, words: &[Vec<u8>]) {
        for key in limits::keys_of(command, words) {
            if self.bytes <= BYTES_MAX && self.keys.insert(key.clone()) {
                self.bytes += key.len() + KEY_BYTES;
            }
        }
    }

    #[inline(never)]
    fn before(self, reply: &Encoded) -> Encoded {
        let keys = (self.bytes <= BYTES_MAX).then(|| Vec::from_iter(self.keys.into_iter().map(Value)));
        Encoded([REPLY_START, &encode(&keys), &reply.0].concat())
    }
}
