//! The records through which a cluster and the engine `redis` agree on changes of key types. Both
//! read them without trusting them, and ignore a record that is not valid.
//!
//! A key is a letter, the name of a type, the byte 0, and for some records more. A *form* there is
//! an encoding and a hash, each in 4 bytes, big-endian. Values consist of lines with words.
//!
//! | letter | record | rest of the key | value | written by |
//! | --- | --- | --- | --- | --- |
//! | `l` | [`Lineage`] | the stored form | lines `HASH SHAPE` | the cluster |
//! | `w` | [`Way`] | the form that the engine would write | `UNTIL`, and `ENCODING HASH` if it has a target | the cluster |
//! | `o` | [`Order`] | | `BEGAN UNTIL`, then lines `form ENCODING HASH`, `lose PATH` and `delete` | the cluster |
//! | `c` | [`Cursor`] | | `TIME KEYS ROUNDS DATABASE`, then a key as it is | the engine |
//! | `m` | [`Misfit`] | a path | `lacks`, `damages` or `refuses`, then a text | the engine |
//!
//! Numbers are decimal, and times are milliseconds since 1970.

use super::reshape::Reshape;
use super::shape::Shape;
use crate::key_form::KeyForm;
use std::collections::{BTreeMap, BTreeSet};

/// The table of the layout `redis/3` that has these records. Earlier engines ignore it.
pub const LEDGER_TABLE: u32 = 71;

const LINEAGE: u8 = b'l';
const WAY: u8 = b'w';
const ORDER: u8 = b'o';
const CURSOR: u8 = b'c';
const MISFIT: u8 = b'm';

/// All records of [`LEDGER_TABLE`].
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Ledger(pub BTreeMap<Vec<u8>, Vec<u8>>);

impl Ledger {
    /// The records that differ from those of an earlier state, each with its new value.
    pub fn changes<'a>(&'a self, before: &'a Ledger) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
        let removed = before.0.keys().filter(|key| !self.0.contains_key(*key)).map(|key| (&key[..], None));
        let written = self.0.iter().filter(|(key, value)| before.0.get(*key) != Some(value));
        removed.chain(written.map(|(key, value)| (&key[..], Some(&value[..]))))
    }

    /// Whether this can be the key of a lineage or of a misfit.
    pub fn may_decide_losses(key: &[u8]) -> bool {
        matches!(key.first(), Some(&(LINEAGE | MISFIT))) && key.contains(&0)
    }

    /// Removes what lasts only as long as a change of the engine.
    pub fn end_change(&mut self) {
        self.0.retain(|key, _| key.first() == Some(&LINEAGE));
    }

    /// Whether the engine has stopped to try its values in the form of the other one.
    pub fn has_expired_way(&self, now_ms: u64) -> bool {
        let ways = self.0.iter().filter(|(key, _)| key.first() == Some(&WAY));
        ways.filter_map(|(_, record)| Way::decode(record)).any(|way| way.until_ms < now_ms)
    }

    /// Ends all conversions of keys.
    pub fn withdraw_orders(&mut self) {
        self.0.retain(|key, _| !matches!(key.first(), Some(&(ORDER | CURSOR))));
    }

    pub(super) fn lineage(&self, KeyForm { name, encoding, hash }: &KeyForm) -> Option<Lineage> {
        Lineage::decode(self.0.get(&Lineage::key(name, *encoding, *hash))?)
    }

    /// The forms that have a lineage.
    pub(super) fn forms(&self) -> Vec<KeyForm> {
        let form = |key: &Vec<u8>| {
            let (name, numbers) = key.strip_prefix(&[LINEAGE])?.split_last_chunk::<8>()?;
            let numbers = u64::from_be_bytes(*numbers);
            KeyForm::new(str::from_utf8(name.strip_suffix(&[0])?).ok()?, (numbers >> 32) as u32, numbers as u32)
        };
        self.0.keys().filter_map(form).collect()
    }

    /// The misfits of a type, each with its path.
    pub(super) fn misfits(&self, name: &str) -> Vec<(&str, Misfit)> {
        let prefix = Misfit::key(name, "");
        let own = self.0.iter().filter_map(|(key, value)| Some((key.strip_prefix(&prefix[..])?, value)));
        own.filter_map(|(path, value)| Some((plain(path)?, Misfit::decode(value)?))).collect()
    }
}

fn key(letter: u8, name: &str, rest: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(name.len() + rest.len() + 2);
    key.push(letter);
    key.extend_from_slice(name.as_bytes());
    key.push(0);
    key.extend_from_slice(rest);
    key
}

