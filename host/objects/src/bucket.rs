//! A prefix in a bucket, as a [`Store`].

use crate::address::{Address, check_key};
use crate::client::Client;
use crate::creation::Creation;
use crate::download::Download;
use crate::error::{Error, ErrorKind};
use crate::multipart::Multipart;
use crate::settings::{Settings, Values};
use crate::store::{Object, Store, Unfinished, Upload};
use crate::{listing, removal};
use std::io::Read;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The objects below an address. Clones share their connections and credentials.
#[derive(Clone)]
pub struct Bucket {
    shared: Arc<Shared>,
    upload_memory_bytes: Option<usize>,
}

struct Shared {
    address: Address,
    patience: Duration,
    variables: Values,
    /// Empty until the settings name credentials. A profile that appears late may also name the
    /// endpoint, so no setting is fixed before then.
    client: OnceLock<Arc<Client>>,
}

impl Bucket {
    /// Takes the endpoint, the region and the credentials from the `AWS_` variables and the shared
    /// files. Sends no request. While there are no credentials, each call fails and looks again.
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

    /// The host and the port of the store, or `unknown` while the profile is missing.
    pub fn endpoint(&self) -> String {
        let endpoint = Settings::read(self.shared.variables.clone()).and_then(|settings| settings.endpoint("s3"));
        endpoint.map_or_else(|_| "unknown".to_owned(), |url| url.authority().to_owned())
    }

    fn new(address: Address, patience: Duration, variables: Values) -> Result<Bucket, Error> {
        let shared = Arc::new(Shared { address, patience, variables, client: OnceLock::new() });
        let bucket = Bucket { shared, upload_memory_bytes: None };
        match bucket.client() {
            Err(error) if error.kind() != ErrorKind::NoCredentials => Err(error),
            Ok(_) | Err(_) => Ok(bucket),
        }
    }

    fn client(&self) -> Result<&Arc<Client>, Error> {
        let Shared { address, patience, variables, client } = &*self.shared;
        if let Some(client) = client.get() {
            return Ok(client);
        }
        let new = Client::new(address.clone(), *patience, Settings::read(variables.clone())?)?;
        Ok(client.get_or_init(|| Arc::new(new)))
    }
}

impl Store for Bucket {
    fn list(&self, prefix: &str, start_after: Option<&str>) -> Result<Vec<Object>, Error> {
        let client = self.client()?;
        listing::objects(client, prefix, start_after).map_err(|error| client.cannot("list", prefix, &error))
    }

    fn read(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>, Error> {
        let client = self.client()?;
        let download = Download::start(client.clone(), name, offset);
        Ok(Box::new(download.map_err(|error| client.cannot("read", name, &error))?))
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let client = self.client()?;
        Creation::new(client.clone(), name).put(bytes).map_err(|error| client.cannot("write", name, &error))
    }

    fn upload(&self, name: &str) -> Result<Box<dyn Upload>, Error> {
        let client = self.client()?;
        check_key(name)?;
        Ok(Box::new(Multipart::new(Creation::new(client.clone(), name), self.upload_memory_bytes)))
    }

    fn delete(&self, names: &[String]) -> Result<(), Error> {
        let client = self.client()?;
        removal::delete(client, names)
    }

    fn unfinished(&self) -> Result<Vec<Unfinished>, Error> {
        let client = self.client()?;
        listing::all_uploads(client).map_err(|error| client.cannot("list the uploads to", "", &error))
    }

    fn abort(&self, upload: &Unfinished) -> Result<(), Error> {
        let client = self.client()?;
        let aborted = client.retry(|| removal::abort(client, &upload.name, &upload.id));
        aborted.map_err(|error| client.cannot("abort the upload of", &upload.name, &error))
    }
}
