//! Streams one version of an object, over as many connections as it takes.

use crate::client::{Client, Request};
use crate::error::{Error, ErrorKind};
use crate::http::{self, Response, header};
use crate::retry::Backoff;
use crate::xml::lacks;
use rusty_s3::Method;
use std::io::{self, Read};
use std::sync::Arc;
use ureq::BodyReader;

pub(crate) struct Download {
    client: Arc<Client>,
    name: String,
    etag: Option<String>,
    offset: u64,
    size: u64,
    /// `None` after the connection has broken.
    body: Option<BodyReader<'static>>,
}

impl Download {
    pub(crate) fn start(client: Arc<Client>, name: &str, offset: u64) -> Result<Download, Error> {
        let response = client.retry(|| client.send(&request(name, offset)))?;
        let (etag, size) = (header(&response, "etag").map(str::to_owned), size(&response, offset)?);
        let body = Some(response.into_body().into_reader());
        Ok(Download { client, name: name.to_owned(), etag, offset, size, body })
    }

    fn resume(&self) -> Result<BodyReader<'static>, Error> {
        let changed = || Error::new(ErrorKind::Changed, "the object was replaced or deleted during the download");
        let etag = self.etag.as_deref().ok_or_else(|| lacks("ETag"))?;
        let response = match self.client.send(&request(&self.name, self.offset).header("if-match", etag)) {
            Err(error) if error.kind() == ErrorKind::Changed => return Err(changed()),
            response => response?,
        };
        // A store may ignore the condition.
        if header(&response, "etag") != Some(etag) || size(&response, self.offset)? != self.size {
            return Err(changed());
        }
        Ok(response.into_body().into_reader())
    }

    /// Reads at least one byte.
    fn attempt(&mut self, buffer: &mut [u8]) -> Result<usize, Error> {
        let mut body = self.body.take().map_or_else(|| self.resume(), Ok)?;
        let failure = match body.read(buffer) {
            Ok(0) => io::ErrorKind::UnexpectedEof.into(),
            Ok(count) => {
                self.offset += count as u64;
                if self.offset == self.size {
                    // This read finds the end, which returns the connection to the pool.
                    body.read_exact(&mut [0]).ok();
                }
                self.body = Some(body);
                return Ok(count);
            }
            Err(error) => error,
        };
        Err(http::broken(self.client.url(), &failure.into()))
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = self.size.saturating_sub(self.offset).min(buffer.len() as u64) as usize;
        if wanted == 0 {
            return Ok(0);
        }
        let mut backoff = Backoff::new(self.client.patience);
        loop {
            match self.attempt(&mut buffer[..wanted]) {
                Ok(count) => return Ok(count),
                Err(error) => backoff.after(self.client.cannot("read", &self.name, &error))?,
            }
        }
    }
}

fn request(name: &str, offset: u64) -> Request<'_> {
    let request = Request::object(Method::Get, name);
    if offset == 0 { request } else { request.header("range", &format!("bytes={offset}-")) }
}

/// The size of the whole object, from an answer that must begin at `offset`.
fn size(response: &Response, offset: u64) -> Result<u64, Error> {
    if offset == 0 {
        let length = response.body().content_length().or_else(|| header(response, "content-length")?.parse().ok());
        return length.filter(|_| response.status() == 200).ok_or_else(|| lacks("Content-Length"));
    }
    // As in a file, nothing follows an offset at or beyond the end.
    if response.status() == 416 {
        return Ok(offset);
    }
    let range = header(response, "content-range").and_then(|range| range.strip_prefix(&format!("bytes {offset}-")));
    range.and_then(|range| range.split_once('/')?.1.parse().ok()).ok_or_else(|| lacks("Content-Range"))
}
