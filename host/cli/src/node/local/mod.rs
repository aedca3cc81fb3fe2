//! A whole cluster in this process, for `demo` and `engine dev`.

mod failover;
pub(crate) mod nodes;
pub(crate) mod workspace;
