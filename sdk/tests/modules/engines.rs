//! A small base, and modules that count: each has its own table 0, a timer and housekeeping.
//! `tests/engines/module-lists` makes components of the same engines.

use outboard_sdk::{Converted, Record, Result};

pub(crate) mod base {
    use outboard_sdk::{Key, OneOrMore, Result, Store, Table, Value, View, call::AnyReply, command};

    outboard_sdk::engine! {
        name: "base", version: "0.1.0", layout: "base/1", replaceable: ["SPARE"], library: true,
        tables: { VALUES: Table<u64> = 0 },
        commands: [set, get, spare, any, has],
    }

    /// SET key number -- stores a number.
    #[command(write)]
    fn set(store: &mut Store, key: Key, number: u64) -> Result<()> {
        VALUES.put(store, &key, &number);
        Ok(())
    }

    /// GET key -- the number.
    #[command(read)]
    fn get(view: &View, key: Key) -> Result<Option<u64>> {
        VALUES.get(view, &key)
    }

    /// SPARE -- gives way to a module.
    #[command(read)]
    fn spare(_: &View) -> Result<&'static str> {
        Ok("base")
    }

    /// ANY word [word ...] -- runs any command.
    #[command(write)]
    fn any(store: &mut Store, words: OneOrMore<Value>) -> Result<AnyReply> {
        store.call(words)
    }

    /// HAS name -- whether there is such a command.
    #[command(read)]
    fn has(view: &View, name: String) -> Result<bool> {
        Ok(view.has_command(&name))
    }
}

/// A module whose layout stores each count multiplied by a factor.
macro_rules! counter {
    ($macro:ident $module:ident $table:ident $name:literal $add:literal $count:literal $later:literal
     $due:literal $factor:literal $($fields:tt)*) => {
        pub(crate) mod $module {
            use outboard_sdk::{Key, ReadAccess, Result, Store, Table, View, command};

            outboard_sdk::$macro! {
                name: $name, version: "1.2.3", extends: super::base::ENGINE,
                tables: { $table: Table<u64> = 0 },
                commands: [add, count, later, housekeeping, housekeeping_due],
                $($fields)*
            }

            /// Counts a key.
            #[command(write, name = $add)]
            fn add(store: &mut Store, key: Key) -> Result<u64> {
                let count = count(&store.view(), key.clone())? + 1;
                $table.put(store, &key, &(count * $factor));
                Ok(count)
            }

            /// The count of a key.
            #[command(read, name = $count)]
            fn count(view: &View, key: Key) -> Result<u64> {
                Ok($table.get(view, &key)?.unwrap_or(0) / $factor)
            }

            /// Counts a key in a second.
            #[command(write, name = $later)]
            fn later(store: &mut Store, key: Key) -> Result<()> {
                store.schedule_as("same name", store.now_ms() + 1_000, ($add, &key))
            }

            /// Counts its runs.
            #[command(write)]
            fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
                add(store, Key(b"runs".to_vec()))?;
                housekeeping_due(&store.view())
            }

            /// A time in the far future.
            #[command(read, name = "HOUSEKEEPING-DUE")]
            fn housekeeping_due(_: &View) -> Result<Option<u64>> {
                Ok(Some($due))
            }
        }
    };
}

counter!(module a A "a" "A.ADD" "A.COUNT" "A.LATER" 9_000_000_000_002 1 listed_as: ("First", 7));
counter!(module b B "b" "B.ADD" "B.COUNT" "B.LATER" 9_000_000_000_001 1);
counter!(module c C "c" "C.ADD" "C.COUNT" "C.LATER" 9_000_000_000_003 1);
counter!(engine extension A "a" "A.ADD" "A.COUNT" "A.LATER" 9_000_000_000_002 1 library: true);
counter!(module a2 A "a" "A.ADD" "A.COUNT" "A.LATER" 9_000_000_000_002 10
    layout: "a/2", converts: ["a/1" => (super::times_ten, super::by_ten)]);
counter!(module b2 B "b" "B.ADD" "B.COUNT" "B.LATER" 9_000_000_000_001 10
    layout: "b/2", converts: ["b/1" => (super::times_ten, super::by_ten)]);

fn scaled(record: Record, converted: &mut Converted, scale: fn(u64) -> u64) -> Result<()> {
    let count = u64::from_le_bytes(record.value.try_into().map_err(|_| "ERR not a count")?);
    converted.put(record.table, record.key, scale(count).to_le_bytes());
    Ok(())
}

fn times_ten(record: Record, converted: &mut Converted) -> Result<()> {
    scaled(record, converted, |count| count * 10)
}

fn by_ten(record: Record, converted: &mut Converted) -> Result<()> {
    scaled(record, converted, |count| count / 10)
}

/// It uses the module `a` if that is there, and replaces a command of the base.
pub(crate) mod reader {
    use outboard_sdk::{Key, Result, View, command};

    outboard_sdk::module! { name: "reader", version: "0.1.0", extends: super::base::ENGINE, commands: [peek, spare] }

    /// PEEK key -- the count in `a`.
    #[command(read)]
    fn peek(view: &View, key: Key) -> Result<Option<u64>> {
        view.has_command("a.count").then(|| view.call(("A.COUNT", &key))).transpose()
    }

    /// SPARE -- replaces that of the base.
    #[command(read)]
    fn spare(_: &View) -> Result<&'static str> {
        Ok("reader")
    }
}

macro_rules! empty_modules {
    ($($module:ident $name:literal)*) => {
        $(mod $module { outboard_sdk::module! { name: $name, version: "0.1.0", extends: super::base::ENGINE } })*
    };
}

empty_modules! {
    m0 "module-number-0" m1 "module-number-1" m2 "module-number-2" m3 "module-number-3"
    m4 "module-number-4" m5 "module-number-5" m6 "module-number-6" m7 "module-number-7"
    m8 "module-number-8" m9 "module-number-9" m10 "module-number-10" m11 "module-number-11"
    m12 "module-number-12" m13 "module-number-13" m14 "module-number-14" m15 "module-number-15"
    m16 "module-number-16" m17 "module-number-17" m18 "module-number-18" m19 "module-number-19"
}

/// Defines an engine for each list. `with_list!(name, then, rest)` calls the macro `then` with the
/// path of the one that has this name.
macro_rules! lists {
    ($d:tt $($list:ident [$($module:ident)*])*) => {
        $(pub(crate) mod $list {
            outboard_sdk::engine! {
                name: "listed", version: "0.1.0", extends: super::base::ENGINE, library: true,
                modules: [$(super::$module::MODULE),*],
            }
        })*

        macro_rules! with_list {
            ($d name:expr, $d then:ident, $d($d rest:tt)*) => {
                match $d name {
                    $(stringify!($list) => $d then!(engines::$list::ENGINE, $d($d rest)*),)*
                    _ => $d then!(engines::extension::ENGINE, $d($d rest)*),
                }
            };
        }
        pub(crate) use with_list;
    };
}

// The digits are the layouts of a, b and c. The order within the lists varies.
lists! { $
    l000 [] l001 [c] l010 [b] l011 [c b] l020 [b2] l021 [c b2]
    l100 [a] l101 [a c] l110 [a b] l111 [b a c] l120 [b2 a] l121 [a c b2]
    l200 [a2] l201 [c a2] l210 [b a2] l211 [a2 b c] l220 [a2 b2] l221 [c a2 b2]
    many [b m0 m1 m2 m3 m4 m5 m6 m7 m8 m9 m10 m11 m12 m13 m14 m15 m16 m17 m18 m19 a]
    all [c reader a b]
    reordered [b a c reader]
}
