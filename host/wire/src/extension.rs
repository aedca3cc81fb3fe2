//! The layouts of engines that extend another one.
//!
//! `redis/1+limiter/2` has the name `redis/1+limiter` and the number 2. It describes the tables of
//! the *base* `redis/1` and, apart from them, those of the *extension* `limiter/2`. An engine leaves
//! the tables of an extension alone unless it has that extension, and its conversions copy them.
//!
//! A module is such an extension, and an engine can have many. So a conversion of a module names
//! only its base: `redis/1+a/1` to `redis/1+a/2` also takes the tables from `redis/1+a/1+b/1` to
//! `redis/1+a/2+c/1`. One change converts one extension.

use std::collections::BTreeSet;

use crate::command::{Conversion, EngineRecord, Layout};
use crate::engine_change::ChangeSide;

crate::deprecated::level!(MODULES_LEVEL = Modules);

impl Conversion {
    /// The name of the extension that it converts, unless it converts a base.
    pub fn extension(&self) -> Option<String> {
        self.source.extensions().last().filter(|_| self.source.name == self.target.name).map(|last| last.name)
    }
}

impl Layout {
    /// The layout without its extensions.
    pub fn base(&self) -> Layout {
        self.parts().next().unwrap_or_else(|| self.clone())
    }

    /// The base and then each extension. The name of a valid layout has a slash and a number before
    /// each plus sign; other names have no parts.
    pub fn parts(&self) -> impl Iterator<Item = Layout> + use<> {
        let mut names = self.name.split('+');
        let last = names.next_back().map(|name| Some(Layout::new(name, self.number)));
        let parse = |part: &str| {
            let (name, digits) = part.split_once('/')?;
            let number = digits.parse().ok().filter(|number: &u32| number.to_string() == digits)?;
            Some(Layout::new(name, number))
        };
        names.map(parse).chain(last).collect::<Option<Vec<Layout>>>().into_iter().flatten()
    }

    /// Whether this is a later version of the base of `own`. An engine with the layout `own` that
    /// reads it writes such records only when it needs them, and reports that.
    pub fn is_later_than(&self, own: &Layout) -> bool {
        let base = own.base();
        self.name == base.name && self.number > base.number
    }

    fn extensions(&self) -> impl Iterator<Item = Layout> + use<> {
        self.parts().skip(1)
    }

    /// The range of table numbers in which the SDK stores an extension with this name: see
    /// `sdk/src/extension/range.rs`.
    fn table_range(&self) -> u32 {
        self.name.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
            % 49_000
    }
}

impl EngineRecord {
    /// Whether the engine can use records of this layout as they are.
    pub fn can_use(&self, layout: &Layout) -> bool {
        self.known().any(|known| known.base() == layout.base()) && self.unusable([layout]).is_empty()
    }

    fn known(&self) -> impl Iterator<Item = &Layout> {
        [&self.layout].into_iter().chain(&self.reads)
    }

    /// The extensions in these layouts whose tables the engine has, but would misread.
    pub fn unusable<'a>(&self, layouts: impl IntoIterator<Item = &'a Layout>) -> BTreeSet<Layout> {
        let known: BTreeSet<Layout> = self.known().flat_map(Layout::extensions).collect();
        let unknown = layouts.into_iter().flat_map(Layout::extensions).filter(|it| !known.contains(it));
        unknown.filter(|extension| self.has_tables_of(extension)).collect()
    }

    /// The side of this engine, before a change has given it a generation.
    pub fn on(&self, layouts: BTreeSet<Layout>) -> ChangeSide {
        ChangeSide { engine: self.clone(), layouts, generation: 0 }
    }

    fn has_tables_of(&self, extension: &Layout) -> bool {
        self.layout.extensions().any(|own| own.table_range() == extension.table_range())
    }

    /// The layout from which tables that this engine uses, and that may have records of `layouts`,
    /// are converted for `other`. That is the engine's own, unless an earlier version of the
    /// extension `other` has left its tables there.
    pub fn layout_for<'a>(&'a self, layouts: &'a BTreeSet<Layout>, other: &EngineRecord) -> &'a Layout {
        let is_left = |layout: &Layout| layout.name == other.layout.name && self.can_use(&other.layout);
        let mut unusable = layouts.iter().filter(|layout| !other.can_use(layout));
        match unusable.next_back() {
            Some(last) if other.layout.extensions().count() > 0 && is_left(last) && unusable.all(is_left) => {
                let is_own = last.extensions().last().is_some_and(|extension| self.has_tables_of(&extension));
                if is_own { self.published_layout() } else { last }
            }
            Some(_) | None => self.published_layout(),
        }
    }

    /// The layouts of tables that are converted for this engine from tables with these `layouts`.
    pub fn layouts_after_conversion(&self, layouts: &BTreeSet<Layout>) -> BTreeSet<Layout> {
        let copied = layouts.iter().flat_map(Layout::extensions).filter(|extension| !self.has_tables_of(extension));
        let base = self.layout.base();
        let copied = copied.map(|Layout { name, number }| Layout { name: format!("{base}+{name}"), number });
        copied.chain([self.layout.clone()]).collect()
    }
}

