//! The watches of each extension, and the search for those that match a key.
//!
//! Every write has to search them, and a lookup in the tables would cost too much. So the instance
//! that applies the log keeps them in its memory, which `wit/engine.wit` permits. Only this instance
//! changes them, but the node may discard such a write. So after a change, each command of that log
//! entry and the first one of the next entry read them again. Reads never use the memory.

use std::cell::RefCell;
use std::rc::Rc;

use super::definition::{Declared, Part};
use super::{Watch, journal, stored};
use crate::error::{Error, Result};
use crate::glob::Glob;
use crate::store::{ReadAccess, Store, View};
use crate::{Map, Set};

/// Maximum number of named watches of an extension.
const WATCHES_MAX: usize = 1_024;
/// Maximum length of the name and of each prefix of a watch, in bytes.
const NAME_BYTES_MAX: usize = 4 << 10;
/// Maximum size of the record that has all named watches of an extension, in bytes.
const RECORD_BYTES_MAX: usize = 512 << 10;
/// Maximum length of the settings of a watch, in bytes.
const SETTINGS_BYTES_MAX: usize = 64 << 10;

/// A named or fixed watch in one database.
pub(super) struct Watched {
    pub(super) part: Part,
    /// The position of its trigger among those of the extension.
    pub(super) trigger: usize,
    /// See [`Declared::visit_key`].
    pub(super) visit_key: String,
    pub(super) database: u32,
    /// A fixed watch has its pattern as its name if [that identifies it](Declared::is_plain), and
    /// otherwise the key of its visit.
    pub(super) name: Vec<u8>,
    /// In order. None of them begins with another one.
    pub(super) prefixes: Vec<Vec<u8>>,
    /// The patterns of a fixed watch.
    globs: Vec<Glob>,
}

impl Watched {
    fn named(part: Part, (database, name, prefixes): stored::Named) -> Option<Rc<Watched>> {
        let trigger = part.named()?;
        let visit_key = part.declared()[trigger].visit_key();
        Some(Rc::new(Watched { part, trigger, visit_key, database, name, prefixes, globs: Vec::new() }))
    }

    pub(super) fn fixed(part: Part, trigger: usize, database: u32) -> Option<Rc<Watched>> {
        let declared = &part.declared()[trigger];
        let (first, visit_key) = (*declared.patterns.first()?, declared.visit_key());
        let name = if declared.is_plain() { first } else { &visit_key }.into();
        let patterns = if declared.key_type.is_some() { &["*"] } else { declared.patterns };
        let globs: Vec<Glob> = patterns.iter().map(|pattern| Glob::new(pattern.as_bytes())).collect();
        let prefixes = disjoint(globs.iter().map(|glob| glob.literal_prefix().to_vec()).collect());
        Some(Rc::new(Watched { part, trigger, visit_key, database, name, prefixes, globs }))
    }

    pub(super) fn declared(&self) -> &'static Declared {
        &self.part.declared()[self.trigger]
    }

    /// Whether a key that begins with one of the prefixes matches.
    pub(super) fn accepts(&self, key: &[u8]) -> bool {
        self.globs.is_empty() || self.globs.iter().any(|glob| glob.matches(key))
    }

    /// Whether a record of the base's `key_table` has the type of the watch, if that has one.
    pub(super) fn owns(&self, record: Vec<u8>) -> bool {
        self.declared().key_type.as_ref().is_none_or(|key_type| key_type.definition.owns(record))
    }

    /// Whether it watches a type of which the selected database has no key.
    pub(super) fn lacks_keys(&self, view: &View<'_>) -> bool {
        self.declared().key_type.as_ref().is_some_and(|key_type| !key_type.definition.has_keys(view))
    }

    /// Whether the name of any key matches.
    pub(super) fn matches(&self, key: &[u8]) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix)) && self.accepts(key)
    }

    /// Whether a key with one of these prefixes may match.
    pub(super) fn overlaps(&self, prefixes: &[Vec<u8>]) -> bool {
        self.prefixes.iter().any(|own| prefixes.iter().any(|other| own.starts_with(other) || other.starts_with(own)))
    }

    fn settings_key(&self) -> Vec<u8> {
        [b"d", &self.database.to_be_bytes()[..], &self.name].concat()
    }

    /// The names under which the function is called for a matching key, or for all keys.
    pub(super) fn names(&self, key: Option<&[u8]>) -> impl Iterator<Item = &[u8]> {
        let matches = move |glob: &Glob| self.globs.len() == 1 || key.is_none_or(|key| glob.matches(key));
        let patterns = self.globs.iter().zip(self.declared().patterns).filter(move |(glob, _)| matches(glob));
        let names = patterns.map(|(_, it)| it.as_bytes()).chain(self.globs.is_empty().then_some(&self.name[..]));
        names.take(if self.declared().is_short() { usize::MAX } else { 1 })
    }

    /// The key at which clients wait for the catch-up.
    pub(super) fn signal(&self) -> Vec<u8> {
        [b"\0watch\0", &self.part.tables.stored(0).to_be_bytes()[..], &self.name].concat()
    }
}

