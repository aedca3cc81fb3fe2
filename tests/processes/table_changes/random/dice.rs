//! Random declarations, changes of them, and values.

use super::declaration::{Column, Declaration, Declared, Kind, Meaning, Name};
use outboard_raft::SplitMix64;

const NUMBERS: usize = 6;
/// The engine can import into tables with so many names.
const TABLE_NAMES: usize = 24;

pub(super) struct Dice {
    random: SplitMix64,
    last_id: u64,
    table_names: usize,
    /// Whether the extension has ever run under its second name.
    pub(super) has_renamed_extension: bool,
}

impl Dice {
    pub(super) fn new(seed: u64) -> Dice {
        Dice { random: SplitMix64::new(seed), last_id: 0, table_names: 0, has_renamed_extension: false }
    }

    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.random.below(limit as u64) as usize
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn name(&mut self) -> Name {
        let id = self.id();
        Name { id, text: format!("f{id}"), renamed_from: Vec::new() }
    }

    fn kind(&mut self, depth: usize) -> Kind {
        match self.below(if depth < 2 { 6 } else { 3 }) {
            0 | 1 => Kind::Number(if self.one_in(4) { 8 } else { 4 }),
            2 => Kind::Enum(vec![self.name(), self.name()]),
            3 => Kind::List(Box::new(self.kind(depth + 1))),
            _ => Kind::Struct(vec![self.column(depth + 1), self.column(depth + 1)]),
        }
    }

    fn column(&mut self, depth: usize) -> Column {
        let kind = self.kind(depth);
        let kind = if self.one_in(2) { Kind::Option(Box::new(kind)) } else { kind };
        let default = (depth == 0 && !self.one_in(3)).then(|| self.value(&kind));
        Column { name: self.name(), kind, default, is_indexed: self.one_in(3) }
    }

    pub(super) fn table(&mut self, number: u32) -> Declared {
        self.table_names += 1;
        let kind = if self.one_in(6) { Kind::Number(8) } else { Kind::Struct(vec![self.column(0), self.column(0)]) };
        Declared { id: self.id(), name: format!("T{}", self.table_names - 1), number, kind }
    }

    pub(super) fn value(&mut self, kind: &Kind) -> Meaning {
        match kind {
            Kind::Number(8) if !self.one_in(3) => Meaning::Number(3_000_000_000),
            Kind::Number(_) => Meaning::Number(self.below(50) as i64 - 10),
            Kind::Option(_) if self.one_in(4) => Meaning::None,
            Kind::Option(inner) => self.value(inner),
            Kind::List(inner) => Meaning::List((0..self.below(3)).map(|_| self.value(inner)).collect()),
            Kind::Struct(members) => {
                Meaning::Struct(members.iter().map(|it| (it.name.id, self.value(&it.kind))).collect())
            }
            Kind::Enum(variants) => Meaning::Variant(variants[self.below(variants.len())].id),
        }
    }

    /// The next version of an engine. One in three has a new layout and a conversion.
    pub(super) fn next(&mut self, running: &Declaration) -> Declaration {
        let converts = self.one_in(3);
        let mut next = Declaration { id: self.id(), layout: running.layout + u32::from(converts), ..running.clone() };
        for _ in 0..1 + self.below(2) + 3 * usize::from(converts) {
            let at = self.below(next.tables.len());
            match &mut next.tables[at].kind {
                Kind::Struct(columns) if converts || !self.one_in(3) => self.change_columns(columns, 0, converts),
                _ if converts => {}
                Kind::Number(_) | Kind::Option(_) | Kind::List(_) | Kind::Struct(_) | Kind::Enum(_) => {
                    self.change_tables(&mut next, at);
                }
            }
        }
        if self.one_in(4) {
            next.timer = (["RING", "CHIME"][self.below(2)], 1 + self.below(2));
        }
        next
    }

    fn change_tables(&mut self, Declaration { tables, extension, .. }: &mut Declaration, at: usize) {
        let number = self.below(NUMBERS) as u32;
        let (taken, has_names) = (tables.iter().position(|it| it.number == number), self.table_names < TABLE_NAMES);
        match self.below(8) {
            0 if has_names => tables[at].name = self.table(0).name,
            1 => {
                let old = std::mem::replace(&mut tables[at].number, number);
                taken.into_iter().filter(|other| *other != at).for_each(|other| tables[other].number = old);
            }
            2..5 if has_names && taken.is_none() => tables.push(self.table(number)),
            4 if has_names => tables[at] = Declared { kind: tables[at].kind.clone(), ..self.table(tables[at].number) },
            5 if tables.len() > 1 => drop(tables.remove(at)),
            6 if extension.is_some() && !self.has_renamed_extension => {
                *extension = Some("e1");
                tables.iter_mut().for_each(|table| table.id = self.id());
            }
            _ if matches!(tables[at].kind, Kind::Number(_)) => tables[at].kind = Kind::Struct(vec![self.column(0)]),
            _ => tables[at].kind = Kind::Number(8),
        }
    }

    fn change_columns(&mut self, columns: &mut Vec<Column>, depth: usize, converts: bool) {
        let (at, count) = (self.below(columns.len()), columns.len());
        match self.below(14) {
            0..3 if count < 5 => columns.insert(at, self.column(depth)),
            3 if count > 1 => drop(columns.remove(at)),
            4 => columns.reverse(),
            5 => columns[at].is_indexed ^= true,
            // A rename that the author has not declared.
            6 => columns[at].name = self.name(),
            7 | 8 if !converts => self.rename(&mut columns[at].name, true),
            9 if !converts => {
                let kind = columns[at].kind.clone();
                columns[at].kind = if let Kind::Option(inner) = kind { *inner } else { Kind::Option(Box::new(kind)) };
            }
            _ => {
                if converts && !self.one_in(4) {
                    self.rename(&mut columns[at].name, false);
                }
                self.change_kind(&mut columns[at].kind, depth, converts);
            }
        }
    }

    fn change_kind(&mut self, kind: &mut Kind, depth: usize, converts: bool) {
        match kind {
            Kind::Number(bytes) => *bytes = 12 - *bytes,
            Kind::Option(inner) | Kind::List(inner) => self.change_kind(inner, depth, converts),
            Kind::Struct(members) => self.change_columns(members, depth + 1, converts),
            Kind::Enum(variants) => match self.below(4) {
                0 if !converts => variants.reverse(),
                0 | 1 => self.rename(&mut variants[0], !converts),
                _ => variants.push(self.name()),
            },
        }
    }

    fn rename(&mut self, name: &mut Name, is_declared: bool) {
        let old = std::mem::replace(&mut name.text, format!("f{}_{}", name.id, self.id()));
        name.renamed_from.extend(is_declared.then_some(old));
    }
}
