//! The stored libraries, which all databases share. Only the layout `redis/2` has them.
//!
//! | table     | key                                  | value                                    |
//! |-----------|--------------------------------------|------------------------------------------|
//! | libraries | name                                 | the number of its functions              |
//! | functions | name in lower case                   | a [`Function`]                           |
//! | contents  | library, a zero byte, item, position | up to 1 MiB of the item                  |
//!
//! These are the tables 67, 68 and 69. An item has 4 bytes, big-endian: 0 for the source, 1 for the
//! listing, from 2 on the programs (`lua/library.rs`), and 2^32 - 1 for the changes that calls have
//! made to the image of the only program. `fields.rs` has the item before that. A position has one
//! byte. The listing has the name, the flags, and 0 or 1 and the description of each function.
//!
//! A function has the version of its bytecode, its flags, its [`Entry`], the [`Stamp`] of its
//! program, its name, that of its library, and the byte 1 once the library has had changes. So a
//! call reads one record if the program is still loaded and has none. If the bytecode has another
//! version or comes from another compiler, a call builds the library again, and a write stores the
//! result without the changes. Earlier engines ignore the changes and that byte, and remove both
//! with the library.

use outboard_sdk::{ReadAccess, Result, Store, View};

use super::fields::{self, Fields};
use crate::keyspace::{self, FIRST_SHARED_TABLE};
use crate::limits;
use crate::scripts::Inputs;
use crate::scripts::caller::Caller;
use crate::scripts::lua::{self, Built, Bytecode, Call, Callee, Ending, Entry, Registered, Stamp};
use crate::scripts::shebang::{self, Flags, NAME_BYTES_MAX};
use outboard_lua::codec::{Reader, put_bytes, put_number};
use outboard_lua::{Changes, Records, Renumbering};

pub(crate) const LIBRARIES: u32 = FIRST_SHARED_TABLE + 3;
const FUNCTIONS: u32 = FIRST_SHARED_TABLE + 4;
pub(super) const CONTENTS: u32 = FIRST_SHARED_TABLE + 5;

// The items of a library.
const SOURCE: u32 = 0;
const LISTING: u32 = 1;
const FIRST_PROGRAM: u32 = 2;
const CHANGES: u32 = u32::MAX;

/// Ends the record of each function of a library that has had changes.
const CHANGED: u8 = 1;

/// An item is stored in records of this many bytes.
const RECORD_BYTES: usize = 1 << 20;
/// Maximum length of the source of a library, of its listing and of its changes, in bytes.
const ITEM_BYTES_MAX: usize = 16 << 20;

/// A library that is ready to be stored.
pub(super) struct Library {
    source: Vec<u8>,
    listing: Vec<u8>,
    built: Built,
}

impl Library {
    /// Runs the code of a library.
    pub(super) fn build(source: Vec<u8>) -> Result<Library> {
        check_length("the library has", &source)?;
        let built = lua::build(shebang::split_library(&source)?.1)?;
        Library::new(source, built)
    }

    fn new(source: Vec<u8>, built: Built) -> Result<Library> {
        let mut listing = Vec::new();
        for (function, _) in &built.functions {
            put_bytes(&mut listing, &function.name);
            listing.extend([function.flags.0, function.description.is_some().into()]);
            function.description.iter().for_each(|description| put_bytes(&mut listing, description));
        }
        check_length("the names and descriptions of the functions have", &listing)?;
        Ok(Library { source, listing, built })
    }

    pub(super) fn function_names(&self) -> impl Iterator<Item = &[u8]> {
        self.built.functions.iter().map(|(function, _)| &function.name[..])
    }

    /// Stores the library. Neither its name nor one of its functions may be in use.
    pub(super) fn put(&self, store: &mut Store, name: &[u8]) {
        keyspace::report_second_layout(store);
        let Built { functions, programs } = &self.built;
        let mut count = Vec::new();
        put_number(&mut count, functions.len() as u64);
        store.put(LIBRARIES, name, &count);
        for (item, bytes) in (SOURCE..).zip([&self.source, &self.listing].into_iter().chain(programs)) {
            put_item(store, name, item, bytes);
        }
        let stamps: Vec<Vec<u8>> = programs.iter().map(|program| Stamp::of(program).encode()).collect();
        for (function, entry) in functions {
            let mut record = vec![lua::BYTECODE_VERSION, function.flags.0];
            put_number(&mut record, entry.program.into());
            put_number(&mut record, entry.object.into());
            put_bytes(&mut record, &stamps[entry.program as usize]);
            put_bytes(&mut record, &function.name);
            put_bytes(&mut record, name);
            store.put(FUNCTIONS, &function.name.to_ascii_lowercase(), &record);
        }
    }
}

fn check_length(subject: &str, item: &[u8]) -> Result<()> {
    if item.len() <= ITEM_BYTES_MAX {
        return Ok(());
    }
    Err(format!("ERR {subject} {} bytes, and the limit is {ITEM_BYTES_MAX}; divide the library", item.len()).into())
}

