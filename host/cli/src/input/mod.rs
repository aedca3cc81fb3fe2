//! What the user gives: the global flags, keys and values, addresses, paths, answers and signals.

pub(crate) mod address;
pub(crate) mod confirm;
mod data;
pub(crate) mod global;
pub(crate) mod home;
pub(crate) mod loss;
pub(crate) mod signals;
pub(crate) mod words;

pub(crate) use data::Encoding;
