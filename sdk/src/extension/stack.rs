//! Puts an engine together from a base and a list of modules, at compile time.

use super::Module;
use super::definition::{first_base, has_housekeeping};
use super::range::SEPARATOR;
use super::text::{Text, refuse};
use crate::conversion::{Conversion, plan};
use crate::engine::Layout;
use crate::guest::ExportedEngine;
use crate::store::View;

pub use super::commands::commands;

/// The leader knows the parts with housekeeping as the bits of a number, and the base has one.
const MODULES_MAX: usize = 63;

/// A base and what an `engine!` or a `module!` adds to it. The macros implement it.
pub trait Stack {
    /// The engine that it extends.
    type Base: ExportedEngine;
    /// The listed modules, [`sorted`], and then its own part if it has one.
    const ADDED: &'static [&'static Module];

    /// The name of [`Stack::LAYOUT`].
    const LAYOUT_NAME: &'static Text = &layout_name(Self::Base::ENGINE.layout, Self::ADDED);
    /// The layout of all parts together.
    const LAYOUT: Layout = Layout {
        name: Self::LAYOUT_NAME.as_str(),
        number: if let [.., last] = Self::ADDED { last.layout.number } else { Self::Base::ENGINE.layout.number },
    };
    /// What the parts have in all.
    const SUMS: Sums = sums::<Self::Base>(Self::ADDED);
}

/// The lengths of the lists of an engine, and the properties that any of its parts can give it.
#[allow(missing_docs)]
pub struct Sums {
    pub modules: usize,
    /// With those that are replaced or shared.
    pub commands: usize,
    pub reads: usize,
    pub conversions: usize,
    pub caches: bool,
    pub long_arguments: bool,
    /// [`ExportedEngine::HOUSEKEEPERS`].
    pub housekeepers: u64,
}

const fn sums<B: ExportedEngine>(mut added: &[&Module]) -> Sums {
    let mut sums = Sums {
        modules: B::MODULES.len() + added.len(),
        commands: B::ENGINE.commands.len(),
        reads: B::ENGINE.reads.len(),
        conversions: 0,
        caches: B::ENGINE.caches,
        long_arguments: B::LONG_ARGUMENTS,
        housekeepers: B::HOUSEKEEPERS,
    };
    let (mut level, mut name, mut below) = (0, B::ENGINE.layout.name.as_bytes(), B::MODULES);
    while let [first, rest @ ..] = name {
        (level, name) = (level + (*first == SEPARATOR) as usize, rest);
    }
    assert!(level + added.len() <= MODULES_MAX, "an engine has at most 63 modules and extensions");
    while let [module, rest @ ..] = below {
        sums.conversions += if module.is_module { module.conversions.len() } else { 0 };
        below = rest;
    }
    while let [module, rest @ ..] = added {
        (level, added) = (level + 1, rest);
        sums.commands += module.commands.len();
        sums.reads += module.reads.len();
        sums.conversions += module.conversions.len();
        sums.caches |= module.caches;
        sums.long_arguments |= module.long_arguments;
        sums.housekeepers |= (has_housekeeping(module.commands) as u64) << level;
    }
    sums
}

