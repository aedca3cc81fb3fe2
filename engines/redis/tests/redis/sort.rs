//! Tests of `sort`.
