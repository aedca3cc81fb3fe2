//! The categories of commands, as Redis has them.

use hashbrown::HashMap;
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

static OF_COMMANDS: LazyLock<HashMap<&str, Categories>> = LazyLock::new(|| {
    let mut table = HashMap::new();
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
pub(crate) struct Categories(u32);

impl Categories {
    pub(crate) const NONE: Categories = Categories(0);
    pub(crate) const READ: Categories = Categories(1 << 1);
    pub(crate) const WRITE: Categories = Categories(1 << 2);
    pub(crate) const PUBSUB: Categories = Categories(1 << 13);
    pub(crate) const ADMIN: Categories = Categories(1 << 14);
    pub(crate) const SLOW: Categories = Categories(1 << 16);
    pub(crate) const BLOCKING: Categories = Categories(1 << 17);
    pub(crate) const CONNECTION: Categories = Categories(1 << 19);
    pub(crate) const TRANSACTION: Categories = Categories(1 << 20);
    pub(crate) const SCRIPTING: Categories = Categories(1 << 21);
    pub(crate) const ALL: Categories = Categories((1 << NAMES.len()) - 1);

    /// Returns the category with this name, which has no `@`. Case is ignored.
    pub(crate) fn named(name: impl AsRef<[u8]>) -> Option<Categories> {
        NAMES.iter().position(|it| it.as_bytes().eq_ignore_ascii_case(name.as_ref())).map(|bit| Categories(1 << bit))
    }

    /// Returns the categories of the command with this name in lower case, if Redis or Valkey has it.
    pub(crate) fn of_command(name: &str) -> Option<Categories> {
        OF_COMMANDS.get(name).copied()
    }

    pub(crate) fn overlaps(self, other: Categories) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) fn without(self, other: Categories) -> Categories {
        Categories(self.0 & !other.0)
    }

    /// Returns each category of the set alone.
    pub(crate) fn each(self) -> impl Iterator<Item = Categories> {
        (0..NAMES.len()).map(|bit| Categories(1 << bit)).filter(move |one| one.overlaps(self))
    }

    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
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
