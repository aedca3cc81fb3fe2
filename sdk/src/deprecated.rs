//! The names of release cf07655, for engines that were written against it. `testing/deprecated.rs`
//! has those for tests.
//!
//! Traits and enums are re-exported, because a type alias can neither be implemented nor be used to
//! import variants. The compiler does not warn about a deprecated re-export.
#![allow(deprecated, reason = "this module defines the deprecated items")]

use std::ops::Deref;
use std::sync::{Mutex, PoisonError};

use crate::{ArgumentSpec, Command, Engine, Record, Result};

#[deprecated(note = "use `CommandDefinition`")]
pub use crate::engine::CommandDefinition as IsCommand;
#[deprecated(note = "use `Handler`")]
pub use crate::engine::Handler as Run;
#[deprecated(note = "use `ExportedEngine`")]
pub use crate::guest::ExportedEngine as Exported;
#[deprecated(note = "use `ReadAccess`")]
pub use crate::store::ReadAccess as Read;
#[deprecated(note = "use `TableValue`")]
pub use crate::table::TableValue as Packed;

/// The same as [`ArgumentSpec`].
#[deprecated(note = "use `ArgumentSpec`")]
pub type Shape = ArgumentSpec;

/// The same as [`OneOrMore`](crate::OneOrMore).
#[deprecated(note = "use `OneOrMore`")]
pub type Many<T> = crate::OneOrMore<T>;

/// The same as [`SimpleString`](crate::SimpleString).
#[deprecated(note = "use `SimpleString`")]
pub type Status = crate::SimpleString;

// A type alias has no constructor. This import adds them, and the aliases hide its types.
pub use constructors::*;
mod constructors {
    pub use crate::args::OneOrMore as Many;
    pub use crate::reply::SimpleString as Status;
}

/// The type of the function in `engine! { migrate: … }`. No release calls it.
#[deprecated(note = "use `converts`, with a `ConvertRecord`")]
pub type Migrate = fn(from_schema: u32, old: Record) -> Result<Vec<Record>>;

/// `engine!` mentions this constant where an engine has a `schema`, so that the compiler warns.
#[deprecated(note = "use `layout: \"NAME/1\"` for `schema: 1`, `reads` for `reads_schemas`, `converts` for `migrate`")]
pub const SCHEMA: () = ();

/// Whether the text matches a glob pattern.
#[deprecated(note = "use `Glob`, which parses the pattern only once")]
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    crate::glob::Glob::new(pattern).matches(text)
}

/// The bytes with which every match of a glob pattern begins.
#[deprecated(note = "use `Glob::literal_prefix`")]
pub fn literal_prefix(pattern: &[u8]) -> &[u8] {
    &pattern[..crate::glob::Glob::new(pattern).literal_prefix().len()]
}

/// More fields of a [`Command`]. They are reached through `Deref`, because a new field would break
/// code that constructs a `Command`.
#[derive(PartialEq)]
pub struct CommandFields {
    /// The same as `arguments`.
    #[deprecated(note = "use `arguments`")]
    pub shape: ArgumentSpec,
}

impl Deref for Command {
    type Target = CommandFields;

    fn deref(&self) -> &CommandFields {
        static KNOWN: Mutex<Vec<&CommandFields>> = Mutex::new(Vec::new());
        intern(&KNOWN, CommandFields { shape: self.arguments })
    }
}

/// More fields of an [`Engine`], like [`CommandFields`].
#[derive(PartialEq)]
pub struct EngineFields {
    /// The number of `layout`.
    #[deprecated(note = "use `layout`")]
    pub schema: u32,
    /// The numbers of `reads`.
    #[deprecated(note = "use `reads`")]
    pub reads_schemas: &'static [u32],
}

impl Deref for Engine {
    type Target = EngineFields;

    fn deref(&self) -> &EngineFields {
        static NUMBERS: Mutex<Vec<&Vec<u32>>> = Mutex::new(Vec::new());
        static KNOWN: Mutex<Vec<&EngineFields>> = Mutex::new(Vec::new());
        let reads_schemas = intern(&NUMBERS, self.reads.iter().map(|layout| layout.number).collect());
        intern(&KNOWN, EngineFields { schema: self.layout.number, reads_schemas })
    }
}

/// Keeps one copy of each distinct value for the life of the program. Commands and engines are
/// constants, so there are few.
fn intern<T: PartialEq>(known: &Mutex<Vec<&'static T>>, value: T) -> &'static T {
    let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(found) = known.iter().find(|found| ***found == value) {
        return found;
    }
    let kept = Box::leak(Box::new(value));
    known.push(kept);
    kept
}
