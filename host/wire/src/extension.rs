//! The layouts of engines that extend another one.
//!
//! `redis/1+limiter/2` has the name `redis/1+limiter` and the number 2. It describes the tables of
//! the *base* `redis/1` and, apart from them, those of the *extension* `limiter/2`. An engine leaves
//! the tables of an extension alone unless it has that extension, and its conversions copy them.

use std::collections::BTreeSet;

use crate::command::{Conversion, EngineRecord, Layout};
use crate::engine_change::ChangeSide;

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
        let known = || [&self.layout].into_iter().chain(&self.reads);
        let can_use = |extension: Layout| {
            !self.has_tables_of(&extension) || known().flat_map(Layout::extensions).any(|known| known == extension)
        };
        known().any(|known| known.base() == layout.base()) && layout.extensions().all(can_use)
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
        Conversion { source: source.clone(), target: target.clone() }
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