fn form_key(letter: u8, name: &str, encoding: u32, hash: u32) -> Vec<u8> {
    key(letter, name, &(u64::from(encoding) << 32 | u64::from(hash)).to_be_bytes())
}

/// A text that can appear in a message.
fn plain(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| text.len() <= 2_048 && !text.contains(char::is_control))
}

/// The shape of a stored form, and then each shape that its encoding has had since, with their
/// hashes.
///
/// A value passes through all of them, so it gets the defaults that it would have got if each
/// upgrade had converted it.
#[derive(Clone, PartialEq, Debug)]
pub struct Lineage(pub(super) Vec<(u32, Shape)>);

impl Lineage {
    /// The key of its record.
    pub fn key(name: &str, encoding: u32, hash: u32) -> Vec<u8> {
        form_key(LINEAGE, name, encoding, hash)
    }

    /// The lineage of a form that no other has followed yet.
    pub fn new(hash: u32, shape: Shape) -> Lineage {
        Lineage(vec![(hash, shape)])
    }

    /// Decodes its record.
    pub fn decode(record: &[u8]) -> Option<Lineage> {
        let step = |line: &str| {
            let (hash, shape) = line.split_once(' ')?;
            Some((hash.parse().ok()?, Shape::parse(shape)?))
        };
        let steps = str::from_utf8(record).ok()?.lines().map(step).collect::<Option<Vec<_>>>()?;
        (!steps.is_empty()).then_some(Lineage(steps))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|(hash, shape)| format!("{hash} {shape}\n").into_bytes()).collect()
    }

    /// Lets it end with the shape of an engine that has these hashes. `shape` returns that shape,
    /// and is called only if the lineage has not passed through it before.
    pub fn lead_to(mut self, hashes: &[u32], shape: impl FnOnce() -> Option<Shape>) -> Option<Lineage> {
        match self.0.iter().position(|(hash, _)| hashes.contains(hash)) {
            Some(at) => self.0.truncate(at + 1),
            None => self.0.push((*hashes.first()?, shape()?)),
        }
        Some(self)
    }

    /// Each shape but the last, with the conversion to the next one.
    pub fn steps(&self) -> impl Iterator<Item = (&Shape, Reshape<'_>)> {
        self.0.windows(2).map(|pair| (&pair[0].1, Reshape::new(&pair[0].1, &pair[1].1)))
    }

    /// Converts a stored value to the last shape.
    pub fn convert(&self, value: &[u8]) -> Option<Vec<u8>> {
        let mut converted: Option<Vec<u8>> = None;
        for (_, reshape) in self.steps() {
            converted = Some(reshape.convert(converted.as_deref().unwrap_or(value))?);
        }
        Some(converted.unwrap_or_else(|| value.to_vec()))
    }

    /// The shape in which values are stored.
    pub fn first(&self) -> &Shape {
        &self.0[0].1
    }

    /// The shape in which values are read.
    pub fn last(&self) -> &Shape {
        &self.0[self.0.len() - 1].1
    }
}

/// Tells an engine that the other engine of a change does not read the form that it writes.
#[derive(Clone, PartialEq, Debug)]
pub struct Way {
    /// When it ends at the latest. A backup can have it without its change.
    pub until_ms: u64,
    /// The encoding and the hash to write instead; `None` if there is no conversion.
    pub target: Option<(u32, u32)>,
}

impl Way {
    /// The key of its record.
    pub fn key(name: &str, encoding: u32, hash: u32) -> Vec<u8> {
        form_key(WAY, name, encoding, hash)
    }

    /// Decodes its record.
    pub fn decode(record: &[u8]) -> Option<Way> {
        let mut words = str::from_utf8(record).ok()?.split(' ');
        let until_ms = words.next()?.parse().ok()?;
        let mut target = || Some((words.next()?.parse().ok()?, words.next()?.parse().ok()?));
        Some(Way { until_ms, target: target() })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let text = match self.target {
            Some((encoding, hash)) => format!("{} {encoding} {hash}", self.until_ms),
            None => self.until_ms.to_string(),
        };
        text.into_bytes()
    }
}

/// Tells an engine to convert the keys of a type along its [`Way`], and what they may lose.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Order {
    /// When the cluster has given it.
    pub began_ms: u64,
    /// When it ends, unless the cluster renews it.
    pub until_ms: u64,
    /// The encodings and hashes that no key may keep.
    pub forms: BTreeSet<(u32, u32)>,
    /// The paths whose values may be lost.
    pub paths: BTreeSet<String>,
    /// Whether keys that cannot be converted are deleted.
    pub deletes: bool,
}

