//! Decides whether rows and timers mean the same to the engine as to the one that has written them.
//!
//! Equal names and types do not prove that: a conversion may turn euros into cents. So a line must
//! have a layout that the engine can use as it is, just as the tables must in an upgrade.

use super::error::Misfit;
use super::sink::Origin;
use crate::encoding::show;
use crate::parts::Part;
use outboard_wire::command::{Conversion, EngineRecord, Layout};

/// The layouts that an import accepts.
pub(super) struct Layouts {
    pub(super) engine: EngineRecord,
    parts: Vec<Part>,
    /// The operator vouches that the input has these layouts, whatever its lines say.
    assumed: Vec<Layout>,
}

impl Layouts {
    pub(super) fn new(engine: &EngineRecord, assumed: &[Layout]) -> Layouts {
        Layouts { engine: engine.clone(), parts: Part::all(engine, &[]), assumed: assumed.to_vec() }
    }

    /// Fails if an assumed layout is none that the engine can use.
    pub(super) fn check_assumed(&self) -> Result<(), Misfit> {
        let is_usable = |layout: &Layout| self.parts.iter().any(|part| self.usable(part).any(|it| it == *layout));
        let Some(layout) = self.assumed.iter().find(|layout| !is_usable(layout)) else { return Ok(()) };
        let own = self.named(&layout.name).or(self.parts.last()).map_or(&self.engine.layout, |part| &part.layout);
        Err(Misfit::Layout { found: layout.to_string(), own: own.clone() })
    }

    /// Checks the rows for the part whose tables begin at `first`. That is `None` if the engine
    /// has no table with their name.
    pub(super) fn check_rows(&self, origin: &Origin, first: Option<u32>) -> Result<(), Misfit> {
        let part = self.parts.iter().find(|part| Some(part.first) == first);
        part.or_else(|| self.named(origin.name.as_deref()?)).map_or(Ok(()), |part| self.check(origin, part))
    }

    /// The part that takes a timer, if there is one.
    pub(super) fn of_timer(&self, origin: &Origin) -> Result<Option<&Part>, Misfit> {
        let named = |name| self.named(name).or_else(|| self.parts.iter().rfind(|part| self.is_assumed(part)));
        let part = origin.name.as_deref().map_or(self.parts.last(), named);
        part.map(|part| self.check(origin, part).map(|()| part)).transpose()
    }

    /// The part that has, reads or converts a layout of this name.
    fn named(&self, name: &str) -> Option<&Part> {
        let is_it = |layout: Layout| layout.name.eq_ignore_ascii_case(name);
        let knows = |part: &&Part| self.usable(part).chain(self.converted(part)).any(is_it);
        self.parts.iter().rfind(|part| is_it(part.layout.clone())).or_else(|| self.parts.iter().find(knows))
    }

    fn usable(&self, part: &Part) -> impl Iterator<Item = Layout> {
        [part.layout.clone()].into_iter().chain(self.engine.reads.iter().filter_map(|whole| part.within(whole)))
    }

    fn converted(&self, part: &Part) -> impl Iterator<Item = Layout> {
        self.engine.converts.iter().filter_map(|Conversion { source, .. }| part.within(source))
    }

    fn is_assumed(&self, part: &Part) -> bool {
        self.usable(part).any(|layout| self.assumed.contains(&layout))
    }

