//! A type with steps. A scroll is a list of texts, whose parts begin wherever a command or a step has
//! left off. Like a time series, it repeats its key, and has its link only in a snapshot.

#![allow(unreachable_pub, missing_docs, reason = "a module is a crate of its own")]

use outboard_sdk::{Field, Key, Result, Store, Value, View, command};
use redis_commands::key_types::Parts;
use redis_commands::{self as redis, KeyType, rdb};

/// The loader cuts a text into parts of this length, in bytes.
const STEP_BYTES: u64 = 700;

#[derive(Field, Default, Clone)]
struct Scroll {
    lengths: Vec<u64>,
    /// Redis cannot represent 13.
    link: u64,
}

const SCROLL: KeyType<Scroll> = KeyType::new("scroll-01", 1).with_rdb_steps::<Saver, Loader>(2);

fn name(text: usize, offset: u64) -> Vec<u8> {
    [(text as u64).to_be_bytes(), offset.to_be_bytes()].concat()
}

#[derive(Field, Default)]
struct Saver {
    /// The text and the offset of the next part.
    next: Option<(u32, u64)>,
}

impl rdb::Save<Scroll> for Saver {
    fn step(&mut self, scroll: &Scroll, parts: Parts<'_>, fields: &mut rdb::Writer) -> Result<bool> {
        let Some((text, offset)) = self.next else {
            if scroll.link == 13 {
                return Err("ERR unlucky".into());
            }
            let key = fields.key().to_vec();
            fields.string(&key);
            fields.unsigned(if fields.is_snapshot() { scroll.link } else { 0 });
            fields.unsigned(scroll.lengths.len() as u64);
            self.next = Some((0, 0));
            return Ok(true);
        };
        let Some(length) = scroll.lengths.get(text as usize) else {
            fields.double(0.5);
            return Ok(false);
        };
        if offset == 0 {
            fields.begin_string(*length);
        }
        let first = parts.range(&name(text as usize, offset), Some(&name(text as usize + 1, 0))).next();
        let bytes = first.map_or_else(|| vec![0; STEP_BYTES.min(length - offset) as usize], |(_, bytes)| bytes);
        fields.bytes(&bytes);
        let end = offset + bytes.len() as u64;
        self.next = Some(if end < *length { (text, end) } else { (text + 1, 0) });
        Ok(true)
    }
}

#[derive(Field, Default, Clone)]
struct Loader {
    scroll: Scroll,
    /// The number of texts in the end.
    count: Option<u64>,
    /// The number of bytes that the last text lacks.
    left: u64,
}

impl rdb::Load<Scroll> for Loader {
    // It changes itself and adds parts before it reads on, so a step that is not undone shows.
    fn step(&mut self, _: u16, fields: &mut rdb::Reader<'_>, parts: &mut rdb::NewParts) -> Result<Option<Scroll>> {
        let Some(count) = self.count else {
            fields.string()?;
            self.scroll.link += fields.unsigned()?;
            self.count = Some(fields.unsigned()?);
            return Ok(None);
        };
        if self.left == 0 && self.scroll.lengths.len() as u64 == count {
            return if fields.double()? == 0.5 { Ok(Some(self.scroll.clone())) } else { Err("ERR no seal".into()) };
        }
        if self.left == 0 {
            self.left = fields.begin_string()?;
            self.scroll.lengths.push(self.left);
        }
        let text = self.scroll.lengths.len() - 1;
        let (offset, count) = (self.scroll.lengths[text] - self.left, self.left.min(STEP_BYTES));
        self.left -= count;
        if count > 0 {
            parts.put(&name(text, offset), fields.bytes(count as usize)?.to_vec());
        }
        Ok(None)
    }
}

outboard_sdk::engine! {
    name: "scrolls", version: "0.1.0", extends: redis::ENGINE, key_types: [SCROLL],
    commands: [write, link, claim, read],
}

/// WRITE key text bytes -- adds a part to the last text, or to a new one.
#[command(write)]
fn write(store: &mut Store, key: Key, text: u32, bytes: Value) -> Result<()> {
    let mut entry = SCROLL.edit(store, &key)?;
    let (lengths, text) = (&mut entry.value.get_or_insert_default().lengths, text as usize);
    lengths.resize(text + 1, 0);
    let offset = lengths[text];
    lengths[text] += bytes.len() as u64;
    if !bytes.is_empty() {
        entry.parts.put(&name(text, offset), bytes.0);
    }
    entry.save("write")
}

/// LINK key number -- sets the link.
#[command(write)]
fn link(store: &mut Store, key: Key, number: u64) -> Result<()> {
    let mut entry = SCROLL.edit(store, &key)?;
    entry.value.get_or_insert_default().link = number;
    entry.save("link")
}

/// CLAIM key length -- creates a scroll of zeros, which has no parts.
#[command(write)]
fn claim(store: &mut Store, key: Key, length: u64) -> Result<()> {
    SCROLL.put(store, &key, &Scroll { lengths: vec![length], link: 0 }, "claim")
}

/// READ key -- the link, and the texts.
#[command(read)]
fn read(store: &View, key: Key) -> Result<Vec<Vec<u8>>> {
    let Some((scroll, parts)) = SCROLL.read(store, &key)? else { return Ok(Vec::new()) };
    let text = |text| parts.range(&name(text, 0), Some(&name(text + 1, 0))).flat_map(|(_, bytes)| bytes).collect();
    Ok([scroll.link.to_string().into()].into_iter().chain((0..scroll.lengths.len()).map(text)).collect())
}

/// The next version, whose loader has other fields.
pub mod later {
    use outboard_sdk::{Field, Result};
    use redis_commands::{self as redis, KeyType, rdb};

    use super::{Loader, Saver, Scroll};

    #[derive(Field, Default, Clone)]
    struct Counting(u64, Loader);

    impl rdb::Load<Scroll> for Counting {
        fn step(&mut self, _: u16, fields: &mut rdb::Reader<'_>, parts: &mut rdb::NewParts) -> Result<Option<Scroll>> {
            self.1.step(2, fields, parts)
        }
    }

    const SCROLL: KeyType<Scroll> = KeyType::new("scroll-01", 1).with_rdb_steps::<Saver, Counting>(2);

    outboard_sdk::engine! {
        name: "scrolls", version: "0.2.0", extends: redis::ENGINE, key_types: [SCROLL], commands: [],
    }
}
