//! The component of an engine on this machine, before any cluster has it.

pub(crate) mod admission;
pub(crate) mod file;
mod marks;
pub(crate) mod shipped;
pub(crate) mod sources;
pub(crate) mod undeclared;
