//! The list that `tables` in `engine!` declares, and the checks that it makes possible.

use super::{Counter, INDEX_TABLES, Row, Rows};
use crate::describe::{line, text};
use crate::host::HostTables;
use crate::storage::Storage;
use crate::store::View;
use crate::table::{Table, TableValue};

/// A table of the engine's layout.
pub struct Declared {
    /// The name of its constant.
    pub name: &'static str,
    /// Its number.
    pub number: u32,
    /// The hash with which its values begin, if they have one.
    pub hash: Option<u32>,
}

/// The types that a declared table can have.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a type of table",
    label = "expected `Rows<YourStruct>`, `Counter` or `Table<T>`"
)]
pub trait TableType {
    /// See [`Declared::hash`].
    const HASH: Option<u32>;

    /// Appends the description of a table of this type.
    fn describe(_out: &mut String, _table: &Declared) {}
}

impl<R: Row> TableType for Rows<R> {
    const HASH: Option<u32> = Some(R::SCHEMA.hash);

    fn describe(out: &mut String, Declared { name, number, .. }: &Declared) {
        text(out, format_args!("rows {name} {number} {:08x}", R::SCHEMA.hash));
        R::describe(out);
    }
}

impl TableType for Counter {
    const HASH: Option<u32> = Some(Counter::HASH);

    fn describe(out: &mut String, Declared { name, number, .. }: &Declared) {
        line(out, format_args!("counter {name} {number}"));
    }
}

impl<T: TableValue> TableType for Table<T> {
    const HASH: Option<u32> = None;

    fn describe(out: &mut String, Declared { name, number, .. }: &Declared) {
        line(out, format_args!("values {name} {number} {}", T::DESCRIBED_AS));
    }
}

/// Whether no earlier table has the number of the one at this position. Runs at compile time.
pub const fn has_own_number(tables: &[Declared], position: usize) -> bool {
    let number = tables[position].number;
    assert!(number / INDEX_TABLES != 1, "the tables 1,000 to 1,999 hold indexes");
    let mut earlier = 0;
    while earlier < position && tables[earlier].number != number {
        earlier += 1;
    }
    earlier == position
}

impl Declared {
    /// Whether it is a table of rows, which can have indexes.
    pub(crate) const fn has_rows(&self) -> bool {
        matches!(self.hash, Some(hash) if hash != Counter::HASH)
    }

    /// Whether the value of a record was written with the type of this table.
    pub(crate) fn accepts(&self, value: &[u8]) -> bool {
        self.hash.is_none_or(|hash| value.starts_with(&hash.to_le_bytes()))
    }
}

/// Fails if a table has records of another type. All records of a table have the same type,
/// because no engine opens otherwise, so the first one decides.
pub fn check_types(view: &View<'_>, tables: &[Declared], storage: Option<Storage>) {
    if let Some(storage) = storage {
        return storage.query(&HostTables, |stored| check_types(&View::new(stored, view.moment()), tables, None));
    }
    for table @ Declared { name, number, .. } in tables.iter().filter(|table| table.hash.is_some()) {
        if view.scan(*number, b"", None, 1).iter().any(|(_, value)| !table.accepts(value)) {
            refuse(&format!(
                "LAYOUT the records of {name} (table {number}) were written with other fields, keys or indexes; undo \
                 the change of its type, or give the engine a new layout and convert the table"
            ));
        }
    }
}

/// Ends `open`. A node keeps the message of a panic to itself, because it may quote records. But if
/// the last error in the log begins with `LAYOUT`, it is the reason for refusing the upgrade.
pub(crate) fn refuse(message: &str) -> ! {
    if cfg!(target_family = "wasm") {
        crate::log::error(message);
        std::process::abort();
    }
    panic!("{message}")
}