impl ChangeSide {
    /// The conversion of this side's tables to those of the other side.
    pub fn conversion_to(&self, other: &ChangeSide) -> Conversion {
        let source = self.engine.layout_for(&self.layouts, &other.engine);
        let target = match other.engine.publishes {
            None => other.engine.layout_for(&other.layouts, &self.engine),
            Some(_) => &other.engine.layout,
        };
        let whole = Conversion { source: source.clone(), target: target.clone() };
        let is_known = [self, other].iter().any(|side| side.engine.converts.contains(&whole));
        self.extension_conversion(other).filter(|_| !is_known).unwrap_or(whole)
    }

    /// The names of the extensions whose tables the two sides cannot share.
    pub fn differing(&self, other: &ChangeSide) -> BTreeSet<String> {
        let unusable =
            |one: &ChangeSide, by: &ChangeSide| by.engine.unusable(one.layouts.iter().chain([&one.engine.layout]));
        unusable(self, other).into_iter().chain(unusable(other, self)).map(|extension| extension.name).collect()
    }

    /// The refusal of an upgrade from this side to the other one, if there are several.
    pub fn too_many_changes(&self, other: &ChangeSide) -> Option<String> {
        let names = Vec::from_iter(self.differing(other));
        (names.len() > 1).then(|| {
            format!(
                "{} changes the layouts of {}, but an upgrade converts only one module; first upgrade to an engine in \
                 which only {} has its new version",
                other.engine.title(),
                names.join(" and "),
                names[0]
            )
        })
    }

    /// The conversion of the only such extension, if one of the engines has it.
    pub fn extension_conversion(&self, other: &ChangeSide) -> Option<Conversion> {
        let [name] = &Vec::from_iter(self.differing(other))[..] else { return None };
        let sides = [self, other];
        let ends = sides.map(|side| side.layout_of(name));
        let fits = |conversion: &&Conversion| {
            let Conversion { source, target } = conversion;
            conversion.extension().is_some()
                && sides
                    .iter()
                    .all(|side| side.engine.publishes.is_none() && side.engine.layout.base() == source.base())
                && [source, target].map(|layout| layout.extensions().last()) == ends
        };
        other.engine.converts.iter().chain(&self.engine.converts).find(fits).cloned()
    }

    /// The layout of an extension on this side: that in the engine, or else the latest that has left
    /// tables.
    fn layout_of(&self, name: &str) -> Option<Layout> {
        let left = self.layouts.iter().flat_map(Layout::extensions).filter(|extension| extension.name == name);
        self.engine.layout.extensions().find(|own| own.name == name).or_else(|| left.max())
    }
}

