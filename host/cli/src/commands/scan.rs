//! `scan`: lists the keys that start with a prefix, and optionally their values.
//!
//! The keys are read page by page with SCAN. If the engine does not have this command, they are
//! read all at once with KEYS. SCAN returns the keys in the order of their hashes, so this program
//! sorts them, unless the user does not want that.

use std::collections::VecDeque;
use std::ffi::OsString;

use crate::error::{CliError, Code};
use crate::input::Encoding;
use crate::input::global::Global;
use crate::output::json;
use crate::output::{Format, Output};
use crate::remote::session;
use crate::remote::value::{self, Collection, Found};
use bytes::Bytes;
use clap::Args;
use outboard_client::{Client, Reply};
use outboard_interchange::piece::Piece;
use serde_json::json;
use tokio::task::JoinSet;

/// Number of keys that the engine examines for one page.
const PAGE_KEYS: &str = "1000";
/// Maximum size of the keys that are sorted, in bytes.
const SORTED_BYTES_MAX: usize = 1 << 30;
/// Estimated memory of a key in addition to its bytes.
const KEY_OVERHEAD_BYTES: usize = 64;
/// Number of sorted keys whose values are read together.
const SORTED_PAGE_KEYS: usize = 1_000;
/// Maximum number of concurrent requests for values.
const VALUES_AT_ONCE: usize = 64;

/// Flags of `scan`.
#[derive(Args, Debug)]
pub(crate) struct ScanArgs {
    /// List only keys that start with this prefix
    #[arg(default_value = "")]
    prefix: OsString,
    /// Maximum number of keys to list
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
    /// Print the keys as they are read instead of in the order of their bytes; this starts at once
    /// and needs no memory
    #[arg(long)]
    unsorted: bool,
    /// Also print the values, separated from the keys by a tab; only -o json prints all elements of
    /// a collection
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    encoding: Encoding,
}

pub(crate) async fn run(global: &Global, args: ScanArgs, out: &mut Output) -> Result<(), CliError> {
    let prefix = if args.prefix.is_empty() { Vec::new() } else { args.encoding.read(&args.prefix)? };
    let client = session::client(global).await?;
    let mut keys = Keys::new(client.clone(), &prefix);
    let limit = args.limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    if !args.unsorted {
        let mut sorted = SortedKeys { limit, ..SortedKeys::default() };
        while let Some(page) = keys.page().await? {
            sorted.add(page)?;
        }
        for page in sorted.finish().chunks(SORTED_PAGE_KEYS) {
            print(&client, page.to_vec(), args.values, out).await?;
        }
        return out.flush();
    }
    let mut left = limit;
    while left > 0
        && let Some(mut page) = keys.page().await?
    {
        page.truncate(left);
        left -= page.len();
        print(&client, page, args.values, out).await?;
    }
    out.flush()
}

async fn print(client: &Client, page: Vec<Bytes>, with_values: bool, out: &mut Output) -> Result<(), CliError> {
    if !with_values {
        return page.iter().try_for_each(|key| write(out, key, None));
    }
    for (key, found) in values(client, page).await? {
        match found {
            // A key without a value has been deleted in the meantime.
            Found::Plain(reply) => reply.as_bytes().map_or(Ok(()), |value| write(out, &key, Some(value)))?,
            Found::Collection(collection) if out.format().is_json() => write_whole(client, collection, out).await?,
            Found::Collection(collection) => write(out, &key, Some(collection.summary().as_bytes()))?,
        }
    }
    Ok(())
}

/// Prints a collection as the lines of an export. Like the line of a string, they have neither the
/// database nor the expiry.
async fn write_whole(client: &Client, collection: Collection, out: &mut Output) -> Result<(), CliError> {
    let Collection { first, mut next, .. } = collection;
    let key = first.key.clone();
    let mut write = |piece: Piece| out.item(&Piece { database: None, expires_ms: None, ..piece }.to_json());
    write(first)?;
    while let Some(cursor) = next {
        let page = value::read_on(client, &key, &cursor).await?;
        page.pieces.into_iter().try_for_each(|(piece, _)| write(piece))?;
        next = page.next;
    }
    Ok(())
}

/// The first keys in the order of their bytes.
#[derive(Default)]
struct SortedKeys {
    keys: Vec<Bytes>,
    bytes: usize,
    /// How many keys are wanted.
    limit: usize,
}

impl SortedKeys {
    fn add(&mut self, page: Vec<Bytes>) -> Result<(), CliError> {
        // A page is a view of a whole reply, which would stay in memory with any of its keys.
        let page = page.into_iter().map(|key| Bytes::copy_from_slice(&key));
        for key in page {
            self.bytes += key.len() + KEY_OVERHEAD_BYTES;
            self.keys.push(key);
        }
        if self.keys.len() / 2 > self.limit {
            self.truncate();
        }
        if self.bytes > SORTED_BYTES_MAX {
            return Err(CliError::new(Code::Other, "there are too many keys to sort them")
                .help("use --unsorted, --limit N or a longer prefix"));
        }
        Ok(())
    }

