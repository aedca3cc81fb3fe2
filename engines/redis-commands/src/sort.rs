//! SORT and SORT_RO.

use std::ops::Range;

use outboard_sdk::{Args, Command, Error, Key, ReadAccess, Result, Store, View, command, commands};

use crate::compare::{ByWords, compare};
use crate::keyspace::{self, Database, Kind};
use crate::list::{self, List};
use crate::numbers::parse_double;
use crate::output::Output;
use crate::rest::Rest;

pub(crate) const COMMANDS: &[Command] = commands![sort, sort_ro];

#[derive(Default)]
struct Options {
    by: Option<Vec<u8>>,
    /// Whether a BY has a pattern without `*`.
    keeps_order: bool,
    /// Offset and count.
    limit: Option<(i64, i64)>,
    patterns: Vec<Vec<u8>>,
    is_descending: bool,
    is_alphabetic: bool,
    destination: Option<Vec<u8>>,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Access {
    Read,
    Write,
}

/// What elements are compared by.
#[derive(PartialEq, PartialOrd)]
enum Weight {
    Number(f64),
    /// The element itself, as text.
    Element,
    Text(Option<ByWords<Vec<u8>>>),
}

impl Options {
    fn parse(mut args: Args, access: Access) -> Result<Options> {
        let mut options = Options::default();
        while let Some(word) = args.keyword() {
            match &word[..] {
                b"ASC" => options.is_descending = false,
                b"DESC" => options.is_descending = true,
                b"ALPHA" => options.is_alphabetic = true,
                b"LIMIT" if args.len() >= 2 => options.limit = Some(args.option()?),
                b"GET" => options.patterns.push(args.option()?),
                b"BY" => options.keeps_order |= !options.by.insert(args.option()?).contains(&b'*'),
                b"STORE" if access == Access::Write => options.destination = Some(args.option()?),
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(options)
    }

    /// The places that LIMIT selects among `len` sorted elements.
    fn window(&self, len: u64) -> Range<u64> {
        let (offset, count) = self.limit.unwrap_or((0, -1));
        let start = len.min(offset.max(0) as u64);
        start..u64::try_from(count).map_or(len, |count| len.min(start + count))
    }

    /// Returns the selected elements of a key in their order.
    fn elements(&self, view: View<'_>, key: &[u8]) -> Result<Vec<Vec<u8>>> {
        let mut elements = match keyspace::peek(&view, key).map(|record| record.kind) {
            Some(Kind::SortedSet) => crate::sorted_set::members_of(view, key)?,
            Some(Kind::Set) => {
                // Scripts and STORE get this order from Redis if there is no other one.
                let mut members = crate::set::members_of(view, key)?;
                members.sort_unstable_by(|one, other| compare(one, other));
                members
            }
            _ => {
                let Some((list, parts)) = keyspace::read::<List>(view, key)? else { return Ok(Vec::new()) };
                if self.keeps_order {
                    return Ok(self.window_of_list(&list, parts));
                }
                list.elements(parts, 0..list.len())
            }
        };
        if !self.keeps_order {
            elements = self.sorted(view, elements)?;
        } else if self.is_descending {
            elements.reverse();
        }
        let window = self.window(elements.len() as u64);
        elements.truncate(window.end as usize);
        Ok(elements.split_off(window.start as usize))
    }

    /// Reads only the selected elements of a list that keeps its order.
    fn window_of_list(&self, list: &List, parts: keyspace::Parts<'_>) -> Vec<Vec<u8>> {
        let window = self.window(list.len());
        if !self.is_descending {
            return list.elements(parts, window);
        }
        let mut elements = list.elements(parts, list.len() - window.end..list.len() - window.start);
        elements.reverse();
        elements
    }

    fn sorted(&self, view: View<'_>, elements: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>> {
        let mut weighed = Vec::with_capacity(elements.len());
        for (place, element) in elements.into_iter().enumerate() {
            let weight = match (self.by.as_ref().map(|by| look_up(view, by, &element)), self.is_alphabetic) {
                (None, true) => Weight::Element,
                (None, false) => Weight::Number(score(&element)?),
                (Some(text), true) => Weight::Text(text.map(ByWords)),
                (Some(text), false) => Weight::Number(score(&text.unwrap_or_default())?),
            };
            weighed.push((weight, element, place));
        }
        // Equal numbers are ordered by their elements, and equal texts keep their places.
        weighed.sort_unstable_by(|one, other| {
            let mut order = one.0.partial_cmp(&other.0).expect("no score is NaN");
            if !matches!(one.0, Weight::Text(_)) {
                order = order.then_with(|| compare(&one.1, &other.1));
            }
            if self.is_descending { order.reverse() } else { order }.then(one.2.cmp(&other.2))
        });
        Ok(weighed.into_iter().map(|(_, element, _)| element).collect())
    }

    /// Returns the selected elements, or what the patterns of GET find for each.
    fn results(&self, view: View<'_>, key: &[u8]) -> Result<Vec<Option<Vec<u8>>>> {
        let mut results = Vec::new();
        for element in self.elements(view, key)? {
            results.extend(self.patterns.iter().map(|pattern| look_up(view, pattern, &element)));
            if self.patterns.is_empty() {
                results.push(Some(element));
            }
        }
        Ok(results)
    }
}

fn score(text: &[u8]) -> Result<f64> {
    match text.split(|byte| *byte == 0).next().unwrap_or_default() {
        b"" => Ok(0.0),
        text => parse_double(text.trim_ascii_start())
            .ok_or(Error::constant("ERR One or more scores can't be converted into double")),
    }
}

/// Returns the string `prefix*suffix` or the field of the hash `prefix*suffix->field`, with the
/// element in the place of `*`. The pattern `#` is the element itself.
fn look_up(view: View<'_>, pattern: &[u8], element: &[u8]) -> Option<Vec<u8>> {
    if pattern == b"#" {
        return Some(element.to_vec());
    }
    let star = pattern.iter().position(|byte| *byte == b'*')?;
    let (prefix, suffix) = (&pattern[..star], &pattern[star + 1..]);
    match suffix.windows(3).position(|bytes| bytes.starts_with(b"->")) {
        Some(arrow) => crate::hash::field_of(view, &[prefix, element, &suffix[..arrow]].concat(), &suffix[arrow + 2..]),
        None => crate::string::value_of(view, &[prefix, element, suffix].concat()),
    }
}

/// SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA] [STORE
/// destination] -- the elements of a list, set or sorted set, sorted as numbers or with ALPHA as
/// bytes. A pattern names a string or a hash's field (key->field), with * for the element. STORE
/// saves the result as a list and returns its length.
#[command(write)]
fn sort(store: &mut Store, key: Key, rest: Rest<0>) -> Result<Output> {
    let options = Options::parse(rest.0, Access::Write)?;
    let results = options.results(store.view(), &key)?;
    let mut out = Output::new(store);
    let Some(destination) = &options.destination else {
        out.array(results.len());
        for result in results {
            match result {
                Some(bytes) => out.bulk(bytes),
                None => out.nil(),
            };
        }
        return Ok(out);
    };
    let elements: Vec<Vec<u8>> = results.into_iter().map(Option::unwrap_or_default).collect();
    elements.iter().try_for_each(|element| list::check_element(element))?;
    let mut database = Database::open(store);
    let slot = database.find(destination)?;
    if !elements.is_empty() || slot.record().is_some() {
        list::replace(&mut database, slot, &elements);
        database.notify(if elements.is_empty() { "del" } else { "sortstore" }, destination);
        // Those who wait for a stream that was here must all learn that it is gone.
        database.store.wake(destination, u64::MAX);
    }
    Ok(out.value(elements.len() as u64).done())
}

/// SORT_RO key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA] -- like SORT,
/// but only reads.
#[command(read)]
fn sort_ro(store: &View, key: Key, rest: Rest<0>) -> Result<Vec<Option<Vec<u8>>>> {
    Options::parse(rest.0, Access::Read)?.results(*store, &key)
}
