//! Reaches a cluster: contexts, clients, joining with a token, and reads that take more than one
//! response.

pub(crate) mod contexts;
pub(crate) mod download;
pub(crate) mod enrol;
pub(crate) mod patience;
pub(crate) mod session;
pub(crate) mod tables;
pub(crate) mod value;
