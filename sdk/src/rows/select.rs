//! The arguments that name a key or a range of keys.
//!
//! The traits describe the fields of a key as nested pairs, `(A, (B, ()))`, so that one
//! implementation serves all keys that begin with the same fields.

use std::ops::{self, Bound, RangeBounds};

use super::{Encoding, Field};
use crate::args::{Key, Value};
use crate::store::after_prefix;

/// Most keys fit into a buffer of this size, in bytes.
pub(super) const KEY_CAPACITY: usize = 64;

/// A value that stands for a field of the type `T`: a `T`, a `&T`, or a `&str` or `&[u8]` for a
/// string.
#[diagnostic::on_unimplemented(message = "expected a `{T}` for this field of the key, found `{Self}`")]
pub trait Like<T> {
    #[doc(hidden)]
    fn write_part(&self, out: &mut Vec<u8>);
}

impl<T: Field> Like<T> for T {
    #[doc(hidden)]
    fn write_part(&self, out: &mut Vec<u8>) {
        self.write(out, Encoding::Sorted);
    }
}

impl<T: Field> Like<T> for &T {
    fn write_part(&self, out: &mut Vec<u8>) {
        T::write(self, out, Encoding::Sorted);
    }
}

macro_rules! like_strings {
    ($($given:ty => $($field:ty),*;)*) => {$($(
        impl Like<$field> for $given {
            fn write_part(&self, out: &mut Vec<u8>) {
                u8::write_list(self.as_ref(), out, Encoding::Sorted);
            }
        }
    )*)*};
}
like_strings! {
    &str => String, Key, Value, Vec<u8>;
    &[u8] => Key, Value, Vec<u8>;
}

/// All fields of a key: one value, or a tuple with one for each field. See [`Like`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a key with the fields `{K}`",
    label = "expected one value, or a tuple with a value for each field of the key"
)]
pub trait ExactKey<K> {
    #[doc(hidden)]
    fn write_fields(&self, out: &mut Vec<u8>);
}

pub(super) fn encoded<K>(prefix: &[u8], key: &impl ExactKey<K>) -> Vec<u8> {
    let mut out = Vec::with_capacity(KEY_CAPACITY);
    out.extend_from_slice(prefix);
    key.write_fields(&mut out);
    out
}

/// A selection of consecutive keys: values for the first fields, of which the last may be a range.
/// The key of an index that is not unique continues with the key of the row.
///
/// | selection | rows of a table with the key `(account, time)` |
/// | --- | --- |
/// | `..` | all |
/// | `"ana"` | those of this account |
/// | `"a".."c"` | those of these accounts |
/// | `("ana", 100..=200)`, `("ana", ..now)` | those of this account at these times |
///
/// The compiler infers `M`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not select keys with the fields `{K}`",
    label = "expected `..`, a value or range of the first field, or a tuple of values that may end with a range"
)]
pub trait Select<K, M> {
    /// Returns the selected keys among those that begin with `prefix`.
    #[doc(hidden)]
    fn span(&self, prefix: Vec<u8>) -> Span;
}

/// The keys with `start <= key < end`.
pub struct Span {
    pub(super) start: Vec<u8>,
    pub(super) end: Option<Vec<u8>>,
}

impl Span {
    pub(super) const EMPTY: Span = Span { start: Vec::new(), end: Some(Vec::new()) };
}

/// The last part of a selection: a value (`M` is `()`) or a range.
pub trait Last<T, M> {
    fn last_span(&self, prefix: Vec<u8>) -> Span;
}

impl<T, Q: Like<T>> Last<T, ()> for Q {
    fn last_span(&self, mut prefix: Vec<u8>) -> Span {
        self.write_part(&mut prefix);
        Span { end: after_prefix(&prefix), start: prefix }
    }
}

impl<T> Last<T, Span> for ops::RangeFull {
    fn last_span(&self, prefix: Vec<u8>) -> Span {
        Span { end: after_prefix(&prefix), start: prefix }
    }
}

fn between<T, Q: Like<T>>(range: &impl RangeBounds<Q>, prefix: Vec<u8>) -> Span {
    let with = |value: &Q| {
        let mut key = prefix.clone();
        value.write_part(&mut key);
        key
    };
    let end = match range.end_bound() {
        Bound::Included(last) => after_prefix(&with(last)),
        Bound::Excluded(end) => Some(with(end)),
        Bound::Unbounded => after_prefix(&prefix),
    };
    let start = match range.start_bound() {
        Bound::Included(first) => Some(with(first)),
        Bound::Excluded(before) => after_prefix(&with(before)),
        Bound::Unbounded => Some(prefix),
    };
    start.map_or(Span::EMPTY, |start| Span { start, end })
}

macro_rules! ranges {
    ($($range:ty),*) => {$(
        impl<T, Q: Like<T>> Last<T, Span> for $range {
            fn last_span(&self, prefix: Vec<u8>) -> Span {
                between::<T, Q>(self, prefix)
            }
        }
    )*};
}
ranges!(ops::Range<Q>, ops::RangeInclusive<Q>, ops::RangeFrom<Q>, ops::RangeTo<Q>, ops::RangeToInclusive<Q>);
ranges!((Bound<Q>, Bound<Q>));

#[diagnostic::do_not_recommend]
impl<A, Q: Like<A>> ExactKey<(A, ())> for Q {
    #[doc(hidden)]
    fn write_fields(&self, out: &mut Vec<u8>) {
        self.write_part(out);
    }
}

#[diagnostic::do_not_recommend]
impl<A, Rest, M, Q: Last<A, M>> Select<(A, Rest), [M; 1]> for Q {
    #[doc(hidden)]
    fn span(&self, prefix: Vec<u8>) -> Span {
        self.last_span(prefix)
    }
}

macro_rules! nested {
    ($end:ty;) => { $end };
    ($end:ty; $first:ident $($rest:ident)*) => { ($first, nested!($end; $($rest)*)) };
}

macro_rules! tuples {
    ($length:literal: $($field:ident $given:ident $place:tt),*; $last:tt) => {
        impl<$($field, $given: Like<$field>,)* Z, Q: Like<Z>> ExactKey<nested!((); $($field)* Z)> for ($($given,)* Q) {
            fn write_fields(&self, out: &mut Vec<u8>) {
                $(self.$place.write_part(out);)*
                self.$last.write_part(out);
            }
        }

        impl<$($field, $given: Like<$field>,)* Z, Rest, M, Q: Last<Z, M>>
            Select<nested!(Rest; $($field)* Z), [M; $length]> for ($($given,)* Q)
        {
            fn span(&self, mut prefix: Vec<u8>) -> Span {
                $(self.$place.write_part(&mut prefix);)*
                self.$last.last_span(prefix)
            }
        }
    };
}
tuples!(2: A QA 0; 1);
tuples!(3: A QA 0, B QB 1; 2);
tuples!(4: A QA 0, B QB 1, C QC 2; 3);
tuples!(5: A QA 0, B QB 1, C QC 2, D QD 3; 4);
tuples!(6: A QA 0, B QB 1, C QC 2, D QD 3, E QE 4; 5);
