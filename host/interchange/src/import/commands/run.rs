//! Sends the batches of a file of commands, one at a time.
//!
//! A batch is one transaction. It has a request id, so it takes effect once, also if the leader
//! changes. A group that the engine rejects ends the import, because later commands may build on it,
//! unless the user has allowed to skip it.

use super::{Batch, Call};
use crate::encoding::show;
use crate::import::error::ImportError;
use crate::import::pipeline::Target;
use crate::import::tally::Tally;
use crate::loss::{Loss, Losses};
use outboard_client::{Client, ClientError};
use outboard_wire::client::in_transaction;

pub(in crate::import) async fn run(batch: Batch, target: &Target, tally: &mut Tally) -> Result<(), ImportError> {
    // A rejection has changed nothing, so halves are tried until it is down to one group.
    let mut waiting = vec![&batch.groups[..]];
    while let Some(groups) = waiting.pop() {
        let calls: Vec<&Call> = groups.iter().flatten().collect();
        let sent = match &target.client {
            Some(client) => send(client, &calls, target).await,
            None => Ok(()),
        };

        match sent {
            Ok(()) => {
                let bytes = calls.iter().flat_map(|call| &call.words[1..]).map(|word| word.len()).sum();
                tally.add_commands(calls.len() as u64, bytes);
            }
            Err(error @ (ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_))) => {
                if groups.len() > 1 {
                    let (earlier, later) = groups.split_at(groups.len() / 2);
                    waiting.extend([later, earlier]);
                } else {
                    refuse(&calls, &error, tally);
                    if let Some(needed) = target.allowed.lacks(Losses::from_iter([Loss::Records])) {
                        return Err(ImportError::Rejected { unit: tally.unit, at: calls[0].at, needed });
                    }
                }
            }
            Err(source) => return Err(ImportError::Interrupted { unit: tally.unit, at: calls[0].at, source }),
        }
    }
    Ok(())
}

async fn send(client: &Client, calls: &[&Call], target: &Target) -> Result<(), ClientError> {
    let database = |call: &Call| call.database.or(target.database).unwrap_or(0);
    if let [call] = calls {
        // Some commands are not allowed in a transaction.
        let client = client.select(database(call));
        return client.command_bytes(call.words.clone()).timeout(target.timeout).send_raw().await.map(drop);
    }

    let mut transaction = client.transaction().timeout(target.timeout);
    for call in calls {
        transaction = transaction.select(database(call)).command_bytes(call.words.clone());
    }
    transaction.await.map(drop)
}

/// Reports the command of a group that the error names, and counts the others.
fn refuse(calls: &[&Call], error: &ClientError, tally: &mut Tally) {
    let why = error.to_string();
    let named =
        calls.iter().enumerate().find_map(|(index, call)| Some((call, why.strip_suffix(&in_transaction(index))?)));
    let (call, why) = named.unwrap_or((&calls[0], &why));

    let key = call.key().map(|key| format!(" {}", show(key))).unwrap_or_default();
    let others = match calls {
        [first, .., last] => format!("; {}s {} to {} belong together, and are skipped", tally.unit, first.at, last.at),
        _ => String::new(),
    };
    tally.refuse(call.at, &format!("{}{key}: {}{others}", show(&call.words[0]), why.trim_end()));
    tally.refused += calls.len() as u64 - 1;
}
