//! The version in the manifest of an extension, which also names its bases as build metadata:
//! `1.0.0+on.redis.0.2.0`. `host/wire/src/engine_version.rs` reads it.

use crate::marks::EngineMark;

/// Maximum length of a version, as a node checks it.
const VERSION_BYTES_MAX: usize = 64;

/// Appends the bases to an engine's own version, the nearest first. If they do not all fit, the
/// last one counts most, because it is the one that the program may have a newer version of.
pub(crate) fn with_bases(own: &str, base: Option<&EngineMark>) -> String {
    let bases = std::iter::successors(base, |base| base.base);
    let bases: Vec<String> = bases.map(|base| ["on", base.name, numbers(base.version)].join(".")).collect();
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
        assert_eq!(with_bases("1.0.0+abc", Some(&SHOP)), "1.0.0+abc.on.shop.3.0.0.on.redis.0.2.0");
        let long = format!("1.0.0+{}", "a".repeat(40));
        assert_eq!(with_bases(&long, Some(&SHOP)), format!("{long}.on.redis.0.2.0"));
        assert_eq!(with_bases(&format!("{long}0123456789"), Some(&SHOP)), "1.0.0+on.redis.0.2.0");
    }
}
