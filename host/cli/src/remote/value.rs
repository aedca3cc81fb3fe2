//! Reads the value of a key of any type, and shows the beginning of a collection.

use crate::error::CliError;
use crate::units;
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};
use outboard_interchange::encoding::show;
use outboard_interchange::piece::{BITMAP, EXPIRING_HASH, HASH, Page, Piece, SORTED_SET, STREAM, STRING};
use outboard_wire::hooks::HookCall;
use outboard_wire::limits::LONG_VALUE_BYTES_MAX;
use serde_json::{Value, json};

/// Maximum number of elements that `get` shows.
const SHOWN_ELEMENTS_MAX: usize = 100;
/// Maximum number of words of a collection in a summary.
const SUMMARY_WORDS_MAX: usize = 10;

/// What a key holds.
pub(crate) enum Found {
    /// The reply to GET, which is nil if the key does not exist.
    Plain(Reply),
    Collection(Collection),
}

/// The beginning of a value that GET does not read.
pub(crate) struct Collection {
    pub(crate) first: Piece,
    /// The number of elements, or the bytes of a bitmap or of a module's value.
    length: u64,
    /// The cursor of the next piece.
    pub(crate) next: Option<Bytes>,
}

/// Reads a key. The engine lists a value for which it refuses GET, if it can.
pub(crate) async fn read(client: &Client, key: &[u8]) -> Result<Found, ClientError> {
    read_with(client, key, false).await
}

/// Like [`read`], for a key of a list that the program prints.
pub(crate) async fn read_listed(client: &Client, key: &[u8]) -> Result<Found, ClientError> {
    read_with(client, key, true).await
}

async fn read_with(client: &Client, key: &[u8], is_incidental: bool) -> Result<Found, ClientError> {
    let refusal = match client.command([b"GET", key]).idempotent(true).incidental(is_incidental).await {
        Err(refusal @ (ClientError::Rejected(_) | ClientError::Failed(_))) => refusal,
        reply => return reply.map(Found::Plain),
    };
    let Page { next, pieces } = match page(client, key, b"").await {
        Err(ClientError::Rejected(_)) => return Err(refusal),
        reply => Page::parse(reply?).map_err(|error| ClientError::Protocol(error.to_string()))?,
    };
    // The key may have changed meanwhile.
    Ok(match pieces.into_iter().next() {
        None => Found::Plain(Reply::Nil),
        Some((mut first, _)) if first.kind == STRING => Found::Plain(Reply::Bytes(first.header.swap_remove(0))),
        // GET returns such a string with any limits, so it has failed for another reason, such as its deadline.
        Some((first, length))
            if first.kind == BITMAP
                && length <= LONG_VALUE_BYTES_MAX as u64
                && matches!(refusal, ClientError::Failed(_)) =>
        {
            return Err(refusal);
        }
        Some((first, length)) => Found::Collection(Collection { first, length, next }),
    })
}

async fn page(client: &Client, key: &[u8], cursor: &[u8]) -> Result<Reply, ClientError> {
    client.command_bytes(HookCall::export_key(key, cursor).words()).idempotent(true).await
}

/// Reads further pieces of a key.
pub(crate) async fn read_on(client: &Client, key: &[u8], cursor: &[u8]) -> Result<Page, CliError> {
    Ok(Page::parse(page(client, key, cursor).await?)?)
}

impl Collection {
    /// The type and the size: `list, 3 elements`.
    pub(crate) fn title(&self) -> String {
        let unit = if self.first.kind == BITMAP || self.first.module_type().is_some() { "byte" } else { "element" };
        format!("{}, {}", self.type_name(), units::plural(self.length, unit))
    }

    fn type_name(&self) -> &str {
        let kind = if self.first.kind == EXPIRING_HASH { HASH } else { self.first.kind };
        self.first.module_type().unwrap_or(kind.name)
    }

    /// Drops all but the elements that are shown.
    pub(crate) fn shortened(mut self) -> Collection {
        self.first.elements.truncate(SHOWN_ELEMENTS_MAX);
        self
    }

    /// Whether the value has more elements than its first piece.
    pub(crate) fn is_cut(&self) -> bool {
        let counts_bytes = self.first.kind == BITMAP || self.first.module_type().is_some();
        if counts_bytes { self.first.more } else { (self.first.elements.len() as u64) < self.length }
    }

    /// The elements as a reply that can be printed.
    pub(crate) fn to_reply(&self) -> Reply {
        let (kind, elements) = (self.first.kind, self.first.elements.iter());
        let word = |word: &Bytes| Reply::Bytes(word.clone());
        let pair = |words: &[Bytes]| (word(&words[0]), word(&words[1]));
        if self.first.module_type().is_some() {
            self.first.module_text().map_or_else(|| Reply::Text(format!("({})", self.title()).into()), Reply::Bytes)
        } else if kind == HASH || kind == EXPIRING_HASH {
            Reply::Map(elements.map(|words| pair(words)).collect())
        } else if kind == SORTED_SET {
            Reply::Map(elements.map(|words| (word(&words[1]), word(&words[0]))).collect())
        } else if kind == STREAM {
            let fields =
                |words: &[Bytes]| Reply::Map(words.as_chunks::<2>().0.iter().map(|words| pair(words)).collect());
            Reply::Map(elements.map(|words| (word(&words[0]), fields(&words[2..]))).collect())
        } else if kind == BITMAP {
            let size = |bytes: &Bytes| Reply::Text(format!("({})", units::size(bytes.len() as u64)).into());
            Reply::Map(elements.map(|words| (word(&words[0]), size(&words[1]))).collect())
        } else {
            Reply::Array(elements.flatten().map(word).collect())
        }
    }

    /// The title and the first words, on one short line.
    pub(crate) fn summary(&self) -> String {
        let kind = self.first.kind;
        let mut line = format!("({})", self.title());
        if kind == BITMAP || self.first.module_type().is_some() {
            return line;
        }
        let shown = |words: &'_ Vec<Bytes>| if kind == STREAM { 1 } else { words.len().min(2) };
        let mut words = self.first.elements.iter().flat_map(|words| &words[..shown(words)]);
        line.extend(words.by_ref().take(SUMMARY_WORDS_MAX).map(|word| format!(" {}", show(word))));
        if words.next().is_some() || self.is_cut() {
            line.push_str(" …");
        }
        line
    }

    /// The type and the size.
    pub(crate) fn document(&self) -> Value {
        json!({ "type": self.type_name(), "length": self.length })
    }
}
