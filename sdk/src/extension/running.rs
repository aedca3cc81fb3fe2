//! The engine that runs, for code whose store does not know it: an interpreter of scripts creates
//! stores of its own.

use super::Module;
use crate::engine::{Command, Engine};
#[cfg(target_family = "wasm")]
use crate::guest::optional::RUNNING;

/// All commands of the running engine.
pub(crate) fn commands() -> &'static [Command] {
    #[cfg(target_family = "wasm")]
    return RUNNING.get().map_or(&[], |running| running.engine.commands);
    #[cfg(not(target_family = "wasm"))]
    native::ENTERED.get().0
}

/// The modules and extensions of the running engine, from the bottom up.
pub(crate) fn modules() -> &'static [&'static Module] {
    #[cfg(target_family = "wasm")]
    return RUNNING.get().map_or(&[], |running| running.modules);
    #[cfg(not(target_family = "wasm"))]
    native::ask(native::ENTERED.get().1)
}

impl Engine {
    /// Notes that this engine runs. A component has only one, but a native test can have several.
    #[inline]
    pub(crate) fn enter(&self) {
        #[cfg(not(target_family = "wasm"))]
        native::ENTERED.set((self.commands, native::open_of(self)));
    }
}

/// An [`Engine`] has no field for its modules. So a native test calls its `open`, which then only
/// answers this question.
#[cfg(not(target_family = "wasm"))]
pub(crate) mod native {
    use std::cell::Cell;

    use super::{Command, Engine, Module};
    use crate::engine::Open;
    use crate::extension::TableRange;
    use crate::store::{Moment, View};
    use crate::testing::MemoryTables;

    thread_local! {
        pub(super) static ENTERED: Cell<(&'static [Command], Option<Open>)> = const { Cell::new((&[], None)) };
        static QUESTION: Cell<Option<&'static [&'static Module]>> = const { Cell::new(None) };
    }

    pub(super) fn open_of(engine: &Engine) -> Option<Open> {
        engine.open.filter(|_| TableRange::of(engine.layout).is_extension())
    }

    /// The modules of an engine, whether or not it runs.
    pub(crate) fn modules_of(engine: &Engine) -> &'static [&'static Module] {
        ask(open_of(engine))
    }

    pub(super) fn ask(open: Option<Open>) -> &'static [&'static Module] {
        let Some(open) = open else { return &[] };
        QUESTION.set(Some(&[]));
        open(&View::new(&MemoryTables::default(), Moment::default()));
        QUESTION.take().unwrap_or_default()
    }

    /// Whether `open` was called only to learn the modules.
    pub(crate) fn answers(modules: &'static [&'static Module]) -> bool {
        QUESTION.replace(QUESTION.get().and(Some(modules))).is_some()
    }
}
