//! The versions of engines, and of the bases that an extension contains.
//!
//! The SDK appends the bases to the version in the manifest, the nearest first:
//! `1.0.0+on.shop.3.0.0.on.redis.0.2.0`. See `sdk/src/extension/version.rs`.

use crate::command::{EngineRecord, Layout};

/// The version of `redis` and `kv` in all releases whose SDK did not name the base.
const UNNAMED_BASE_VERSION: &str = "0.1.0";

/// Splits a version into the author's and the bases, each with its name and version, the nearest
/// last. The first is the one that extends no other.
fn split<'a>(version: &'a str, layout: &Layout) -> (&'a str, Vec<(&'a str, &'a str)>) {
    let (mut own, mut bases) = (version, Vec::new());
    while bases.len() + 1 < layout.parts().count()
        && let Some((before, base)) = last_base(own)
    {
        bases.push(base);
        own = before;
    }
    (own, bases)
}

fn last_base(version: &str) -> Option<(&str, (&str, &str))> {
    let (rest, _) = version.rmatch_indices('.').nth(2).map(|(at, _)| version.split_at(at))?;
    let numbers = &version[rest.len() + 1..];
    let (rest, name) = rest.rsplit_once('.')?;
    let before = rest.strip_suffix("+on").or_else(|| rest.strip_suffix(".on").filter(|it| it.contains('+')))?;
    numbers.split('.').all(|number| number.parse::<u64>().is_ok()).then_some((before, (name, numbers)))
}

/// The version that the author of an engine with this layout has written.
pub fn own_version<'a>(version: &'a str, layout: &Layout) -> &'a str {
    split(version, layout).0
}

/// The version of the engine at the bottom of one with this version and layout.
pub fn base_version<'a>(version: &'a str, layout: &Layout) -> &'a str {
    let (own, bases) = split(version, layout);
    let unnamed = if *layout == layout.base() { own } else { UNNAMED_BASE_VERSION };
    bases.first().map_or(unnamed, |(_, version)| version)
}

impl EngineRecord {
    /// The version that the author has written.
    pub fn own_version(&self) -> &str {
        own_version(&self.version, &self.layout)
    }

    /// The name and version of each engine that this one contains, as far as they are known. The
    /// first is the one that extends no other.
    pub fn bases(&self) -> Vec<(&str, &str)> {
        let (_, bases) = split(&self.version, &self.layout);
        if !bases.is_empty() || self.layout == self.layout.base() {
            return bases;
        }
        let embedded = ["redis", "kv"].into_iter().filter(|name| self.layout.base() == Layout::new(name, 1));
        embedded.map(|name| (name, UNNAMED_BASE_VERSION)).collect()
    }
}

/// Whether a version precedes another one, by the rules of semantic versioning.
pub fn is_older(version: &str, other: &str) -> bool {
    precedence(version) < precedence(other)
}

/// A part between dots. Numbers precede words.
type Identifier<'a> = Result<u64, &'a str>;

/// The numbers, whether it is a release, and the parts of a pre-release.
fn precedence(version: &str) -> (Vec<Identifier<'_>>, bool, Vec<Identifier<'_>>) {
    fn identifiers(text: &str) -> Vec<Identifier<'_>> {
        text.split('.').map(|part| part.parse().map_err(|_| part)).collect()
    }
    let version = version.split_once('+').map_or(version, |(version, _)| version);
    let (numbers, early) = version.split_once('-').unwrap_or((version, ""));
    (identifiers(numbers), early.is_empty(), identifiers(early))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Digest;

    #[test]
    fn the_bases_are_read_from_the_version_or_the_layout() {
        for (version, layout, own, bases) in [
            ("1.0.0+on.redis.0.2.0", "redis/1+a", "1.0.0", &[("redis", "0.2.0")][..]),
            ("1.0.0+x.on.b.3.0.0.on.kv.0.2.0", "kv/1+b/1+a", "1.0.0+x", &[("kv", "0.2.0"), ("b", "3.0.0")]),
            ("1.0.0+build.1.2.3", "redis/1+a", "1.0.0+build.1.2.3", &[("redis", "0.1.0")]),
            ("1.0.0", "shop/1+a", "1.0.0", &[]),
            ("1.0.0+on.linux.6.1.0", "redis", "1.0.0+on.linux.6.1.0", &[]),
        ] {
            let engine = EngineRecord {
                digest: Digest([0; 32]),
                name: "a".into(),
                version: version.into(),
                layout: Layout::new(layout, 1),
                reads: vec![],
                converts: vec![],
                publishes: None,
                bytes: 1,
            };
            assert_eq!((engine.title(), engine.bases()), (format!("a {own}"), bases.to_vec()));
        }
    }

    #[test]
    fn versions_are_ordered_by_their_numbers_and_a_release_follows_its_candidates() {
        let ordered = ["0.9.0+z", "0.10.0-2", "0.10.0-rc", "0.10.0-rc.2", "0.10.0-rc.10", "0.10.0", "1.0.0"];
        assert!(ordered.windows(2).all(|pair| is_older(pair[0], pair[1]) && !is_older(pair[1], pair[0])));
        assert!(!is_older("1.0.0+a", "1.0.0+b"));
    }
}
