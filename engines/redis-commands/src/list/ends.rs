//! The commands that push and pop at the ends of lists, and that wait for elements.

use outboard_sdk::{
    Args, ArgumentSpec, Command, Error, FromArgs, Key, KeyPositions, OneOrMore, ReadAccess, Result, Store, Value, View,
    Wait, command, commands,
};

use super::{List, at_least, check_element, save};
use crate::keyspace::{Database, Open};
use crate::numbers::timeout_ms;
use crate::output::Output;
use crate::rest::Rest;
use crate::tree::End;
use crate::undelivered::{Popped, Source};

pub(super) const COMMANDS: &[Command] = commands![
    lpush, rpush, lpop, rpop, brpop, blpop, lmove, rpoplpush, blmove, brpoplpush, lmpop, blmpop, lpushx, rpushx
];

/// The limits of the contract for the keys of a wait, and for all its bytes.
const WAIT_KEYS_MAX: usize = 100_000;
const WAIT_BYTES_MAX: usize = 64 << 20;

/// Lets the client wait if it can. Fails with an error where the host would trap.
pub(crate) fn wait(view: View<'_>, wait: Wait) -> Result<()> {
    let bytes = wait.class.len() + wait.keys.iter().chain(&wait.retry).map(|word| word.len() + 4).sum::<usize>();
    if view.context().may_wait && (wait.keys.len() > WAIT_KEYS_MAX || bytes > WAIT_BYTES_MAX) {
        return Err(Error::constant("ERR a command can wait for at most 100000 keys of 64 MiB; wait at fewer keys"));
    }
    view.wait(wait);
    Ok(())
}

impl FromArgs for End {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;

    fn from_args(args: &mut Args) -> Result<End> {
        match args.keyword().as_deref() {
            Some(b"LEFT") => Ok(End::Front),
            Some(b"RIGHT") => Ok(End::Back),
            _ => Err(Error::SYNTAX),
        }
    }
}

fn push_event(end: End) -> &'static str {
    if end == End::Front { "lpush" } else { "rpush" }
}

fn pop_event(end: End) -> &'static str {
    if end == End::Front { "lpop" } else { "rpop" }
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum IfMissing {
    Create,
    Skip,
}

fn push(store: &mut Store, key: &[u8], end: End, elements: &[Vec<u8>], if_missing: IfMissing) -> Result<u64> {
    elements.iter().try_for_each(|element| check_element(element))?;
    let mut database = Database::open(store);
    let mut open = database.collection::<List>(key)?;
    if open.exists() || if_missing == IfMissing::Create {
        let (list, mut parts) = open.edit(&mut database);
        list.push(&mut parts, end, elements);
        save(&mut database, &mut open, push_event(end));
    }
    Ok(open.value.len())
}

/// LPUSH key element [element ...] -- adds elements at the start of a list. Returns its length.
#[command(write)]
fn lpush(store: &mut Store, key: Key, elements: OneOrMore<Vec<u8>>) -> Result<u64> {
    push(store, &key, End::Front, &elements, IfMissing::Create)
}

/// RPUSH key element [element ...] -- adds elements at the end of a list. Returns its length.
#[command(write)]
fn rpush(store: &mut Store, key: Key, elements: OneOrMore<Vec<u8>>) -> Result<u64> {
    push(store, &key, End::Back, &elements, IfMissing::Create)
}

/// LPUSHX key element [element ...] -- like LPUSH, but only if the list exists.
#[command(write)]
fn lpushx(store: &mut Store, key: Key, elements: OneOrMore<Vec<u8>>) -> Result<u64> {
    push(store, &key, End::Front, &elements, IfMissing::Skip)
}

/// RPUSHX key element [element ...] -- like RPUSH, but only if the list exists.
#[command(write)]
fn rpushx(store: &mut Store, key: Key, elements: OneOrMore<Vec<u8>>) -> Result<u64> {
    push(store, &key, End::Back, &elements, IfMissing::Skip)
}

