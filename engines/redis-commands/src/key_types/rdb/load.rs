//! Loads a key from pieces of its fields, which can end anywhere.

use std::marker::PhantomData;

use outboard_sdk::rows::{Encoding, Field};
use outboard_sdk::{Pair, Result};

use super::{MISMATCH, Reader, Whole};
use crate::key_types::{KeyValue, Raw};

/// Reads a key as a module of Redis has saved it: see
/// [`KeyType::with_rdb_steps`](crate::KeyType::with_rdb_steps).
///
/// `self` says where the loading stands, and begins as the default. It is cloned for each step, and
/// stored between two commands. The commands of the module see the key only when it is complete.
pub trait Load<T>: Field + Default + Clone {
    /// Reads the next few fields, at most about 1 MiB, and returns the value after the last one.
    /// Any client can have made up the fields and their `version`.
    ///
    /// If the input ends within a step, the reader returns an error. The step is then undone, and
    /// repeated with more input.
    fn step(&mut self, version: u16, fields: &mut Reader<'_>, parts: &mut NewParts) -> Result<Option<T>>;
}

/// The parts of a key that is being loaded.
#[derive(Default)]
pub struct NewParts(Vec<Pair>);

impl NewParts {
    /// Sets a part. Its name can have 1 KiB, and its bytes 1 MiB.
    pub fn put(&mut self, name: &[u8], bytes: Vec<u8>) {
        self.0.push((name.to_vec(), bytes));
    }
}

/// What a piece has yielded.
pub(crate) struct Loaded {
    /// New parts. If a name repeats, the later part counts.
    pub(crate) parts: Vec<Pair>,
    /// The encoded value, after the last piece.
    pub(crate) value: Option<Raw>,
}

/// Reads the values of one type.
trait Loader {
    /// Reads as much of the input as it can. Returns the value exactly if the input is the last.
    fn read(&mut self, version: u16, input: &mut &[u8], is_last: bool) -> Result<Loaded>;

    /// Appends where the loading stands.
    fn write_state(&self, out: &mut Vec<u8>);
}

impl<T: KeyValue> Loader for Whole<T> {
    fn read(&mut self, version: u16, input: &mut &[u8], is_last: bool) -> Result<Loaded> {
        let value = is_last.then(|| self.load(version, std::mem::take(input))).transpose()?;
        Ok(Loaded { parts: Vec::new(), value: value.map(|value| value.encode().into_owned().into()) })
    }

    fn write_state(&self, _: &mut Vec<u8>) {}
}

struct Steps<T, L>(L, PhantomData<T>);

impl<T: KeyValue, L: Load<T>> Loader for Steps<T, L> {
    fn read(&mut self, version: u16, input: &mut &[u8], is_last: bool) -> Result<Loaded> {
        let mut parts = NewParts::default();
        loop {
            let before = (!is_last).then(|| (self.0.clone(), parts.0.len()));
            let mut fields = Reader::new(input);
            let result = self.0.step(version, &mut fields, &mut parts);
            // The last step waits for the last piece, which may be empty.
            let is_early = matches!(result, Ok(Some(_))) && fields.rest().is_empty();
            if let Some((state, count)) = before.filter(|_| fields.is_exhausted() || is_early) {
                self.0 = state;
                parts.0.truncate(count);
                return Ok(Loaded { parts: parts.0, value: None });
            }
            *input = fields.rest();
            match result? {
                Some(value) if input.is_empty() => {
                    return Ok(Loaded { parts: parts.0, value: Some(value.encode().into_owned().into()) });
                }
                None if !fields.is_exhausted() => {}
                Some(_) | None => return Err(MISMATCH),
            }
        }
    }

    fn write_state(&self, out: &mut Vec<u8>) {
        // An engine with another loader must not misread the state.
        (<L as Field>::HASH, T::HASH).write(out, Encoding::Compact);
        self.0.write(out, Encoding::Compact);
    }
}

/// A value of any type that is being loaded.
pub(crate) struct Loading {
    loader: Box<dyn Loader>,
    version: u16,
    /// The end of the pieces so far, which is too short for a step.
    unread: Vec<u8>,
}

impl Loading {
    pub(super) fn of_whole<T: KeyValue>(whole: Whole<T>, version: u16, state: Option<&[u8]>) -> Option<Loading> {
        // Such a type has no state, so a state is that of another engine.
        state.is_none().then(|| Loading { loader: Box::new(whole), version, unread: Vec::new() })
    }

    pub(super) fn of_steps<T: KeyValue, L: Load<T> + 'static>(version: u16, state: Option<&[u8]>) -> Option<Loading> {
        let (load, unread) = match state {
            Some(mut state) => {
                <(u64, u64)>::read(&mut state, Encoding::Compact).filter(|it| *it == (<L as Field>::HASH, T::HASH))?;
                (L::read(&mut state, Encoding::Compact)?, state.to_vec())
            }
            None => (L::default(), Vec::new()),
        };
        Some(Loading { loader: Box::new(Steps(load, PhantomData)), version, unread })
    }

    /// Reads the next piece.
    pub(crate) fn add(&mut self, piece: Vec<u8>, is_last: bool) -> Result<Loaded> {
        if self.unread.is_empty() {
            self.unread = piece;
        } else {
            self.unread.extend(piece);
        }
        let mut input = &self.unread[..];
        let loaded = self.loader.read(self.version, &mut input, is_last)?;
        self.unread.drain(..self.unread.len() - input.len());
        Ok(loaded)
    }

    /// The length of the input that waits for more, in bytes.
    pub(crate) fn unread_bytes(&self) -> usize {
        self.unread.len()
    }

    /// Appends all that a later command needs to continue a value with steps.
    pub(crate) fn write_state(&self, out: &mut Vec<u8>) {
        self.loader.write_state(out);
        out.extend_from_slice(&self.unread);
    }
}
