//! The type of a key's value, with what its author has declared about earlier versions.
//!
//! Its notation is that of a [`Type`], in which each name of a member or variant is a *label*: the
//! name, each earlier name after `|`, and the encoded default in hexadecimal after `=`. An example
//! is `struct{east|x:u32,seed=03:u8}`.

use crate::text::labeled_type;
use crate::types::{Member, Type};
use std::collections::BTreeSet;
use std::fmt;

/// Only so many of a type's possible additions are tried in all combinations.
const ADDITIONS_MAX: usize = 10;
/// Only so many variants at the end of an enum count as possible additions.
const ADDED_VARIANTS_MAX: usize = 3;

/// The pattern of the types that consist of no others.
macro_rules! simple {
    () => {
        Type::Integer { .. } | Type::Float | Type::Bool | Type::Text | Type::Bytes | Type::Custom(_)
    };
}

/// The pattern of the types that consist of others without names.
macro_rules! collection {
    () => {
        Type::Option(_) | Type::List(_) | Type::Set(_) | Type::Map(_) | Type::Array(..) | Type::Tuple(_)
    };
}

pub(super) use {collection, simple};

/// The type of a key's value. Its values can be decoded without the engine.
#[derive(Clone, PartialEq, Debug)]
pub struct Shape(pub(super) Type);

impl Shape {
    /// Returns `None` for `raw`, and for a type that only the engine can decode.
    pub fn parse(text: &str) -> Option<Shape> {
        labeled_type(text).filter(|kind| !kind.is_custom()).map(Shape)
    }

    /// The names of all members at any depth, as in `address.zip`.
    pub fn paths(&self) -> BTreeSet<String> {
        fn add(paths: &mut BTreeSet<String>, path: &str, kind: &Type) {
            let members: Vec<&Member> = match kind {
                Type::Struct(members) => members.iter().collect(),
                Type::Enum(variants) => variants.iter().flat_map(|(_, members)| members).collect(),
                simple!() | collection!() => return kind.inner().into_iter().for_each(|inner| add(paths, path, inner)),
            };
            for (label, inner) in members {
                let path = joined(path, name(label));
                add(paths, &path, inner);
                paths.insert(path);
            }
        }
        let mut paths = BTreeSet::from([super::WHOLE_VALUE.to_owned()]);
        add(&mut paths, "", &self.0);
        paths
    }

    /// Finds the shape with this hash among those that lack some members with a default, or some of
    /// the last variants. It serves for values from elsewhere, which have only their hash.
    pub fn earlier(&self, hash: u32) -> Option<Shape> {
        self.all_earlier().find_map(|(own, shape)| (own == hash).then_some(shape))
    }

    /// All those shapes, each after its hash.
    pub(super) fn all_earlier(&self) -> impl Iterator<Item = (u32, Shape)> {
        let mut count = 0;
        prune(&mut self.0.clone(), &mut || {
            count += 1;
            false
        });
        let count = ADDITIONS_MAX.min(count);
        // Most earlier versions lack only one or two additions.
        let sizes = 1..=count as u32;
        let choices = sizes.flat_map(move |size| (1..1_u32 << count).filter(move |it| it.count_ones() == size));
        choices.map(|mut choice| {
            let mut kind = self.0.clone();
            prune(&mut kind, &mut || {
                let is_chosen = choice % 2 == 1;
                choice /= 2;
                is_chosen
            });
            (relabeled(&kind, first_name).hash() as u32, Shape(kind))
        })
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Removes the possible additions that `is_chosen` selects. It is asked about outer and later ones
/// first.
fn prune(kind: &mut Type, is_chosen: &mut dyn FnMut() -> bool) {
    fn prune_members(members: &mut Vec<Member>, is_chosen: &mut dyn FnMut() -> bool) {
        let removed: Vec<bool> = members.iter().rev().map(|member| default(member).is_some() && is_chosen()).collect();
        for (_, inner) in members.iter_mut().rev() {
            prune(inner, is_chosen);
        }
        let mut removed = removed.into_iter().rev();
        members.retain(|_| removed.next() != Some(true));
    }
    match kind {
        Type::Struct(members) => prune_members(members, is_chosen),
        Type::Enum(variants) => {
            let added = (0..ADDED_VARIANTS_MAX.min(variants.len() - 1)).filter(|_| is_chosen()).count();
            for (_, members) in variants.iter_mut().rev() {
                prune_members(members, is_chosen);
            }
            variants.truncate(variants.len() - added);
        }
        simple!() | collection!() => inner_mut(kind).iter_mut().for_each(|inner| prune(inner, is_chosen)),
    }
}

/// The types within a type that has no members.
fn inner_mut(kind: &mut Type) -> &mut [Type] {
    match kind {
        Type::Option(inner) | Type::List(inner) | Type::Set(inner) | Type::Array(inner, _) => {
            std::slice::from_mut(inner)
        }
        Type::Map(pair) => &mut pair[..],
        Type::Tuple(parts) => parts,
        simple!() | Type::Struct(_) | Type::Enum(_) => &mut [],
    }
}

/// The same type with one name in place of each label.
pub(super) fn relabeled(kind: &Type, choose: fn(&str) -> &str) -> Type {
    let members = |members: &[Member]| {
        members.iter().map(|(label, inner)| (choose(label).to_owned(), relabeled(inner, choose))).collect()
    };
    match kind {
        Type::Struct(own) => Type::Struct(members(own)),
        Type::Enum(variants) => {
            Type::Enum(variants.iter().map(|(label, own)| (choose(label).to_owned(), members(own))).collect())
        }
        simple!() | collection!() => {
            let mut kind = kind.clone();
            for inner in inner_mut(&mut kind) {
                *inner = relabeled(inner, choose);
            }
            kind
        }
    }
}

/// The path of a member within the value at another path.
pub(super) fn joined(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

/// The present name in a label, and then the earlier ones.
fn names(label: &str) -> impl Iterator<Item = &str> {
    label.split_once('=').map_or(label, |(names, _)| names).split('|')
}

/// The present name in a label.
pub(super) fn name(label: &str) -> &str {
    names(label).next().unwrap_or(label)
}

/// The name under which a member or variant enters the stored hash.
fn first_name(label: &str) -> &str {
    names(label).nth(1).unwrap_or(name(label))
}

/// Whether a member has its position as its name.
pub(super) fn is_positional((label, _): &Member) -> bool {
    label.starts_with(|first: char| first.is_ascii_digit())
}

/// The encoded value of a member in values that were written without it, if it has one.
pub(super) fn default(member @ (label, kind): &Member) -> Option<Vec<u8>> {
    let Some((_, digits)) = label.split_once('=') else {
        return (matches!(kind, Type::Option(_)) && !is_positional(member)).then(|| vec![0]);
    };
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}

/// For each of the members or variants `own`, the position of the same one among `others`.
pub(super) fn counterparts<T>(own: &[(String, T)], others: &[(String, T)]) -> Vec<Option<usize>> {
    let by_name = |(label, _): &(String, T)| others.iter().position(|(other, _)| name(other) == name(label));
    let mut found: Vec<Option<usize>> = own.iter().map(by_name).collect();
    // An earlier name counts only if nothing has it as its present name.
    for (at, (label, _)) in own.iter().enumerate() {
        if found[at].is_none() {
            let is_same = |other: &usize| names(&others[*other].0).any(|it| names(label).any(|name| name == it));
            found[at] = (0..others.len()).filter(|other| !found.contains(&Some(*other))).find(is_same);
        }
    }
    found
}