/// A stored function.
pub(super) struct Function {
    flags: Flags,
    entry: Entry,
    /// `None` if the stored program must not run.
    stamp: Option<Stamp>,
    name: Vec<u8>,
    pub(super) library: Vec<u8>,
    /// Whether its library has had changes, and so has only one program.
    is_changed: bool,
}

impl Function {
    /// Finds a function by its name in any case.
    pub(super) fn find(store: &View, name: &[u8]) -> Option<Function> {
        if name.len() > NAME_BYTES_MAX {
            return None;
        }
        let record = store.get(FUNCTIONS, &name.to_ascii_lowercase())?;
        let reader = &mut Reader(&record);
        let [version, flags] = reader.array();
        Some(Function {
            flags: Flags(flags),
            entry: Entry { program: reader.number() as u32, object: reader.number() as u32 },
            stamp: Stamp::decode(version, reader.bytes()),
            name: reader.bytes().to_vec(),
            library: reader.bytes().to_vec(),
            is_changed: reader.0 == [CHANGED],
        })
    }

    /// Builds the library again if that is necessary. Its code may then register other flags.
    pub(super) fn prepare(mut self, store: &View) -> Result<Callable> {
        if let Some(stamp) = self.stamp {
            return Ok(Callable { function: self, code: Code::Stored(stamp) });
        }
        let library = Library::build(source(store, &self.library))?;
        let found = library.built.functions.iter().find(|(function, _)| function.name == self.name);
        let (registered, entry) = found.ok_or("ERR the library no longer registers this function; load it again")?;
        (self.flags, self.entry, self.is_changed) = (registered.flags, *entry, false);
        Ok(Callable { function: self, code: Code::Rebuilt(library) })
    }
}

/// A function that is ready to run.
pub(super) struct Callable {
    function: Function,
    code: Code,
}

enum Code {
    Stored(Stamp),
    Rebuilt(Library),
}

impl Callable {
    pub(super) fn flags(&self) -> Flags {
        self.function.flags
    }

    pub(super) fn name(&self) -> &[u8] {
        &self.function.name
    }

    /// Stores a library that was built again, unless it now registers other names than before. Only
    /// FUNCTION LOAD can check that those are free, and permitted to the author.
    pub(super) fn update(&mut self, store: &mut Store) {
        let (Code::Rebuilt(library), name) = (&self.code, &self.function.library) else { return };
        if library.function_names().eq(listing(&store.view(), name).iter().map(|function| &function.name[..])) {
            remove(store, name);
            library.put(store, name);
            self.code = Code::Stored(Stamp::of(&library.built.programs[self.function.entry.program as usize]));
        }
    }

    /// Runs the function on the [changes](Callable::changes). If it may have made more, it then
    /// runs `conclude`.
    pub(super) fn call(
        &self,
        store: &View,
        changes: &[u8],
        inputs: Inputs,
        caller: Caller,
        conclude: &mut dyn FnMut(Call, &Ending) -> Result<()>,
    ) -> Result<Ending> {
        let Function { name, library, entry, .. } = &self.function;
        let read = || read_item(store, library, FIRST_PROGRAM + entry.program);
        let program = match &self.code {
            Code::Stored(stamp) => Bytecode::Stored(*stamp, &read),
            Code::Rebuilt(library) => Bytecode::Given(&library.built.programs[entry.program as usize]),
        };
        let records = || -> Box<dyn Records> { Box::new(Fields { library: library.clone(), moment: store.moment() }) };
        lua::call(Callee { name, program, object: entry.object, changes, records: &records }, inputs, caller, conclude)
    }

    /// What earlier calls have made of the library's variables.
    pub(super) fn changes(&self, store: &View) -> Vec<u8> {
        if self.function.is_changed { read_item(store, &self.function.library, CHANGES) } else { Vec::new() }
    }

    /// Prepares the library for changes. If its functions have a program each, this returns it with
    /// one for all, and where the contents of this function's program are there.
    pub(super) fn joined(&self, store: &View) -> Result<Option<(Library, Renumbering)>> {
        let Function { library, entry, is_changed, .. } = &self.function;
        if let Code::Rebuilt(_) = self.code {
            return Err(
                "ERR the library now registers other functions, so it cannot keep variables; load it again".into()
            );
        }
        if *is_changed || store.head(CONTENTS, &content_key(library, FIRST_PROGRAM + 1, 0)).is_none() {
            return Ok(None);
        }
        let source = source(store, library);
        let (built, renumbering) = lua::build_joined(shebang::split_library(&source)?.1, entry.program)?;
        Ok(Some((Library::new(source, built)?, renumbering)))
    }

