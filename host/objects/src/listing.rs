//! Collects the pages of a listing. Only `IsTruncated` marks the end, since any page may be empty.

use crate::client::{Client, Request};
use crate::error::{Error, ErrorKind};
use crate::store::{Object, Unfinished};
use crate::xml::{Element, lacks};
use rusty_s3::Method;
use std::collections::BTreeSet;

pub(crate) fn objects(client: &Client, prefix: &str, start_after: Option<&str>) -> Result<Vec<Object>, Error> {
    let mut request = Request::bucket(Method::Get).query("list-type", "2").query("encoding-type", "url");
    request = request.query("prefix", &client.address.key(prefix)).query("delimiter", "/");
    if let Some(name) = start_after.filter(|name| name.starts_with(prefix) && !name.is_empty()) {
        request = request.query("start-after", &client.address.key(name));
    }
    let (mut objects, mut tokens, root) = (Vec::new(), BTreeSet::new(), client.address.key(""));
    loop {
        let page = client.retry(|| client.document(&request, "ListBucketResult"))?;
        for entry in page.all("Contents") {
            let key = decode(&page, entry.value("Key")?);
            let name = key.strip_prefix(&root).ok_or_else(|| lacks("Key"))?;
            // Consoles mark a folder with an empty object whose key ends with a slash.
            if !key.ends_with('/') && name.starts_with(prefix) && Some(name) > start_after {
                let modified_ms = entry.time_ms("LastModified").ok_or_else(|| lacks("LastModified"))?;
                objects.push(Object { name: name.to_owned(), bytes: entry.value("Size")?, modified_ms });
            }
        }
        if !page.value::<bool>("IsTruncated")? {
            // Stores on file systems sort each folder by itself.
            objects.sort_by(|one, other| one.name.cmp(&other.name));
            objects.dedup_by(|one, other| one.name == other.name);
            return Ok(objects);
        }
        let token: String = page.value("NextContinuationToken")?;
        request = request.query("continuation-token", &token);
        advance(&mut tokens, token)?;
    }
}

pub(crate) fn uploads(client: &Client, prefix: &str) -> Result<Vec<Unfinished>, Error> {
    let mut request = Request::bucket(Method::Get).query("uploads", "").query("prefix", &client.address.key(prefix));
    let (mut uploads, mut markers) = (Vec::new(), BTreeSet::new());
    loop {
        let page = add_uploads(client, &request, &mut uploads)?;
        if page.text("IsTruncated") != Some("true") {
            return Ok(uploads);
        }
        let key = decode(&page, page.text("NextKeyMarker").unwrap_or("").to_owned());
        let id = page.text("NextUploadIdMarker").unwrap_or("");
        request = request.query("key-marker", &key).query("upload-id-marker", id);
        advance(&mut markers, format!("{key}\n{id}"))?;
    }
}

/// Lists all uploads below the client's address.
///
/// MinIO takes a prefix for a whole key, and without one it lists the bucket's uploads on one page.
/// Other stores may refuse that second request, and have already given a complete answer.
pub(crate) fn all_uploads(client: &Client) -> Result<Vec<Unfinished>, Error> {
    let mut found = uploads(client, "")?;
    if found.is_empty()
        && let Err(error) = add_uploads(client, &Request::bucket(Method::Get).query("uploads", ""), &mut found)
        && error.is_transient()
    {
        return Err(error);
    }
    Ok(found)
}

/// Requests one page, and collects its uploads below the client's address.
fn add_uploads(client: &Client, request: &Request, uploads: &mut Vec<Unfinished>) -> Result<Element, Error> {
    let page = client.retry(|| client.document(request, "ListMultipartUploadsResult"))?;
    for entry in page.all("Upload") {
        if let Some(name) = decode(&page, entry.value("Key")?).strip_prefix(&client.address.key("")) {
            let (id, started_ms) = (entry.value("UploadId")?, entry.time_ms("Initiated"));
            uploads.push(Unfinished { name: name.to_owned(), id, started_ms });
        }
    }
    Ok(page)
}

fn advance(seen: &mut BTreeSet<String>, marker: String) -> Result<(), Error> {
    if seen.insert(marker) { Ok(()) } else { Err(Error::new(ErrorKind::Protocol, "the store repeats a page")) }
}

/// Decodes a key if the page says that its keys are encoded. S3 then writes a space as `+`.
fn decode(page: &Element, key: String) -> String {
    if page.text("EncodingType") != Some("url") {
        return key;
    }
    percent_encoding::percent_decode_str(&key.replace('+', " ")).decode_utf8_lossy().into_owned()
}