/// Sorts prefixes, and removes those that begin with another one.
fn disjoint(mut prefixes: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    prefixes.sort_unstable();
    prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
    prefixes
}

/// The watches of all extensions.
pub(super) struct Watches {
    pub(super) all: Vec<Rc<Watched>>,
    /// The prefixes of all watches of names, in the order of their databases and bytes.
    prefixes: Vec<Prefix>,
    /// The watches of types, under each name of their type.
    of_types: Map<&'static str, Vec<Rc<Watched>>>,
}

struct Prefix {
    /// See [`rank`].
    rank: (u32, u64),
    bytes: Vec<u8>,
    watch: Rc<Watched>,
    /// The position of the last earlier prefix with which this one begins.
    parent: Option<usize>,
}

/// A database and the first eight bytes, which decide most comparisons.
#[inline]
fn rank(database: u32, bytes: &[u8]) -> (u32, u64) {
    let short = || bytes.iter().zip((0..8).rev()).fold(0, |head, (byte, place)| head | u64::from(*byte) << (8 * place));
    (database, bytes.first_chunk().map_or_else(short, |head| u64::from_be_bytes(*head)))
}

impl Prefix {
    #[inline]
    fn begins(&self, (database, head): (u32, u64), key: &[u8]) -> bool {
        let equal_bytes = ((self.rank.1 ^ head).leading_zeros() / 8) as usize;
        self.rank.0 == database && equal_bytes >= self.bytes.len().min(8) && key.starts_with(&self.bytes)
    }
}

impl Watches {
    fn new(all: Vec<Rc<Watched>>) -> Watches {
        let (mut prefixes, mut of_types) = (Vec::new(), Map::<_, Vec<_>>::new());
        for watch in &all {
            if let Some(key_type) = &watch.declared().key_type {
                Set::from(key_type.names)
                    .into_iter()
                    .for_each(|it| of_types.entry(it).or_default().push(watch.clone()));
                continue;
            }
            for bytes in watch.prefixes.iter().cloned() {
                prefixes.push(Prefix { rank: rank(watch.database, &bytes), bytes, watch: watch.clone(), parent: None });
            }
        }
        prefixes.sort_by(|one, other| (one.rank, &one.bytes).cmp(&(other.rank, &other.bytes)));
        let mut watches = Watches { all, prefixes, of_types };
        for position in 1..watches.prefixes.len() {
            let Prefix { rank, bytes, .. } = &watches.prefixes[position];
            let parent = watches.ancestors(position).find(|at| watches.prefixes[*at].begins(*rank, bytes));
            watches.prefixes[position].parent = parent;
        }
        watches
    }

    /// The prefix before this position, its parent, and so on. Every earlier prefix of a key that
    /// belongs at this position is among them.
    #[inline]
    fn ancestors(&self, position: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(position.checked_sub(1), |at| self.prefixes[*at].parent)
    }

    /// The watches of the type that is stored under this name.
    pub(super) fn of_type(&self, database: u32, name: &str) -> impl Iterator<Item = &Rc<Watched>> {
        self.of_types.get(name).into_iter().flatten().filter(move |watch| watch.database == database)
    }

    /// The watches of names that match a key, each once.
    #[inline]
    pub(super) fn matching(&self, database: u32, key: &[u8]) -> impl Iterator<Item = &Rc<Watched>> {
        let rank = rank(database, key);
        let position = self.prefixes.partition_point(|it| it.rank < rank || it.rank == rank && *it.bytes <= *key);
        let prefixes = self.ancestors(position).map(|at| &self.prefixes[at]);
        prefixes.filter(move |it| it.begins(rank, key) && it.watch.accepts(key)).map(|it| &it.watch)
    }
}

/// What an instance remembers between commands.
#[derive(Default)]
pub(crate) struct Memory {
    watches: Option<Rc<Watches>>,
    /// The log entry that has changed the watches, until a later one begins.
    changed_index: Option<u64>,
}

thread_local! {
    /// Natively, a test engine lends its own memory.
    pub(crate) static MEMORY: RefCell<Memory> = const { RefCell::new(Memory { watches: None, changed_index: None }) };
}

#[inline]
pub(super) fn begin_command(index: u64) {
    MEMORY.with_borrow_mut(|memory| {
        #[cfg(not(target_family = "wasm"))]
        if !crate::testing::is_lent() {
            *memory = Memory::default();
        }
        if let Some(changed) = memory.changed_index {
            *memory = Memory { watches: None, changed_index: (changed == index).then_some(index) };
        }
    });
}

/// Must be called when writes of the running command were undone.
pub(super) fn on_undone() {
    MEMORY.with_borrow_mut(|memory| memory.watches.take_if(|_| memory.changed_index.is_some()));
}

