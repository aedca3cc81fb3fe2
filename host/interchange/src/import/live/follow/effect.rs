//! Says what a command from the source's stream changes, and what the cluster does for it.
//!
//! A source sends effects: a script arrives as its writes, SPOP as SREM, BLPOP as LPOP, and an
//! expiry as a time or as DEL. So a command gives the same result when it runs later.

use super::indexes;
use super::plain::simplify;
use crate::import::digest;
use crate::import::pipeline::Place;
use bytes::Bytes;

/// The number of databases of the engine `redis`.
pub(super) const DATABASES: u8 = 16;

/// Which databases of the source go where.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Databases {
    /// Each keeps its number.
    All,
    One {
        source: u64,
        target: u8,
    },
}

/// The source uses a database with this number, which the cluster lacks.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct NoDatabase(pub(super) u64);

impl Databases {
    /// Returns `None` for a database that is not followed.
    pub(super) fn target(self, number: u64) -> Result<Option<u8>, NoDatabase> {
        match self {
            Databases::All if number < DATABASES.into() => Ok(Some(number as u8)),
            Databases::All => Err(NoDatabase(number)),
            Databases::One { source, target } => Ok((number == source).then_some(target)),
        }
    }

    /// The number at the source of a database that is followed.
    pub(super) fn source(self, target: u8) -> u64 {
        if let Databases::One { source, .. } = self { source } else { target.into() }
    }

    /// The databases of the cluster that become equal to the source.
    pub(super) fn targets(self) -> impl Iterator<Item = u8> {
        if let Databases::One { target, .. } = self { target..=target } else { 0..=DATABASES - 1 }
    }
}

/// What a command changes.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) enum Reach {
    Keys(Vec<Place>),
    /// Whole databases, or keys that are not known.
    Everything,
    Libraries,
}

/// A command for the cluster.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) struct Write {
    /// The name, in uppercase.
    pub(super) name: String,
    pub(super) database: u8,
    /// `None` if the command cannot be passed on, so that its reach has to be copied.
    pub(super) words: Option<Vec<Bytes>>,
    pub(super) reach: Reach,
    /// The keys from whose values it computes those of others.
    pub(super) inputs: Vec<Place>,
}

impl Write {
    /// Translates a command in the source's database `number`. Returns `None` if it changes nothing
    /// that is followed. Unless `is_whole`, the words are only the first ones.
    pub(super) fn of(
        mut words: Vec<Bytes>,
        is_whole: bool,
        number: u64,
        databases: Databases,
    ) -> Result<Option<Write>, NoDatabase> {
        let mut name = crate::encoding::show(&words.first().map(|name| name.to_ascii_uppercase()).unwrap_or_default());
        if !simplify(&mut name, &mut words) {
            return Ok(None);
        }
        let parse = |word: Option<&Bytes>| str::from_utf8(word?).ok()?.parse::<u64>().ok();
        let after = |option: &str, from: usize| {
            let pairs = words.get(from..).unwrap_or_default().windows(2);
            pairs
                .filter(|pair| pair[0].eq_ignore_ascii_case(option.as_bytes()))
                .map(|pair| &pair[1])
                .collect::<Vec<_>>()
        };
        let (mut can_pass, mut target) = (is_whole, Some(0));
        let reach = match (name.as_str(), databases) {
            // Messages are no data, and a client loads its scripts again.
            ("PING" | "REPLCONF" | "PUBLISH" | "SPUBLISH" | "SCRIPT", _) => return Ok(None),
            ("FUNCTION", _) => Reach::Libraries,
            ("FLUSHALL" | "SWAPDB", Databases::All) => Reach::Everything,
            ("FLUSHALL", Databases::One { target: database, .. }) => {
                (words, target) = (vec!["FLUSHDB".into()], Some(database));
                Reach::Everything
            }
            ("SWAPDB", Databases::One { source, .. }) => {
                can_pass = false;
                target = [1, 2].into_iter().any(|at| parse(words.get(at)) == Some(source)).then_some(0);
                Reach::Everything
            }
            ("MOVE" | "COPY", _) => {
                let (key, other) = if name == "MOVE" { (1, words.get(2)) } else { (2, after("DB", 3).pop()) };
                let places = [(number, words.get(1)), (parse(other).unwrap_or(number), words.get(key))];
                let mut keys = Vec::new();
                for (number, key) in places {
                    keys.extend(databases.target(number)?.zip(key.cloned()));
                }
                can_pass &= databases == Databases::All || other.is_none();
                target = keys.first().map(|(database, _)| *database);
                Reach::Keys(keys)
            }
            (name, _) if indexes::is_change(name) => {
                target = databases.target(number)?;
                Reach::Keys(Vec::new())
            }
            (name, _) => {
                let Some(database) = databases.target(number)? else { return Ok(None) };
                target = Some(database);
                let rest = |from: usize| words.iter().skip(from);
                let keys = match name {
                    "FLUSHDB" | "EVAL" | "EVALSHA" => None,
                    "DEL" | "UNLINK" | "PFCOUNT" => is_whole.then(|| rest(1).collect()),
                    "MSET" | "MSETNX" => is_whole.then(|| rest(1).step_by(2).collect()),
                    "JSON.MSET" | "TS.MADD" => is_whole.then(|| rest(1).step_by(3).collect()),
                    "MSETEX" => {
                        let count = parse(words.get(1)).filter(|_| is_whole);
                        count.map(|count| rest(2).step_by(2).take(count as usize).collect())
                    }
                    "RENAME" | "RENAMENX" | "SMOVE" | "LMOVE" | "RPOPLPUSH" | "BLMOVE" | "BRPOPLPUSH" => {
                        Some(rest(1).take(2).collect())
                    }
                    "TS.CREATERULE" | "TS.DELETERULE" => Some(rest(1).take(2).collect()),
                    "BITOP" | "XGROUP" => Some(rest(2).take(1).collect()),
                    "SORT" | "GEORADIUS" | "GEORADIUSBYMEMBER" => {
                        Some([after("STORE", 2), after("STOREDIST", 2)].concat())
                    }
                    _ => Some(rest(1).take(1).collect()),
                };
                let places =
                    |keys: Vec<&Bytes>| Reach::Keys(keys.into_iter().map(|key| (database, key.clone())).collect());
                keys.filter(|keys| !keys.is_empty()).map_or(Reach::Everything, places)
            }
        };
        Ok(target.map(|database| {
            let inputs = inputs(&name, &words).iter().map(|key| (database, key.clone())).collect();
            Write { name, database, words: can_pass.then_some(words), reach, inputs }
        }))
    }

