//! The rows that a cursor has still to deliver, in the form in which it stores them.

use std::cmp::Reverse;

use outboard_sdk::Field;

use super::value::Value;
use super::{Rank, Row};

/// An element of a cursor's buffer, which has rows and then at most one place to go on from.
#[derive(Field, Clone)]
pub(crate) enum Upcoming {
    /// A document with its distances and its score, or a group. No step has changed it yet.
    Row { id: u64, values: Vec<Option<Stored>> },
    /// The documents from this id on.
    FromId(u64),
    /// The rows that sort here or later.
    FromPlace(Vec<StoredRank>),
}

#[derive(Field, Clone)]
pub(crate) enum Stored {
    One(Scalar),
    List(Vec<Scalar>),
}

#[derive(Field, Clone)]
pub(crate) enum Scalar {
    Null,
    /// The bits of a double, which keep the sign of 0.
    Number(u64),
    Text(Vec<u8>),
}

#[derive(Field, Clone)]
pub(crate) enum StoredRank {
    Ascending(Stored),
    Descending(Stored),
    Last,
}

impl Upcoming {
    pub(super) fn of_row(row: &Row) -> Upcoming {
        let values = row.values.iter().map(|value| value.as_ref().map(Stored::of)).collect();
        Upcoming::Row { id: row.id, values }
    }

    pub(super) fn of_place(place: &[Rank]) -> Upcoming {
        Upcoming::FromPlace(place.iter().map(StoredRank::of).collect())
    }
}

pub(super) fn row(id: u64, values: &[Option<Stored>]) -> Row {
    let values = values.iter().map(|value| value.as_ref().map(Stored::value)).collect();
    Row { id, values, others: Vec::new() }
}

pub(super) fn place(ranks: &[StoredRank]) -> Vec<Rank> {
    ranks.iter().map(StoredRank::rank).collect()
}

impl Stored {
    fn of(value: &Value) -> Stored {
        match value {
            Value::List(values) => Stored::List(values.iter().map(Scalar::of).collect()),
            Value::Null | Value::Number(_) | Value::Text(_) => Stored::One(Scalar::of(value)),
        }
    }

    fn value(&self) -> Value {
        match self {
            Stored::One(scalar) => scalar.value(),
            Stored::List(scalars) => Value::List(scalars.iter().map(Scalar::value).collect()),
        }
    }
}

impl Scalar {
    fn of(value: &Value) -> Scalar {
        match value {
            Value::Null => Scalar::Null,
            Value::Number(number) => Scalar::Number(number.to_bits()),
            Value::Text(text) => Scalar::Text(text.to_vec()),
            Value::List(_) => unreachable!("a list contains no further list"),
        }
    }

    fn value(&self) -> Value {
        match self {
            Scalar::Null => Value::Null,
            Scalar::Number(bits) => Value::Number(f64::from_bits(*bits)),
            Scalar::Text(text) => Value::text(text),
        }
    }
}

impl StoredRank {
    fn of(rank: &Rank) -> StoredRank {
        match rank {
            Rank::Ascending(value) => StoredRank::Ascending(Stored::of(value)),
            Rank::Descending(Reverse(value)) => StoredRank::Descending(Stored::of(value)),
            Rank::Last => StoredRank::Last,
        }
    }

    fn rank(&self) -> Rank {
        match self {
            StoredRank::Ascending(stored) => Rank::Ascending(stored.value()),
            StoredRank::Descending(stored) => Rank::Descending(Reverse(stored.value())),
            StoredRank::Last => Rank::Last,
        }
    }
}
