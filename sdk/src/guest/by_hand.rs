//! Lets `export!` take a type that implements `commands` and `conversion` by hand, as it could before
//! there were optional interfaces. Its hooks stay commands. Timers and imports of rows are served by
//! the engine that it opens, if any.

use std::marker::PhantomData;

use super::ExportedEngine;
use super::optional::{Definition, Guest, Offers, RUNNING};
use crate::engine::{Engine, Layout};

/// Has the items of [`Guest`]: those of `T` if it implements that, and else those of [`Undefined`].
pub struct Either<T>(PhantomData<T>);

impl<T: Guest> Either<T> {
    /// What the component exports.
    pub const OFFERS: Offers = T::OFFERS;

    /// The engine that serves these exports.
    pub fn definition() -> &'static Definition {
        T::definition()
    }
}

/// The compiler looks at a trait only if the type itself lacks the item.
pub trait Undefined {
    /// What the component exports.
    const OFFERS: Offers = Offers { buffered_commands: false, row_import: true, ..<Empty as Guest>::OFFERS };

    /// The engine that serves these exports.
    fn definition() -> &'static Definition {
        RUNNING.get().unwrap_or_else(Empty::definition)
    }
}

impl<T> Undefined for Either<T> {}

struct Empty;

impl ExportedEngine for Empty {
    const ENGINE: &'static Engine = &Engine {
        name: "",
        version: "",
        layout: Layout { name: "", number: 0 },
        reads: &[],
        conversions: &[],
        caches: false,
        commands: &[],
        open: None,
        storage: None,
    };
}