impl Order {
    /// The key of its record.
    pub fn key(name: &str) -> Vec<u8> {
        key(ORDER, name, b"")
    }

    /// Decodes its record, unless it has ended at this time.
    pub fn decode(record: &[u8], now_ms: u64) -> Option<Order> {
        let mut lines = str::from_utf8(record).ok()?.lines();
        let (began, until) = lines.next()?.split_once(' ')?;
        let mut order = Order { began_ms: began.parse().ok()?, until_ms: until.parse().ok()?, ..Order::default() };
        for line in lines {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["form", encoding, hash] => drop(order.forms.insert((encoding.parse().ok()?, hash.parse().ok()?))),
                ["lose", path] => drop(order.paths.insert(path.to_owned())),
                ["delete"] => order.deletes = true,
                _ => return None,
            }
        }
        (now_ms <= order.until_ms).then_some(order)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut lines = vec![format!("{} {}", self.began_ms, self.until_ms)];
        lines.extend(self.forms.iter().map(|(encoding, hash)| format!("form {encoding} {hash}")));
        lines.extend(self.paths.iter().map(|path| format!("lose {path}")));
        lines.extend(self.deletes.then(|| "delete".to_owned()));
        lines.join("\n").into_bytes()
    }
}

/// How far an engine has carried out an [`Order`].
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Cursor {
    /// The time of its last step.
    pub time_ms: u64,
    /// The number of keys that it has looked at.
    pub keys: u64,
    /// How often it has gone through all databases.
    pub rounds: u64,
    /// The database in which the next step begins.
    pub database: u32,
    /// The key at which the next step begins.
    pub start: Vec<u8>,
}

impl Cursor {
    /// The key of its record.
    pub fn key(name: &str) -> Vec<u8> {
        key(CURSOR, name, b"")
    }

    /// Decodes its record.
    pub fn decode(record: &[u8]) -> Option<Cursor> {
        let (line, start) = record.split_at(record.iter().position(|byte| *byte == b'\n')?);
        let mut numbers = str::from_utf8(line).ok()?.split(' ').map(|word| word.parse::<u64>().ok());
        let [time_ms, keys, rounds, database] =
            [numbers.next()??, numbers.next()??, numbers.next()??, numbers.next()??];
        Some(Cursor { time_ms, keys, rounds, database: database.try_into().ok()?, start: start[1..].to_vec() })
    }

    /// Encodes its record.
    pub fn encode(&self) -> Vec<u8> {
        let Cursor { time_ms, keys, rounds, database, start } = self;
        [format!("{time_ms} {keys} {rounds} {database}\n").as_bytes(), start].concat()
    }
}

/// What the other engine's form would do to a value, from the mildest to the worst.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum Harm {
    /// It has no place for a member.
    Lacks,
    /// It has a place for a member, but would hold another value there.
    Damages,
    /// It cannot hold the value at all. The path is empty then.
    Refuses,
}

const HARMS: [(&str, Harm); 3] = [("lacks", Harm::Lacks), ("damages", Harm::Damages), ("refuses", Harm::Refuses)];

/// The first value that has not come back from the target of a [`Way`] at one path.
#[derive(Clone, PartialEq, Debug)]
pub struct Misfit {
    /// What would happen to it.
    pub harm: Harm,
    /// Names the value and its key, as in `3 in the key "a" in database 0`.
    pub example: String,
}

impl Misfit {
    /// The key of its record. With an empty path, it is the prefix of all misfits of the type.
    pub fn key(name: &str, path: &str) -> Vec<u8> {
        key(MISFIT, name, path.as_bytes())
    }

    /// Decodes its record.
    pub fn decode(record: &[u8]) -> Option<Misfit> {
        let (word, example) = plain(record)?.split_once(' ')?;
        let (_, harm) = HARMS.into_iter().find(|(known, _)| *known == word)?;
        Some(Misfit { harm, example: example.to_owned() })
    }

    /// Encodes its record.
    pub fn encode(&self) -> Vec<u8> {
        format!("{} {}", HARMS[self.harm as usize].0, self.example).into_bytes()
    }

    /// Names a key for an example.
    pub fn place(database: u32, key: &[u8]) -> String {
        let shown = crate::value::quoted(&key[..key.len().min(200)]);
        format!("the key {shown} in database {database}")
    }
}
