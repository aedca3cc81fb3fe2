//! What a description consists of.

use crate::types::Type;

/// The indexes of a table of rows are in the table whose number is higher by this.
pub const INDEX_TABLES: u32 = 1_000;
/// The size of the range of table numbers that belongs to one extension.
pub const RANGE_TABLES: u32 = 10_000;

const FIRST_RANGE: u32 = 500_000_000;
const RANGES: u32 = 49_000;
/// Set in the number of a table whose keys the host counts and lists.
pub(crate) const INDEXED: u32 = 1 << 31;

/// The tables of an engine, or those that a cluster has.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Description {
    /// The base, if it is described, and each extension.
    pub parts: Vec<Part>,
}

/// The tables of a base or of one extension.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Part {
    /// The name of its layout.
    pub name: String,
    /// 0 for a base, or the first table number of an extension.
    pub first: u32,
    /// The commands that an extension adds.
    pub commands: Vec<String>,
    /// The declared tables.
    pub tables: Vec<Table>,
    /// The conversions of an engine. A cluster keeps only those that stand for renames, triggers
    /// and key types.
    pub converts: Vec<Converts>,
}

/// A declared table.
#[derive(Clone, PartialEq, Debug)]
pub struct Table {
    /// The name of its constant.
    pub name: String,
    /// The number under which a node stores it: the declared one plus [`Part::first`].
    pub number: u32,
    /// What its records are.
    pub shape: Shape,
    /// Whether it is left from an engine that was rolled back.
    pub is_left: bool,
}

/// What the records of a table are.
#[derive(Clone, PartialEq, Debug)]
pub enum Shape {
    /// Structs with a typed key.
    Rows(Rows),
    /// One number.
    Counter,
    /// Keys of bytes, with values of one type.
    Values(ValueType),
}

/// The type of the rows of a table.
#[derive(Clone, PartialEq, Debug)]
pub struct Rows {
    /// The value of each record begins with this number.
    pub hash: u32,
    /// The fields, in the order of their declaration.
    pub fields: Vec<Field>,
    /// The indexes, in the order of their positions.
    pub indexes: Vec<Index>,
}

/// A field of a row.
#[derive(Clone, PartialEq, Debug)]
pub struct Field {
    /// Its name.
    pub name: String,
    /// Its type.
    pub kind: Type,
    /// Whether it is part of the key.
    pub is_key: bool,
    /// The encoded value for rows that were written without this field.
    pub default: Option<Vec<u8>>,
}

/// An index of rows.
#[derive(Clone, PartialEq, Debug)]
pub struct Index {
    /// Its name, such as `by_customer`.
    pub name: String,
    /// The position of each field in the row, and whether the index omits rows in which it is none.
    pub fields: Vec<(usize, bool)>,
    /// Whether no two rows have the same values.
    pub is_unique: bool,
}

/// The type of the values of a table whose keys are bytes.
#[derive(Clone, PartialEq, Debug)]
pub enum ValueType {
    /// A number, in the compact encoding.
    Number(Type),
    /// Any bytes.
    Bytes,
    /// UTF-8.
    Text,
    /// No bytes.
    Unit,
    /// An encoding of the engine's own.
    Custom,
}

/// What one direction of a conversion does with the tables of its part.
#[derive(Clone, PartialEq, Debug)]
pub struct Converts {
    /// The layout of the given records, as a cluster shows it.
    pub source: String,
    /// The layout of the resulting records.
    pub target: String,
    /// The tables that it names.
    pub rules: Vec<Rule>,
    /// What happens to all other tables.
    pub others: Action,
}

/// What a conversion does with one table.
#[derive(Clone, PartialEq, Debug)]
pub struct Rule {
    /// The stored number of the table.
    pub number: u32,
    /// Where its records go.
    pub action: Action,
    /// The fields of the rows that the rule takes; empty if it takes bytes.
    pub fields: Vec<String>,
}

/// Where a conversion puts the records of a table.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Action {
    /// They stay as they are.
    Copies,
    /// Each row gets a new type, and stays in the table with this number.
    Keeps,
    /// Only the engine knows.
    Other,
}

/// The first table number of the extension with this layout name.
pub fn range_of(extension: &str) -> u32 {
    let hash = extension.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    FIRST_RANGE + hash % RANGES * RANGE_TABLES
}

