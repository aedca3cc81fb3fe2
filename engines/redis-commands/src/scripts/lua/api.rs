//! Access to the arguments of a library function, and to values.
//!
//! Arguments count from 1. The collector runs only within Lua code and `gc_check`, so a value needs
//! no anchor on the stack in between.

use std::borrow::Cow;

use rilua::vm::closure::{Closure, RustClosure};
use rilua::vm::gc::arena::GcRef;
use rilua::vm::value::Userdata;
pub(super) use rilua::vm::{state::LuaState as Lua, table::Table};
pub(super) use rilua::{LuaError, RustFn as Function, Val, runtime_error as failure};

use super::numbers;

/// The result of a library function is the number of values that it has pushed.
pub(super) type Outcome<T = u32> = Result<T, LuaError>;
pub(super) type TableRef = GcRef<Table>;

/// The most arguments and results that a library function can have together, as in Lua.
pub(super) const VALUES_MAX: usize = 8000;

/// The deepest nesting of tables that a library follows. It fits the stack of the sandbox.
pub(super) const NESTING_MAX: u32 = 1000;

/// The places where Rust values stay during a script.
#[derive(Copy, Clone)]
pub(super) enum Slot {
    Caller = 1,
    Libraries = 2,
    Json = 3,
}

const REACHABLE: &str = "the collector keeps what a script can reach";

pub(super) trait Api {
    fn argument_count(&self) -> usize;
    /// Returns an argument, or nil if it is missing.
    fn argument(&self, n: usize) -> Val;
    /// Returns an argument, which must be there.
    fn any_at(&self, n: usize) -> Outcome<Val>;
    fn text_at(&self, n: usize) -> Outcome<Cow<'_, [u8]>>;
    fn number_at(&self, n: usize) -> Outcome<f64>;
    fn integer_at(&self, n: usize) -> Outcome<i64>;
    fn integer_or(&self, n: usize, default: i64) -> Outcome<i64>;
    fn table_at(&self, n: usize) -> Outcome<TableRef>;

    /// The bytes of a string.
    fn bytes(&self, value: Val) -> Option<&[u8]>;
    /// The bytes of a string, or the digits of a number.
    fn text(&self, value: Val) -> Option<Cow<'_, [u8]>>;
    /// The value of a number, or of a string that spells one.
    fn number(&self, value: Val) -> Option<f64>;
    fn table(&self, table: TableRef) -> &Table;
    fn table_mut(&mut self, table: TableRef) -> &mut Table;
    fn length(&self, table: TableRef) -> i64;
    /// The keys and values of a table, in the order of `pairs`.
    fn entries(&self, table: TableRef) -> Vec<(Val, Val)>;

    fn string(&mut self, bytes: &[u8]) -> Val;
    fn new_table(&mut self) -> TableRef;
    fn array(&mut self, values: &[Val]) -> Val;
    /// Creates a table with one field.
    fn record(&mut self, name: &str, value: Val) -> TableRef;
    fn function(&mut self, function: Function, upvalues: &[Val]) -> Val;
    /// The upvalues of the running library function.
    fn upvalues(&mut self) -> &mut [Val];

    // These ignore metatables.
    fn field(&mut self, table: TableRef, name: &str) -> Val;
    fn set_field(&mut self, table: TableRef, name: &str, value: Val);
    fn set_index(&mut self, table: TableRef, index: i64, value: Val);
    fn set(&mut self, table: TableRef, key: Val, value: Val) -> Outcome<()>;

    fn keep<T: 'static>(&mut self, slot: Slot, value: T);
    fn kept<T: 'static>(&mut self, slot: Slot) -> Option<&mut T>;

    /// Ends a library function with one result.
    fn give(&mut self, value: Val) -> Outcome;
    fn give_string(&mut self, bytes: &[u8]) -> Outcome;
    /// Creates an error with this value, to which nothing adds a position.
    fn raise(&mut self, value: Val) -> LuaError;
}

impl Api for Lua {
    fn argument_count(&self) -> usize {
        self.top - self.base
    }

    fn argument(&self, n: usize) -> Val {
        if n <= self.argument_count() { self.stack_get(self.base + n - 1) } else { Val::Nil }
    }

    fn any_at(&self, n: usize) -> Outcome<Val> {
        if n <= self.argument_count() { Ok(self.argument(n)) } else { Err(self.arg_error(n, "value expected")) }
    }

