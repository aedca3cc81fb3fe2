//! Hands the Redis listener the subscribers of the other nodes, as current as a linearizable read.

use crate::gateway::ListsRequest;
use crate::task_context::TaskContext;
use outboard_sandbox::OtherLists;
use outboard_wire::subscribers::{ListsError, OtherSubscribers};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::mpsc::UnboundedReceiver;

/// Answers the requests of the gateway until the node ends. Each thread of the listener makes one at a
/// time.
pub(crate) async fn serve(context: TaskContext, mut requests: UnboundedReceiver<ListsRequest>) {
    while let Some((timeout, reply)) = requests.recv().await {
        if context.raft.redirects.load(Ordering::Relaxed) {
            drop(reply.send(Err(ListsError::Unconfirmed("this node is out of service; use another node".into()))));
            continue;
        }
        let context = context.clone();
        tokio::spawn(async move {
            let lists = |()| -> Arc<dyn OtherSubscribers> {
                Arc::new(OtherLists::new(context.published.get().view, context.id.0))
            };
            // An error means that the listener has ended.
            drop(reply.send(context.await_read_index(timeout).await.map(lists).map_err(ListsError::Unconfirmed)));
        });
    }
}