    /// Replaces the changes, and the library with its [joined](Callable::joined) form.
    pub(super) fn put_changes(&self, store: &mut Store, joined: Option<Library>, changes: &Changes) -> Result<()> {
        let name = &self.function.library;
        fields::check_size(name, &changes.records)?;
        if changes.bytes.len() > ITEM_BYTES_MAX {
            let problem = format!("the variables of the library would have more than {ITEM_BYTES_MAX} bytes");
            return Err(format!("ERR {problem}; keep the data in keys").into());
        }
        if let Some(library) = joined {
            remove(store, name);
            library.put(store, name);
        }
        if !self.function.is_changed {
            for function in listing(&store.view(), name) {
                let key = function.name.to_ascii_lowercase();
                let mut record = store.get(FUNCTIONS, &key).expect("a listed function is stored");
                record.push(CHANGED);
                store.put(FUNCTIONS, &key, &record);
            }
        }

        fields::put(store, name, &changes.records);
        let mut position = put_item(store, name, CHANGES, &changes.bytes);
        while store.delete(CONTENTS, &content_key(name, CHANGES, position)) {
            position += 1;
        }
        Ok(())
    }
}

/// Builds and stores a library that exists again, if its programs must not run.
pub(super) fn update(store: &mut Store, name: &[u8]) -> Result<()> {
    let view = store.view();
    let function = Function::find(&view, &listing(&view, name)[0].name).expect("a listed function is stored");
    function.prepare(&view).map(|mut function| function.update(store))
}

fn content_key(library: &[u8], item: u32, position: usize) -> Vec<u8> {
    let position = u8::try_from(position).expect("an item has at most 16 MiB");
    [library, &[0], &item.to_be_bytes(), &[position]].concat()
}

/// Stores an item in at least one record, and returns the number of records.
fn put_item(store: &mut Store, library: &[u8], item: u32, bytes: &[u8]) -> usize {
    let count = bytes.len().div_ceil(RECORD_BYTES).max(1);
    let mut chunks = bytes.chunks(RECORD_BYTES);
    for position in 0..count {
        store.put(CONTENTS, &content_key(library, item, position), chunks.next().unwrap_or_default());
    }
    count
}

fn read_item(store: &View, library: &[u8], item: u32) -> Vec<u8> {
    let record = |position| store.get(CONTENTS, &content_key(library, item, position));
    let mut bytes = record(0).expect("a library has all its items");
    while !bytes.is_empty()
        && bytes.len().is_multiple_of(RECORD_BYTES)
        && let Some(more) = record(bytes.len() / RECORD_BYTES)
    {
        bytes.extend_from_slice(&more);
    }
    bytes
}

pub(super) fn exists(store: &View, name: &[u8]) -> bool {
    name.len() <= NAME_BYTES_MAX && store.get(LIBRARIES, name).is_some()
}

/// The names of the libraries from one on, in order.
pub(crate) fn names<'a>(store: &View<'a>, first: &[u8]) -> impl Iterator<Item = Vec<u8>> + use<'a> {
    store.pages(LIBRARIES, first, None).map(|(name, _)| name)
}

/// The names of the libraries that the user can see, in order.
pub(super) fn visible<'a>(store: &View<'a>) -> impl Iterator<Item = Vec<u8>> + use<'a> {
    names(store, b"").filter(|name| limits::may_read_key(name))
}

/// The numbers of libraries and of functions.
pub(super) fn counts(store: &View) -> (u64, u64) {
    let counts = store.pages(LIBRARIES, b"", None).map(|(_, count)| Reader(&count).number());
    counts.fold((0, 0), |(libraries, functions), count| (libraries + 1, functions + count))
}

/// The source of a library that exists.
pub(crate) fn source(store: &View, name: &[u8]) -> Vec<u8> {
    read_item(store, name, SOURCE)
}

/// The functions of a library that exists.
pub(super) fn listing(store: &View, name: &[u8]) -> Vec<Registered> {
    let listing = read_item(store, name, LISTING);
    let (mut reader, mut functions) = (Reader(&listing), Vec::new());
    while !reader.is_empty() {
        let (name, [flags, has_description]) = (reader.bytes().to_vec(), reader.array());
        let description = (has_description == 1).then(|| reader.bytes().to_vec());
        functions.push(Registered { name, description, flags: Flags(flags) });
    }
    functions
}

/// Removes a library, if it exists.
pub(super) fn remove(store: &mut Store, name: &[u8]) {
    if !store.delete(LIBRARIES, name) {
        return;
    }
    for function in listing(&store.view(), name) {
        store.remove(FUNCTIONS, &function.name.to_ascii_lowercase());
    }
    let keys: Vec<Vec<u8>> = store.view().prefixed(CONTENTS, &[name, &[0]].concat()).map(|(key, _)| key).collect();
    keys.iter().for_each(|key| store.remove(CONTENTS, key));
}

/// Removes the libraries that the user may change. Without any, it writes nothing.
pub(super) fn remove_own(store: &mut Store) {
    if limits::has_patterns() {
        let names: Vec<Vec<u8>> =
            names(&store.view(), b"").filter(|name| limits::has_name(name, limits::Access::WRITE)).collect();
        names.iter().for_each(|name| remove(store, name));
    } else if names(&store.view(), b"").next().is_some() {
        [LIBRARIES, FUNCTIONS, CONTENTS].into_iter().for_each(|table| store.clear(table));
    }
}
