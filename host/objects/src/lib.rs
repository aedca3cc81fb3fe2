//! A blocking client for S3 and compatible object stores.
//!
//! [`Store`] is the interface, and [`Bucket`] implements it for an [`Address`]. rusty-s3 makes and
//! signs the URLs, and ureq sends the requests. This crate adds what a process needs to run for
//! months: retries, resumed downloads, uploads in parts and renewed credentials.
//!
//! A signed URL is a credential. No error contains one, but ureq logs them at the level TRACE, so a
//! program must switch off the log target `ureq`.
//!
//! `host/docs/operating/object-storage.md` lists what is assumed of a store. The tests against a
//! real store are in `tests/processes/objects`, and those against mocks in this crate.

mod address;
mod bucket;
mod client;
mod creation;
mod credentials;
mod download;
mod encryption;
mod error;
mod http;
mod listing;
mod multipart;
mod parts;
mod proxy;
mod refusal;
mod removal;
mod retry;
mod settings;
mod store;
mod tls;
mod trust;
mod variant;
mod xml;

pub use address::Address;
pub use bucket::Bucket;
pub use error::{Error, ErrorKind};
pub use store::{Object, Store, Unfinished, Upload};
