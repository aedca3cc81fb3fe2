//! A prefix in a bucket, as a [`Store`].

use crate::address::{Address, check_key};
use crate::client::Client;
use crate::creation::Creation;
use crate::download::Download;
use crate::error::Error;
use crate::multipart::Multipart;
use crate::settings::{Settings, Values};
use crate::store::{Object, Store, Unfinished, Upload};
use crate::{listing, removal};
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

/// The objects below an address. Clones share their connections and credentials.
#[derive(Clone)]
pub struct Bucket {
    client: Arc<Client>,
    upload_memory_bytes: Option<usize>,
}

impl Bucket {
    /// Takes the endpoint, the region and the credentials from the `AWS_` variables and the shared
    /// files. Sends no request.
    ///
    /// A request is retried until `patience` after its first failure. A connection fails if it is
    /// silent for that time, or for a minute if that is less. With a patience above three minutes,
    /// it may be silent for a third of the patience.
    pub fn from_environment(address: Address, patience: Duration) -> Result<Bucket, Error> {
        let all = std::env::vars_os().map(|(name, value)| (name.display().to_string(), value.display().to_string()));
        Bucket::new(address, patience, Values(all.collect()))
    }

    /// Like [`Bucket::from_environment`], with only these variables.
    pub fn from_variables(address: Address, patience: Duration, variables: &[(&str, &str)]) -> Result<Bucket, Error> {
        let all = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        Bucket::new(address, patience, Values(all.collect()))
    }

    /// Limits the bytes of the parts that one upload fills and sends. With room for only one part,
    /// that part is sent before the next is filled. The default is 40 MiB, or two larger parts.
    ///
    /// S3's rules make two exceptions. A part has at least 5 MiB. An object has at most 10,000
    /// parts, so after 5,000 parts a single part may exceed the limit, up to 0.1 % of the object.
    #[must_use]
    pub fn with_upload_memory(self, bytes: usize) -> Bucket {
        Bucket { upload_memory_bytes: Some(bytes), ..self }
    }

    fn new(address: Address, patience: Duration, variables: Values) -> Result<Bucket, Error> {
        let client = Client::new(address, patience, Settings::read(variables)?)?;
        Ok(Bucket { client: Arc::new(client), upload_memory_bytes: None })
    }

    fn creation(&self, name: &str) -> Creation {
        Creation::new(self.client.clone(), name)
    }
}

impl Store for Bucket {
    fn list(&self, prefix: &str, start_after: Option<&str>) -> Result<Vec<Object>, Error> {
        listing::objects(&self.client, prefix, start_after).map_err(|error| self.client.cannot("list", prefix, &error))
    }

    fn read(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>, Error> {
        let download = Download::start(self.client.clone(), name, offset);
        Ok(Box::new(download.map_err(|error| self.client.cannot("read", name, &error))?))
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        self.creation(name).put(bytes).map_err(|error| self.client.cannot("write", name, &error))
    }

    fn upload(&self, name: &str) -> Result<Box<dyn Upload>, Error> {
        check_key(name)?;
        Ok(Box::new(Multipart::new(self.creation(name), self.upload_memory_bytes)))
    }

    fn delete(&self, names: &[String]) -> Result<(), Error> {
        removal::delete(&self.client, names)
    }

    fn unfinished(&self) -> Result<Vec<Unfinished>, Error> {
        listing::all_uploads(&self.client).map_err(|error| self.client.cannot("list the uploads to", "", &error))
    }

    fn abort(&self, upload: &Unfinished) -> Result<(), Error> {
        let aborted = self.client.retry(|| removal::abort(&self.client, &upload.name, &upload.id));
        aborted.map_err(|error| self.client.cannot("abort the upload of", &upload.name, &error))
    }
}
