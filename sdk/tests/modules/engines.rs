//! A small base, and modules that count: each has its own table 0, a timer and housekeeping.

pub(crate) mod base {
    use outboard_sdk::{Key, OneOrMore, Result, Store, Table, Value, View, call::AnyReply, command};

    outboard_sdk::engine! {
        name: "base", version: "0.1.0", layout: "base/1", replaceable: ["SPARE"],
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
    ($module:ident $name:literal $add:literal $count:literal $later:literal $due:literal $factor:literal $($fields:tt)*) => {
        pub(crate) mod $module {
            use outboard_sdk::{Key, ReadAccess, Result, Store, Table, View, command};

            outboard_sdk::module! {
                name: $name, version: "1.2.3", extends: super::base::ENGINE,
                tables: { COUNTS: Table<u64> = 0 },
                commands: [add, count, later, housekeeping, housekeeping_due],
                $($fields)*
            }

            /// Counts a key.
            #[command(write, name = $add)]
            fn add(store: &mut Store, key: Key) -> Result<u64> {
                let count = count(&store.view(), key.clone())? + 1;
                COUNTS.put(store, &key, &(count * $factor));
                Ok(count)
            }

            /// The count of a key.
            #[command(read, name = $count)]
            fn count(view: &View, key: Key) -> Result<u64> {
                Ok(COUNTS.get(view, &key)?.unwrap_or(0) / $factor)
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

counter!(a "a" "A.ADD" "A.COUNT" "A.LATER" 9_000_000_000_002 1 listed_as: ("First", 7));
counter!(b "b" "B.ADD" "B.COUNT" "B.LATER" 9_000_000_000_001 1);
counter!(c "c" "C.ADD" "C.COUNT" "C.LATER" 9_000_000_000_003 1);
counter!(a2 "a" "A.ADD" "A.COUNT" "A.LATER" 9_000_000_000_002 10
    layout: "a/2", converts: ["a/1" => (super::times_ten, super::by_ten)]);
counter!(b2 "b" "B.ADD" "B.COUNT" "B.LATER" 9_000_000_000_001 10
    layout: "b/2", converts: ["b/1" => (super::times_ten, super::by_ten)]);

use outboard_sdk::{Converted, Record, Result};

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
