//! Finds the keys that an import by the engine of release 0.6.0 has begun and not finished. They have
//! no value that an export could write.

use std::time::Duration;

use crate::encoding::show;
use crate::loss::{LeftOut, Loss};
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};

/// The type of such a key.
const TYPE: &str = "rdb-loading";

/// Describes each such key that has a prefix and is in one of these databases.
pub async fn find(
    client: &Client,
    databases: impl Iterator<Item = u8>,
    prefix: &[u8],
    timeout: Duration,
) -> Result<Vec<LeftOut>, ClientError> {
    // The node counts the keys of each type, so hardly any cluster has to be searched.
    let report = client.module_report(client.options().consistency).await?;
    if !report.is_some_and(|report| report.key_forms.iter().any(|(name, ..)| name == TYPE)) {
        return Ok(Vec::new());
    }

    let mut left_out = Vec::new();
    for database in databases {
        for key in search(&client.select(database), timeout).await?.iter().filter(|key| key.starts_with(prefix)) {
            let key = show(key);
            let advice = "import it again, or delete it";
            let what = format!("{key} in database {database}, which an import has not finished ({advice})");
            left_out.push(Loss::Records.of(what));
        }
    }
    Ok(left_out)
}

async fn search(client: &Client, timeout: Duration) -> Result<Vec<Bytes>, ClientError> {
    let mut found = Vec::new();
    let mut cursor = Bytes::from("0");
    loop {
        let scan = vec!["SCAN".into(), cursor, "COUNT".into(), "1000".into(), "TYPE".into(), TYPE.into()];
        let page = client.command_bytes(scan).idempotent(true).incidental(true).timeout(timeout).await?;
        let parse = || {
            let [next, keys] = <[Reply; 2]>::try_from(page.into_array()?).ok()?;
            next.into_bytes().zip(keys.into_array())
        };
        let (next, keys) = parse().ok_or_else(|| ClientError::Protocol("the reply to SCAN is malformed".to_owned()))?;

        found.extend(keys.into_iter().filter_map(Reply::into_bytes));
        if next == "0" {
            return Ok(found);
        }
        cursor = next;
    }
}
