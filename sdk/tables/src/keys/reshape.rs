//! Changes of a key's value that need no code: new members with a default, new variants, another
//! order, and other names.

use super::shape::{Shape, counterparts, default, is_positional, joined, name, relabeled};
use super::values::{element, members, take, take_head};
use crate::types::{Member, Type};
use std::mem::discriminant;

/// How two shapes differ, and the conversion of values from the first to the second.
pub struct Reshape<'a> {
    /// The paths of the members that only the first has.
    pub dropped: Vec<String>,
    /// The paths of the members that only the second has.
    pub added: Vec<String>,
    /// The variants that only the first has. Values that use one cannot be converted.
    pub lacking_variants: Vec<String>,
    /// Why no value can be converted, if that is so.
    pub conflict: Option<String>,
    from: &'a Type,
    step: Step,
}

/// Converts one value.
enum Step {
    Copy,
    /// Converts each element with these steps, one for each of its types.
    Elements(Vec<Step>),
    Struct(Vec<Source>),
    /// For each variant: its position in the other type, and the members that it has there.
    Enum(Vec<Option<(u8, Vec<Source>)>>),
}

/// Where a member gets its value.
enum Source {
    /// From the member at this position.
    Member(usize, Step),
    Default(Vec<u8>),
}

impl<'a> Reshape<'a> {
    /// Compares two shapes.
    pub fn new(Shape(from): &'a Shape, Shape(to): &Shape) -> Reshape<'a> {
        let mut reshape = Reshape {
            dropped: Vec::new(),
            added: Vec::new(),
            lacking_variants: Vec::new(),
            conflict: None,
            from,
            step: Step::Copy,
        };
        reshape.step = reshape.plan("", from, to);
        reshape
    }

    /// Whether every value is converted, and keeps all that it has.
    pub fn is_lossless(&self) -> bool {
        self.conflict.is_none() && self.dropped.is_empty() && self.lacking_variants.is_empty()
    }

    /// Converts a value. Returns `None` if it is not valid, or if the second shape cannot hold it.
    /// The entries of a set or map keep their order, and equal ones stay until an engine reads
    /// them.
    pub fn convert(&self, mut value: &[u8]) -> Option<Vec<u8>> {
        let mut converted = Vec::with_capacity(value.len() + 16);
        convert(&self.step, self.from, &mut value, &mut converted)?;
        (self.conflict.is_none() && value.is_empty()).then_some(converted)
    }

    fn plan(&mut self, path: &str, from: &Type, to: &Type) -> Step {
        let is_resized = matches!((from, to), (Type::Array(_, old), Type::Array(_, new)) if old != new);
        let is_alike = discriminant(from) == discriminant(to) && element(from).len() == element(to).len();
        match (from, to) {
            _ if from == to => Step::Copy,
            (Type::Struct(from), Type::Struct(to)) => Step::Struct(self.plan_members(path, from, to)),
            (Type::Enum(from), Type::Enum(to)) => {
                let mut variants = Vec::new();
                for ((label, own), same) in from.iter().zip(counterparts(from, to)) {
                    if same.is_none() {
                        self.lacking_variants.push(name(label).to_owned());
                    }
                    variants.push(same.map(|at| (at as u8, self.plan_members(path, own, &to[at].1))));
                }
                Step::Enum(variants)
            }
            _ if is_alike && !is_resized && !element(from).is_empty() => Step::Elements(
                element(from).iter().zip(element(to)).map(|(from, to)| self.plan(path, from, to)).collect(),
            ),
            _ => {
                let [from, to] = [from, to].map(|kind| relabeled(kind, name));
                let subject = if path.is_empty() { "the value".to_owned() } else { format!("the field {path}") };
                self.conflict.get_or_insert(format!("{subject} changes from {from} to {to}"));
                Step::Copy
            }
        }
    }

    fn plan_members(&mut self, path: &str, from: &[Member], to: &[Member]) -> Vec<Source> {
        // A position is no name: the members behind a new one would have moved.
        if from.len() != to.len() && !from.is_empty() && from.iter().chain(to).any(is_positional) {
            self.conflict.get_or_insert("the number of unnamed fields changes".to_owned());
        }
        let (found, mut sources) = (counterparts(to, from), Vec::new());
        for (member @ (label, kind), same) in to.iter().zip(&found) {
            if let Some(at) = *same {
                let step = self.plan(&joined(path, name(&from[at].0)), &from[at].1, kind);
                sources.push(Source::Member(at, step));
                continue;
            }
            let (path, default) = (joined(path, name(label)), default(member));
            if default.is_none() {
                self.conflict.get_or_insert(format!("the field {path} has no default"));
            }
            sources.push(Source::Default(default.unwrap_or_default()));
            self.added.push(path);
        }
        for (_, (label, _)) in from.iter().enumerate().filter(|(at, _)| !found.contains(&Some(*at))) {
            self.dropped.push(joined(path, name(label)));
        }
        sources
    }
}

/// Converts the value at the front of `input`.
fn convert(step: &Step, from: &Type, input: &mut &[u8], out: &mut Vec<u8>) -> Option<()> {
    match step {
        Step::Copy => out.extend_from_slice(take(from, input)?),
        Step::Struct(sources) => convert_members(sources, members(from, 0)?, input, out)?,
        Step::Enum(variants) => {
            let own = take_head(from, input)?;
            let (position, sources) = variants.get(own)?.as_ref()?;
            out.push(*position);
            convert_members(sources, members(from, own)?, input, out)?;
        }
        Step::Elements(steps) => {
            let whole = *input;
            let count = take_head(from, input)?;
            out.extend_from_slice(&whole[..whole.len() - input.len()]);
            for (step, kind) in (0..count).flat_map(|_| steps.iter().zip(element(from))) {
                convert(step, kind, input, out)?;
            }
        }
    }
    Some(())
}

fn convert_members(sources: &[Source], from: &[Member], input: &mut &[u8], out: &mut Vec<u8>) -> Option<()> {
    let values = from.iter().map(|(_, kind)| take(kind, input)).collect::<Option<Vec<&[u8]>>>()?;
    for source in sources {
        match source {
            Source::Member(at, Step::Copy) => out.extend_from_slice(values[*at]),
            Source::Member(at, step) => convert(step, &from[*at].1, &mut { values[*at] }, out)?,
            Source::Default(value) => out.extend_from_slice(value),
        }
    }
    Some(())
}