/// Lets each side of a change that converts one extension know the layouts of all others on the
/// opposite side, because both have the same records of these.
pub fn share_unconverted(from: &mut ChangeSide, to: &mut ChangeSide) {
    let Some(converted) = from.conversion_to(to).extension() else { return };
    let of = |side: &ChangeSide| side.layouts.iter().flat_map(Layout::extensions).collect::<BTreeSet<Layout>>();
    let (of_from, of_to) = (of(from), of(to));
    for (side, lacking) in [(from, of_to.difference(&of_from)), (to, of_from.difference(&of_to))] {
        let base = side.engine.layout.base();
        let shared = lacking.filter(|extension| extension.name != converted);
        side.layouts.extend(shared.map(|Layout { name, number }| Layout::new(&format!("{base}+{name}"), *number)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Digest;

    fn layout(text: &str) -> Layout {
        let (name, number) = text.rsplit_once('/').expect("a layout has a number");
        Layout::new(name, number.parse().expect("a number"))
    }

    fn engine(own: &str, reads: &[&str]) -> EngineRecord {
        EngineRecord {
            digest: Digest([0; 32]),
            name: "e".into(),
            version: "1.0.0".into(),
            layout: layout(own),
            reads: reads.iter().copied().map(layout).collect(),
            converts: vec![],
            publishes: None,
            bytes: 1,
        }
    }

    fn side(own: &str, others: &[&str]) -> ChangeSide {
        let layouts = others.iter().copied().chain([own]).map(layout).collect();
        ChangeSide { engine: engine(own, &[]), layouts, generation: 0 }
    }

    #[test]
    fn an_engine_must_know_the_base_and_its_own_extensions() {
        for (own, reads, stored, expected) in [
            ("redis/1", &[][..], "redis/1+limiter/1", true),
            ("redis/1", &[], "kv/1+limiter/1", false),
            ("redis/1+limiter/1", &[], "redis/1", true),
            ("redis/1+limiter/1", &[], "redis/2+limiter/1", false),
            ("redis/1+limiter/1", &[], "redis/1+audit/7", true),
            ("redis/1+limiter/2", &[], "redis/1+limiter/1", false),
            ("redis/1+limiter/2", &[], "redis/1+limiter/1+audit/7", false),
            ("redis/1+limiter/2", &["redis/1+limiter/1"], "redis/1+limiter/1+audit/7", true),
            ("kv/1+limiter/1", &["kv-basic/1"], "kv-basic/1", true),
            // This name has the same range of tables as `limiter`.
            ("redis/1+x29418/1", &[], "redis/1+limiter/1", false),
        ] {
            assert_eq!(engine(own, reads).can_use(&layout(stored)), expected, "{own} on {stored}");
        }
    }

    #[test]
    fn a_module_is_converted_at_any_position_while_others_come_and_go() {
        let [one, two] = ["kv/1+a/1", "kv/1+a/2"].map(layout);
        let forward = Conversion { source: one.clone(), target: two.clone() };
        let back = Conversion { source: two, target: one };
        let converts = vec![forward.clone(), back.clone()];
        let new = EngineRecord { converts, ..engine("kv/1+a/2+c/1", &[]) };
        for mut from in [side("kv/1+a/1+b/1", &[]), side("kv/1+b/1", &["kv/1+a/1+b/1"])] {
            assert_eq!(from.conversion_to(&new.on(BTreeSet::new())), forward);
            let mut to = new.on(new.layouts_after_conversion(&from.layouts));
            share_unconverted(&mut from, &mut to);
            assert_eq!([from.conversion_to(&to), to.conversion_to(&from)], [forward.clone(), back.clone()]);
            // Each side remembers the tables of the module that only the other one has.
            assert!(!engine("kv/1+c/2", &[]).unusable(&from.layouts).is_empty());
            assert!(!engine("kv/1+b/2", &[]).unusable(&to.layouts).is_empty());
        }
        let (from, to) = (side("kv/1+a/1+c/2", &[]), new.on(BTreeSet::new()));
        assert_eq!(from.extension_conversion(&to), None);
        assert!(from.too_many_changes(&to).is_some_and(|why| why.contains("the layouts of a and c")));
    }

    #[test]
    fn a_malformed_name_has_no_parts() {
        assert_eq!(layout("a/1+b/20+c/3").parts().collect::<Vec<_>>(), ["a/1", "b/20", "c/3"].map(layout));
        for text in ["a+b/1", "a/+b/1", "a/01+b/1", "+b/1"] {
            assert_eq!(layout(text).parts().count(), 0, "{text}");
        }
    }

    #[test]
    fn tables_that_an_extension_has_left_are_converted_and_remembered() {
        let old = side("redis/1+audit/1", &["redis/1", "redis/1+limiter/1"]);
        let new = side("redis/1+limiter/2", &["redis/1+audit/1"]);
        assert_eq!(new.engine.layouts_after_conversion(&old.layouts), new.layouts);
        let [one, two] = ["redis/1+limiter/1", "redis/1+limiter/2"].map(layout);
        assert_eq!(old.conversion_to(&new), Conversion { source: one.clone(), target: two.clone() });
        assert_eq!(new.conversion_to(&old), Conversion { source: two, target: one });
    }
}