/// The [`Part::first`] of the part to which a stored table belongs.
pub fn first_of(number: u32) -> u32 {
    let number = number & !INDEXED;
    let is_extension = (FIRST_RANGE..FIRST_RANGE + RANGES * RANGE_TABLES).contains(&number);
    if is_extension { number - number % RANGE_TABLES } else { 0 }
}

impl Description {
    /// The tables of all parts.
    pub fn tables(&self) -> impl Iterator<Item = &Table> + Clone {
        self.parts.iter().flat_map(|part| &part.tables)
    }

    /// The table with this stored number.
    pub fn table(&self, number: u32) -> Option<&Table> {
        self.tables().find(|table| table.number == number)
    }

    /// The part that begins at this table number.
    pub fn part(&self, first: u32) -> Option<&Part> {
        self.parts.iter().find(|part| part.first == first)
    }

    /// The tables that a user means by `orders`, or by `shop.orders` to choose a part, in any case.
    pub fn find(&self, name: &str) -> Vec<&Table> {
        let (part, name) = name.split_once('.').map_or((None, name), |(part, name)| (Some(part), name));
        let parts = self.parts.iter().filter(|known| part.is_none_or(|part| known.name.eq_ignore_ascii_case(part)));
        let name = name.to_lowercase();
        parts.flat_map(|part| &part.tables).filter(|table| table.name.to_lowercase() == name).collect()
    }

    /// The shortest name by which [`Description::find`] finds only this table.
    pub fn unique_name(&self, table: &Table) -> String {
        match self.part(first_of(table.number)).filter(|_| self.find(&table.name).len() > 1) {
            Some(part) => format!("{}.{}", part.name, table.name),
            None => table.name.clone(),
        }
    }

    /// `table 3`, or `table 3 of pages` in an extension: a table by the number that its author knows.
    pub fn show_number(&self, table: u32) -> String {
        let part = self.part(first_of(table)).filter(|part| part.first != 0);
        let (number, owner) = part.map_or((table, String::new()), |it| (table - it.first, format!(" of {}", it.name)));
        if table & INDEXED == 0 {
            format!("table {number}{owner}")
        } else {
            format!("table indexed({}){owner}", number ^ INDEXED)
        }
    }

    /// What the tables hold while `engine` runs on tables that had this description. Tables of its
    /// parts that it lacks are [left](Table::is_left), unless it uses their name or number.
    pub fn used_by(&self, engine: &Description) -> Description {
        let mut used = self.clone();
        for own in &engine.parts {
            let is_free = |table: &&Table| own.named(&table.name).is_none() && own.numbered(table.number).is_none();
            let before = self.part(own.first).into_iter().flat_map(|part| &part.tables);
            let left = before.filter(is_free).map(|table| Table { is_left: true, ..table.clone() });
            let tables = own.tables.iter().cloned().chain(left).collect();
            used.parts.retain(|part| part.first != own.first);
            let converts = own.converts.iter().filter(|it| it.has_renames() || it.has_notes()).cloned().collect();
            used.parts.push(Part { tables, converts, ..own.clone() });
        }
        used.parts.sort_by_key(|part| part.first);
        used
    }
}

impl Part {
    pub(crate) fn named(&self, name: &str) -> Option<&Table> {
        self.tables.iter().find(|table| table.name == name)
    }

    pub(crate) fn numbered(&self, number: u32) -> Option<&Table> {
        self.tables.iter().find(|table| table.number == number)
    }
}

impl Table {
    /// The number that the author has declared.
    pub fn own_number(&self) -> u32 {
        self.number - first_of(self.number)
    }

    /// The type of its rows, if it has rows.
    pub fn rows(&self) -> Option<&Rows> {
        if let Shape::Rows(rows) = &self.shape { Some(rows) } else { None }
    }

    /// The number with which the value of each record begins, if there is one.
    pub fn hash(&self) -> Option<u32> {
        match &self.shape {
            Shape::Rows(rows) => Some(rows.hash),
            Shape::Counter => Some(crate::types::hash("counter", &[]) as u32),
            Shape::Values(_) => None,
        }
    }
}

impl Rows {
    /// The position of the field with this name.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.fields.iter().position(|field| field.name == name)
    }

    /// The fields of the key.
    pub fn key(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(|field| field.is_key)
    }
}