    fn check(&self, origin: &Origin, part: &Part) -> Result<(), Misfit> {
        // A line without a layout was written for this engine.
        if *origin == Origin::default() || self.is_assumed(part) {
            return Ok(());
        }
        let name = origin.name.as_deref().unwrap_or(&part.layout.name);
        let number_of = |layout: Layout| layout.name.eq_ignore_ascii_case(name).then_some(layout.number);
        let usable: Vec<u32> = self.usable(part).filter_map(number_of).collect();
        let (name, own) = (show(name.as_bytes()), part.layout.clone());
        match (origin.number, usable.iter().max()) {
            (Some(number), _) if usable.contains(&number) => Ok(()),
            (Some(number), _) => Err(Misfit::Layout { found: format!("{name}/{number}"), own }),
            (None, None) => Err(Misfit::Layout { found: name, own }),
            // Programs before 0.4.0 wrote no number, so every number that the line can have must do.
            (None, Some(latest)) => {
                let mut possible = (1..*latest).chain(self.converted(part).filter_map(number_of));
                if possible.all(|number| usable.contains(&number)) {
                    Ok(())
                } else {
                    Err(Misfit::NoNumber { name, own })
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_wire::command::Digest;

    fn layouts(text: &str) -> Vec<Layout> {
        let pairs = text.split_whitespace().filter_map(|layout| layout.rsplit_once('/'));
        pairs.map(|(name, number)| Layout::new(name, number.parse().unwrap())).collect()
    }

    #[test]
    fn a_line_needs_a_layout_that_the_engine_can_use_as_it_is() {
        for (own, reads, converts, assumed, accepted, refused) in [
            ("shop/1", "", "", "", "shop/1 Shop/1 shop", "shop/2 shop/0 store/1 store"),
            ("shop/2", "", "shop/1", "", "shop/2", "shop/1 shop/3 shop"),
            ("shop/2", "", "", "", "shop/2", "shop/1 shop"),
            ("shop/1", "", "shop/0", "", "shop/1", "shop/0 shop"),
            ("shop/2", "shop/1", "", "", "shop/1 shop/2 shop", "shop/3"),
            ("shop/3", "shop/2", "shop/1", "", "shop/2 shop/3", "shop/1 shop"),
            ("shop/1", "shop/2", "", "", "shop/1 shop/2 shop", "shop/3"),
            ("store/1", "shop/1", "", "", "shop/1 shop store/1", "shop/2"),
            ("store/1", "", "shop/1", "", "store/1 store", "shop/1 shop"),
            ("kv/1+shop/1", "kv-basic/1", "", "", "shop/1 shop", "shop/2 store/1"),
            ("kv/1+shop/2", "", "kv/1+shop/1", "", "shop/2", "shop/1 shop"),
            ("kv/1+shop/2", "kv/1+shop/1", "", "", "shop/1 shop/2 shop", "shop/3"),
            ("kv/1+shop/2", "", "kv/1+shop/1", "shop/2", "shop/1 shop store/7", ""),
            ("kv/1+shop/2", "", "kv/1+shop/1", "kv/1", "shop/2", "shop/1 shop"),
        ] {
            let layout = layouts(own).remove(0);
            let conversion = |source| Conversion { source, target: layout.clone() };
            let engine = EngineRecord {
                digest: Digest([0; 32]),
                name: "shop".into(),
                version: "1.0.0".into(),
                reads: layouts(reads),
                converts: layouts(converts).into_iter().map(conversion).collect(),
                layout,
                publishes: None,
                bytes: 1,
            };
            let known = Layouts::new(&engine, &layouts(assumed));
            let last = known.parts.last();
            assert!(known.check_assumed().is_ok() && known.check_rows(&Origin::default(), Some(0)).is_ok());
            assert!(Layouts::new(&engine, &layouts("shop/9")).check_assumed().is_err());
            for (lines, expected) in [(accepted, true), (refused, false)] {
                for line in lines.split_whitespace() {
                    let (name, number) = line.split_once('/').unwrap_or((line, ""));
                    let origin = Origin { name: Some(name.into()), number: number.parse().ok() };
                    let takes_rows = known.check_rows(&origin, last.map(|part| part.first)).is_ok();
                    let takes_timers = known.of_timer(&origin).is_ok_and(|part| part == last);
                    assert_eq!([takes_rows, takes_timers], [expected; 2], "{line} into {own}");
                }
            }
        }
    }
}
