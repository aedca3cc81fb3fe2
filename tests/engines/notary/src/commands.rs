//! Commands that tell and store their callers. The engines `notary` and `notary-redis` have them.

use outboard_sdk::{Key, Result, Store, View, Wait, command};

/// Document -> the caller that has last signed it.
const SIGNERS: u32 = 7;
/// The document that housekeeping signs.
const TIDY: &[u8] = b"tidy";

/// WHO -- the caller.
#[command(read)]
pub(crate) fn who(store: &View) -> Result<Option<String>> {
    Ok(store.caller().map(|caller| caller.to_string()))
}

/// DEED SIGN document -- stores and returns the caller.
#[command(write, name = "DEED|SIGN")]
pub(crate) fn sign(store: &mut Store, document: Key) -> Result<String> {
    let signer = store.caller().map_or("nobody".to_owned(), |caller| caller.to_string());
    store.put(SIGNERS, &document, signer.as_bytes());
    store.wake(&document, u64::MAX);
    Ok(signer)
}

/// DEED SIGNER document -- who has last signed it, or nil.
#[command(read, name = "DEED|SIGNER")]
pub(crate) fn signer(store: &View, document: Key) -> Result<Option<Vec<u8>>> {
    Ok(store.get(SIGNERS, &document))
}

/// COSIGN document -- waits until somebody has signed it, and signs it too.
#[command(write, waits)]
pub(crate) fn cosign(store: &mut Store, document: Key) -> Result<Option<String>> {
    if store.get(SIGNERS, &document).is_none() {
        store.wait(Wait::on([&document], 0));
        return Ok(None);
    }
    sign(store, document).map(Some)
}

/// SPARE -- nothing. Tests replace its name with another of five letters.
#[command(read, name = "QZQZQ")]
pub(crate) fn spare(_store: &View) -> Result<()> {
    Ok(())
}

/// SPARE NOW -- nothing. Tests replace its first word with another of nine letters.
#[command(read, name = "QXQXQXQXQ|NOW")]
pub(crate) fn spare_now(_store: &View) -> Result<()> {
    Ok(())
}

/// HOUSEKEEPING-DUE -- at once, if a client has signed the document `tidy`.
#[command(read, name = "HOUSEKEEPING-DUE")]
pub(crate) fn due(store: &View) -> Result<Option<u64>> {
    Ok(store.get(SIGNERS, TIDY).filter(|signer| signer != b"nobody").map(|_| 0))
}

/// HOUSEKEEPING -- signs the document `tidy`.
#[command(write)]
pub(crate) fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
    sign(store, Key(TIDY.to_vec())).map(|_| None)
}
