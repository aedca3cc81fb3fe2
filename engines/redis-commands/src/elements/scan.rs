//! One step of HSCAN, SSCAN or ZSCAN.
//!
//! The cursor is the [`position`](super::position) of the next element. So a scan returns each
//! element that exists throughout exactly once, whatever happens to the others.

use outboard_sdk::glob::Glob;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result, View};

use super::dictionary;
use crate::keyspace::Parts;
use crate::output::Output;

/// A step ends after elements of this size, in bytes, whatever its COUNT is.
const STEP_BYTES: usize = 2 << 20;

/// The cursor of a scan. As in Redis, it may have a sign and leading zeros, or be empty.
pub(crate) struct Cursor(pub(crate) u64);

impl FromArgs for Cursor {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;

    fn from_args(args: &mut Args) -> Result<Cursor> {
        let parse = |text: &[u8]| std::str::from_utf8(text).ok()?.parse::<u64>().ok();
        let cursor = match &args.keyword().unwrap_or_default()[..] {
            [] => Some(0),
            [b'-', b'+', ..] => None,
            [b'-', digits @ ..] => parse(digits).map(u64::wrapping_neg),
            digits => parse(digits),
        };
        cursor.map(Cursor).ok_or(Error::constant("ERR invalid cursor"))
    }
}

/// The options of a step, and what it has found.
pub(crate) struct Scan {
    pattern: Option<Glob>,
    count: u64,
    has_values: bool,
    found: Vec<Vec<u8>>,
    next: u64,
}

impl Scan {
    /// Parses `[MATCH pattern] [COUNT count]`. Redis ignores them if the key does not exist.
    pub(crate) fn parse(args: Args, key_exists: bool) -> Result<Scan> {
        let scan = Scan::parse_for_hash(args, key_exists)?;
        if scan.has_values { Ok(scan) } else { Err("ERR NOVALUES option can only be used in HSCAN".into()) }
    }

    /// Also takes `NOVALUES`.
    pub(crate) fn parse_for_hash(mut args: Args, key_exists: bool) -> Result<Scan> {
        let mut scan = Scan { pattern: None, count: 10, has_values: true, found: Vec::new(), next: 0 };
        while let Some(word) = args.keyword().filter(|_| key_exists) {
            match &word[..] {
                b"MATCH" => {
                    let pattern: Vec<u8> = args.option()?;
                    scan.pattern = (pattern != b"*").then(|| Glob::new(&pattern));
                }
                b"COUNT" => match args.option::<i64>()? {
                    count @ 1.. => scan.count = count.unsigned_abs(),
                    _ => return Err(Error::SYNTAX),
                },
                b"NOVALUES" => scan.has_values = false,
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(scan)
    }

    /// Adds an element to the reply if it matches.
    pub(crate) fn offer(&mut self, name: Vec<u8>, value: Option<Vec<u8>>) {
        if self.pattern.as_ref().is_none_or(|pattern| pattern.matches(&name)) {
            self.found.push(name);
            self.found.extend(value.filter(|_| self.has_values));
        }
    }

    /// Offers the first of these elements, which come with their ascending positions. `load` gives
    /// the name of an element, and its value in the form of the reply.
    pub(crate) fn step<T>(
        &mut self,
        elements: impl Iterator<Item = (u64, T)>,
        load: impl Fn(T) -> (Vec<u8>, Option<Vec<u8>>),
    ) {
        let (mut seen, mut bytes, mut last) = (0, 0, 0);
        for (position, element) in elements {
            // Elements with the same position belong to the same step.
            if (seen >= self.count || bytes >= STEP_BYTES) && position != last {
                self.next = position;
                return;
            }
            let (name, value) = load(element);
            (seen, bytes, last) = (seen + 1, bytes + name.len() + value.as_ref().map_or(0, Vec::len), position);
            self.offer(name, value);
        }
    }

    /// Offers the first fields of a dictionary from a position on. `show` gives the form of a value
    /// in the reply.
    pub(crate) fn step_in_dictionary(&mut self, parts: Parts<'_>, position: u64, show: fn(Vec<u8>) -> Vec<u8>) {
        let has_values = self.has_values;
        self.step(dictionary::stored_from(parts, position).map(|stored| (stored.position(), stored)), |stored| {
            if !has_values {
                return (stored.field(&parts), None);
            }
            let (field, value) = stored.into_pair(&parts);
            (field, Some(show(value)))
        });
    }

    /// Keeps only some of the fields that were found.
    pub(crate) fn retain_fields(&mut self, keeps: &dyn Fn(&[u8]) -> bool) {
        let mut words = std::mem::take(&mut self.found).into_iter();
        while let Some(name) = words.next() {
            let value = if self.has_values { words.next() } else { None };
            if keeps(&name) {
                self.found.push(name);
                self.found.extend(value);
            }
        }
    }

    pub(crate) fn reply(self, view: View<'_>) -> Output {
        let mut out = Output::new(&view);
        out.array(2).bulk(self.next.to_string()).array(self.found.len());
        self.found.into_iter().fold(&mut out, Output::bulk).done()
    }
}
