//! Deletes objects, and aborts uploads.

use crate::address::check_key;
use crate::client::{Client, Request};
use crate::error::{Error, ErrorKind};
use crate::xml::escape;
use rusty_s3::Method;

/// S3's limit for one DeleteObjects.
const BATCH_OBJECTS: usize = 1000;

pub(crate) fn delete(client: &Client, names: &[String]) -> Result<(), Error> {
    names.iter().try_for_each(|name| check_key(name))?;
    for batch in names.chunks(BATCH_OBJECTS) {
        let left = if batch.len() == 1 { Ok(batch.iter().collect()) } else { delete_batch(client, batch) };
        for name in left.map_err(|error| client.cannot("delete", &batch[0], &error))? {
            let deleted = client.retry(|| remove(client, &Request::object(Method::Delete, name)));
            deleted.map_err(|error| client.cannot("delete", name, &error))?;
        }
    }
    Ok(())
}

/// Returns the names whose deletion the store has not confirmed.
fn delete_batch<'a>(client: &Client, names: &'a [String]) -> Result<Vec<&'a String>, Error> {
    let keys = names.iter().map(|name| format!("<Object><Key>{}</Key></Object>", escape(&client.address.key(name))));
    let xml = format!("<Delete>{}</Delete>", keys.collect::<String>());
    let request = Request::bucket(Method::Post).query("delete", "").list(&xml, names.len());
    match client.retry(|| client.document(&request, "DeleteResult")) {
        Ok(result) => {
            let deleted: Vec<&str> = result.all("Deleted").filter_map(|entry| entry.text("Key")).collect();
            Ok(names.iter().filter(|name| !deleted.contains(&client.address.key(name).as_str())).collect())
        }
        Err(error) if error.is_transient() => Err(error),
        // Some stores lack this request. Any other reason recurs with the first single object.
        Err(_) => Ok(names.iter().collect()),
    }
}

/// Makes one attempt to abort an upload.
pub(crate) fn abort(client: &Client, name: &str, id: &str) -> Result<(), Error> {
    remove(client, &Request::object(Method::Delete, name).query("uploadId", id))
}

fn remove(client: &Client, request: &Request) -> Result<(), Error> {
    match client.send(request) {
        Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Aborted) => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}
