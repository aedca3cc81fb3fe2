//! Tests of `set`.
