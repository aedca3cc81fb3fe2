//! Fields, members and variants that have got another name.
//!
//! Released programs make a [`Part`] with a literal, and read the text that a cluster keeps. So both
//! have renames as the rules of a conversion that no engine can have, each with the old and the new
//! name as its fields.

use crate::description::{Action, Converts, Part, Rule, Shape, Table};
use crate::types::{Member, Type};

/// The source and the target of that conversion. A layout would have a number.
const RENAMES: &str = "renames";

impl Converts {
    /// Whether this stands for renames, and not for a conversion.
    pub(crate) fn has_renames(&self) -> bool {
        self.source == RENAMES
    }
}

impl Part {
    /// Declares that what a table has called `old` is now called `new`, at any depth of its rows.
    pub fn add_rename(&mut self, table: u32, old: &str, new: &str) {
        let rule = Rule { number: table, action: Action::Keeps, fields: vec![old.to_owned(), new.to_owned()] };
        match self.converts.first_mut().filter(|first| first.has_renames()) {
            Some(renames) => renames.rules.push(rule),
            None => {
                let [source, target] = [RENAMES; 2].map(str::to_owned);
                self.converts.insert(0, Converts { source, target, rules: vec![rule], others: Action::Copies });
            }
        }
    }

    /// The old and the new name of all that is renamed in a table.
    pub fn renames(&self, table: u32) -> impl Iterator<Item = [&str; 2]> {
        let rules = self.converts.iter().filter(|it| it.has_renames()).flat_map(|renames| &renames.rules);
        let own = rules.filter(move |rule| rule.number == table);
        own.filter_map(|rule| Some(rule.fields.first_chunk()?.each_ref().map(String::as_str)))
    }
}

/// Returns `target` with the names that `source` has for the same things, and each rename as `note
/// -> comment`. Rows are stored by position, so the result still describes those of `target`.
pub(crate) fn with_names_of(source: (&Part, &Table), target: (&Part, &Table)) -> (Table, Vec<String>) {
    let undone = source.0.renames(source.1.number).map(|[old, new]| [new, old]);
    let mut renamer = Renamer { pairs: target.0.renames(target.1.number).chain(undone).collect(), made: Vec::new() };
    let mut table = target.1.clone();
    if let (Some(from), Shape::Rows(to), [_, ..]) = (source.1.rows(), &mut table.shape, &renamer.pairs[..]) {
        renamer.level(
            from.fields.iter().map(|field| (&field.name, &field.kind)).collect(),
            to.fields.iter_mut().map(|field| (&mut field.name, &mut field.kind)).collect(),
            Renamer::kind,
        );
    }
    (table, renamer.made)
}

/// A name that only `from` has, and one that only `to` has for the same type, at any depth.
pub(crate) fn likely(from: &[Member], to: &[Member]) -> Option<[String; 2]> {
    fn within(from: &Type, to: &Type) -> Option<[String; 2]> {
        let as_member = |(name, members): &(String, Vec<Member>)| (name.clone(), Type::Struct(members.clone()));
        match (from, to) {
            (Type::Struct(from), Type::Struct(to)) => likely(from, to),
            (Type::Enum(from), Type::Enum(to)) => {
                let [from, to] = [from, to].map(|variants| variants.iter().map(as_member).collect::<Vec<_>>());
                likely(&from, &to)
            }
            _ => from.inner().into_iter().zip(to.inner()).find_map(|(from, to)| within(from, to)),
        }
    }
    from.iter().find_map(|(old, kind)| match to.iter().find(|(same, _)| same == old) {
        Some((_, other)) => within(kind, other),
        None => {
            let is_new = |(new, other): &&Member| other == kind && from.iter().all(|(known, _)| known != new);
            to.iter().find(is_new).map(|(new, _)| [old.clone(), new.clone()])
        }
    })
}

struct Renamer<'a> {
    /// A name in the source, and that in the target.
    pairs: Vec<[&'a str; 2]>,
    made: Vec<String>,
}

impl Renamer<'_> {
    /// A rename holds where each side has only its own name.
    fn level<T>(
        &mut self,
        from: Vec<(&String, &T)>,
        mut to: Vec<(&mut String, &mut T)>,
        within: impl Fn(&mut Self, &T, &mut T),
    ) {
        let known = |name: &str| from.iter().find(|(known, _)| *known == name).map(|(_, content)| *content);
        for &[old, new] in &self.pairs {
            let position = |name: &str| to.iter().position(|(own, _)| *own == name);
            if let (Some(_), None, None, Some(at)) = (known(old), known(new), position(old), position(new)) {
                old.clone_into(to[at].0);
                self.made.push(format!("{old} -> {new}"));
            }
        }
        for (name, content) in to {
            known(name).into_iter().for_each(|known| within(self, known, content));
        }
    }

    fn named<T>(&mut self, from: &[(String, T)], to: &mut [(String, T)], within: impl Fn(&mut Self, &T, &mut T)) {
        let from = from.iter().map(|(name, content)| (name, content)).collect();
        self.level(from, to.iter_mut().map(|(name, content)| (name, content)).collect(), within);
    }

    fn members(&mut self, from: &[Member], to: &mut [Member]) {
        self.named(from, to, Renamer::kind);
    }

    fn kind(&mut self, from: &Type, to: &mut Type) {
        let inner: &mut [Type] = match (from, to) {
            (Type::Struct(from), Type::Struct(to)) => return self.members(from, to),
            (Type::Enum(from), Type::Enum(to)) => return self.named(from, to, |it, from, to| it.members(from, to)),
            (_, Type::Option(inner) | Type::List(inner) | Type::Set(inner) | Type::Array(inner, _)) => {
                std::slice::from_mut(inner)
            }
            (_, Type::Map(pair)) => &mut pair[..],
            (_, Type::Tuple(parts)) => parts,
            _ => return,
        };
        from.inner().into_iter().zip(inner).for_each(|(from, to)| self.kind(from, to));
    }
}
