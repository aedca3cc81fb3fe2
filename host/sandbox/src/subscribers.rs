//! The control table with the subscribers of all nodes (`outboard_wire::subscribers`), and the
//! search for those of one channel. The state machine writes the table.
//!
//! | key | value |
//! | --- | --- |
//! | empty | the version 1, then the five numbers of each [`SubscriberList`], 8 bytes each |
//! | node, 0, hash of a channel | its subscribers on that node (4 bytes) |
//! | node, 1, length of the pattern's literal prefix (2 bytes), pattern | the same |
//!
//! A node has 8 bytes, and all numbers are big-endian. The order of the patterns lets a search pass
//! over those whose literal prefix does not fit. `host/state` has the tests.

use crate::host::Tables;
use crate::limits::{PATTERNS_TRIED_MAX, price};
use crate::outcome::CallError;
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction};
use outboard_wire::glob::{fits_exactly, literal_prefix, match_cost};
use outboard_wire::subscribers::{KEY_CHANNELS, SHARD_PREFIX, Subject};

const VERSION: u8 = 1;
const CHANNEL: u8 = 0;
const PATTERN: u8 = 1;
/// Number of bytes before the pattern in a key.
const PATTERN_START: usize = 11;

/// What the table says about the list of one node.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct SubscriberList {
    /// The node id.
    pub node: u64,
    /// The number of the list. `None` if it is closed and its records are being deleted; this is
    /// stored as 0.
    pub number: Option<u64>,
    /// The sequence of the next update.
    pub sequence: u64,
    /// The number of its channels.
    pub channels: u64,
    /// The number of its patterns.
    pub patterns: u64,
}

impl SubscriberList {
    /// The table of all lists.
    pub const TABLE: Table = Table::control(9);

    /// Decodes the record with the empty key, if there is one.
    pub fn decode_all(record: Option<Bytes>) -> Result<Vec<SubscriberList>, StoreError> {
        let numbers = match record.as_deref() {
            None => return Ok(Vec::new()),
            Some([VERSION, numbers @ ..]) if numbers.len().is_multiple_of(5 * 8) => numbers.as_chunks::<8>().0,
            Some(_) => return Err(StoreError::Corrupt { what: "the lists of subscribers cannot be decoded".into() }),
        };
        let list = |numbers: &[[u8; 8]; 5]| {
            let [node, number, sequence, channels, patterns] = numbers.map(u64::from_be_bytes);
            SubscriberList { node, number: (number != 0).then_some(number), sequence, channels, patterns }
        };
        Ok(numbers.as_chunks().0.iter().map(list).collect())
    }

    /// Writes the record with the empty key.
    pub fn save_all(lists: &[SubscriberList], txn: &mut Transaction) -> Result<(), StoreError> {
        let numbers =
            lists.iter().flat_map(|it| [it.node, it.number.unwrap_or(0), it.sequence, it.channels, it.patterns]);
        let record: Vec<u8> = [VERSION].into_iter().chain(numbers.flat_map(u64::to_be_bytes)).collect();
        txn.put(SubscriberList::TABLE, b"", record)
    }

    /// Sets the subscribers of a subject.
    pub fn set(&mut self, subject: &Subject, count: u32, txn: &mut Transaction) -> Result<(), StoreError> {
        let (key, records) = match subject {
            Subject::Channel(hash) => (self.key(CHANNEL, &[hash]), &mut self.channels),
            Subject::Pattern(pattern) => (self.pattern_key(literal_prefix(pattern).len(), pattern), &mut self.patterns),
        };
        if count == 0 {
            *records -= u64::from(txn.delete(SubscriberList::TABLE, &key)?);
            return Ok(());
        }
        *records += u64::from(txn.get(SubscriberList::TABLE, &key)?.is_none());
        txn.put(SubscriberList::TABLE, &key, count.to_be_bytes().to_vec())
    }

    /// Deletes up to `limit` records of the list. Returns true if none is left.
    pub fn delete_some(&self, limit: usize, txn: &mut Transaction) -> Result<bool, StoreError> {
        let (start, end) = (self.key(CHANNEL, &[]), self.key(PATTERN + 1, &[]));
        let (page, _) = txn.scan(SubscriberList::TABLE, &start, Some(&end), limit, false)?;
        page.iter().try_for_each(|(key, _)| txn.remove(SubscriberList::TABLE, key))?;
        Ok(page.len() < limit)
    }

