//! Tests of `sorted_set`.