/// Pops from a list that exists. Appends one element to the reply or, with a count, an array.
fn pop_into(out: &mut Output, database: &mut Database<'_, '_>, mut open: Open<'_, List>, end: End, count: Option<u64>) {
    if let Some(count) = count {
        out.array(count.min(open.value.len()) as usize);
    }
    if count != Some(0) {
        let mut popped = Popped::from(database.view(), &open, Source::List(end));
        let (list, mut parts) = open.edit(database);
        let mut reply = |_: &[u8], element: &[u8]| {
            out.bulk(element);
            popped.add(element, 0.0);
            true
        };
        list.0.pop(&mut parts, end, count.unwrap_or(1), Some(&mut reply));
        save(database, &mut open, pop_event(end));
        popped.end(database.store);
    }
}

fn pop(store: &mut Store, key: &[u8], end: End, count: Option<Value>) -> Result<Output> {
    let count = count.map(|count| at_least(0, &count, "ERR value is out of range, must be positive")).transpose()?;
    let mut out = Output::new(store);
    let mut database = Database::open(store);
    let open = database.collection::<List>(key)?;
    if !open.exists() {
        return Ok(if count.is_some() { out.nil_array() } else { out.nil() }.done());
    }
    pop_into(&mut out, &mut database, open, end, count);
    Ok(out)
}

/// LPOP key [count] -- removes and returns the first element of a list, or the first count.
#[command(write, takes)]
fn lpop(store: &mut Store, key: Key, count: Option<Value>) -> Result<Output> {
    pop(store, &key, End::Front, count)
}

/// RPOP key [count] -- removes and returns the last element of a list, or the last count.
#[command(write, takes)]
fn rpop(store: &mut Store, key: Key, count: Option<Value>) -> Result<Output> {
    pop(store, &key, End::Back, count)
}

/// Opens a list to pop from, if it exists. A client that has waited ignores a key that has got
/// another type meanwhile.
fn source<'k>(database: &mut Database<'_, '_>, key: &'k [u8]) -> Result<Option<Open<'k, List>>> {
    match database.collection::<List>(key) {
        Err(_) if database.store.context().has_waited => Ok(None),
        open => Ok(Some(open?).filter(Open::exists)),
    }
}

/// A pop from the first of several lists that exists.
struct FirstPop {
    keys: Vec<Vec<u8>>,
    end: End,
    count: Option<u64>,
}

impl FirstPop {
    /// Parses `numkeys key [key ...] LEFT|RIGHT [COUNT count]`.
    fn parse(mut args: Args) -> Result<FirstPop> {
        let key_count = at_least(1, &args.take()?, "ERR numkeys should be greater than 0")?;
        if key_count >= args.len() as u64 {
            return Err(Error::SYNTAX);
        }
        let keys = (0..key_count).map(|_| args.take()).collect::<Result<_>>()?;
        let end = End::from_args(&mut args)?;
        let count = match args.keyword().as_deref() {
            None => 1,
            Some(b"COUNT") => at_least(1, &args.option::<Value>()?, "ERR count should be greater than 0")?,
            Some(_) => return Err(Error::SYNTAX),
        };
        args.finish()?;
        Ok(FirstPop { keys, end, count: Some(count) })
    }

    fn run(self, store: &mut Store, timeout: Option<&[u8]>) -> Result<Output> {
        let timeout_ms = timeout.map(|timeout| timeout_ms(timeout, store.now_ms())).transpose()?;
        let mut out = Output::new(store);
        let mut database = Database::open(store);
        for key in &self.keys {
            if let Some(open) = source(&mut database, key)? {
                pop_into(out.array(2).bulk(key), &mut database, open, self.end, self.count);
                return Ok(out);
            }
        }
        if let Some(timeout_ms) = timeout_ms {
            wait(database.view(), Wait::on(self.keys, timeout_ms).class("list"))?;
        }
        Ok(out.nil_array().done())
    }
}

/// `key [key ...] timeout`
struct KeysAndTimeout(Vec<Vec<u8>>, Vec<u8>);

impl FromArgs for KeysAndTimeout {
    const SPEC: ArgumentSpec = ArgumentSpec { min: 2, max: None, keys: KeyPositions { first: 1, last: -2, step: 1 } };

    fn from_args(args: &mut Args) -> Result<KeysAndTimeout> {
        Ok(KeysAndTimeout((1..args.len()).map(|_| args.take()).collect::<Result<_>>()?, args.take()?))
    }
}

