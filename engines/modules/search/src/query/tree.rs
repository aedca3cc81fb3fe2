//! Combines the clauses of a query into a tree of bounded depth.
//!
//! Programs build a list of conditions by putting each pair into parentheses. So a union within a
//! union adds no level, and neither does an intersection within an intersection.

use std::collections::VecDeque;

use outboard_sdk::Result;

use super::{Proximity, Query};

/// Bounds the recursion over a query, which must not depend on the stack of a node.
const LEVELS_MAX: u32 = 256;

/// A part of a query that can still get further members and attributes.
pub(super) struct Clause {
    shape: Shape,
    weight: Option<f64>,
    /// The number of operators on the longest path to a word, tag or range.
    levels: u32,
}

enum Shape {
    Single(Query),
    Union(VecDeque<Query>),
    Intersection {
        members: VecDeque<Query>,
        proximity: Proximity,
        /// It has a field or attributes, so it counts as one member of an outer intersection.
        is_unit: bool,
    },
}

impl Clause {
    pub(super) fn of(query: Query) -> Clause {
        Clause { shape: Shape::Single(query), weight: None, levels: 0 }
    }

    /// The query of a clause that has no members.
    pub(super) fn single_mut(&mut self) -> Option<&mut Query> {
        if let Shape::Single(query) = &mut self.shape { Some(query) } else { None }
    }

    pub(super) fn set_weight(&mut self, weight: f64) {
        self.weight = Some(weight);
    }

    /// Keeps an intersection apart from those around it, and returns its slop and order. They mean
    /// nothing for other clauses.
    pub(super) fn make_unit(&mut self) -> Option<&mut Proximity> {
        let Shape::Intersection { proximity, is_unit, .. } = &mut self.shape else { return None };
        *is_unit = true;
        Some(proximity)
    }

    /// Puts the clause under an operator such as [`Query::Not`].
    pub(super) fn under(self, operator: fn(Box<Query>) -> Query) -> Result<Clause> {
        let levels = self.levels + 1;
        Clause::checked(Shape::Single(operator(Box::new(self.into_query()))), levels)
    }

    pub(super) fn or(self, other: Clause) -> Result<Clause> {
        let (first, first_levels) = self.into_alternatives();
        let (second, second_levels) = other.into_alternatives();
        Clause::checked(Shape::Union(joined(first, second)), first_levels.max(second_levels))
    }

    /// `proximity` is that of the whole query.
    pub(super) fn and(self, other: Clause, proximity: Proximity) -> Result<Clause> {
        let (first, first_levels) = self.into_conditions();
        let (second, second_levels) = other.into_conditions();
        let shape = Shape::Intersection { members: joined(first, second), proximity, is_unit: false };
        Clause::checked(shape, first_levels.max(second_levels))
    }

    fn checked(shape: Shape, levels: u32) -> Result<Clause> {
        if levels > LEVELS_MAX {
            let limit = format!("{LEVELS_MAX} levels of different operators");
            return Err(format!("ERR a query has at most {limit}; nest fewer clauses").into());
        }
        Ok(Clause { shape, weight: None, levels })
    }

    /// Returns what the clause adds to a union, and the levels of that union.
    fn into_alternatives(self) -> (VecDeque<Query>, u32) {
        match self {
            Clause { shape: Shape::Union(members), weight: None, levels } => (members, levels),
            Clause { levels, .. } => (VecDeque::from([self.into_query()]), levels + 1),
        }
    }

    /// The same for an intersection.
    fn into_conditions(self) -> (VecDeque<Query>, u32) {
        match self {
            Clause { shape: Shape::Intersection { members, is_unit: false, .. }, weight: None, levels } => {
                (members, levels)
            }
            Clause { levels, .. } => (VecDeque::from([self.into_query()]), levels + 1),
        }
    }

    pub(super) fn into_query(self) -> Query {
        let query = match self.shape {
            Shape::Single(query) => query,
            Shape::Union(members) => Query::Or(members.into()),
            Shape::Intersection { members, proximity, .. } => {
                // The positions of words are dear, and only matter if two members have some.
                if proximity.is_restrictive() && members.iter().filter(|member| member.has_words()).count() > 1 {
                    Query::Adjacent(proximity, members.into())
                } else {
                    Query::And(members.into())
                }
            }
        };
        match self.weight {
            Some(weight) => Query::Weighted(weight, Box::new(query)),
            None => query,
        }
    }
}

/// Moves the shorter list, so that nesting to the left and to the right both take linear time.
fn joined(mut first: VecDeque<Query>, mut second: VecDeque<Query>) -> VecDeque<Query> {
    if first.len() >= second.len() {
        first.append(&mut second);
        return first;
    }
    while let Some(member) = first.pop_back() {
        second.push_front(member);
    }
    second
}
