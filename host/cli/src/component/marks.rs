//! Reads the marks that the Rust SDK leaves in the data of a component: where its engine and its
//! undeclared tables are defined. `sdk/src/marks.rs` has their format.

use outboard_sdk::marks::{ENGINE_TAG, TABLE_TAG};
use wasmparser::{DataKind, Operator, Parser, Payload};

/// More than the layout of an extension can name.
const BASES_MAX: usize = 64;
/// Maximum number of marks of each kind that are read, and length of a text in them.
const MARKS_MAX: usize = 10_000;
const TEXT_BYTES_MAX: u32 = 4_096;

/// The marks of a component.
pub(super) struct Marks<'a> {
    /// The file with the exported engine.
    pub(super) file: &'a str,
    /// The files with its bases.
    pub(super) base_files: Vec<&'a str>,
    pub(super) declared: Vec<Declared<'a>>,
    /// Whether the exported engine has conversions.
    pub(super) converts: bool,
    /// The tables from `Table::new` to which code of any of these engines has a reference. They
    /// include all that it reads or writes.
    pub(super) undeclared: Vec<Undeclared<'a>>,
}

/// A table in `tables` of the exported engine.
pub(super) struct Declared<'a> {
    pub(super) name: &'a str,
    pub(super) number: u32,
    pub(super) has_rows: bool,
}

/// A call of `Table::new`.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) struct Undeclared<'a> {
    pub(super) file: &'a str,
    pub(super) line: u32,
    pub(super) number: u32,
}

impl<'a> Marks<'a> {
    /// Returns `None` for a component of another language or of an earlier SDK.
    pub(super) fn of(component: &'a [u8]) -> Option<Marks<'a>> {
        let memory = Memory::of(component)?;
        let engine = memory.word(memory.find(ENGINE_TAG).next()?, 2)?;
        let base_of = |engine: &u32| memory.word(*engine, 4).filter(|base| *base != 0);
        let bases = std::iter::successors(base_of(&engine), base_of).take(BASES_MAX);
        let (list, count) = (memory.word(engine, 2)?, memory.word(engine, 3)?);
        let declared = (0..count).take(MARKS_MAX).map(|place| {
            let at = list.checked_add(16 * place)?;
            Some(Declared {
                name: memory.text(at, 0)?,
                number: memory.word(at, 2)?,
                has_rows: memory.word(at, 3)? == 1,
            })
        });
        // Code that creates a table at run time can have the tag without the rest.
        let undeclared = memory.find(TABLE_TAG).take(MARKS_MAX).filter_map(|tag| {
            let at = tag.checked_sub(4)?;
            let file = memory.text(at, 4).filter(|file| file.ends_with(".rs"))?;
            Some(Undeclared { file, line: memory.word(at, 3)?, number: memory.word(at, 0)? })
        });
        let mut undeclared: Vec<Undeclared<'a>> = undeclared.collect();
        undeclared.sort_unstable();
        undeclared.dedup();
        Some(Marks {
            file: memory.text(engine, 0)?,
            base_files: bases.map(|base| memory.text(base, 0)).collect::<Option<_>>()?,
            declared: declared.collect::<Option<_>>()?,
            converts: memory.word(engine, 9)? > 0,
            undeclared,
        })
    }
}

/// The constants of a component: the first segment of its data, and the address of that.
struct Memory<'a> {
    start: u32,
    bytes: &'a [u8],
}

impl<'a> Memory<'a> {
    fn of(component: &'a [u8]) -> Option<Memory<'a>> {
        let segment = Parser::new(0).parse_all(component).map_while(Result::ok).find_map(|payload| {
            let Payload::DataSection(section) = payload else { return None };
            section.into_iter().next()?.ok()
        })?;
        let DataKind::Active { offset_expr, .. } = segment.kind else { return None };
        let Operator::I32Const { value } = offset_expr.get_operators_reader().read().ok()? else { return None };
        Some(Memory { start: value.cast_unsigned(), bytes: segment.data })
    }

    /// The addresses of a tag.
    fn find(&self, tag: [u8; 8]) -> impl Iterator<Item = u32> {
        let places = (0..).zip(self.bytes.windows(tag.len())).filter(move |(_, bytes)| *bytes == tag);
        places.filter_map(|(place, _)| self.start.checked_add(place))
    }

    fn bytes(&self, address: u32, length: u32) -> Option<&'a [u8]> {
        self.bytes.get(address.checked_sub(self.start)? as usize..)?.get(..length as usize)
    }

    /// The word with this number in the struct at an address.
    fn word(&self, address: u32, number: u32) -> Option<u32> {
        Some(u32::from_le_bytes(self.bytes(address.checked_add(4 * number)?, 4)?.try_into().ok()?))
    }

    /// The text whose pointer is that word, and whose length the next.
    fn text(&self, address: u32, number: u32) -> Option<&'a str> {
        let length = self.word(address, number + 1).filter(|length| *length <= TEXT_BYTES_MAX)?;
        str::from_utf8(self.bytes(self.word(address, number)?, length)?).ok()
    }
}