/// Sorts modules by the names of their layouts, so that nothing depends on the author's order.
pub const fn sorted<const N: usize>(mut modules: [&'static Module; N]) -> [&'static Module; N] {
    let mut done = 0;
    while done < N {
        let mut at = done;
        while at > 0 && precedes(modules[at].own_layout.name.as_bytes(), modules[at - 1].own_layout.name.as_bytes()) {
            modules.swap(at - 1, at);
            at -= 1;
        }
        done += 1;
    }
    modules
}

const fn precedes(one: &[u8], other: &[u8]) -> bool {
    let mut at = 0;
    while at < one.len() && at < other.len() && one[at] == other[at] {
        at += 1;
    }
    at < other.len() && (at == one.len() || one[at] < other[at])
}

const fn layout_name(base: Layout, mut added: &[&Module]) -> Text {
    let (mut name, mut number) = (Text::of(&[base.name]), base.number);
    while let [module, rest @ ..] = added {
        (name, number, added) = (name.extended(number, module.own_layout.name), module.own_layout.number, rest);
    }
    name
}

/// Returns [`ExportedEngine::MODULES`], and refuses modules that do not fit together. The
/// stack must add at least one.
pub const fn modules<S: Stack, const N: usize>() -> [&'static Module; N] {
    let below = S::Base::MODULES;
    let mut all = [S::ADDED[0]; N];
    fill(fill(&mut all, below), S::ADDED);
    let mut at = below.len();
    while at < N {
        check::<S>(all[at], all.split_at(at).0, &all);
        at += 1;
    }
    all
}

const fn check<S: Stack>(module: &Module, earlier: &[&Module], all: &[&Module]) {
    let (name, bottom) = (module.name(), first_base::<S::Base>().layout);
    if !module.bottom.name.eq_ignore_ascii_case(bottom.name) || module.bottom.number != bottom.number {
        refuse(&["the module ", name, " extends another base than this engine; give both the same `extends`"]);
    }
    match with_tables_of(module, earlier) {
        Some(other) if other.own_layout.name.eq_ignore_ascii_case(module.own_layout.name) => refuse(&[
            other.name(),
            " and ",
            name,
            " both have a layout with the name ",
            module.own_layout.name,
            "; list a module only once, or give one of them another `layout`",
        ]),
        Some(other) => refuse(&[
            "the layouts of ",
            other.name(),
            " and ",
            name,
            " happen to get the same range of tables; choose another name in the `layout` of the new one",
        ]),
        None => {}
    }
    super::key_types::assert_distinct(module, earlier);
    crate::settings::declared::assert_distinct(module, earlier);
    let mut others = earlier;
    while let [other, rest @ ..] = others {
        if other.is_module && module.is_module && other.name().eq_ignore_ascii_case(name) {
            refuse(&["two modules have the name ", name, "; give one of them another `name`"]);
        }
        others = rest;
    }
    let mut needs = module.needs;
    while let [needed, rest @ ..] = needs {
        if with_tables_of(needed, all).is_none() {
            refuse(&["the module ", name, " extends ", needed.name(), ", which this engine lacks; add it"]);
        }
        needs = rest;
    }
}

const fn with_tables_of<'a>(module: &Module, mut others: &[&'a Module]) -> Option<&'a Module> {
    while let [other, rest @ ..] = others {
        if other.tables.is(module.tables) {
            return Some(other);
        }
        others = rest;
    }
    None
}

/// Copies a list into an array, and returns the rest of the array.
const fn fill<'a, T: Copy>(free: &'a mut [T], list: &[T]) -> &'a mut [T] {
    let (filled, rest) = free.split_at_mut(list.len());
    filled.copy_from_slice(list);
    rest
}

/// Returns the layouts that the base reads, and then those of the added parts.
pub const fn reads<S: Stack, const N: usize>() -> [Layout; N] {
    let mut all = [S::LAYOUT; N];
    let (mut free, mut added) = (fill(&mut all, S::Base::ENGINE.reads), S::ADDED);
    while let [module, rest @ ..] = added {
        (free, added) = (fill(free, module.reads), rest);
    }
    all
}

/// Returns the conversions of the engine's own part, and then those of all modules. Each names
/// only the base of its module, so it is the same in every engine.
pub const fn conversions<S: Stack, const N: usize>() -> [Conversion; N] {
    let mut all = [Conversion { source: S::LAYOUT, target: S::LAYOUT, convert: plan::copy }; N];
    let (mut free, mut added, mut below) = (all.as_mut_slice(), S::ADDED, S::Base::MODULES);
    while let [rest @ .., module] = added {
        (free, added) = (fill(free, module.conversions), rest);
    }
    while let [module, rest @ ..] = below {
        (free, below) = (fill(free, if module.is_module { module.conversions } else { &[] }), rest);
    }
    all
}

/// Fills the caches of all parts.
pub fn open<S: Stack>(view: &View<'_>) {
    if let Some(open) = const { S::Base::ENGINE.open } {
        open(view);
    }
    S::ADDED.iter().for_each(|module| (module.open)(view));
}

/// Appends the descriptions of all parts.
pub fn describe<S: Stack>(out: &mut String) {
    S::Base::describe_own_tables(out);
    for module in S::ADDED {
        module.describe(out);
    }
}
