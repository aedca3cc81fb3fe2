//! What an author has declared, and what a value means whatever its names and types are.
//!
//! Tables, fields and variants have an identity that the cluster does not know. The model refers
//! only to that.

use outboard_tables::{
    Action, Converts, Description, Field, Index, Part, Record, Rows, Rule, Shape, Table, Type, Value,
};
use outboard_tables::{Encoding, ValueType, range_of};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug)]
pub(super) struct Declaration {
    pub(super) id: u64,
    pub(super) extension: Option<&'static str>,
    pub(super) layout: u32,
    /// The command for timers, and its number of arguments.
    pub(super) timer: (&'static str, usize),
    pub(super) tables: Vec<Declared>,
}

#[derive(Clone, Debug)]
pub(super) struct Declared {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) number: u32,
    /// A struct for rows, or a number for a table of values.
    pub(super) kind: Kind,
}

#[derive(Clone, Debug)]
pub(super) enum Kind {
    /// With this many bytes.
    Number(usize),
    Option(Box<Kind>),
    List(Box<Kind>),
    Struct(Vec<Column>),
    Enum(Vec<Name>),
}

#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) id: u64,
    pub(super) text: String,
    pub(super) renamed_from: Vec<String>,
}

/// A field, or a member of a struct.
#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) name: Name,
    pub(super) kind: Kind,
    pub(super) default: Option<Meaning>,
    pub(super) is_indexed: bool,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Meaning {
    None,
    Number(i64),
    List(Vec<Meaning>),
    Struct(BTreeMap<u64, Meaning>),
    Variant(u64),
}

/// Gives values another type, and notes the names of what that loses.
#[derive(Default, Debug)]
pub(super) struct Carrier {
    /// Whether an engine converts the values. It ignores defaults.
    pub(super) is_converted: bool,
    pub(super) lost: BTreeSet<String>,
    /// Whether a number has wrapped around.
    pub(super) has_damaged: bool,
}

impl Carrier {
    /// Returns `None` if the types have nothing in common.
    pub(super) fn carry(&mut self, path: &str, meaning: &Meaning, from: &Kind, to: &Kind) -> Option<Meaning> {
        Some(match (meaning, from, to) {
            (Meaning::None, _, Kind::Option(_)) => Meaning::None,
            (_, Kind::Option(from), _) => self.carry(path, meaning, from, to)?,
            (_, _, Kind::Option(to)) => self.carry(path, meaning, from, to)?,
            (Meaning::Number(number), _, Kind::Number(bytes)) => {
                let wrapped = number << (64 - 8 * bytes) >> (64 - 8 * bytes);
                self.has_damaged |= wrapped != *number;
                self.lost.extend((wrapped != *number).then(|| path.to_owned()));
                Meaning::Number(wrapped)
            }
            (Meaning::List(all), Kind::List(from), Kind::List(to)) => {
                Meaning::List(all.iter().map(|one| self.carry(path, one, from, to)).collect::<Option<_>>()?)
            }
            (Meaning::Variant(id), _, Kind::Enum(to)) if to.iter().any(|name| name.id == *id) => meaning.clone(),
            (Meaning::Struct(members), Kind::Struct(from), Kind::Struct(to)) => {
                let mut carried: BTreeMap<_, _> = to.iter().map(|it| (it.name.id, self.initial(it))).collect();
                for column @ Column { name, kind, .. } in from {
                    let (path, meaning) = (format!("{path}.{}", name.text), &members[&name.id]);
                    match to.iter().find(|same| same.name.id == name.id) {
                        Some(same) => drop(carried.insert(name.id, self.carry(&path, meaning, kind, &same.kind)?)),
                        None => self.lost.extend((*meaning != self.initial(column)).then_some(path)),
                    }
                }
                Meaning::Struct(carried)
            }
            _ => return None,
        })
    }

    /// The value of a column in rows that were written without it.
    fn initial(&self, column: &Column) -> Meaning {
        match &column.kind {
            _ if !self.is_converted => column.valid_default().cloned().unwrap_or(Meaning::None),
            Kind::Number(_) => Meaning::Number(0),
            Kind::Option(_) => Meaning::None,
            Kind::List(_) => Meaning::List(Vec::new()),
            Kind::Struct(members) => Meaning::Struct(members.iter().map(|it| (it.name.id, self.initial(it))).collect()),
            Kind::Enum(variants) => Meaning::Variant(variants[0].id),
        }
    }
}

impl Column {
    /// A change of the type may have outdated the default.
    fn valid_default(&self) -> Option<&Meaning> {
        self.default.as_ref().filter(|default| self.kind.encoded(default).is_some())
    }
}

impl Kind {
    fn described(&self) -> Type {
        match self {
            Kind::Number(bytes) => Type::Integer { is_signed: true, bytes: *bytes },
            Kind::Option(inner) => Type::Option(Box::new(inner.described())),
            Kind::List(inner) => Type::List(Box::new(inner.described())),
            Kind::Struct(members) => {
                Type::Struct(members.iter().map(|it| (it.name.text.clone(), it.kind.described())).collect())
            }
            Kind::Enum(variants) => Type::Enum(variants.iter().map(|name| (name.text.clone(), Vec::new())).collect()),
        }
    }

