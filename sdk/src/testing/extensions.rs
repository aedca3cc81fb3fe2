//! The extensions and modules that have used the tables of a test, and the conversion that one of
//! them needs. `host/wire/src/extension.rs` has the same rules for a cluster.

use std::collections::BTreeSet;

use crate::conversion::Conversion;
use crate::engine::{Engine, Layout};

/// The name and the number of the layout of one extension.
pub(super) type PartLayout = (&'static str, u32);

/// The extensions in a layout.
pub(super) fn extensions(Layout { name, number }: Layout) -> impl Iterator<Item = PartLayout> {
    name.split('+').skip(1).map(move |part| match part.split_once('/') {
        Some((name, digits)) => (name, digits.parse().expect("the macros write a number")),
        None => (part, number),
    })
}

/// The layouts of extensions of which the tables may have records.
#[derive(Clone, Default)]
pub(super) struct Stored(pub(super) BTreeSet<PartLayout>);

impl Stored {
    /// The first layout that an engine cannot use.
    pub(super) fn unusable(&self, engine: &Engine) -> Option<PartLayout> {
        self.0.iter().copied().find(|part| !can_use(engine, *part))
    }

    /// The names of the extensions whose tables the two engines cannot share.
    pub(super) fn differing(&self, old: &Engine, new: &Engine) -> BTreeSet<&'static str> {
        let unusable = self.0.iter().copied().filter(|part| !can_use(new, *part));
        unusable.chain(extensions(new.layout).filter(|part| !can_use(old, *part))).map(|(name, _)| name).collect()
    }

    /// The conversion of the only such extension, if one of the engines has it.
    pub(super) fn conversion(&self, old: &'static Engine, new: &'static Engine) -> Option<&'static Conversion> {
        let [name] = Vec::from_iter(self.differing(old, new))[..] else { return None };
        let own = |engine: &Engine| extensions(engine.layout).find(|part| part.0 == name);
        let ends = [own(old).or_else(|| self.0.iter().copied().rfind(|part| part.0 == name)), own(new)];
        let base = |layout: Layout| layout.to_string().split('+').next().map(str::to_owned);
        new.conversions.iter().chain(old.conversions).find(|Conversion { source, target, .. }| {
            [old.layout, new.layout].map(base) == [*source, *target].map(base)
                && [*source, *target].map(|layout| extensions(layout).last()) == ends
        })
    }

    /// Notes an upgrade to an engine. Returns the layouts that a rollback would leave.
    pub(super) fn upgrade(&mut self, new: &Engine, conversion: Option<&Conversion>) -> Stored {
        let converted = conversion.and_then(|it| extensions(it.target).last()).map(|(name, _)| name);
        let mut returned = self.clone();
        returned.0.extend(extensions(new.layout).filter(|(name, _)| Some(*name) != converted));
        self.0.retain(|(name, _)| Some(*name) != converted);
        self.0.extend(extensions(new.layout));
        returned
    }
}

fn can_use(engine: &Engine, part: PartLayout) -> bool {
    let mut known = std::iter::once(&engine.layout).chain(engine.reads).flat_map(|layout| extensions(*layout));
    extensions(engine.layout).all(|(name, _)| name != part.0) || known.any(|known| known == part)
}
