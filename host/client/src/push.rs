//! Pushes an engine component. The bytes go over a separate stream to any node, which distributes
//! them to the others.
//!
//! A push can be repeated safely: the same bytes have the same digest and are staged once.

use std::time::Duration;

use crate::bulk::Attempt;
use crate::client::Client;
use crate::error::ClientError;
use bytes::Bytes;
use outboard_net::{BulkStream, ClientConnection, NetError};
use outboard_wire::bulk::{BulkHeader, BulkReply, Pushed};
use outboard_wire::limits::{COMPONENT_BYTES_MAX, REQUEST_TIMEOUT_MS_MAX};
use tokio::time::{Instant, sleep_until, timeout_at};

/// Size of one write, in bytes. Progress is reported after each write.
const CHUNK_BYTES: usize = 64 << 10;
/// The node has to respond this long before the deadline, with the result so far.
const GRACE: Duration = Duration::from_secs(1);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

impl Client {
    /// Pushes a component and waits until every voter has reported whether it can run it, or until
    /// the timeout. `progress` receives the number of bytes sent, which restarts at 0 with each
    /// attempt. If a node refuses the component, the result is [`ClientError::Refused`].
    pub async fn push(
        &self,
        component: Bytes,
        timeout: Duration,
        mut progress: impl FnMut(u64),
    ) -> Result<Pushed, ClientError> {
        if component.len() > COMPONENT_BYTES_MAX {
            let bytes = component.len();
            return Err(ClientError::Refused(format!(
                "the component has {bytes} bytes; the limit is {COMPONENT_BYTES_MAX}"
            )));
        }
        let deadline = Instant::now() + timeout.min(Duration::from_millis(REQUEST_TIMEOUT_MS_MAX.into()));
        loop {
            let attempt = self.inner.try_bulk(deadline, |node| send(node, &component, deadline, &mut progress));
            let why = match timeout_at(deadline, attempt).await.map(|ended| ended.map(|(reply, ())| reply)) {
                Ok(Ok(BulkReply::Pushed(pushed))) => return Ok(pushed),
                Ok(Ok(BulkReply::Refused(why))) => return Err(ClientError::Refused(why)),
                Ok(Ok(BulkReply::Forbidden(why))) => return Err(ClientError::Forbidden(why)),
                Ok(Ok(other)) => {
                    return Err(ClientError::Protocol(format!(
                        "unexpected response to a push: {}",
                        other.into_refusal()
                    )));
                }
                Ok(Err(Attempt::End(error))) => return Err(error),
                Ok(Err(Attempt::Again(why))) => why,
                Err(_) => return Err(ClientError::Timeout(timeout.as_millis() as u64)),
            };
            if Instant::now() + PAUSE >= deadline {
                return Err(ClientError::Unavailable(why));
            }
            sleep_until(Instant::now() + PAUSE).await;
        }
    }
}

/// Sends the bytes and waits for the response. A refusal may arrive before all bytes are sent.
async fn send(
    connection: ClientConnection,
    component: &Bytes,
    deadline: Instant,
    progress: &mut impl FnMut(u64),
) -> Result<(Option<Bytes>, ()), NetError> {
    let left = deadline.saturating_duration_since(Instant::now());
    let timeout_ms =
        u32::try_from(left.saturating_sub(GRACE).max(left / 2).as_millis()).expect("a push's time is bounded");
    let header = BulkHeader::Push { bytes: component.len() as u64, timeout_ms };
    let mut stream = connection.open_bulk(Bytes::from(header.encode())).await?;
    match write(&mut stream, component, progress).await {
        Ok(()) => Ok((stream.read_frame().await?, ())),
        // A node that stops reading has usually sent the reason. Without one, report the write
        // error.
        Err(error) => match stream.read_frame().await {
            Ok(Some(frame)) => Ok((Some(frame), ())),
            Ok(None) | Err(_) => Err(error),
        },
    }
}

async fn write(stream: &mut BulkStream, component: &Bytes, progress: &mut impl FnMut(u64)) -> Result<(), NetError> {
    let mut rest = component.clone();
    progress(0);
    while !rest.is_empty() {
        let chunk = rest.split_to(CHUNK_BYTES.min(rest.len()));
        stream.write_all(chunk).await?;
        progress((component.len() - rest.len()) as u64);
    }
    stream.finish().await
}