    fn key(&self, kind: u8, parts: &[&[u8]]) -> Vec<u8> {
        [&self.node.to_be_bytes()[..], &[kind], &parts.concat()].concat()
    }

    fn pattern_key(&self, literal_bytes: usize, pattern: &[u8]) -> Vec<u8> {
        self.key(PATTERN, &[&(literal_bytes as u16).to_be_bytes(), pattern])
    }
}

/// The subscribers of a channel, and the patterns that may fit it.
#[derive(Default)]
pub(crate) struct Audience {
    by_name: u64,
    /// The keys of the patterns, each with its subscribers.
    patterns: Vec<(Bytes, u64)>,
    /// The price of the search, and of [`Audience::count`].
    pub(crate) fuel: u64,
}

impl Audience {
    /// Searches the open lists.
    pub(crate) fn of(channel: &[u8], tables: &Tables) -> Result<Audience, CallError> {
        let mut audience = Audience::default();
        let lists = SubscriberList::decode_all(audience.get(tables, b"")?)?;
        for list in lists.iter().filter(|list| list.number.is_some()) {
            if list.channels > 0 {
                audience.fuel += channel.len() as u64;
                let record = audience.get(tables, &list.key(CHANNEL, &[blake3::hash(channel).as_bytes()]))?;
                audience.by_name += record.map_or(0, |record| to_count(&record));
            }
            if list.patterns > 0 && !channel.starts_with(SHARD_PREFIX) {
                audience.find_patterns(list, channel, tables)?;
            }
        }
        let matching = audience.patterns.iter().map(|(key, _)| match_cost(&key[PATTERN_START..], channel) as u64);
        audience.fuel += matching.sum::<u64>() * price::MATCHED_BYTE;
        Ok(audience)
    }

    /// Tries the patterns, and returns the number of all subscribers.
    pub(crate) fn count(&self, channel: &[u8]) -> u64 {
        let fits = |pattern: &[u8]| {
            (!channel.starts_with(KEY_CHANNELS) || pattern.starts_with(KEY_CHANNELS)) && fits_exactly(pattern, channel)
        };
        let by_pattern = self.patterns.iter().filter(|(key, _)| fits(&key[PATTERN_START..])).map(|(_, count)| count);
        self.by_name + by_pattern.sum::<u64>()
    }

    /// Adds the patterns whose literal prefix begins the channel: one range for each length that
    /// occurs.
    fn find_patterns(&mut self, list: &SubscriberList, channel: &[u8], tables: &Tables) -> Result<(), CallError> {
        let end = list.key(PATTERN + 1, &[]);
        let mut length = 0;
        while self.patterns.len() < PATTERNS_TRIED_MAX
            && let Some((next, _)) = self.scan(tables, &list.pattern_key(length, b""), &end, 1)?.pop()
        {
            length = literal_prefix(&next[PATTERN_START..]).len();
            let Some(literal) = channel.get(..length) else { break };
            let start = list.pattern_key(length, literal);
            // The literal prefix is followed by nothing, or by a byte with a special meaning.
            let after = [&start[..], &[u8::MAX]].concat();
            let found = self.scan(tables, &start, &after, PATTERNS_TRIED_MAX - self.patterns.len())?;
            self.patterns.extend(found.into_iter().map(|(key, record)| (key, to_count(&record))));
            length += 1;
        }
        Ok(())
    }

    fn get(&mut self, tables: &Tables, key: &[u8]) -> Result<Option<Bytes>, CallError> {
        let found = tables.get(SubscriberList::TABLE, key)?;
        self.fuel += if found.is_some() { price::FOUND } else { price::ABSENT };
        Ok(found)
    }

    fn scan(
        &mut self,
        tables: &Tables,
        start: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, CallError> {
        let (page, _) = tables.scan(SubscriberList::TABLE, start, Some(end), limit, false)?;
        self.fuel += price::SCAN + page.len() as u64 * price::RECORD;
        Ok(page)
    }
}

fn to_count(record: &[u8]) -> u64 {
    record.try_into().map_or(0, u32::from_be_bytes).into()
}
