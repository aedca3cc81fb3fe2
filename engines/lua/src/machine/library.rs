//! Read-only libraries, whose members are created when a script first uses them.
//!
//! The globals are such a library too, so a call pays only for the names that it uses.

use super::heap::{Closure, Function};
use super::table::{Absent, Table, TableRef};
use super::value::{Val, Word};
use super::{Lua, LuaError, Outcome};
use crate::{numbers, short};

/// The number of the library that holds the globals.
pub(super) const GLOBALS: u8 = 0;

pub(super) const READ_ONLY: &str = "Attempt to modify a readonly table";

/// The names and definitions of a library's members.
pub type Members = &'static [(&'static str, Member)];

/// The definition of a value in a library.
#[derive(Copy, Clone)]
pub enum Member {
    /// A function without upvalues.
    Function(Function),
    /// A number.
    Number(f64),
    /// A string.
    Text(&'static str),
    /// Another library.
    Library(Members),
    /// The result of this function.
    Computed(fn(&mut Lua) -> Val),
    /// A number or a string that scripts can read, but that `pairs` does not list.
    Unlisted(&'static Member),
}

impl Member {
    /// Creates the value.
    pub fn create(self, lua: &mut Lua) -> Val {
        match self {
            Member::Function(function) => lua.heap.add_closure(Closure::Library(function, Box::default())),
            Member::Number(number) => Val::Num(number),
            Member::Text(text) => Val::Str(lua.heap.strings.intern(text.as_bytes())),
            Member::Library(members) => {
                let number = u8::try_from(lua.libraries.len()).expect("each library is created once");
                lua.libraries.push(members);
                Val::Table(lua.heap.add_table(Table::of_library(number, 2)))
            }
            Member::Computed(compute) => compute(lua),
            Member::Unlisted(member) => member.create(lua),
        }
    }
}

impl Lua {
    /// Reads a table or a library without regard to its metatable.
    pub fn raw_get(&mut self, table: TableRef, key: Val) -> Val {
        let value = self.heap.get(table, key.into());
        if !value.is_nil() {
            return value.val();
        }
        let absent = self.heap.tables[table].absent;
        if absent == Absent::Spilled {
            return self.load_field(table, key.into()).val();
        }
        if let (Absent::Library(library), Val::Str(name)) = (absent, key)
            && let name = self.heap.strings.get(name)
            && let Some((_, member)) =
                self.libraries[usize::from(library)].iter().find(|it| short::equal(it.0.as_bytes(), name))
        {
            let value = member.create(self);
            if !matches!(member, Member::Unlisted(_)) {
                self.heap.set(table, key.into(), value.into());
            }
            return value;
        }
        Val::Nil
    }

    /// Creates all members, if the table is a library.
    pub(crate) fn complete(&mut self, table: TableRef) {
        let Absent::Library(library) = self.heap.tables[table].absent else { return };
        for (name, _) in self.libraries[usize::from(library)] {
            let name = self.heap.strings.intern(name.as_bytes());
            self.raw_get(table, Val::Str(name));
        }
    }

    /// The key and value that follow a key in a table or a library, or two nils at the end.
    pub(crate) fn next(&mut self, table: TableRef, key: Word) -> Outcome<(Word, Word)> {
        self.complete(table);
        self.load_table(table);
        self.heap.tables[table].next(key, &self.heap.strings).ok_or_else(|| self.runtime_error("invalid key to 'next'"))
    }

    pub(super) fn missing_global(&mut self, key: Val) -> LuaError {
        let name = if let Val::Str(name) = key {
            String::from_utf8_lossy(self.heap.strings.get(name)).into_owned()
        } else if let Val::Num(number) = key {
            numbers::general(number, numbers::DIGITS)
        } else {
            return self.runtime_error("Second argument to luaProtectedTableError must be a string or number");
        };
        self.runtime_error(&format!("Script attempted to access nonexistent global variable '{name}'"))
    }
}
