//! `bench`: sends requests like real clients do and measures throughput and latency.
//!
//! The benchmark often shares the machine with the nodes. Therefore it runs on one thread and does
//! little work per request: values are slices of random data that is generated once, and replies
//! are not parsed. Each connection has a session, so that a repeated put is applied only once.
//!
//! | module | job |
//! | --- | --- |
//! | `report` | formats the results |
//! | `load` | sends the requests |
//! | `keys` | chooses their keys |
//! | `flags` | the flags |

mod flags;
mod keys;
mod load;
mod report;

use std::collections::BTreeSet;

use crate::commands::decide::cluster;
use crate::error::CliError;
use crate::input::global::Global;
use crate::input::words;
use crate::output::Output;
use crate::remote::session;
pub(crate) use flags::BenchArgs;
use report::Report;

pub(crate) async fn run(global: &Global, args: BenchArgs, out: &mut Output) -> Result<(), CliError> {
    let context = session::context(global)?;
    let mut clients = Vec::new();
    for _ in 0..args.connections.min(args.clients) {
        let client = session::reach(global, &context).await?;
        clients.push(client.select(global.database.unwrap_or(0)));
    }
    let status = clients[0].status().await?;
    let engine = cluster::engine(&status).map(|engine| engine.title()).unwrap_or_default();
    // It should be the same for all nodes.
    let durability = BTreeSet::from_iter(cluster::nodes(&status).map(|node| node.durability.as_str()));
    let durability = Vec::from_iter(durability).join(" and ");
    let tally = load::run(&clients, &args).await;
    for client in clients {
        client.close().await;
    }
    let consistency = words::name_of(&global.consistency);
    let report = Report { nodes: status.members.len(), engine, durability, consistency, args, tally };
    out.report(report.text(), report.document())?;
    report.exit_status()
}
