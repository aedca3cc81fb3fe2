//! The categories of commands, as Redis has them.

use std::collections::BTreeMap;
use std::ops::BitOr;
use std::sync::LazyLock;

/// The names in the order of Redis. The place of a name is the number of its bit.
const NAMES: [&str; 22] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "array",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
];

static OF_COMMANDS: LazyLock<BTreeMap<&str, Categories>> = LazyLock::new(|| {
    let mut table = BTreeMap::new();
    let mut categories = Categories::NONE;
    for line in include_str!("categories.txt").lines().filter(|line| !line.starts_with('#')) {
        if !line.starts_with(' ') {
            categories = Categories::NONE;
        }
        for word in line.split_whitespace() {
            match word.strip_prefix('@') {
                Some(name) => categories = categories | Categories::named(name).expect("the table names categories"),
                None => drop(table.insert(word, categories)),
            }
        }
    }
    table
});

/// A set of categories.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Categories(u32);

impl Categories {
    /// No category.
    pub const NONE: Categories = Categories(0);
    /// `@read`
    pub const READ: Categories = Categories(1 << 1);
    /// `@write`
    pub const WRITE: Categories = Categories(1 << 2);
    /// `@pubsub`
    pub const PUBSUB: Categories = Categories(1 << 13);
    /// `@admin`
    pub const ADMIN: Categories = Categories(1 << 14);
    /// `@slow`
    pub const SLOW: Categories = Categories(1 << 16);
    /// `@blocking`
    pub const BLOCKING: Categories = Categories(1 << 17);
    /// `@connection`
    pub const CONNECTION: Categories = Categories(1 << 19);
    /// `@transaction`
    pub const TRANSACTION: Categories = Categories(1 << 20);
    /// `@scripting`
    pub const SCRIPTING: Categories = Categories(1 << 21);
    /// All categories.
    pub const ALL: Categories = Categories((1 << NAMES.len()) - 1);

    /// Returns the category with this name, which has no `@`. Case is ignored.
    pub fn named(name: impl AsRef<[u8]>) -> Option<Categories> {
        NAMES.iter().position(|it| it.as_bytes().eq_ignore_ascii_case(name.as_ref())).map(|bit| Categories(1 << bit))
    }

    /// Returns the categories of the command with this name in lower case, if Redis or Valkey has it.
    pub fn of_command(name: &str) -> Option<Categories> {
        OF_COMMANDS.get(name).copied()
    }

    /// Returns the categories that are in any of these sets.
    pub(crate) const fn union(sets: &[Categories]) -> Categories {
        if let [first, others @ ..] = sets {
            Categories(first.0 | Categories::union(others).0)
        } else {
            Categories::NONE
        }
    }

    /// Returns whether the sets have a category in common.
    pub fn overlaps(self, other: Categories) -> bool {
        self.0 & other.0 != 0
    }

    /// Returns the categories that the other set lacks.
    pub fn without(self, other: Categories) -> Categories {
        Categories(self.0 & !other.0)
    }

    /// Returns each category of the set alone.
    pub fn each(self) -> impl Iterator<Item = Categories> {
        let rests = std::iter::successors(Some(self.0), |rest| Some(rest & rest.wrapping_sub(1)));
        rests.take_while(|rest| *rest != 0).map(|rest| Categories(1 << rest.trailing_zeros()))
    }

    /// Returns the names, without `@`.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.each().map(|one| NAMES[one.0.trailing_zeros() as usize])
    }
}

impl BitOr for Categories {
    type Output = Categories;

    fn bitor(self, other: Categories) -> Categories {
        Categories(self.0 | other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_constants_and_the_table_have_the_names_of_redis() {
        use Categories as C;
        let all = C::READ | C::WRITE | C::PUBSUB | C::ADMIN | C::SLOW | C::BLOCKING | C::CONNECTION | C::TRANSACTION;
        let names = |categories: Categories| categories.names().collect::<Vec<_>>().join(" ");
        assert_eq!(names(all | C::SCRIPTING), "read write pubsub admin slow blocking connection transaction scripting");
        assert_eq!(C::of_command("sync").map(names).as_deref(), Some("admin slow dangerous"));
        assert_eq!(C::of_command("object|freq").map(names).as_deref(), Some("keyspace read slow"));
        assert_eq!(C::of_command("order"), None);
    }
}
