//! Times queries with ten results among many documents and among few. One client sends one query at
//! a time, each for other documents.

use super::{Bench, table, words};
use crate::figures::rounded;
use crate::random::mix;
use crate::redis::peer::Peer;
use crate::redis::protocol::Connection;
use anyhow::{Result, ensure};
use std::time::Instant;

/// The size of the small index.
pub(super) const FEW: u64 = 10_000;
const RESULTS: u64 = 10;
/// Number of documents that are sent before their replies are read.
const PIPELINE: u64 = 500;

pub(super) const CREATE: &str = "FT.CREATE orders ON JSON PREFIX 1 order: SCHEMA $.customer AS customer TAG \
                                 $.state AS state TAG $.number AS number NUMERIC SORTABLE $.note AS note TEXT";

/// Makes the arguments of a query from the number of a customer.
type Query = fn(u64) -> Vec<String>;

const QUERIES: [(&str, Query); 5] = [
    ("A rare tag", |customer| vec![format!("@customer:{{c{customer}}}")]),
    ("A rare word", |customer| vec![format!("@note:w{customer}")]),
    ("A narrow range", |first| vec![format!("@number:[{} ({}]", first * RESULTS, (first + 1) * RESULTS)]),
    ("A common tag, a wide range and a rare tag, sorted", |customer| {
        [vec![format!("@state:{{paid}} @number:[0 +inf] @customer:{{c{customer}}}")], words("SORTBY number DESC")]
            .concat()
    }),
    ("The last ten of all with a common tag", |_| words("@state:{paid} SORTBY number DESC")),
];

pub(super) fn compare(bench: &Bench) -> Result<String> {
    let sizes = [bench.documents, FEW];
    let clusters = [bench.start("many", &bench.engine)?, bench.start("few", &bench.engine)?];
    let mut connections = [Connection::open(clusters[0].port)?, Connection::open(clusters[1].port)?];
    for (connection, documents) in connections.iter_mut().zip(sizes) {
        fill(connection, documents)?;
    }
    let (mut rows, mut draws) = (Vec::new(), (0..).map(mix));
    for (name, query) in QUERIES {
        rows.extend(bench.rows([name.to_owned()], |side| {
            let (began, mut count) = (Instant::now(), 0.0);
            while began.elapsed().as_secs() < bench.seconds {
                let customer = draws.next().expect("the numbers have no end") % (sizes[side] / RESULTS);
                let reply = connections[side].call(&[[words("FT.SEARCH orders"), query(customer)].concat()])?;
                // The count, and each key with its document.
                ensure!(reply.starts_with(b"*21\r\n"), "{name}: {}", String::from_utf8_lossy(reply));
                count += 1.0;
            }
            Ok([began.elapsed().as_secs_f64() * 1e6 / count])
        })?);
    }
    clusters.iter().try_for_each(|cluster| cluster.check(Peer::Outboard))?;
    let [many, few] = sizes.map(|size| format!("{} documents", rounded(size as f64)));
    Ok(table(["Microseconds per query", &many, &few], rows))
}

/// Writes documents of about 200 bytes. The ten of a customer are far apart.
fn fill(connection: &mut Connection, documents: u64) -> Result<()> {
    connection.call(&[words(CREATE)])?;
    let began = Instant::now();
    for first in (0..documents).step_by(PIPELINE as usize) {
        let set = |number: u64| {
            let (customer, receipt) = (number % (documents / RESULTS), (0..6).map(|part| mix(6 * number + part)));
            let receipt: String = receipt.map(|part| format!("{part:016x}")).collect();
            let members = format!(r#""customer":"c{customer}","state":"paid","number":{number}"#);
            let document = format!(r#"{{{members},"note":"parcel w{customer}","receipt":"{receipt}"}}"#);
            vec!["JSON.SET".into(), format!("order:{:016x}", mix(number)), "$".into(), document]
        };
        connection.call(&(first..documents.min(first + PIPELINE)).map(set).collect::<Vec<_>>())?;
    }
    eprintln!("indexed {documents} documents in {:.0} s", began.elapsed().as_secs_f64());
    Ok(())
}
