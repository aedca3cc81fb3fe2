//! The node's side of a client's request stream. Responses are sent in the order in which they
//! become available.
//!
//! A request is read only when the client's account has enough memory for it and its reply
//! (`clients.rs`). Until then, QUIC's flow control stops the client.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use outboard_wire::limits::{REQUESTS_BEFORE_LOOP_MAX, VALUE_BYTES_MAX};
use quinn::{RecvStream, SendStream};

use crate::arrivals::Notice;
use crate::clients::Charge;
use crate::counters::add;
use crate::error::NetError;
use crate::event::{NetEvent, QueuePermits};
use crate::frame::{FrameReader, FrameWriter, ID_BYTES, Malformed, ReadEnd};
use crate::lane::{StreamKind, greet};
use crate::refusal::CloseCode;
use crate::responder::{ClientInfo, Exchange, Responder};
use crate::shared::Shared;

/// Maximum number of requests from one client in one event, so that requests from others come in
/// between.
const BATCH_MAX: usize = REQUESTS_BEFORE_LOOP_MAX / 8;

/// Serves the stream until it ends.
pub(crate) async fn serve(
    shared: &Shared,
    client: Arc<ClientInfo>,
    exchange: Arc<Exchange>,
    mut send: SendStream,
    receive: RecvStream,
) -> Result<(), Malformed> {
    let _writing = shared.writers.enter();
    if greet(&mut send, StreamKind::Requests).await.is_err() {
        return Ok(());
    }
    let mut reader = FrameReader::new(receive, exchange.account.request_bytes_max()).copying();
    let result = tokio::select! {
        result = read(shared, client, &exchange, &mut reader) => result,
        _ = write(shared, &exchange, &mut send) => Ok(()),
        _ = exchange.connection.closed() => Ok(()),
        () = exchange.arrivals.watch() => Ok(()),
    };
    exchange.responses.close();
    // The last notices of a client come with the end of its connection, and then no read waits.
    while result.is_ok()
        && exchange.connection.close_reason().is_some()
        && let Ok(mut frames) = reader.next().await
    {
        frames.retain(|frame| !exchange.arrivals.take_notice(frame));
    }
    exchange.arrivals.end();
    // quinn keeps unacknowledged data until the connection is dropped, which a client can delay. An
    // error means that the client has acknowledged everything.
    send.reset(CloseCode::Done.number()).ok();
    result
}

async fn read(
    shared: &Shared,
    client: Arc<ClientInfo>,
    exchange: &Arc<Exchange>,
    reader: &mut FrameReader,
) -> Result<(), Malformed> {
    let account = &exchange.account;
    let mut frames = Vec::new();
    // The charge for a request that has only arrived in part.
    let mut paid: Option<Charge> = None;
    loop {
        let bytes = match reader.read(&mut frames).await {
            Ok(bytes) => bytes,
            Err(ReadEnd::Malformed(malformed)) => return Err(malformed),
            // The client may have sent its last request and still wait for responses, so the writer
            // or the connection must end this task.
            Err(ReadEnd::Closed) => return std::future::pending().await,
        };
        add(&shared.counters.bytes_received, bytes);
        // Once a long request is charged, the client has no room for the larger window.
        if account.received(bytes) || reader.unfinished().is_some_and(|length| length > VALUE_BYTES_MAX) {
            account.widen(&exchange.connection);
        }
        // Notices do not wait for the requests before them to be admitted.
        paid.take_if(|_| frames.first().is_some_and(|first| Notice::decode(first).is_some()));
        frames.retain(|frame| !exchange.arrivals.take_notice(frame));
        let mut requests = Vec::with_capacity(frames.len().min(BATCH_MAX));
        for mut body in frames.drain(..) {
            if body.len() < ID_BYTES {
                return Err(Malformed::TooShort(body.len()));
            }
            let id = body.get_u64_le();
            if account.is_full() {
                submit(shared, &client, &mut requests).await;
                account.await_answers().await;
            }
            let charge = match paid.take().or_else(|| account.try_admit(body.len())) {
                Some(charge) => charge,
                None => {
                    submit(shared, &client, &mut requests).await;
                    account.admit(body.len()).await
                }
            };
            requests.push((body, Responder::new(id, charge, exchange.clone())));
            if requests.len() == BATCH_MAX {
                submit(shared, &client, &mut requests).await;
            }
        }
        submit(shared, &client, &mut requests).await;
        if paid.is_none()
            && let Some(length) = reader.unfinished()
        {
            paid = Some(account.admit(length).await);
        }
        account.expect_rest_of(reader.unfinished().unwrap_or(0));
    }
}

async fn submit(shared: &Shared, client: &Arc<ClientInfo>, requests: &mut Vec<(Bytes, Responder)>) {
    if !requests.is_empty() {
        add(&shared.counters.requests, requests.len());
        let bytes: usize = requests.iter().map(|(body, _)| body.len()).sum();
        let permits = requests.len() + bytes / QueuePermits::BYTES;
        let permits = QueuePermits::take(&shared.requests_before_loop, permits).await;
        let requests = std::mem::take(requests);
        shared.send_event(NetEvent::Client { from: client.clone(), requests, permits }).await;
    }
}

async fn write(shared: &Shared, exchange: &Exchange, send: &mut SendStream) -> Result<(), NetError> {
    let mut writer = FrameWriter::new();
    let mut frames = Vec::new();
    let finish_at_close = async {
        shared.wait_closing().await;
        exchange.responses.finish();
        std::future::pending::<()>().await;
    };
    let write_all = async {
        while exchange.responses.take_all(&mut frames).await {
            let count = frames.len();
            let bytes = writer.write(send, &mut frames).await?;
            add(&shared.counters.responses, count);
            add(&shared.counters.bytes_sent, bytes);
        }
        send.finish().map_err(NetError::lost)?;
        send.stopped().await.map(drop).map_err(NetError::lost)
    };
    tokio::select! {
        result = write_all => result,
        () = finish_at_close => Ok(()),
    }
}
