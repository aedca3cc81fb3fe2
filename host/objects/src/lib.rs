//! A blocking client for S3 and compatible object stores.

mod address;
mod error;
mod store;

pub use address::Address;
pub use error::{Error, ErrorKind};
pub use store::{Condition, Object, Store, Unfinished, Upload};