    fn truncate(&mut self) {
        self.keys.sort_unstable();
        self.keys.truncate(self.limit);
        self.bytes = self.keys.iter().map(|key| key.len() + KEY_OVERHEAD_BYTES).sum();
    }

    fn finish(mut self) -> Vec<Bytes> {
        self.truncate();
        self.keys
    }
}

fn write(out: &mut Output, key: &[u8], value: Option<&[u8]>) -> Result<(), CliError> {
    match (out.format(), value) {
        (Format::Json | Format::Jsonl, None) => out.item(&json!({ "$type": "key", "key": json::bytes(key) })),
        (Format::Json | Format::Jsonl, Some(value)) => {
            out.item(&Piece::string(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value), None).to_json())
        }
        (Format::Text | Format::Raw, None) => out.data(key),
        (Format::Text | Format::Raw, Some(value)) => {
            out.bytes(key)?;
            out.bytes(b"\t")?;
            out.data(value)
        }
    }
}

/// An iterator over the pages of a scan.
pub(crate) struct Keys {
    client: Client,
    pattern: Vec<u8>,
    /// Cursor of the next page; `None` after the last page.
    cursor: Option<Bytes>,
}

impl Keys {
    pub(crate) fn new(client: Client, prefix: &[u8]) -> Keys {
        Keys { client, pattern: pattern(prefix), cursor: Some(Bytes::from_static(b"0")) }
    }

    /// Returns the keys of the next page, or `None` after the last page. A page can be empty.
    pub(crate) async fn page(&mut self) -> Result<Option<Vec<Bytes>>, CliError> {
        let Some(cursor) = self.cursor.take() else { return Ok(None) };
        let command: [&[u8]; 6] = [b"SCAN", &cursor, b"MATCH", &self.pattern, b"COUNT", PAGE_KEYS.as_bytes()];
        match self.client.command(command).idempotent(true).incidental(true).await {
            Ok(reply) => {
                let (next, keys) = split_page(reply)?;
                self.cursor = (next.as_ref() != b"0").then_some(next);
                Ok(Some(keys))
            }
            Err(error) if self.client.lacks_command("SCAN", &error).await => {
                let command: [&[u8]; 2] = [b"KEYS", &self.pattern];
                let reply = self.client.command(command).idempotent(true).incidental(true).await?;
                Ok(Some(byte_strings(reply)?))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Reads the values of keys and returns them in the same order.
async fn values(client: &Client, keys: Vec<Bytes>) -> Result<Vec<(Bytes, Found)>, CliError> {
    let mut waiting: VecDeque<(usize, Bytes)> = keys.into_iter().enumerate().collect();
    let mut asked = JoinSet::new();
    let mut found = Vec::with_capacity(waiting.len());
    loop {
        while asked.len() < VALUES_AT_ONCE
            && let Some((place, key)) = waiting.pop_front()
        {
            let client = client.clone();
            asked.spawn(async move { value::read_listed(&client, &key).await.map(|found| (place, key, found)) });
        }
        let Some(answered) = asked.join_next().await else { break };
        found.push(answered.expect("asking doesn't panic")?);
    }
    found.sort_by_key(|(place, _, _)| *place);
    Ok(found.into_iter().map(|(_, key, value)| (key, value)).collect())
}

/// Returns a glob pattern that matches all keys with this prefix.
fn pattern(prefix: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::with_capacity(prefix.len() + 1);
    for byte in prefix {
        if b"*?[]\\^".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'*');
    pattern
}

fn split_page(reply: Reply) -> Result<(Bytes, Vec<Bytes>), CliError> {
    let mut parts = reply.into_array().unwrap_or_default().into_iter();
    match (parts.next().and_then(Reply::into_bytes), parts.next(), parts.next()) {
        (Some(cursor), Some(keys), None) => Ok((cursor, byte_strings(keys)?)),
        _ => Err(CliError::new(Code::Protocol, "the reply of the engine to SCAN is not a cursor and a list of keys")),
    }
}

fn byte_strings(reply: Reply) -> Result<Vec<Bytes>, CliError> {
    let strings: Option<Vec<Bytes>> =
        reply.into_array().and_then(|keys| keys.into_iter().map(Reply::into_bytes).collect());
    strings.ok_or_else(|| CliError::new(Code::Protocol, "the reply of the engine is not a list of keys"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_taken_literally() {
        assert_eq!(pattern(b""), b"*");
        assert_eq!(pattern(b"a*[b]\\"), b"a\\*\\[b\\]\\\\*");
    }

    #[test]
    fn a_page_is_a_cursor_and_keys() {
        let page = |resp: &'static [u8]| split_page(Reply::parse(&Bytes::from_static(resp)).expect("a reply"));
        let (cursor, keys) = page(b"*2\r\n$2\r\n17\r\n*1\r\n$1\r\na\r\n").expect("a page");
        assert_eq!((cursor.as_ref(), keys), (b"17".as_ref(), vec![Bytes::from_static(b"a")]));
        assert!(page(b"*1\r\n$2\r\n17\r\n").is_err() && page(b"+OK\r\n").is_err());
    }
}
