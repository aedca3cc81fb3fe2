//! Reads the declared tables of the engine from one view of a node.

use crate::error::{CliError, Code};
use bytes::Bytes;
use outboard_client::{Client, TablesView};
use outboard_interchange::parts::Part;
use outboard_interchange::rows::NamedTable;
use outboard_wire::tables::{TableScan, TablesDetails};
use std::time::Duration;

const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// Lets the node learn that a view was dropped. The program would exit before that is sent, and the
/// node would keep one of its few views until the connection times out. A round trip sends it.
pub(crate) async fn release(client: &Client) {
    tokio::time::timeout(RELEASE_TIMEOUT, client.node_status()).await.ok(); // Only the trip matters.
}

/// The parts of a view. Without its details, they are only those of the active engine.
pub(crate) fn parts(view: &TablesView, details: Option<&TablesDetails>) -> Vec<Part> {
    Part::all(&view.info().engine, details.map_or(&[], |details| &details.layouts))
}

/// The tables of a view.
pub(crate) fn declared(view: &TablesView, parts: &[Part]) -> Result<Vec<NamedTable>, CliError> {
    let info = view.info();
    let description = info.description.parse().map_err(|error| {
        CliError::new(Code::Protocol, format!("{error}"))
            .help("compare the versions of the program and the node: outboard --version")
    })?;
    Ok(NamedTable::all(&description, &info.engine).into_iter().map(|table| table.numbered(parts)).collect())
}

/// Passes each key and value of a scan to `take`, and returns its state. It runs in another thread,
/// so that a slow reader of stdout does not stop the connection.
pub(crate) async fn scan<S: Send + 'static>(
    view: &mut TablesView,
    scan: TableScan,
    state: S,
    take: fn(&mut S, &Bytes, &Bytes) -> Result<(), CliError>,
) -> Result<S, CliError> {
    view.scan(scan).await?;
    take_all(view, state, take).await
}

/// Like [`scan`], for a scan that has begun.
pub(crate) async fn take_all<S: Send + 'static>(
    view: &mut TablesView,
    mut state: S,
    take: fn(&mut S, &Bytes, &Bytes) -> Result<(), CliError>,
) -> Result<S, CliError> {
    while let Some(page) = view.next().await? {
        let taken = move || page.iter().try_for_each(|(key, value)| take(&mut state, key, value)).map(|()| state);
        state = tokio::task::spawn_blocking(taken).await.expect("printing doesn't panic")?;
    }
    Ok(state)
}
