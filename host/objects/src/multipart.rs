//! Uploads a stream in parts. Threads send several parts while the caller fills the next.

use crate::client::Request;
use crate::creation::Creation;
use crate::error::{Error, ErrorKind};
use crate::http::header;
use crate::parts::{MAX_PARTS, Sizing};
use crate::retry::Backoff;
use crate::store::Upload;
use crate::xml::{escape, lacks};
use crate::{listing, removal};
use rusty_s3::Method;
use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

/// How long a dropped upload retries its abort, which must not hold up the report of an error.
const ABORT_PATIENCE: Duration = Duration::from_secs(3);
/// A buffer grows step by step up to this size, and then takes the size of a part at once.
const SMALL_OBJECT_BYTES: usize = 1 << 20;

pub(crate) struct Multipart {
    creation: Creation,
    sizing: Sizing,
    /// The store's ID, from the first full part until the upload is complete.
    id: Option<String>,
    /// How often the start was requested. A start whose answer is lost leaves an empty upload.
    starts: u32,
    buffer: Vec<u8>,
    /// The parts in flight, in order. Each thread returns the ETag of its part.
    senders: VecDeque<JoinHandle<Result<String, Error>>>,
    etags: Vec<String>,
    /// The first failure of any step or part. It ends the retries of all parts.
    failure: Arc<OnceLock<Error>>,
}

impl Multipart {
    pub(crate) fn new(creation: Creation, memory_bytes: Option<usize>) -> Multipart {
        Multipart {
            sizing: Sizing::new(creation.client.url().host_str().unwrap_or(""), memory_bytes),
            creation,
            id: None,
            starts: 0,
            buffer: Vec::new(),
            senders: VecDeque::new(),
            etags: Vec::new(),
            failure: Arc::default(),
        }
    }

    /// The number of parts before the current part.
    fn sent(&self) -> usize {
        self.etags.len() + self.senders.len()
    }

    /// The bytes that the current part still takes.
    fn room(&self) -> usize {
        self.sizing.part_bytes(self.sent()) - self.buffer.len()
    }

    /// Runs a step unless one has failed, because the object would lack that step's bytes.
    fn step(&mut self, step: fn(&mut Multipart) -> Result<(), Error>) -> Result<(), Error> {
        if self.failure.get().is_none()
            && let Err(error) = step(self)
        {
            self.failure.get_or_init(|| error);
        }
        match self.failure.get() {
            Some(error) => Err(self.creation.client.cannot("write", &self.creation.name, error)),
            None => Ok(()),
        }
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

    /// Waits until at most `left` parts are in flight.
    fn await_parts(&mut self, left: usize) -> Result<(), Error> {
        while self.senders.len() > left
            && let Some(sender) = self.senders.pop_front()
        {
            self.etags.push(sender.join().expect("sending a part does not panic")?);
        }
        Ok(())
    }

    /// Begins to send the current part, and waits until the memory has room for the next part.
    fn send_part(&mut self) -> Result<(), Error> {
        let id = self.start()?;
        let number = self.sent() + 1;
        if number > MAX_PARTS {
            return Err(Error::new(ErrorKind::Other, "the object does not fit into 10,000 parts"));
        }
        let bytes = std::mem::take(&mut self.buffer);
        let client = self.creation.client.clone();
        let name = self.creation.name.clone();
        let failure = self.failure.clone();
        let sender = std::thread::Builder::new().name("upload".to_owned()).spawn(move || {
            let request = Request::object(Method::Put, &name).query("partNumber", &number.to_string());
            let request = request.query("uploadId", &id).body(&bytes);
            let etag = client.retry(|| {
                if failure.get().is_some() {
                    return Err(abandoned());
                }
                header(&client.send(&request)?, "etag").map(str::to_owned).ok_or_else(|| lacks("ETag"))
            });
            etag.map_err(|error| failure.get_or_init(|| error).clone())
        });
        self.senders.push_back(sender.map_err(|error| Error::new(ErrorKind::Other, format!("no thread: {error}")))?);
        self.await_parts(self.sizing.in_flight(number))
    }

    fn complete(&mut self) -> Result<(), Error> {
        let Some(id) = self.id.clone() else { return self.creation.put(&self.buffer) };
        self.send_part()?;
        self.await_parts(0)?;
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
        if self.failure.get().is_some() || (self.room() == 0 && !bytes.is_empty()) {
            self.step(Multipart::send_part)?;
        }
        let room = self.room();
        let count = bytes.len().min(room);
        if self.id.is_some() || self.buffer.len() + count > SMALL_OBJECT_BYTES {
            self.buffer.reserve_exact(room);
        }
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
        self.failure.get_or_init(abandoned);
        // A part that arrives after the abort may be kept. Whether it has failed no longer matters.
        while self.await_parts(0).is_err() {}
        let Some(id) = &self.id else { return };
        let Creation { client, name, .. } = &self.creation;
        let mut backoff = Backoff::new(client.patience.min(ABORT_PATIENCE));
        // If every attempt fails, `Store::unfinished` finds the upload later.
        while removal::abort(client, name, id).is_err_and(|error| backoff.after(error).is_ok()) {}
    }
}

fn abandoned() -> Error {
    Error::new(ErrorKind::Aborted, "the upload was abandoned")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Address;
    use crate::client::Client;
    use crate::settings::Settings;

    #[test]
    fn the_buffer_is_small_for_a_small_object_and_never_larger_than_a_part() {
        let settings = Settings::of("AWS_ENDPOINT_URL=http://127.0.0.1:0 AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b");
        let client = Client::new(Address::parse("s3://b").unwrap(), Duration::ZERO, settings.unwrap()).unwrap();
        let mut upload = Multipart::new(Creation::new(Arc::new(client), "a"), None);
        upload.write_all(&[0; 3000]).unwrap();
        assert!(upload.buffer.capacity() <= 6000);
        for _ in 0..2700 {
            upload.write_all(&[0; 3000]).unwrap();
        }
        assert_eq!(upload.buffer.capacity(), 8 << 20);
    }
}
