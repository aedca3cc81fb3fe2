//! How a listener learns which keys a script has read, for a client with a cache.
//!
//! It puts [`MARK`] before the word that names the script. No source, SHA or name of a function begins with a zero.
//! The engine `redis` then replies with [`REPLY_START`], the keys, and the script's own reply. The keys are an
//! array, or nil if they are too many. An error comes alone.

/// Asks the engine for the keys.
pub const MARK: &[u8] = b"\0reads\0";

/// Begins a reply with the keys.
pub const REPLY_START: &[u8] = b"*3\r\n+\0reads\0\r\n";

/// Returns a word as its client has sent it.
pub fn unmarked(word: &[u8]) -> &[u8] {
    word.strip_prefix(MARK).unwrap_or(word)
}
