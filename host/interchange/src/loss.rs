//! The kinds of data that an import or an export can leave out or repeat.
//!
//! There is one rule: a command succeeds only if the user has named every kind that it loses, with
//! `--allow-loss`. [`Losses::admit`] applies the rule before anything is written, and
//! [`Losses::lacks`] at the end. What the user has selected away, as with `--prefix`, is no loss.

use std::fmt;

/// Defines [`Loss`] from rows of the form `Variant = name, description;`.
macro_rules! kinds {
    ($($variant:ident = $name:literal, $description:literal;)*) => {
        /// A kind of data that is left out or repeated.
        #[derive(Copy, Clone, Eq, PartialEq, Debug)]
        pub enum Loss {
            $(#[doc = $description] $variant,)*
        }

        impl Loss {
            /// All kinds.
            pub const ALL: &[Loss] = &[$(Loss::$variant,)*];

            /// The word for this kind in `--allow-loss`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Loss::$variant => $name,)*
                }
            }

            /// What the kind includes.
            pub fn description(self) -> &'static str {
                match self {
                    $(Loss::$variant => $description,)*
                }
            }
        }
    };
}

kinds! {
    Records = "records", "Lines and keys that are invalid, unreadable, too long or rejected by the engine";
    Types = "types", "Keys of a type that the target cannot hold, such as those of a module";
    Databases = "databases", "Databases that the user may not read, or that the target lacks";
    Shards = "shards", "The keys of shards that cannot be read";
    Writes = "writes", "What the source has written during or after its snapshot";
    Fields = "fields", "Fields and columns of a file that have no meaning for an import";
    Expiries = "expiries", "Leases of etcd and expiries of hash fields; the data then stays";
    Streams = "streams", "What XADD IDMP and XNACK have stored in streams";
    Compactions = "compactions", "Compaction rules of time series, or their current buckets";
    Indexes = "indexes", "Search indexes, or their aliases, synonyms and options";
    Functions = "functions", "Function libraries";
    ModuleData = "module-data", "Other data of modules that is no key, such as watches";
    Tables = "tables", "The tables of an engine";
    Timers = "timers", "Timers";
    ExistingKeys = "existing-keys", "Keys of the cluster that a file of commands adds to, deletes or flushes";
    RepeatedTimers = "repeated-timers", "The certainty that a timer which is due has not run already";
}

/// Something that is left out or repeated.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct LeftOut {
    /// The kind that allows it.
    pub kind: Loss,
    /// Completes the sentence "left out: …".
    pub what: String,
}

impl Loss {
    /// Describes a loss of this kind.
    pub fn of(self, what: impl Into<String>) -> LeftOut {
        LeftOut { kind: self, what: what.into() }
    }
}

/// A set of kinds. It is displayed as the value of `--allow-loss`.
#[derive(Copy, Clone, Default, Eq, PartialEq, Debug)]
pub struct Losses(u32);

impl Losses {
    /// Adds a kind.
    pub fn insert(&mut self, kind: Loss) {
        self.0 |= 1 << kind as u32;
    }

    /// Whether the set has a kind.
    pub fn contains(self, kind: Loss) -> bool {
        self.0 & (1 << kind as u32) != 0
    }

    /// The kinds of both sets.
    pub fn union(self, other: Losses) -> Losses {
        Losses(self.0 | other.0)
    }

    /// The names of the kinds.
    pub fn names(self) -> Vec<&'static str> {
        Loss::ALL.iter().filter(|kind| self.contains(**kind)).map(|kind| kind.name()).collect()
    }

    /// If these allowed kinds lack one that was `found`, returns the set that allows all.
    pub fn lacks(self, found: Losses) -> Option<Losses> {
        Some(self.union(found)).filter(|needed| *needed != self)
    }

    /// Fails unless these allowed kinds include all that would be left out.
    pub fn admit(self, left_out: &[LeftOut]) -> Result<(), NotAllowed> {
        let Some(needed) = self.lacks(left_out.iter().map(|it| it.kind).collect()) else { return Ok(()) };
        let others = left_out.iter().filter(|it| !self.contains(it.kind));
        Err(NotAllowed { left_out: others.map(|it| it.what.clone()).collect(), needed })
    }
}

impl FromIterator<Loss> for Losses {
    fn from_iter<I: IntoIterator<Item = Loss>>(kinds: I) -> Losses {
        let mut all = Losses::default();
        kinds.into_iter().for_each(|kind| all.insert(kind));
        all
    }
}

impl fmt::Display for Losses {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.names().join(","))
    }
}

/// A command would lose something that the user has not allowed.
#[derive(Debug, thiserror::Error)]
pub struct NotAllowed {
    /// What it would leave out.
    pub left_out: Vec<String>,
    /// The value of `--allow-loss` with which the command goes ahead.
    pub needed: Losses,
}

impl fmt::Display for NotAllowed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// Maximum number of things that the message names.
        const NAMED_MAX: usize = 10;

        let (named, others) = self.left_out.split_at(self.left_out.len().min(NAMED_MAX));
        write!(formatter, "it would leave out {}", named.join("; and "))?;
        if !others.is_empty() {
            write!(formatter, "; and {} more", others.len())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_what_is_not_allowed_and_the_whole_flag() {
        let left_out = [Loss::Timers.of("the timers"), Loss::Indexes.of("the index a"), Loss::Tables.of("the table B")];
        let refusal =
            Losses::from_iter([Loss::Timers, Loss::Fields]).admit(&left_out).expect_err("two are not allowed");

        assert_eq!(refusal.to_string(), "it would leave out the index a; and the table B");
        assert_eq!(refusal.needed.to_string(), "fields,indexes,tables,timers");
        assert!(refusal.needed.admit(&left_out).is_ok() && Losses::default().admit(&[]).is_ok());
    }
}
