//! Turns a piece into writes: one `SET` for a string, and transactions for a collection.

use std::time::Duration;

use super::collector::word;
use crate::piece::{EXPIRING_HASH, Kind, MODULE_VALUE, Piece, RDB_VALUE, STREAM_PRODUCERS, STRING};
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use outboard_wire::hooks::HookCall;
use outboard_wire::limits::{RAISED_VALUE_BYTES_MAX, VALUE_BYTES_MAX};

/// Maximum number of elements in one write, so that it has enough fuel and delays no other client.
const WRITE_ELEMENTS_MAX: usize = 512;
/// A write ends when its elements have reached this size, in bytes.
const WRITE_BYTES: usize = 128 << 10;

/// Asks for the length of the longest argument that can reach the engine, in bytes. An older node
/// closes the connection at a request that is far above its limit, so the question exceeds only the
/// limit of an argument. If the cluster's limits allow less, the refusal of a write names the way
/// out.
pub(super) async fn argument_bytes_max(client: &Client, timeout: Duration) -> Result<usize, ClientError> {
    let command = HookCall::export_key(&vec![0; VALUE_BYTES_MAX + 1], b"").words();
    match client.select(0).command_bytes(command).idempotent(true).timeout(timeout).await {
        Ok(_) => Ok(RAISED_VALUE_BYTES_MAX),
        Err(ClientError::Rejected(_) | ClientError::Invalid(_)) => Ok(VALUE_BYTES_MAX),
        Err(error) => Err(error),
    }
}

/// Writes a piece. The first one of a key replaces it. `is_begun` is set when a collection has
/// changed, because a later write of the same piece can still fail.
pub(super) async fn write(
    client: &Client,
    piece: Piece,
    timeout: Duration,
    is_begun: &mut bool,
) -> Result<(), ClientError> {
    let Piece { key, kind, expires_ms, part, more, mut header, elements, .. } = piece;
    let expiry = expires_ms.map(|expires_ms| Bytes::from(expires_ms.to_string()));
    if kind == STRING {
        let expiry = expiry.into_iter().flat_map(|expiry| ["PXAT".into(), expiry]);
        let command = ["SET".into(), key].into_iter().chain(header).chain(expiry).collect();
        return client.command_bytes(command).timeout(timeout).send_raw().await.map(drop);
    }
    let mut start = match kind.add {
        Some(name) => vec![name.into(), key.clone()],
        None if kind == RDB_VALUE && (more || part > 0) => {
            // The number of the piece stands between the version and the fields.
            header.splice(2..2, [word(part), if more { "MORE" } else { "LAST" }.into()]);
            vec!["RDB.LOAD".into(), key.clone()]
        }
        None => HookCall::ImportKey { key: &key, kind: kind.name, words: &[] }.words(),
    };
    start.extend(header);
    let (mut elements, mut replaces) = (elements.into_iter(), part == 0);
    loop {
        let mut transaction = client.transaction().timeout(timeout);
        if std::mem::take(&mut replaces) {
            transaction = transaction.command_bytes(vec!["DEL".into(), key.clone()]);
        } else if elements.len() == 0 && kind.add.is_some() {
            return Ok(());
        }
        let (mut command, mut bytes) = (start.clone(), 0);
        for element in elements.by_ref().take(WRITE_ELEMENTS_MAX) {
            // Empty words count too, because the number of arguments is limited.
            bytes += element.iter().map(|word| word.len() + 4).sum::<usize>();
            command.extend(element);
            if bytes >= WRITE_BYTES {
                break;
            }
        }
        if command.len() > start.len() || kind.add.is_none() {
            transaction = transaction.command_bytes(command);
        }
        // Each write has the expiry, so that no rest of a value stays if it expires meanwhile.
        if let Some(expiry) = &expiry {
            transaction = transaction.command_bytes(vec!["PEXPIREAT".into(), key.clone(), expiry.clone()]);
        }
        let written = transaction.await;
        if matches!(written, Err(ClientError::Rejected(_))) {
            check_engine(client, kind, timeout).await?;
        }
        written?;
        *is_begun = true;
        if elements.len() == 0 {
            return Ok(());
        }
    }
}

/// Fails with an unknown command if the engine is older than a kind of piece. Such an engine calls
/// the piece a syntax error, which does not tell that it needs an upgrade.
async fn check_engine(client: &Client, kind: &Kind, timeout: Duration) -> Result<(), ClientError> {
    let probes: [(&Kind, &[&'static str]); 3] = [
        (EXPIRING_HASH, &["HPEXPIRETIME", "", "FIELDS", "1", ""]),
        (STREAM_PRODUCERS, &["XCFGSET", ""]),
        (MODULE_VALUE, &["RDB.TYPES"]),
    ];
    let Some((_, words)) = probes.into_iter().find(|(known, _)| *known == kind) else { return Ok(()) };
    let reply = client.command(words.iter().copied()).idempotent(true).timeout(timeout).await;
    reply.err().filter(|error| error.unknown_command().is_some()).map_or(Ok(()), Err)
}