/// Returns the watches of all extensions.
pub(super) fn current(view: &View<'_>) -> Rc<Watches> {
    let load = || Rc::new(Watches::new(Part::all().flat_map(|part| of_part(view, part)).collect()));
    if journal::is_open() { MEMORY.with_borrow_mut(|it| it.watches.get_or_insert_with(load).clone()) } else { load() }
}

/// Whether a key of the selected database matches a watch.
#[inline]
pub(super) fn is_watched(view: &View<'_>, key: &[u8]) -> bool {
    let search = |watches: &Watches| watches.matching(view.context().database, key).next().is_some();
    MEMORY.with_borrow(|memory| memory.watches.as_deref().map(search)).unwrap_or_else(|| search(&current(view)))
}

fn of_part(view: &View<'_>, part: Part) -> impl Iterator<Item = Rc<Watched>> + use<> {
    let in_all = move |trigger| (0..part.databases()).filter_map(move |it| Watched::fixed(part, trigger, it));
    let named = stored::named(&part.view(view)).into_iter().filter_map(move |named| Watched::named(part, named));
    (0..part.declared().len()).flat_map(in_all).chain(named)
}

/// Finds a watch of the selected database, without reading the others.
pub(super) fn find(view: &View<'_>, part: Part, name: &[u8]) -> Option<Rc<Watched>> {
    let database = view.context().database;
    if let Some(trigger) = part.fixed(name) {
        return Watched::fixed(part, trigger, database);
    }
    let watch = Watched::named(part, (database, name.to_vec(), Vec::new())).filter(|_| name.len() <= NAME_BYTES_MAX)?;
    stored::Progress::load(view, &watch).map(|_| watch)
}

/// Finds the watch of the selected database that has this [name](Watched::name).
pub(super) fn with_name(view: &View<'_>, part: Part, name: &[u8]) -> Option<Rc<Watched>> {
    let mut fixed = (0..part.declared().len()).filter_map(|it| Watched::fixed(part, it, view.context().database));
    fixed.find(|watch| watch.name == name).or_else(|| find(view, part, name))
}

/// The settings of a named watch, which are empty if it has none.
pub(super) fn settings(view: &View<'_>, watch: &Watched) -> Vec<u8> {
    view.get(stored::TABLE, &watch.settings_key()).unwrap_or_default()
}

/// Stores a named watch of the selected database.
pub(super) fn add(store: &mut Store<'_>, part: Part, watch: Watch) -> Result<Rc<Watched>> {
    let Watch { name, prefixes, settings, .. } = watch;
    if settings.len() > SETTINGS_BYTES_MAX {
        return Err(Error::constant("ERR the settings of a watch have at most 64 KiB"));
    }
    if prefixes.iter().chain([&name]).any(|word| word.len() > NAME_BYTES_MAX) {
        return Err(Error::constant("ERR a name or prefix of a watch has at most 4 KiB; choose a shorter one"));
    }
    if part.fixed(&name).is_some() {
        return Err(format!("ERR '{}' is the name of a fixed watch; choose another one", Error::quote(&name)).into());
    }
    let watch = (store.context().database, name, disjoint(prefixes));
    let mut all = stored::named(&store.view());
    all.retain(|(database, name, _)| (*database, name) != (watch.0, &watch.1));
    all.push(watch.clone());
    let record = stored::encode(&all);
    if all.len() > WATCHES_MAX || record.len() > RECORD_BYTES_MAX {
        return Err(Error::constant(
            "ERR a module has at most 1024 watches, with 512 KiB of names and prefixes; remove some first",
        ));
    }
    let watch = Watched::named(part, watch).expect("the extension declares named watches");
    // FLUSHALL clears them all in one command.
    if all.len() * usize::from(watch.declared().block_tables()) > WATCHES_MAX {
        return Err(Error::constant("ERR the watches of a module derive at most 1024 tables; remove some first"));
    }
    save(store, &record);
    match settings.is_empty() {
        true => drop(store.delete(stored::TABLE, &watch.settings_key())),
        false => store.put(stored::TABLE, &watch.settings_key(), &settings),
    }
    Ok(watch)
}

/// Removes a named watch of the selected database.
pub(super) fn remove(store: &mut Store<'_>, part: Part, name: &[u8]) -> Option<Rc<Watched>> {
    let mut all = stored::named(&store.view());
    let position = all.iter().position(|watch| (watch.0, &watch.1[..]) == (store.context().database, name))?;
    let watch = Watched::named(part, all.remove(position))?;
    save(store, &stored::encode(&all));
    store.delete(stored::TABLE, &watch.settings_key());
    Some(watch)
}

fn save(store: &mut Store<'_>, record: &[u8]) {
    store.put(stored::TABLE, stored::NAMED_KEY, record);
    MEMORY.set(Memory { watches: None, changed_index: Some(store.moment().index) });
}
