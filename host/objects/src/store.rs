//! What the users of an object store can ask of it.

use crate::error::Error;
use std::io::{Read, Write};

/// Objects below one prefix. Names are relative to that prefix, and may contain `/`.
///
/// Every call blocks, and retries transient failures. An object appears whole or not at all. A
/// write that fails with a transient error may still take effect, even after the call has returned.
pub trait Store: Send + Sync {
    /// Lists all objects whose names begin with `prefix` and sort after `start_after`, by name.
    /// Names with a `/` after the prefix are left out, like the files of a subdirectory.
    ///
    /// The list is no snapshot: it may lack objects that are written during the call.
    fn list(&self, prefix: &str, start_after: Option<&str>) -> Result<Vec<Object>, Error>;

    /// Streams an object from the byte `offset`. The stream ends only where the object does.
    ///
    /// [`Error::within`] finds the cause of a failed read.
    fn read(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>, Error>;

    /// Creates or replaces an object from bytes in memory.
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error>;

    /// Begins to write an object of unknown size.
    fn upload(&self, name: &str) -> Result<Box<dyn Upload>, Error>;

    /// Deletes objects, in any order. A missing object is no error.
    fn delete(&self, names: &[String]) -> Result<(), Error>;

    /// Lists the uploads that are neither finished nor aborted, including those of live processes.
    fn unfinished(&self) -> Result<Vec<Unfinished>, Error>;

    /// Deletes the parts of an upload, which then cannot finish. A missing upload is no error.
    fn abort(&self, upload: &Unfinished) -> Result<(), Error>;
}

/// An object that is being written. Dropping it aborts the upload.
pub trait Upload: Write + Send {
    /// Makes the object visible and durable. Fails if any write has failed.
    fn finish(self: Box<Self>) -> Result<(), Error>;
}

/// An entry of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    /// The name, relative to the store's prefix.
    pub name: String,
    /// The size.
    pub bytes: u64,
    /// Milliseconds since 1970 on the store's clock. S3 dates a multipart upload by its start.
    pub modified_ms: u64,
}

/// A multipart upload whose parts take space, although no listing of objects shows them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unfinished {
    /// The name of the future object, relative to the store's prefix.
    pub name: String,
    /// The store's ID of the upload.
    pub id: String,
    /// Milliseconds since 1970 on the store's clock, if the store reports the start.
    pub started_ms: Option<u64>,
}