    fn text_at(&self, n: usize) -> Outcome<Cow<'_, [u8]>> {
        self.text(self.argument(n)).ok_or_else(|| self.type_error(n, "string"))
    }

    fn number_at(&self, n: usize) -> Outcome<f64> {
        self.number(self.argument(n)).ok_or_else(|| self.type_error(n, "number"))
    }

    fn integer_at(&self, n: usize) -> Outcome<i64> {
        self.number_at(n).map(numbers::truncate)
    }

    fn integer_or(&self, n: usize, default: i64) -> Outcome<i64> {
        if self.argument(n).is_nil() { Ok(default) } else { self.integer_at(n) }
    }

    fn table_at(&self, n: usize) -> Outcome<TableRef> {
        if let Val::Table(table) = self.argument(n) { Ok(table) } else { Err(self.type_error(n, "table")) }
    }

    fn bytes(&self, value: Val) -> Option<&[u8]> {
        let Val::Str(string) = value else { return None };
        Some(self.gc.string_arena.get(string).expect(REACHABLE).data())
    }

    fn text(&self, value: Val) -> Option<Cow<'_, [u8]>> {
        match value.as_number() {
            Some(number) => Some(Cow::Owned(numbers::general(number, numbers::DIGITS).into_bytes())),
            None => self.bytes(value).map(Cow::Borrowed),
        }
    }

    fn number(&self, value: Val) -> Option<f64> {
        value.as_number().or_else(|| numbers::parse(self.bytes(value)?))
    }

    fn table(&self, table: TableRef) -> &Table {
        self.gc.tables.get(table).expect(REACHABLE)
    }

    fn table_mut(&mut self, table: TableRef) -> &mut Table {
        self.gc.tables.get_mut(table).expect(REACHABLE)
    }

    fn length(&self, table: TableRef) -> i64 {
        self.table(table).len(&self.gc.string_arena) as i64
    }

    fn entries(&self, table: TableRef) -> Vec<(Val, Val)> {
        let table = self.table(table);
        let indexed = table.array_slice().iter().zip(1u32..).map(|(value, index)| (Val::Num(index.into()), *value));
        indexed.chain(table.hash_entries()).filter(|(_, value)| !value.is_nil()).collect()
    }

    fn string(&mut self, bytes: &[u8]) -> Val {
        Val::Str(self.gc.intern_string(bytes))
    }

    fn new_table(&mut self) -> TableRef {
        self.gc.alloc_table(Table::new())
    }

    fn array(&mut self, values: &[Val]) -> Val {
        let table = self.gc.alloc_table(Table::with_sizes(values.len(), 0));
        for (value, index) in values.iter().zip(1..) {
            self.set_index(table, index, *value);
        }
        Val::Table(table)
    }

    fn record(&mut self, name: &str, value: Val) -> TableRef {
        let table = self.gc.alloc_table(Table::with_sizes(0, 1));
        self.set_field(table, name, value);
        table
    }

    fn function(&mut self, func: Function, upvalues: &[Val]) -> Val {
        let closure = RustClosure { func, upvalues: upvalues.to_vec(), name: String::new(), env: None };
        Val::Function(self.gc.alloc_closure(Closure::Rust(closure)))
    }

    fn upvalues(&mut self) -> &mut [Val] {
        let Val::Function(running) = self.stack_get(self.ci().func) else { return &mut [] };
        &mut self.gc.closures.get_mut(running).and_then(Closure::as_rust_mut).expect(REACHABLE).upvalues
    }

    fn field(&mut self, table: TableRef, name: &str) -> Val {
        let name = self.gc.intern_string(name.as_bytes());
        self.table(table).get_str(name, &self.gc.string_arena)
    }

    fn set_field(&mut self, table: TableRef, name: &str, value: Val) {
        let name = self.string(name.as_bytes());
        self.set(table, name, value).expect("a string is a valid key");
    }

    fn set_index(&mut self, table: TableRef, index: i64, value: Val) {
        self.set(table, Val::Num(index as f64), value).expect("an integer is a valid key");
    }

    fn set(&mut self, table: TableRef, key: Val, value: Val) -> Outcome<()> {
        self.gc.tables.get_mut(table).expect(REACHABLE).raw_set(key, value, &self.gc.string_arena)
    }

    fn keep<T: 'static>(&mut self, slot: Slot, value: T) {
        let data = self.gc.alloc_userdata(Userdata::new(Box::new(value)));
        self.set_index(self.registry, slot as i64, Val::Userdata(data));
    }

    fn kept<T: 'static>(&mut self, slot: Slot) -> Option<&mut T> {
        let Val::Userdata(data) = self.table(self.registry).get_int(slot as i64) else { return None };
        self.gc.userdata.get_mut(data)?.downcast_mut()
    }

    fn give(&mut self, value: Val) -> Outcome {
        self.push(value);
        Ok(1)
    }

    fn give_string(&mut self, bytes: &[u8]) -> Outcome {
        let string = self.string(bytes);
        self.give(string)
    }

    fn raise(&mut self, value: Val) -> LuaError {
        self.error_object = Some(value);
        failure(self.text(value).map_or(value.to_string(), |text| String::from_utf8_lossy(&text).into_owned()))
    }
}

/// The part of a string that a function of C would see.
pub(super) fn until_zero(bytes: &[u8]) -> &[u8] {
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}
