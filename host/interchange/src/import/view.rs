//! Reads from a view of the cluster's tables, and continues through elections as writes do.

use std::time::{Duration, Instant};

use outboard_client::{Client, ClientError, TablesView};

const PAUSE: Duration = Duration::from_millis(200);

/// Returns `None` if the node is of a release without views. If a node is lost or busy, `read` runs
/// again on a new view, until `timeout` has passed since the first failure.
pub(super) async fn with_view<T, F: Future<Output = Result<T, ClientError>>>(
    client: &Client,
    timeout: Duration,
    read: impl Fn(TablesView) -> F,
) -> Result<Option<T>, ClientError> {
    let mut failed_at = None;
    loop {
        let result = match client.tables().await {
            Ok(Some(view)) => read(view).await.map(Some),
            Ok(None) => Ok(None),
            Err(error) => Err(error),
        };
        let is_away = matches!(result, Err(ClientError::Unavailable(_) | ClientError::Timeout(_)));
        if !is_away || failed_at.get_or_insert_with(Instant::now).elapsed() >= timeout {
            return result;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
