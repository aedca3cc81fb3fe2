//! Uploads a stream in parts. A thread sends one part while the caller fills the next.

use crate::client::Request;
use crate::creation::Creation;
use crate::error::{Error, ErrorKind};
use crate::http::header;
use crate::retry::Backoff;
use crate::store::Upload;
use crate::xml::{escape, lacks};
use crate::{listing, removal};
use rusty_s3::Method;
use std::io::{self, Write};
use std::thread::JoinHandle;
use std::time::Duration;

/// S3's limit for one upload.
const MAX_PARTS: usize = 10_000;
/// How long a dropped upload retries its abort, which must not hold up the report of an error.
const ABORT_PATIENCE: Duration = Duration::from_secs(3);

/// The size of the part after `sent` others. It doubles after each 1,000 parts.
fn part_bytes(host: &str, sent: usize) -> usize {
    // R2 requires parts of one size.
    if host.ends_with(".r2.cloudflarestorage.com") { 64 << 20 } else { (8 << 20) << (sent / 1000).saturating_sub(1) }
}

pub(crate) struct Multipart {
    creation: Creation,
    /// The store's ID, from the first full part until the upload is complete.
    id: Option<String>,
    /// How often the start was requested. A start whose answer is lost leaves an empty upload.
    starts: u32,
    buffer: Vec<u8>,
    /// Returns the ETag of the part that is being sent.
    sender: Option<JoinHandle<Result<String, Error>>>,
    etags: Vec<String>,
    failure: Option<Error>,
}

impl Multipart {
    pub(crate) fn new(creation: Creation) -> Multipart {
        Multipart { creation, id: None, starts: 0, buffer: Vec::new(), sender: None, etags: Vec::new(), failure: None }
    }

    /// The bytes that the current part still takes.
    fn room(&self) -> usize {
        let sent = self.etags.len() + usize::from(self.sender.is_some());
        part_bytes(self.creation.client.url().host_str().unwrap_or(""), sent) - self.buffer.len()
    }

    /// Runs a step unless one has failed, because the object would lack that step's bytes.
    fn step(&mut self, step: fn(&mut Multipart) -> Result<(), Error>) -> Result<(), Error> {
        if self.failure.is_none()
            && let Err(error) = step(self)
        {
            self.failure = Some(self.creation.client.cannot("write", &self.creation.name, &error));
        }
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Returns the ID of the upload, and starts the upload if it has none.
    fn start(&mut self) -> Result<String, Error> {
        if let Some(id) = &self.id {
            return Ok(id.clone());
        }
        let (client, request) = (&self.creation.client, self.creation.request(Method::Post).query("uploads", ""));
        let started = client.retry(|| {
            self.starts += 1;
            client.document(&request, "InitiateMultipartUploadResult")
        })?;
        Ok(self.id.insert(started.value("UploadId")?).clone())
    }

    fn await_part(&mut self) -> Result<(), Error> {
        if let Some(sender) = self.sender.take() {
            self.etags.push(sender.join().expect("sending a part does not panic")?);
        }
        Ok(())
    }

    fn send_part(&mut self) -> Result<(), Error> {
        self.await_part()?;
        let (id, number, bytes) = (self.start()?, self.etags.len() + 1, std::mem::take(&mut self.buffer));
        if number > MAX_PARTS {
            return Err(Error::new(ErrorKind::Other, "the object does not fit into 10,000 parts"));
        }
        let (client, name) = (self.creation.client.clone(), self.creation.name.clone());
        let sender = std::thread::Builder::new().name("upload".to_owned()).spawn(move || {
            let request = Request::object(Method::Put, &name).query("partNumber", &number.to_string());
            let request = request.query("uploadId", &id).body(&bytes);
            header(&client.retry(|| client.send(&request))?, "etag").map(str::to_owned).ok_or_else(|| lacks("ETag"))
        });
        self.sender = Some(sender.map_err(|error| Error::new(ErrorKind::Other, format!("no thread: {error}")))?);
        Ok(())
    }

    fn complete(&mut self) -> Result<(), Error> {
        let Some(id) = self.id.clone() else { return self.creation.put(&self.buffer) };
        self.send_part()?;
        self.await_part()?;
        let parts = self.etags.iter().zip(1..).map(|(etag, number)| {
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{}</ETag></Part>", escape(etag))
        });
        let xml = format!("<CompleteMultipartUpload>{}</CompleteMultipartUpload>", parts.collect::<String>());
        let request = Request::object(Method::Post, &self.creation.name).query("uploadId", &id);
        self.creation.complete(&request.list(&xml, self.etags.len()))?;
        self.id = None;
        if self.starts > 1 {
            // The object is complete, and uploads without parts take no space.
            self.abort_duplicates().ok();
        }
        Ok(())
    }

    /// Aborts the uploads that attempts with lost answers have started.
    fn abort_duplicates(&self) -> Result<(), Error> {
        let Creation { client, name, .. } = &self.creation;
        let mut duplicates = listing::uploads(client, name)?.into_iter().filter(|upload| upload.name == *name);
        duplicates.try_for_each(|upload| client.retry(|| removal::abort(client, name, &upload.id)))
    }
}

impl Write for Multipart {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // A full part waits for the next byte, so that the last part is never empty.
        if self.failure.is_some() || (self.room() == 0 && !bytes.is_empty()) {
            self.step(Multipart::send_part)?;
        }
        let room = self.room();
        let count = bytes.len().min(room);
        self.buffer.reserve_exact(room);
        self.buffer.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    /// Sends nothing, because only the last part may be small.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Upload for Multipart {
    fn finish(mut self: Box<Self>) -> Result<(), Error> {
        self.step(Multipart::complete)
    }
}

impl Drop for Multipart {
    fn drop(&mut self) {
        // A part that arrives after the abort may be kept. Whether it has failed no longer matters.
        self.await_part().ok();
        let Some(id) = &self.id else { return };
        let Creation { client, name, .. } = &self.creation;
        let mut backoff = Backoff::new(client.patience.min(ABORT_PATIENCE));
        // If every attempt fails, `Store::unfinished` finds the upload later.
        while removal::abort(client, name, id).is_err_and(|error| backoff.after(error).is_ok()) {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_hold_terabytes_and_stay_small_beside_the_object() {
        let mut total = 0;
        for sent in 0..MAX_PARTS {
            let bytes = part_bytes("store", sent);
            assert!((5 << 20..=5 << 30).contains(&bytes) && bytes <= (total / 1000).max(8 << 20), "part {sent}");
            total += bytes;
        }
        assert_eq!(total >> 30, 4000);
    }

    #[test]
    fn the_parts_for_r2_have_one_size() {
        assert!((0..MAX_PARTS).all(|sent| part_bytes("account.r2.cloudflarestorage.com", sent) == 64 << 20));
    }
}
