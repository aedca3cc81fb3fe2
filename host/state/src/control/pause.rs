//! The record of the latest [pause](outboard_wire::pause). A backup does not have it.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::pause::Pause;

const KEY: &[u8] = b"pause";

pub(super) fn load(view: &dyn View) -> Result<Pause, StoreError> {
    view.get(HEAD, KEY)?.map_or(Ok(Pause::default()), |bytes| decode_record("pause", &bytes))
}

pub(crate) fn save(pause: &Pause, txn: &mut Transaction) -> Result<(), StoreError> {
    put_record(txn, HEAD, KEY, encode_record(pause))
}