    pub(super) fn keys(&self) -> &[Place] {
        if let Reach::Keys(keys) = &self.reach { keys } else { &[] }
    }

    /// The databases of a SWAPDB that is passed on.
    pub(super) fn swapped(&self) -> Option<[u8; 2]> {
        let [_, one, other] = self.words.as_deref().filter(|_| self.name == "SWAPDB")? else { return None };
        let [one, other] = [one, other].map(|number| digest::parse(number).filter(|number| *number < DATABASES));
        Some([one?, other?])
    }

    /// A command in database 0.
    #[cfg(test)]
    pub(super) fn parse(line: &'static str) -> Write {
        Write::of(line.split(' ').map(Bytes::from).collect(), true, 0, Databases::All).unwrap().unwrap()
    }
}

fn inputs<'a>(name: &str, words: &'a [Bytes]) -> &'a [Bytes] {
    let range = match name {
        "RENAME" | "RENAMENX" | "COPY" | "MOVE" | "SMOVE" | "LMOVE" | "RPOPLPUSH" => 1..2,
        "SORT" | "GEORADIUS" | "GEORADIUSBYMEMBER" => 1..2,
        "ZRANGESTORE" | "GEOSEARCHSTORE" => 2..3,
        "SUNIONSTORE" | "SINTERSTORE" | "SDIFFSTORE" | "PFMERGE" => 2..words.len(),
        "BITOP" => 3..words.len(),
        "ZUNIONSTORE" | "ZINTERSTORE" | "ZDIFFSTORE" => {
            3..3 + words.get(2).and_then(|count| digest::parse::<u32>(count)).unwrap_or(0) as usize
        }
        _ => 0..0,
    };
    words.get(range).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Databases = Databases::One { source: 3, target: 1 };

    /// Shows the command that is sent, or `copy`, and its reach.
    fn effect(line: &'static str, number: u64, databases: Databases) -> String {
        let write = Write::of(line.split(' ').map(Bytes::from).collect(), true, number, databases).unwrap();
        let Some(write) = write else { return "nothing".to_owned() };
        let keys = write.keys().iter().map(|(database, key)| format!(" {database}/{}", key.escape_ascii()));
        let name = write.words.as_ref().map_or("copy".to_owned(), |words| words[0].escape_ascii().to_string());
        format!("{name} in {}:{}", write.database, keys.collect::<String>())
    }

    #[test]
    fn a_command_reaches_the_keys_that_it_writes() {
        for (line, expected) in [
            ("incr a", "incr in 2: 2/a"),
            ("MSET a 1 b 2", "MSET in 2: 2/a 2/b"),
            ("MSETEX 2 a 1 b 2 PXAT 5", "MSETEX in 2: 2/a 2/b"),
            ("JSON.MSET a $ 1 b $ 2", "JSON.MSET in 2: 2/a 2/b"),
            ("TS.MADD a 1 2 b 1 2", "TS.MADD in 2: 2/a 2/b"),
            ("TS.CREATERULE a b AGGREGATION avg 10", "TS.CREATERULE in 2: 2/a 2/b"),
            ("BF.MADD a b c", "BF.MADD in 2: 2/a"),
            ("FT._CREATEIFNX i SCHEMA a TAG", "FT.CREATE in 2:"),
            ("LMOVE a b LEFT LEFT", "LMOVE in 2: 2/a 2/b"),
            ("XGROUP CREATE s g 0", "XGROUP in 2: 2/s"),
            ("SORT a ALPHA store b", "SORT in 2: 2/b"),
            ("MOVE a 5", "MOVE in 2: 2/a 5/a"),
            ("COPY a b db 5", "COPY in 2: 2/a 5/b"),
            ("PUBLISH news hello", "nothing"),
        ] {
            assert_eq!(effect(line, 2, Databases::All), expected);
        }
        assert_eq!(Write::of(vec!["DEL".into(), "a".into()], true, 16, Databases::All), Err(NoDatabase(16)));
    }

    #[test]
    fn no_command_leaves_the_one_database_that_is_followed() {
        for (line, number, expected) in [
            ("INCR a", 3, "INCR in 1: 1/a"),
            ("INCR a", 1, "nothing"),
            ("FLUSHDB", 1, "nothing"),
            ("FLUSHALL ASYNC", 0, "FLUSHDB in 1:"),
            ("SWAPDB 0 1", 3, "nothing"),
            ("SWAPDB 0 3", 0, "copy in 0:"),
            ("MOVE a 0", 3, "copy in 1: 1/a"),
            ("COPY a b DB 3", 0, "copy in 1: 1/b"),
            ("COPY a b", 3, "COPY in 1: 1/a 1/b"),
            ("COPY a b", 0, "nothing"),
        ] {
            assert_eq!(effect(line, number, ONE), expected, "{line}");
        }
    }
}