/// BLPOP key [key ...] timeout -- like LPOP on the first list that exists, and also returns its
/// key. Waits for an element for up to timeout seconds, or forever if that is 0.
#[command(write, waits, takes)]
fn blpop(store: &mut Store, arguments: KeysAndTimeout) -> Result<Output> {
    FirstPop { keys: arguments.0, end: End::Front, count: None }.run(store, Some(&arguments.1))
}

/// BRPOP key [key ...] timeout -- like RPOP on the first list that exists, and also returns its
/// key. Waits for an element for up to timeout seconds, or forever if that is 0.
#[command(write, waits, takes)]
fn brpop(store: &mut Store, arguments: KeysAndTimeout) -> Result<Output> {
    FirstPop { keys: arguments.0, end: End::Back, count: None }.run(store, Some(&arguments.1))
}

/// LMPOP numkeys key [key ...] LEFT|RIGHT [COUNT count] -- pops elements from the first list that
/// exists. Returns its key and the elements.
#[command(write, takes)]
fn lmpop(store: &mut Store, rest: Rest<3>) -> Result<Output> {
    FirstPop::parse(rest.0)?.run(store, None)
}

/// BLMPOP timeout numkeys key [key ...] LEFT|RIGHT [COUNT count] -- like LMPOP, but waits for an
/// element for up to timeout seconds, or forever if that is 0.
#[command(write, waits, takes)]
fn blmpop(store: &mut Store, timeout: Value, rest: Rest<3>) -> Result<Output> {
    FirstPop::parse(rest.0)?.run(store, Some(&timeout))
}

fn move_element(store: &mut Store, from: (&[u8], End), to: (&[u8], End), timeout: Option<&[u8]>) -> Result<Output> {
    let ((from_key, from_end), (to_key, to_end)) = (from, to);
    let timeout_ms = timeout.map(|timeout| timeout_ms(timeout, store.now_ms())).transpose()?;
    let mut out = Output::new(store);
    let mut database = Database::open(store);
    let Some(mut from) = source(&mut database, from_key)? else {
        let Some(timeout_ms) = timeout_ms.filter(|_| store.context().may_wait) else { return Ok(out.nil().done()) };
        store.wait(Wait::on([from_key], timeout_ms).class("list"));
        return Ok(out.nil_array().done());
    };
    let mut to = if to_key == from_key { None } else { Some(database.collection::<List>(to_key)?) };
    let mut moved = Vec::new();
    let mut keep = |_: &[u8], element: &[u8]| {
        moved.push(element.to_vec());
        true
    };
    let (list, mut parts) = from.edit(&mut database);
    list.0.pop(&mut parts, from_end, 1, Some(&mut keep));
    let (list, mut parts) = to.as_mut().unwrap_or(&mut from).edit(&mut database);
    list.push(&mut parts, to_end, &moved);
    match &mut to {
        Some(to) => save(&mut database, to, push_event(to_end)),
        None => database.notify(push_event(to_end), to_key),
    }
    save(&mut database, &mut from, pop_event(from_end));
    Ok(out.bulk(&moved[0]).done())
}

/// LMOVE source destination LEFT|RIGHT LEFT|RIGHT -- pops an element from one list, pushes it to
/// another or the same one, and returns it.
#[command(write, takes)]
fn lmove(store: &mut Store, source: Key, destination: Key, from: End, to: End) -> Result<Output> {
    move_element(store, (&source, from), (&destination, to), None)
}

/// BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout -- like LMOVE, but waits for an element
/// for up to timeout seconds, or forever if that is 0.
#[command(write, waits, takes)]
fn blmove(store: &mut Store, source: Key, destination: Key, from: End, to: End, timeout: Value) -> Result<Output> {
    move_element(store, (&source, from), (&destination, to), Some(&timeout))
}

/// RPOPLPUSH source destination -- the same as LMOVE with RIGHT LEFT.
#[command(write, takes)]
fn rpoplpush(store: &mut Store, source: Key, destination: Key) -> Result<Output> {
    move_element(store, (&source, End::Back), (&destination, End::Front), None)
}

/// BRPOPLPUSH source destination timeout -- the same as BLMOVE with RIGHT LEFT.
#[command(write, waits, takes)]
fn brpoplpush(store: &mut Store, source: Key, destination: Key, timeout: Value) -> Result<Output> {
    move_element(store, (&source, End::Back), (&destination, End::Front), Some(&timeout))
}
