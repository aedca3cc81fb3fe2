//! The objects in one folder of a store, as a store of their own.

use outboard_objects::{Error, Object, Store, Unfinished, Upload};
use std::io::Read;
use std::sync::Arc;

pub(super) struct Folder {
    store: Arc<dyn Store>,
    /// The name of the folder, with a slash at its end.
    prefix: String,
}

impl Folder {
    pub(super) fn new(store: Arc<dyn Store>, name: &str) -> Folder {
        Folder { store, prefix: format!("{name}/") }
    }

    fn outer(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn inner(&self, name: &str) -> Option<String> {
        name.strip_prefix(&self.prefix).map(str::to_owned)
    }
}

impl Store for Folder {
    fn list(&self, prefix: &str, start_after: Option<&str>) -> Result<Vec<Object>, Error> {
        let start_after = start_after.map(|name| self.outer(name));
        let objects = self.store.list(&self.outer(prefix), start_after.as_deref())?;
        Ok(objects
            .into_iter()
            .filter_map(|object| Some(Object { name: self.inner(&object.name)?, ..object }))
            .collect())
    }

    fn read(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>, Error> {
        self.store.read(&self.outer(name), offset)
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        self.store.put(&self.outer(name), bytes)
    }

    fn upload(&self, name: &str) -> Result<Box<dyn Upload>, Error> {
        self.store.upload(&self.outer(name))
    }

    fn delete(&self, names: &[String]) -> Result<(), Error> {
        self.store.delete(&Vec::from_iter(names.iter().map(|name| self.outer(name))))
    }

    fn unfinished(&self) -> Result<Vec<Unfinished>, Error> {
        let own = |upload: Unfinished| Some(Unfinished { name: self.inner(&upload.name)?, ..upload });
        Ok(self.store.unfinished()?.into_iter().filter_map(own).collect())
    }

    fn abort(&self, upload: &Unfinished) -> Result<(), Error> {
        self.store.abort(&Unfinished { name: self.outer(&upload.name), ..upload.clone() })
    }
}
