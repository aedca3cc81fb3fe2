//! Creates and changes search indexes in the cluster, for every source. An import never replaces an
//! index or an alias that the cluster has. It reports the commands that have not taken effect.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use super::sink::Omission;
use super::tally::{Tally, UPGRADE_TO_STACK};
use crate::encoding::show;
use crate::search::{self, Definition, SearchIndex, ask_info};
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};

/// The name of an index that exists only within one transaction.
const TRIAL: &str = "outboard-import-trial";
/// Maximum number of indexes that are remembered.
const SEEN_MAX: usize = 1 << 16;

/// The indexes of one import.
#[derive(Default)]
pub(super) struct Indexes {
    /// The hashes of the indexes so far. Every shard of a cluster has the same indexes.
    seen: HashSet<u64>,
    hasher: RandomState,
}

impl Indexes {
    /// Creates an index with its aliases. A dry run has no client.
    pub(super) async fn add(
        &mut self,
        index: &SearchIndex,
        client: Option<&Client>,
        timeout: Duration,
        tally: &mut Tally,
    ) -> Result<(), ClientError> {
        if self.seen.len() < SEEN_MAX && !self.seen.insert(self.hasher.hash_one(index)) {
            return Ok(());
        }
        let (database, commands) = (index.database.unwrap_or(0), index.commands());
        let title = search::title(&index.name, index.database);
        if let Some(client) = client.map(|client| client.select(database)) {
            if let Err(why) = apply(&client, &commands[0], timeout).await? {
                tally.leave_out(Omission::Index { what: format!("{title}: {why}"), script: index.script() });
                return Ok(());
            }
            for (alias, command) in index.aliases.iter().zip(&commands[1..]) {
                if let Err(why) = apply(&client, command, timeout).await? {
                    let what = format!("the alias {} of {title}: {why}", show(alias));
                    let script = search::script(database, std::slice::from_ref(command));
                    tally.leave_out(Omission::Index { what, script });
                }
            }
        }
        tally.search_indexes += 1;
        Ok(())
    }
}

/// Runs a command that changes an index. The inner error says why the cluster is not as the command
/// would make it.
pub(super) async fn apply(
    client: &Client,
    words: &[Bytes],
    timeout: Duration,
) -> Result<Result<(), String>, ClientError> {
    let error = match client.command_bytes(words.to_vec()).timeout(timeout).await {
        Ok(_) => return Ok(Ok(())),
        Err(error @ (ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_))) => error,
        Err(error) => return Err(error),
    };
    let command = show(&words[0].to_ascii_uppercase());
    let info = async |name| ask_info(client, name, timeout).await.map(Result::ok);
    let is_done = match (command.as_str(), &words[1..]) {
        ("FT.CREATE", [name, arguments @ ..]) => match described(info(name).await?).filter(|it| it.name == name) {
            Some(existing) if has_definition(client, &existing, arguments, timeout).await? => true,
            Some(_) => {
                return Ok(Err("the cluster has it with another definition, which FT.DROPINDEX removes".to_owned()));
            }
            None => false,
        },
        ("FT.ALIASADD", [alias, name]) => described(info(name).await?).is_some_and(|it| it.aliases.contains(alias)),
        ("FT.DROPINDEX" | "FT.ALIASDEL", [name, ..]) => info(name).await?.is_none(),
        _ => false,
    };
    Ok(if is_done {
        Ok(())
    } else if client.lacks_command(&command, &error).await {
        Err(format!("the engine lacks {command}; see: {UPGRADE_TO_STACK}"))
    } else {
        Err(error.to_string())
    })
}

fn described(info: Option<Reply>) -> Option<SearchIndex> {
    Some(Definition::from_info(&info?).ok()?.into_index(None))
}

/// Whether these arguments of FT.CREATE give an index like an existing one. Only the engine knows
/// which spellings and options make no difference, so it creates, describes and drops such an index.
async fn has_definition(
    client: &Client,
    existing: &SearchIndex,
    arguments: &[Bytes],
    timeout: Duration,
) -> Result<bool, ClientError> {
    if existing.arguments == arguments {
        return Ok(true);
    }
    let create = [&["FT.CREATE".into(), TRIAL.into()], arguments].concat();
    let trial = client.transaction().command_bytes(create).command(["FT.INFO", TRIAL]).command(["FT.DROPINDEX", TRIAL]);
    match trial.timeout(timeout).await {
        Ok(replies) => Ok(described(replies.into_iter().nth(1)).is_some_and(|it| it.arguments == existing.arguments)),
        Err(ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_)) => Ok(false),
        Err(error) => Err(error),
    }
}
