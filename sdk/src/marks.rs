//! Constants in a component's data that tell `outboard engine build` where its engine and its
//! undeclared tables are defined. No macro sees both `tables` and a `Table::new` elsewhere, so the
//! compiler cannot compare them.
//!
//! The program finds a mark by its tag, and follows its pointers. So the order of the fields is a
//! format: a change needs new tags. `host/cli/src/component/marks.rs` is the reader.

use std::hint::black_box;
use std::panic::Location;

use crate::guest::ExportedEngine;
use crate::rows::declared::Declared;

/// Begins the `TableMark` of a table that is not declared.
pub const TABLE_TAG: [u8; 8] = *b"\xf5OBtabl1";
/// Precedes the pointer to the [`EngineMark`] of the exported engine.
pub const ENGINE_TAG: [u8; 8] = *b"\xf5OBengn1";

/// Where a `Table` is defined. It follows the table's number.
#[repr(C)]
pub(crate) struct TableMark {
    tag: [u8; 8],
    line: u32,
    file: &'static str,
}

impl TableMark {
    pub(crate) const DECLARED: TableMark = TableMark { tag: [0; 8], line: 0, file: "" };

    pub(crate) const fn undeclared(at: &'static Location<'static>) -> TableMark {
        TableMark { tag: TABLE_TAG, line: at.line(), file: at.file() }
    }
}

/// Where an engine is defined, what it declares, and what it extends.
#[repr(C)]
pub struct EngineMark {
    /// The file with its `engine!`.
    pub file: &'static str,
    /// Its `tables`.
    pub tables: &'static [DeclaredMark],
    /// The engine that it extends.
    pub base: Option<&'static EngineMark>,
    /// Its name.
    pub name: &'static str,
    /// Its version.
    pub version: &'static str,
    /// The number of layouts in its `converts`.
    pub converts: usize,
}

/// A table in `tables`.
#[derive(Copy, Clone)]
#[repr(C)]
pub struct DeclaredMark {
    name: &'static str,
    number: u32,
    /// 1 if the table whose number is higher by 1,000 belongs to it.
    has_rows: u32,
}

/// Returns the marks of `N` declared tables.
pub const fn declared<const N: usize>(tables: &[Declared]) -> [DeclaredMark; N] {
    let mut marks = [DeclaredMark { name: "", number: 0, has_rows: 0 }; N];
    let mut at = 0;
    while at < N {
        let table = &tables[at];
        marks[at] = DeclaredMark { name: table.name, number: table.number, has_rows: table.has_rows() as u32 };
        at += 1;
    }
    marks
}

#[repr(C)]
struct Exported([u8; 8], Option<&'static EngineMark>);

/// Keeps the mark of the exported engine in the component.
pub(crate) fn keep<T: ExportedEngine>() {
    black_box(const { &Exported(ENGINE_TAG, T::MARK) });
}
