//! A store in memory. It lists in pages, and asks a hook before every request.

use crate::backup::archive::packing::concatenate;
use crate::backup::archive::{Location, locked};
use outboard_objects::{Error, ErrorKind, Object, Store, Unfinished, Upload};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex};

const PAGE_NAMES: usize = 4;

#[derive(Default)]
pub(super) struct Content {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    pub(super) uploads: BTreeSet<String>,
    /// The objects that are listed, but not delivered until they are written again.
    pub(super) cold: BTreeSet<String>,
    /// The writes of bases and segments that have failed, and may still take effect.
    pub(super) delayed: Vec<(String, Vec<u8>)>,
}

/// What becomes of a request.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Fate {
    Served,
    Refused,
    AnswerLost,
}

/// The connection of one client.
#[derive(Clone)]
pub(super) struct Memory {
    content: Arc<Mutex<Content>>,
    /// Its argument says whether the request writes a head.
    hook: Arc<dyn Fn(bool) -> Fate + Send + Sync>,
}

pub(super) fn connect(content: &Arc<Mutex<Content>>, hook: impl Fn(bool) -> Fate + Send + Sync + 'static) -> Location {
    Location::bucket(Arc::new(Memory { content: content.clone(), hook: Arc::new(hook) }), "s3://memory")
}

impl Memory {
    fn request<T>(&self, serve: impl FnOnce(&mut Content) -> T) -> Result<T, Error> {
        self.meet((self.hook)(false), serve)
    }

    fn meet<T>(&self, fate: Fate, serve: impl FnOnce(&mut Content) -> T) -> Result<T, Error> {
        let answer = (fate != Fate::Refused).then(|| serve(&mut locked(&self.content)));
        answer.filter(|_| fate == Fate::Served).ok_or_else(|| Error::new(ErrorKind::Unreachable, "injected"))
    }

    fn get(&self, name: &str) -> Result<Vec<u8>, Error> {
        if locked(&self.content).cold.contains(name) {
            return Err(Error::new(ErrorKind::Denied, "the object is in cold storage"));
        }
        self.request(|content| content.objects.get(name).cloned())?.ok_or_else(|| Error::new(ErrorKind::NotFound, name))
    }
}

impl Store for Memory {
    fn list(&self, prefix: &str, start_after: Option<&str>) -> Result<Vec<Object>, Error> {
        let mut page: Vec<Object> = self.request(|content| {
            let rest = content.objects.iter().filter(|(name, _)| Some(&name[..]) > start_after);
            let page = rest.filter(|(name, _)| name.starts_with(prefix)).take(PAGE_NAMES);
            // As in a real store, the date changes with the content.
            let date = |bytes: &[u8]| BuildHasherDefault::<DefaultHasher>::default().hash_one(bytes);
            page.map(|(name, bytes)| Object { name: name.clone(), bytes: bytes.len() as u64, modified_ms: date(bytes) })
                .collect()
        })?;
        if let Some(last) = page.get(PAGE_NAMES - 1) {
            page.extend(self.list(prefix, Some(&last.name))?);
        }
        Ok(page)
    }

    /// The second half takes another request, as after a broken connection.
    fn read(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>, Error> {
        let (mut first, store, name) = (self.get(name)?.split_off(offset as usize), self.clone(), name.to_owned());
        let mut second = Some(first.split_off(first.len() / 2));
        let rest = move || Ok(second.take().map(|half| store.get(&name).map(|_| half.into())).transpose()?);
        Ok(Box::new(io::Cursor::new(first).chain(concatenate(rest))))
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let is_head = name.starts_with("head");
        let stored = self.meet((self.hook)(is_head), |content| {
            content.cold.remove(name);
            content.objects.insert(name.to_owned(), bytes.to_vec());
        });
        if stored.is_err() && !is_head {
            locked(&self.content).delayed.push((name.to_owned(), bytes.to_vec()));
        }
        stored
    }

    fn upload(&self, name: &str) -> Result<Box<dyn Upload>, Error> {
        self.request(|content| content.uploads.insert(name.to_owned()))?;
        Ok(Box::new(Parts { store: self.clone(), name: name.to_owned(), bytes: Vec::new() }))
    }

    fn delete(&self, names: &[String]) -> Result<(), Error> {
        let mut names = names.to_vec();
        names.sort_by_key(|name| *blake3::hash(name.as_bytes()).as_bytes());
        names.iter().try_for_each(|name| self.request(|content| drop(content.objects.remove(name))))
    }

    fn unfinished(&self) -> Result<Vec<Unfinished>, Error> {
        let describe = |name: &String| Unfinished { name: name.clone(), id: String::new(), started_ms: None };
        self.request(|content| content.uploads.iter().map(describe).collect())
    }

    fn abort(&self, upload: &Unfinished) -> Result<(), Error> {
        self.request(|content| content.uploads.remove(&upload.name)).map(drop)
    }
}

/// An upload that stays unfinished when it is dropped, as if its abort had failed.
struct Parts {
    store: Memory,
    name: String,
    bytes: Vec<u8>,
}

impl Write for Parts {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.store.request(|_| self.bytes.write(bytes))?
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Upload for Parts {
    fn finish(self: Box<Self>) -> Result<(), Error> {
        if !self.store.request(|content| content.uploads.remove(&self.name))? {
            return Err(Error::new(ErrorKind::Aborted, self.name));
        }
        self.store.put(&self.name, &self.bytes)
    }
}
