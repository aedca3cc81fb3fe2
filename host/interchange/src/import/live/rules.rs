//! Asks a server for the compaction rules of time series.

use std::io;

use super::indexes::into_reply;
use super::server::{Server, Value};
use crate::encoding::show;
use crate::import::series::Links;
use crate::import::sink::{Event, Sink};
use crate::loss::Loss;
use bytes::Bytes;

/// Returns the links of each key, or `None` if it is no series.
pub(super) fn links(server: &mut Server, keys: &[Bytes]) -> io::Result<Vec<Option<Links>>> {
    keys.iter().for_each(|key| server.send([b"TS.INFO".as_slice(), key]));
    keys.iter().map(|key| Ok(Links::parse(key, into_reply(server.receive()?)))).collect()
}

/// Announces the rules that lead from these series or to them. `at` is the number of the last key.
pub(super) fn offer(server: &mut Server, keys: &[Bytes], database: Option<u8>, at: u64, sink: &Sink) -> io::Result<()> {
    let (mut rules, mut sources) = (Vec::new(), Vec::new());
    for (key, links) in keys.iter().zip(links(server, keys)?) {
        if let Some(links) = links {
            rules.extend(links.rules);
            sources.extend(links.source);
        } else if let Value::Error(why) = server.ask([b"TS.INFO".as_slice(), key])?
            // Otherwise the key was deleted meanwhile.
            && server.ask([b"EXISTS".as_slice(), key])? == Value::Integer(1)
        {
            sink.leave_out(
                Loss::Compactions,
                format!("any compaction rules of {}, because TS.INFO is refused: {why}", show(key)),
            );
        }
    }
    let of_sources = links(server, &sources)?.into_iter().flatten().flat_map(|links| links.rules);
    rules.extend(of_sources.filter(|rule| keys.contains(&rule.destination)));
    rules.sort_unstable();
    rules.dedup();
    for rule in rules {
        sink.send(Event::Rule { at, database, rule });
    }
    Ok(())
}
