//! The request that makes an object appear, with its condition.
//!
//! If an answer is lost, the next attempt finds the name taken or the upload gone. Each write
//! therefore puts a random ID into the object's metadata, by which it recognizes its own object.

use crate::client::{Client, Request};
use crate::error::{Error, ErrorKind};
use crate::http::header;
use crate::retry::random;
use crate::store::Condition;
use crate::xml::lacks;
use rusty_s3::Method;
use std::sync::{Arc, OnceLock};

const ID_HEADER: &str = "x-amz-meta-outboard-write";

/// What a store does with `If-None-Match` on a PUT.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Conditions {
    Enforced,
    Ignored,
    Refused,
}

/// Who has written the object of a name.
#[derive(PartialEq)]
enum Author {
    Nobody,
    ThisWrite,
    Other,
}

/// One write of one object.
pub(crate) struct Creation {
    pub(crate) client: Arc<Client>,
    pub(crate) name: String,
    pub(crate) condition: Condition,
    /// Shared by the writes to a bucket, and empty until one of them has found out.
    conditions: Arc<OnceLock<Conditions>>,
    id: String,
}

impl Creation {
    pub(crate) fn new(
        client: Arc<Client>,
        conditions: Arc<OnceLock<Conditions>>,
        name: &str,
        condition: Condition,
    ) -> Creation {
        let id = data_encoding::HEXLOWER.encode(&random::<16>());
        Creation { client, name: name.to_owned(), condition, conditions, id }
    }

    /// A request that carries the metadata of the object.
    pub(crate) fn request(&self, method: Method) -> Request<'_> {
        let request = Request::object(method, &self.name).header(ID_HEADER, &self.id);
        request.header("content-type", "application/octet-stream")
    }

    /// Fails if the condition does not hold now.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let is_taken = self.condition == Condition::Absent && self.client.retry(|| self.author())? == Author::Other;
        if is_taken { Err(taken()) } else { Ok(()) }
    }

    /// Writes the object in one request.
    pub(crate) fn put(&self, bytes: &[u8]) -> Result<(), Error> {
        let request = self.request(Method::Put).body(bytes);
        let send =
            |request: &Request| header(&self.client.send(request)?, "etag").map(drop).ok_or_else(|| lacks("ETag"));
        self.commit(&request, self.conditions.get() == Some(&Conditions::Enforced), &send)?;
        if self.condition == Condition::Absent && self.conditions.get().is_none() {
            // A store that enforces the condition refuses the same write a second time.
            let found = match send(&request.header("if-none-match", "*")) {
                Ok(()) => Conditions::Ignored,
                Err(error) if error.kind() == ErrorKind::AlreadyExists => Conditions::Enforced,
                Err(error) if error.kind() == ErrorKind::Unsupported => Conditions::Refused,
                // The object is written, and the next write asks again.
                Err(_) => return Ok(()),
            };
            self.conditions.get_or_init(|| found);
        }
        Ok(())
    }

    /// Makes the object from the parts that `request` lists.
    pub(crate) fn complete(&self, request: &Request) -> Result<(), Error> {
        // A store that enforces the condition of a PUT may still ignore this one.
        self.commit(request, false, &|request| self.client.document(request, "CompleteMultipartUploadResult").map(drop))
    }

    fn commit(
        &self,
        request: &Request,
        is_enforced: bool,
        send: &dyn Fn(&Request) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let attempt = || {
            if self.condition == Condition::Always {
                return send(request);
            }
            match if is_enforced { Author::Nobody } else { self.author()? } {
                Author::ThisWrite => Ok(()),
                Author::Other => Err(taken()),
                Author::Nobody if self.conditions.get() == Some(&Conditions::Refused) => send(request),
                Author::Nobody => match send(&request.clone().header("if-none-match", "*")) {
                    Err(error) if error.kind() == ErrorKind::Unsupported && !is_enforced => send(request),
                    sent => sent,
                },
            }
        };
        match self.client.retry(attempt) {
            Err(error) if matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::Aborted) => {
                let unknown = |why: Error| Error::new(why.kind(), format!("it may or may not be stored: {why}"));
                match (self.client.retry(|| self.author()).map_err(unknown)?, self.condition) {
                    (Author::ThisWrite, _) => Ok(()),
                    (Author::Other, Condition::Absent) => Err(taken()),
                    (Author::Other, Condition::Always) | (Author::Nobody, _) => Err(error),
                }
            }
            committed => committed,
        }
    }

    /// Asks with GET and drops the body, because the refusal of a HEAD has no reason.
    fn author(&self) -> Result<Author, Error> {
        match self.client.send(&Request::object(Method::Get, &self.name)) {
            Ok(response) if header(&response, ID_HEADER) == Some(&self.id) => Ok(Author::ThisWrite),
            Ok(_) => Ok(Author::Other),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Author::Nobody),
            Err(error) => Err(error),
        }
    }
}

fn taken() -> Error {
    Error::new(ErrorKind::AlreadyExists, "the object exists already")
}