    fn names(&self) -> Vec<&Name> {
        match self {
            Kind::Number(_) => Vec::new(),
            Kind::Option(inner) | Kind::List(inner) => inner.names(),
            Kind::Struct(members) => {
                members.iter().flat_map(|it| it.kind.names().into_iter().chain([&it.name])).collect()
            }
            Kind::Enum(variants) => variants.iter().collect(),
        }
    }

    /// `None` if the type cannot hold this.
    fn value(&self, meaning: &Meaning) -> Option<Value> {
        Some(match (self, meaning) {
            (Kind::Option(_), Meaning::None) => Value::Option(None),
            (Kind::Option(inner), _) => Value::Option(Some(Box::new(inner.value(meaning)?))),
            (Kind::Number(_), Meaning::Number(number)) => Value::Signed((*number).into()),
            (Kind::List(inner), Meaning::List(all)) => {
                Value::List(all.iter().map(|one| inner.value(one)).collect::<Option<_>>()?)
            }
            (Kind::Struct(members), Meaning::Struct(all)) if members.len() == all.len() => {
                Value::List(members.iter().map(|it| it.kind.value(all.get(&it.name.id)?)).collect::<Option<_>>()?)
            }
            (Kind::Enum(variants), Meaning::Variant(id)) => {
                Value::Variant(variants.iter().position(|name| name.id == *id)? as u8, Vec::new())
            }
            _ => return None,
        })
    }

    fn encoded(&self, meaning: &Meaning) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        self.described().encode(&self.value(meaning)?, Encoding::Compact, &mut bytes).map(|()| bytes)
    }
}

impl Declaration {
    pub(super) fn first(&self) -> u32 {
        self.extension.map_or(0, range_of)
    }

    pub(super) fn with_id(&self, id: u64) -> Option<&Declared> {
        self.tables.iter().find(|table| table.id == id)
    }

    pub(super) fn can_run(&self, words: &[String]) -> bool {
        self.timer == (&words[0], words.len() - 1)
    }

    fn table(&self, Declared { name, number, kind, .. }: &Declared) -> Table {
        let mut shape = Shape::Values(ValueType::Number(kind.described()));
        if let Kind::Struct(columns) = kind {
            let key = Field { name: "id".into(), kind: Kind::Number(1).described(), is_key: true, default: None };
            let field = |column: &Column| Field {
                name: column.name.text.clone(),
                kind: column.kind.described(),
                is_key: false,
                default: column.valid_default().and_then(|default| column.kind.encoded(default)),
            };
            let indexes = columns.iter().zip(1..).filter(|(column, _)| column.is_indexed).map(|(column, at)| Index {
                name: format!("by_{}", column.name.text),
                fields: vec![(at, matches!(column.kind, Kind::Option(_)))],
                is_unique: false,
            });
            let fields = [key].into_iter().chain(columns.iter().map(field)).collect();
            let rows = Rows { hash: 0, fields, indexes: indexes.collect() };
            shape = Shape::Rows(Rows { hash: rows.derived_hash(), ..rows });
        }
        Table { name: name.clone(), number: self.first() + number, shape, is_left: false }
    }

    pub(super) fn description(&self) -> Description {
        let (name, first) = (self.extension.unwrap_or("any").to_owned(), self.first());
        let tables = self.tables.iter().map(|table| self.table(table)).collect();
        let mut part = Part { name, first, commands: vec!["PUT".into()], tables, converts: Vec::new() };
        for table in &self.tables {
            for Name { text, renamed_from, .. } in table.kind.names() {
                renamed_from.iter().for_each(|old| part.add_rename(first + table.number, old, text));
            }
        }
        Description { parts: vec![part] }
    }

    /// The engine. It converts the tables of `before` if they have another layout.
    pub(super) fn component(&self, before: &Declaration) -> Vec<u8> {
        let layout = self.extension.map_or("any".to_owned(), |name| format!("any/1+{name}"));
        let (mut tables, mut earlier) = (self.description(), Description::default());
        if before.layout != self.layout {
            earlier = before.description();
            for numbers in [[before.layout, self.layout], [self.layout, before.layout]] {
                let [source, target] = numbers.map(|number| format!("{layout}/{number}"));
                let rows = earlier.tables().filter(|table| table.rows().is_some());
                let rules =
                    rows.map(|it| Rule { number: it.number, action: Action::Keeps, fields: Vec::new() }).collect();
                tables.parts[0].converts.push(Converts { source, target, rules, others: Action::Copies });
            }
        }
        outboard_test_engines::declaring([
            &layout,
            &self.layout,
            &self.id,
            &self.timer.0,
            &self.timer.1,
            &tables,
            &earlier,
        ])
    }

    /// The records of a row, if the table can hold it.
    pub(super) fn records(&self, declared: &Declared, key: u8, row: &Meaning) -> Option<Vec<Record>> {
        let table = self.table(declared);
        match (table.rows(), declared.kind.value(row)?) {
            (Some(rows), Value::List(values)) => {
                rows.encode(table.number, &[vec![Value::Signed(key.into())], values].concat())
            }
            _ => Some(vec![(table.number, vec![b'a' + key], declared.kind.encoded(row)?)]),
        }
    }
}
