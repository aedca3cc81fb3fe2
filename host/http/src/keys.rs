//! The number of keys in each database. Only the engine knows it, so this asks it with DBSIZE.

use crate::backend::Backend;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use outboard_wire::context::Context;
use outboard_wire::gateway::GatewayRequest;
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::limits::http::STATUS_AGE_MAX;
use std::sync::Weak;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, oneshot};
use tokio::time::timeout;

const DBSIZE: &str = "DBSIZE";
/// The other metrics are most needed when the engine does not answer, so the wait is short.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The last counts, which all scrapes share.
#[derive(Default)]
pub(crate) struct KeyCounts(Mutex<Option<(Instant, Vec<u64>)>>);

impl KeyCounts {
    /// The counts in this node's tables by database, at most a second old. Empty unless all are
    /// known.
    pub(crate) async fn get(&self, backend: &impl Backend) -> Vec<u64> {
        let mut last = self.0.lock().await;
        if let Some((at, counts)) = &*last
            && at.elapsed() < STATUS_AGE_MAX
        {
            return counts.clone();
        }
        let counts = timeout(TIMEOUT, count(backend)).await.ok().flatten().unwrap_or_default();
        *last = Some((Instant::now(), counts.clone()));
        counts
    }
}

async fn count(backend: &impl Backend) -> Option<Vec<u64>> {
    let manifest = backend.manifest()?;
    manifest.commands.iter().find(|command| command.name == DBSIZE && !command.writes)?;
    let ask = |database| {
        let (reply, answer) = oneshot::channel();
        let command = OwnedInvocation::new(Context { database, ..Context::default() }, vec![DBSIZE.into()]);
        backend.submit(GatewayRequest {
            body: RequestBody::IncidentalRead(CommandRequest::new(command, Consistency::Stale)),
            timeout_ms: TIMEOUT.as_millis() as u32,
            client: Weak::new(),
            // An error means that the scrape has ended.
            reply: Box::new(|response| drop(reply.send(response))),
        });
        answer
    };
    let answers: Vec<_> = (0..=u8::MAX).take(manifest.databases as usize).map(ask).collect();
    let mut counts = Vec::new();
    for answer in answers {
        let Response::Reply(reply) = answer.await.ok()? else { return None };
        counts.push(str::from_utf8(reply.strip_prefix(b":")?).ok()?.trim_end().parse().ok()?);
    }
    Some(counts)
}
