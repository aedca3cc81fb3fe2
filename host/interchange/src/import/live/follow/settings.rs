//! Compares the settings of modules. A source replicates commands such as BF.ADD and TS.ADD as they
//! are, so the cluster must create their keys with the same defaults.

use std::sync::Arc;
use std::time::Duration;

use super::source::Source;
use crate::encoding::show;
use crate::import::digest::parse;
use crate::import::live::server::Value;
use crate::import::progress::Progress;
use crate::import::series::flat;
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};
use outboard_wire::adapter::GET_SETTINGS;

/// How the names of the settings begin that decide what a command stores.
const PREFIXES: [&[u8]; 2] = [b"bf-", b"ts-"];

/// Names each setting that differs, as far as the user at the source may read it.
pub(super) async fn compare(
    source: &Arc<Source>,
    client: &Client,
    timeout: Duration,
    progress: &dyn Progress,
) -> Result<(), ClientError> {
    let asked = client.command([GET_SETTINGS]).idempotent(true).incidental(true).timeout(timeout);
    let words: Vec<Bytes> = match asked.await {
        Ok(reply) => flat(reply).unwrap_or_default().into_iter().flat_map(words_of).collect(),
        // The engine has no module with settings.
        Err(ClientError::Rejected(_) | ClientError::Forbidden(_)) => return Ok(()),
        Err(error) => return Err(error),
    };
    let source = source.lenient();
    for [name, ours] in words.as_chunks().0.iter().filter(|[name, _]| PREFIXES.iter().any(|it| name.starts_with(it))) {
        let question = ["CONFIG".into(), "GET".into(), name.clone()];
        // The copy reports a source that cannot be reached.
        let Ok(reply) = source.ask(None, move |server| server.ask(question)).await else { break };
        if let Some([_, Value::Bytes(theirs)]) = reply.into_tuple()
            && !is_same(ours, &theirs)
        {
            let [name, ours, theirs] = [name, ours, &theirs].map(|word| show(word));
            progress.on_note(&format!(
                "{name} is {theirs} at the source and {ours} in the cluster, so keys that depend on it are copied \
                 again; run in the cluster: CONFIG SET {name} {theirs}"
            ));
        }
    }
    Ok(())
}

/// The strings of a reply, which may be a pair.
fn words_of(reply: Reply) -> Vec<Bytes> {
    let items = if let Reply::Array(items) = reply { items } else { vec![reply] };
    items.into_iter().filter_map(Reply::into_bytes).collect()
}

/// Servers spell numbers and keywords in different ways.
fn is_same(one: &[u8], other: &[u8]) -> bool {
    one.eq_ignore_ascii_case(other) || parse::<f64>(one).is_some_and(|number| parse(other) == Some(number))
}
