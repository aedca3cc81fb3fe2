//! Asks a cluster for the definitions of its indexes.

use std::time::Duration;

use super::{Definition, SearchIndex, info, title};
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};

/// The indexes of a cluster that cover keys with some prefix, sorted by database and name.
#[derive(Default, Debug)]
pub struct Selection {
    /// The indexes that cover no other keys.
    pub within: Vec<SearchIndex>,
    /// The indexes that cover other keys too.
    pub wider: Vec<SearchIndex>,
    /// Names each index that cannot be read, and says why.
    pub unreadable: Vec<String>,
}

impl Selection {
    /// Lists the indexes of these databases. An engine without search has none.
    pub async fn of(
        client: &Client,
        databases: impl Iterator<Item = u8>,
        prefix: &[u8],
        timeout: Duration,
    ) -> Result<Selection, ClientError> {
        let mut selection = Selection::default();
        for number in databases {
            let (client, database) = (client.select(number), Some(number).filter(|number| *number != 0));
            let names = match ask(&client, vec!["FT._LIST".into()], timeout).await {
                Err(error) if client.lacks_command("FT._LIST", &error).await => break,
                names => info::words(Some(&names?)),
            };
            let mut names = names.map_err(|_| ClientError::Protocol("the reply to FT._LIST is no list".to_owned()))?;
            names.sort();
            for name in names {
                let info = ask_info(&client, &name, timeout).await?;
                match info.and_then(|info| Definition::from_info(&info).map_err(|why| why.to_string())) {
                    Ok(index) if index.prefixes.iter().all(|own| own.starts_with(prefix)) => {
                        selection.within.push(index.into_index(database));
                    }
                    Ok(index)
                        if index.prefixes.iter().any(|own| own.starts_with(prefix) || prefix.starts_with(own)) =>
                    {
                        selection.wider.push(index.into_index(database));
                    }
                    Ok(_) => {}
                    Err(why) => selection.unreadable.push(format!("{}: {why}", title(&name, database))),
                }
            }
        }
        Ok(selection)
    }
}

/// Returns the reply to `FT.INFO`, or the error of the engine.
pub(crate) async fn ask_info(
    client: &Client,
    name: &Bytes,
    timeout: Duration,
) -> Result<Result<Reply, String>, ClientError> {
    match ask(client, vec!["FT.INFO".into(), name.clone()], timeout).await {
        Err(ClientError::Rejected(why) | ClientError::Failed(why) | ClientError::Invalid(why)) => Ok(Err(why)),
        info => info.map(Ok),
    }
}

async fn ask(client: &Client, words: Vec<Bytes>, timeout: Duration) -> Result<Reply, ClientError> {
    client.command_bytes(words).idempotent(true).incidental(true).timeout(timeout).await
}
