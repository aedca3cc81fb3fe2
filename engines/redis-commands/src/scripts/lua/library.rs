//! Read-only libraries, whose members are created when a script first uses them.
//!
//! A script sees an empty table, the facade. Its metatable refuses writes, and passes reads on to a
//! table with the members that exist so far. The metatable of that one creates the others. The
//! globals are such a library too, so a call pays only for the names that it uses.

use rilua::vm::metatable::TMS;

use super::api::{Api, Function, Lua, LuaError, Outcome, Slot, Table, TableRef, Val, failure};

/// The names and definitions of a library's members.
pub(super) type Members = &'static [(&'static str, Member)];

#[derive(Copy, Clone)]
pub(super) enum Member {
    Function(Function),
    Number(f64),
    Text(&'static str),
    Library(Members),
    Computed(fn(&mut Lua) -> Val),
}

impl Member {
    pub(super) fn create(self, lua: &mut Lua) -> Val {
        match self {
            Member::Function(function) => lua.function(function, &[]),
            Member::Number(number) => Val::Num(number),
            Member::Text(text) => lua.string(text.as_bytes()),
            Member::Library(members) => open(lua, members),
            Member::Computed(compute) => compute(lua),
        }
    }
}

#[derive(Copy, Clone)]
struct Library {
    facade: TableRef,
    created: TableRef,
    members: Members,
}

/// The libraries that exist. The first one holds the globals.
fn libraries(lua: &mut Lua) -> &mut Vec<Library> {
    lua.kept(Slot::Libraries).expect("the globals are open")
}

const READ_ONLY: &str = "Attempt to modify a readonly table";

/// Creates the globals, and the library that holds the methods of strings.
pub(super) fn open_globals(lua: &mut Lua, globals: Members, string: Members) {
    const STRING_TYPE: usize = 3;
    lua.keep(Slot::Libraries, Vec::<Library>::with_capacity(8));
    install(lua, lua.global, globals);
    let string = open(lua, string);
    add_global(lua, "string", string);
    lua.gc.type_metatables[STRING_TYPE] = Some(metatable(lua, &[(TMS::Index, string)]));
}

pub(super) fn add_global(lua: &mut Lua, name: &str, value: Val) {
    let globals = libraries(lua)[0].created;
    lua.set_field(globals, name, value);
}

pub(super) fn open(lua: &mut Lua, members: Members) -> Val {
    let facade = lua.new_table();
    install(lua, facade, members);
    Val::Table(facade)
}

fn install(lua: &mut Lua, facade: TableRef, members: Members) {
    let number = Val::Num(libraries(lua).len() as f64);
    let create = lua.function(create_member, &[number]);
    let usually_used = if facade == lua.global { 16 } else { 4 };
    let created = lua.gc.alloc_table(Table::with_sizes(0, usually_used));
    let creating = metatable(lua, &[(TMS::Index, create)]);
    lua.table_mut(created).set_metatable(Some(creating));

    let refuse = lua.function(|_| Err(failure(READ_ONLY)), &[]);
    let guarding = metatable(lua, &[(TMS::Index, Val::Table(created)), (TMS::NewIndex, refuse)]);
    lua.table_mut(facade).set_metatable(Some(guarding));
    libraries(lua).push(Library { facade, created, members });
}

fn metatable(lua: &mut Lua, methods: &[(TMS, Val)]) -> TableRef {
    let table = lua.gc.alloc_table(Table::with_sizes(0, methods.len()));
    for (event, method) in methods {
        let name = lua.gc.tm_name(*event).expect("an interpreter has the names of all metamethods");
        lua.set(table, Val::Str(name), *method).expect("a string is a valid key");
    }
    table
}

fn create_member(lua: &mut Lua) -> Outcome {
    let number = lua.upvalues()[0].as_number().expect("the number of the library") as usize;
    let (library, key) = (libraries(lua)[number], lua.argument(2));
    let name = lua.bytes(key).unwrap_or_default();
    if let Some((_, member)) = library.members.iter().find(|(known, _)| known.as_bytes() == name) {
        let value = member.create(lua);
        lua.set(library.created, key, value)?;
        return lua.give(value);
    }
    if number > 0 {
        return lua.give(Val::Nil);
    }
    Err(failure(match lua.text(key) {
        Some(name) => {
            format!("Script attempted to access nonexistent global variable '{}'", String::from_utf8_lossy(&name))
        }
        None => "Second argument to luaProtectedTableError must be a string or number".to_owned(),
    }))
}

fn behind(lua: &mut Lua, table: TableRef) -> Option<Library> {
    lua.table(table).metatable()?;
    libraries(lua).iter().find(|library| library.facade == table).copied()
}

pub(super) fn is_library(lua: &mut Lua, table: TableRef) -> bool {
    behind(lua, table).is_some()
}

/// Returns the table that has the contents of this one, for functions that ignore metatables.
pub(super) fn contents(lua: &mut Lua, table: TableRef) -> TableRef {
    let Some(library) = behind(lua, table) else { return table };
    for (name, member) in library.members {
        if lua.field(library.created, name).is_nil() {
            let value = member.create(lua);
            lua.set_field(library.created, name, value);
        }
    }
    library.created
}

/// Returns the first argument of a function that changes a table and ignores its metatable.
pub(super) fn writable(lua: &mut Lua) -> Result<TableRef, LuaError> {
    let table = lua.table_at(1)?;
    if !is_library(lua, table) {
        return Ok(table);
    }
    let message = lua.string(READ_ONLY.as_bytes());
    Err(lua.raise(message))
}
