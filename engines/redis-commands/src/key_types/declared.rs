//! The key types of the running engine, for code that does not know the types of their values.

use std::any::Any;
use std::fmt::Write;

use outboard_sdk::extension::key_types::changes::Shape;
use outboard_sdk::extension::key_types::{self, Definition};
use outboard_sdk::{Result, Set, View, describe};
use redis_rdb::module::TypeId;

use super::rdb::{Loading, Saver};
use super::reshaping::readable_form;
use super::{KeyType, KeyValue, OldEncoding, Raw};
use crate::keyspace::custom::{self, Form};
use crate::keyspace::{DATABASES, Record};

/// A [`KeyType`] with any type of value.
pub(crate) trait AnyKeyType: Sync {
    /// The form that it writes.
    fn form(&self) -> Form<'static>;

    /// The names under which it finds keys.
    fn all_names(&self) -> Set<&'static str>;

    /// The hashes of the fields with which it reads an encoding, if it reads that.
    fn hashes_of(&self, encoding: u32) -> Option<[u32; 2]>;

    /// Whether it reads a form as it is stored.
    fn reads(&self, form: Form<'_>) -> bool {
        self.hashes_of(form.encoding).is_some_and(|hashes| hashes.contains(&form.hash))
    }

    /// The shape with which it reads an encoding, unless only the module knows the format.
    fn shape_of(&self, encoding: u32) -> Option<Shape>;

    /// See [`Definition::describe`].
    fn describe(&self, out: &mut String);

    /// Returns a stored value in the current encoding.
    fn converted(&self, form: Form<'_>, value: Raw) -> Option<Vec<u8>>;

    /// Returns a value of the current encoding in another one, if the module can convert it.
    fn converted_back(&self, encoding: u32, value: &[u8]) -> Option<Vec<u8>>;

    /// Its name and its version in Redis, if it has a form there.
    fn rdb_id(&self) -> Option<TypeId>;

    /// Returns a stored value as Redis saves it, unless that form lacks a part of it.
    fn save_rdb(&self, form: Form<'_>, value: Raw) -> Option<(TypeId, Vec<u8>)>;

    /// Whether it saves and loads that form in steps.
    fn has_rdb_steps(&self) -> bool;

    /// Begins to save a stored value in steps, or continues from a state.
    fn rdb_saver(&self, form: Form<'_>, value: Raw, state: Option<&[u8]>) -> Option<Box<dyn Saver>>;

    /// Begins to load what Redis has saved, or continues from a state.
    fn rdb_loading(&self, version: u16, state: Option<&[u8]>) -> Option<Loading>;

    /// Fails if the module would not have stored this value.
    fn check(&self, form: Form<'_>, value: Raw) -> Result<()>;
}

impl<T: KeyValue> AnyKeyType for KeyType<T> {
    fn form(&self) -> Form<'static> {
        self.form
    }

    fn all_names(&self) -> Set<&'static str> {
        self.names().into()
    }

    fn hashes_of(&self, encoding: u32) -> Option<[u32; 2]> {
        self.encodings().find(|known| known.encoding == encoding).map(|known| known.hashes)
    }

    fn shape_of(&self, encoding: u32) -> Option<Shape> {
        Shape::parse(&describe::labeled(self.encodings().find(|known| known.encoding == encoding)?.notation?))
    }

    fn describe(&self, out: &mut String) {
        for OldEncoding { encoding, hashes, notation, comes_back, .. } in self.encodings() {
            let old = if comes_back.is_some() { "checked" } else { "unchecked" };
            let (how, mut kind) = (if encoding == self.form.encoding { "current" } else { old }, String::new());
            notation.unwrap_or(|kind| kind.push_str("raw"))(&mut kind);
            let shape = notation.map_or_else(|| kind.clone(), describe::labeled);
            for name in self.all_names() {
                for hash in Set::from(hashes) {
                    writeln!(out, "keytype {name} {encoding} {hash:08x} {how} {kind}")
                        .expect("a string takes any text");
                }
                writeln!(out, "keyshape {name} {} {encoding} {shape}", self.form.name)
                    .expect("a string takes any text");
            }
        }
    }

    fn converted(&self, form: Form<'_>, value: Raw) -> Option<Vec<u8>> {
        Some(self.decode(form, value).ok()?.encode().into_owned())
    }

    fn converted_back(&self, encoding: u32, value: &[u8]) -> Option<Vec<u8>> {
        if encoding == self.form.encoding {
            return Some(value.to_vec());
        }
        let convert_back = self.old.iter().find(|old| old.encoding == encoding)?.convert_back?;
        Some(convert_back(T::decode(value.to_vec().into())?))
    }

    fn rdb_id(&self) -> Option<TypeId> {
        self.saving.map(|saving| saving.id)
    }

    fn save_rdb(&self, form: Form<'_>, value: Raw) -> Option<(TypeId, Vec<u8>)> {
        let saving = self.saving?;
        Some((saving.id, saving.save_whole(&self.decode(form, value).ok()?)?))
    }

    fn has_rdb_steps(&self) -> bool {
        self.saving.is_some_and(|saving| saving.has_steps())
    }

    fn rdb_saver(&self, form: Form<'_>, value: Raw, state: Option<&[u8]>) -> Option<Box<dyn Saver>> {
        self.saving?.saver(self.decode(form, value).ok()?, state)
    }

    fn rdb_loading(&self, version: u16, state: Option<&[u8]>) -> Option<Loading> {
        self.saving?.loading(version, state)
    }

    fn check(&self, form: Form<'_>, value: Raw) -> Result<()> {
        let value = self.decode(form, value)?;
        let Some(saving) = self.saving else { return Ok(()) };
        if saving.accepts(&value)? { Ok(()) } else { Err(format!("ERR the value is not a valid {}", form.name).into()) }
    }
}

/// The types of the running engine that have a form in Redis.
pub(crate) fn rdb_types() -> impl Iterator<Item = &'static str> {
    key_types::declared()
        .flat_map(|declared| Set::from(declared.names))
        .filter(|name| declared(name).is_some_and(|it| it.rdb_id().is_some()))
}

/// Finds a type of the running engine.
pub(crate) fn declared(name: &str) -> Option<&'static dyn AnyKeyType> {
    let definition: &dyn Any = key_types::find(name)?.definition;
    definition.downcast_ref().map(|Erased(key_type)| *key_type)
}

