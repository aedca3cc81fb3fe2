//! The version in the manifest of an extension, which also names its bases as build metadata:
//! `1.0.0+on.redis.0.2.0`. `host/wire/src/engine_version.rs` reads it.

use super::TableRange;
use crate::guest::ExportedEngine;
use crate::marks::EngineMark;

/// Maximum length of a version, as a node checks it.
const VERSION_BYTES_MAX: usize = 64;

/// The version in the manifest of an engine. The description of the tables names its modules.
pub(crate) fn of<T: ExportedEngine>() -> String {
    let is_module = |mark: &EngineMark| T::MODULES.iter().any(|it| it.is_module && it.name() == mark.name);
    let bases = std::iter::successors(T::MARK.and_then(|mark| mark.base), |base| base.base);
    // Readers look for bases only if the layout has an extension.
    let is_extension = TableRange::of(T::ENGINE.layout).is_extension();
    with_bases(T::ENGINE.version, bases.filter(|base| is_extension && (base.base.is_none() || !is_module(base))))
}

/// Appends the bases to an engine's own version, the nearest first. If they do not all fit, the
/// last one counts most, because it is the one that the program may have a newer version of.
fn with_bases<'a>(own: &str, bases: impl IntoIterator<Item = &'a EngineMark>) -> String {
    let bases: Vec<String> = bases.into_iter().map(|base| ["on", base.name, numbers(base.version)].join(".")).collect();
    let joined = |own: &str, bases: &[String]| [own, &bases.join(".")].join(if own.contains('+') { "." } else { "+" });
    let longest = (0..bases.len()).map(|skipped| joined(own, &bases[skipped..]));
    let shortest = bases.last().map(|last| joined(numbers(own), std::slice::from_ref(last)));
    longest.chain(shortest).find(|version| version.len() <= VERSION_BYTES_MAX).unwrap_or_else(|| own.to_owned())
}

fn numbers(version: &str) -> &str {
    version.split(['-', '+']).next().unwrap_or(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REDIS: EngineMark =
        EngineMark { file: "", tables: &[], base: None, name: "redis", version: "0.2.0", converts: 0 };
    const SHOP: EngineMark = EngineMark { base: Some(&REDIS), name: "shop", version: "3.0.0-rc.1", ..REDIS };

    #[test]
    fn the_bases_follow_the_own_version_as_far_as_they_fit() {
        assert_eq!(with_bases("1.0.0", None), "1.0.0");
        assert_eq!(with_bases("1.0.0", Some(&REDIS)), "1.0.0+on.redis.0.2.0");
        assert_eq!(with_bases("1.0.0+abc", [&SHOP, &REDIS]), "1.0.0+abc.on.shop.3.0.0.on.redis.0.2.0");
        let long = format!("1.0.0+{}", "a".repeat(40));
        assert_eq!(with_bases(&long, [&SHOP, &REDIS]), format!("{long}.on.redis.0.2.0"));
        assert_eq!(with_bases(&format!("{long}0123456789"), [&SHOP, &REDIS]), "1.0.0+on.redis.0.2.0");
    }
}
