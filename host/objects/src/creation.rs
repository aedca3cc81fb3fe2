//! The request that makes an object appear.
//!
//! If an answer is lost, the next attempt finds the upload gone. Each write therefore puts
//! a random ID into the object's metadata, by which it recognizes its own object.

use crate::client::{Client, Request};
use crate::error::{Error, ErrorKind};
use crate::http::header;
use crate::retry::random;
use crate::xml::lacks;
use rusty_s3::Method;
use std::sync::Arc;

const ID_HEADER: &str = "x-amz-meta-outboard-write";

/// One write of one object.
pub(crate) struct Creation {
    pub(crate) client: Arc<Client>,
    pub(crate) name: String,
    id: String,
}

impl Creation {
    pub(crate) fn new(client: Arc<Client>, name: &str) -> Creation {
        let id = data_encoding::HEXLOWER.encode(&random::<16>());
        Creation { client, name: name.to_owned(), id }
    }

    /// A request that carries the metadata of the object.
    pub(crate) fn request(&self, method: Method) -> Request<'_> {
        let mut request = Request::object(method, &self.name).header(ID_HEADER, &self.id);
        for (name, value) in &self.client.encryption {
            request = request.header(name, value);
        }
        request.header("content-type", "application/octet-stream")
    }

    /// Writes the object in one request.
    pub(crate) fn put(&self, bytes: &[u8]) -> Result<(), Error> {
        let request = self.request(Method::Put).body(bytes);
        self.client.retry(|| header(&self.client.send(&request)?, "etag").map(drop).ok_or_else(|| lacks("ETag")))
    }

    /// Makes the object from the parts that `request` lists.
    pub(crate) fn complete(&self, request: &Request) -> Result<(), Error> {
        match self.client.retry(|| self.client.document(request, "CompleteMultipartUploadResult").map(drop)) {
            Err(error) if error.kind() == ErrorKind::Aborted => {
                let unknown = |why: Error| why.context("it may or may not be stored");
                if self.client.retry(|| self.is_stored()).map_err(unknown)? { Ok(()) } else { Err(error) }
            }
            completed => completed,
        }
    }

    /// Asks with GET and drops the body, because the refusal of a HEAD has no reason.
    fn is_stored(&self) -> Result<bool, Error> {
        match self.client.send(&Request::object(Method::Get, &self.name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            response => Ok(header(&response?, ID_HEADER) == Some(&self.id)),
        }
    }
}