/// What `key_types` passes to the SDK.
#[doc(hidden)]
pub struct Erased(&'static dyn AnyKeyType);

impl<T: KeyValue> KeyType<T> {
    #[doc(hidden)]
    pub const fn definition(&'static self) -> Erased {
        Erased(self)
    }
}

impl Definition for Erased {
    fn reads(&self, encoding: u32, hash: u32) -> bool {
        self.0.hashes_of(encoding).is_some_and(|hashes| hashes.contains(&hash))
    }

    fn describe(&self, out: &mut String) {
        self.0.describe(out);
    }

    fn has_keys(&self, view: &View<'_>) -> bool {
        let view = crate::ENGINE.view(view);
        self.0.all_names().into_iter().any(|name| custom::counts(view, name).next().is_some())
    }

    fn owns(&self, record: Vec<u8>) -> bool {
        Form::of(&Record::decode(record)).is_some_and(|form| self.0.all_names().contains(form.name))
    }

    fn refusal(&self, view: &View<'_>) -> Option<String> {
        let (view, own) = (crate::ENGINE.view(view), self.0.form());
        (0..DATABASES).find_map(|database| {
            let mut context = view.context();
            context.database = database;
            let mut counts =
                self.0.all_names().into_iter().flat_map(|name| custom::counts(view.with_context(context), name));
            let (Form { encoding, .. }, count) =
                counts.find(|(form, _)| readable_form(view, self.0, *form).is_none())?;
            let reason = if self.0.hashes_of(encoding).is_some() {
                "for which the engine has other fields; undo that change, or make it in a new encoding"
            } else if encoding < own.encoding {
                "which the engine does not read; add it to `reading`, or first write or delete these keys"
            } else {
                "which is newer than the engine; use a later engine, or first delete these keys"
            };
            let (name, keys) = (own.name, if count == 1 { "key" } else { "keys" });
            Some(format!("database {database} has {count} {keys} of the type {name} in encoding {encoding}, {reason}"))
        })
    }
}
