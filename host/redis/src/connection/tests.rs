//! Tests of timeouts and limits. They pass the time as an argument instead of waiting.

use super::Stage;
use crate::backend::Backend;
use crate::options::Options;
use crate::protocol::stream::{Address, Stream};
use crate::protocol::transport::Transport;
use crate::server::accept::register;
use crate::testing::{certificate, manifest};
use crate::tls::tls_from_pem;
use crate::worker::connections::ConnectionRef;
use crate::worker::{Common, Worker};
use outboard_wire::client::Response;
use outboard_wire::gateway::{GatewayRequest, NodeSummary};
use outboard_wire::limits::redis::{HALF_COMMAND_TIMEOUT, HANDSHAKE_TIMEOUT, LINGER, STUCK_READER_TIMEOUT};
use outboard_wire::manifest::Manifest;
use rustls::ServerConnection;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A node that answers every request at once with a value of 8 MiB, more than the sockets hold.
#[derive(Clone)]
struct Large;

impl Backend for Large {
    fn submit(&self, requests: Vec<GatewayRequest>) {
        let value = [&b"$8388608\r\n"[..], &vec![b'x'; 8 << 20], b"\r\n"].concat();
        requests.into_iter().for_each(|ask| (ask.reply)(Response::Reply(value.clone().into())));
    }

    fn manifest(&self) -> Option<Arc<Manifest>> {
        Some(manifest())
    }

    fn summary(&self) -> NodeSummary {
        NodeSummary::default()
    }
}

/// A connection that only the test drives, and its client.
struct Pair {
    worker: Worker,
    shared: ConnectionRef,
    client: TcpStream,
    created: Instant,
}

impl Pair {
    async fn new(tls: bool) -> Pair {
        let created = Instant::now();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("the listener is bound");
        let client = TcpStream::connect(address).await.expect("the listener accepts connections");
        let (stream, peer) = listener.accept().await.expect("the client has connected");
        let stream = Stream::Tcp(stream);
        let transport = if tls {
            let (certificate, key) = certificate();
            let config = tls_from_pem(certificate.as_bytes(), key.as_bytes()).expect("a pair");
            Transport::tls(stream, ServerConnection::new(config).expect("a session"))
        } else {
            Transport::plain(stream)
        };
        let worker = Worker::new(Common::new(Options::default(), address, 1, &Large), 0, Large);
        let shared = register(&worker, 0, 1, transport, Address::Tcp(peer), Address::Tcp(address));
        worker.adopt(1, shared.clone());
        Pair { worker, shared, client, created }
    }

    /// Polls the connection until it has nothing to do, and delivers the responses.
    async fn drive(&self) {
        for _ in 0..20 {
            let mut over = false;
            poll_fn(|cx| {
                over = self.worker.turn(|turn| self.shared.lock().poll(cx, turn)).is_ready();
                Poll::Ready(())
            })
            .await;
            self.worker.listener.requests.flush(&*self.worker.listener.backend);
            let mut words = self.worker.listener.inbox.take();
            self.worker.deliver(&mut words);
            self.worker.listener.requests.flush(&*self.worker.listener.backend);
            if over {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    fn is_over_after(&self, time: Duration) -> bool {
        self.is_over_at(Instant::now() + time)
    }

    /// Counts from before any timeout began, so that the speed of the test does not matter.
    fn lasts(&self, time: Duration) -> bool {
        !self.is_over_at(self.created + time)
    }

    fn is_over_at(&self, now: Instant) -> bool {
        self.shared.lock().check_timeouts(now, &self.worker.listener.jobs.paused, &self.worker.listener.accounts);
        self.shared.lock().stage == Stage::Over
    }
}

const MOMENT: Duration = Duration::from_secs(1);

#[tokio::test]
async fn an_incomplete_command_times_out_but_an_idle_connection_does_not() {
    let mut pair = Pair::new(false).await;
    pair.client.write_all(b"PING\r\n").await.expect("open");
    pair.drive().await;
    assert!(pair.lasts(10 * HALF_COMMAND_TIMEOUT), "an idle connection stays");
    for half in [&b"*2\r\n$3\r\nGET\r\n$5\r\nab"[..], b"*2\r\n", b"*", b"GET k"] {
        let mut pair = Pair::new(false).await;
        pair.client.write_all(half).await.expect("open");
        pair.client.readable_soon().await;
        pair.drive().await;
        assert!(pair.lasts(HALF_COMMAND_TIMEOUT - MOMENT));
        assert!(pair.is_over_after(HALF_COMMAND_TIMEOUT + MOMENT), "{}", half.escape_ascii());
    }
}

#[tokio::test]
async fn a_client_that_reads_nothing_is_disconnected_but_a_slow_one_is_not() {
    let mut pair = Pair::new(false).await;
    pair.client.write_all(b"GET k\r\nGET k\r\nGET k\r\n").await.expect("open");
    pair.client.readable_soon().await;
    pair.drive().await;
    assert!(pair.lasts(STUCK_READER_TIMEOUT - MOMENT));
    let before = pair.shared.lock().socket.stuck_since.expect("more than the sockets hold is to be written");
    // When the client reads some data, the timeout starts again.
    tokio::time::sleep(Duration::from_millis(5)).await;
    let mut taken = vec![0; 6 << 20];
    loop {
        let stuck_since = pair.shared.lock().socket.stuck_since;
        match stuck_since {
            Some(since) if since != before => break,
            // The socket accepts more data and is soon full again.
            None => tokio::task::yield_now().await,
            Some(_) => {
                pair.client.readable().await.expect("open");
                match pair.client.try_read(&mut taken) {
                    Ok(_) => {}
                    Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock),
                }
            }
        }
        pair.drive().await;
    }
    assert!(pair.is_over_after(STUCK_READER_TIMEOUT + MOMENT));
    assert_eq!(pair.worker.listener.accounts.counters.cut_off.get(), 1);
}

#[tokio::test]
async fn a_tls_handshake_that_does_not_go_on_is_cut_off() {
    let mut pair = Pair::new(true).await;
    pair.client.write_all(b"\x16\x03\x01\x00\xa5\x01").await.expect("open");
    pair.drive().await;
    assert!(pair.lasts(HANDSHAKE_TIMEOUT - MOMENT));
    assert!(pair.is_over_after(HANDSHAKE_TIMEOUT + MOMENT));
}

#[tokio::test]
async fn a_client_has_a_short_time_to_read_the_last_reply() {
    let mut pair = Pair::new(false).await;
    pair.client.write_all(b"QUIT\r\nmore and more").await.expect("open");
    pair.client.readable_soon().await;
    pair.drive().await;
    let mut word = [0; 5];
    pair.client.read_exact(&mut word).await.expect("the last word");
    assert_eq!((&word, pair.client.read(&mut [0; 9]).await.expect("the end")), (b"+OK\r\n", 0));
    assert!(pair.lasts(LINGER / 2));
    assert!(pair.is_over_after(2 * LINGER));
}

#[tokio::test]
async fn a_connection_releases_its_memory_when_it_ends() {
    let mut pair = Pair::new(false).await;
    pair.client.write_all(b"GET k\r\nGET k\r\n*2\r\n$3\r\nGET\r\n$500\r\nabc").await.expect("open");
    pair.client.readable_soon().await;
    pair.drive().await;
    assert!(pair.worker.listener.held_bytes() > 1 << 20, "{}", pair.worker.listener.held_bytes());
    pair.worker.remove(1);
    // Responses that are still on their way are dropped.
    let mut words = pair.worker.listener.inbox.take();
    pair.worker.deliver(&mut words);
    assert_eq!((pair.worker.listener.held_bytes(), pair.worker.connections().len()), (0, 0));
}

#[tokio::test]
async fn one_turn_of_a_connection_is_short_however_much_it_has_sent() {
    let mut pair = Pair::new(false).await;
    let commands = 200_000 / b"COMMAND INFO get\r\n".len();
    pair.client.write_all(&b"COMMAND INFO get\r\n".repeat(commands)).await.expect("the sockets hold it");
    pair.client.readable_soon().await;
    poll_fn(|cx| Poll::Ready(pair.worker.turn(|turn| pair.shared.lock().poll(cx, turn)).is_ready())).await;
    let done = pair.worker.listener.accounts.counters.commands.get();
    assert!((1..commands as u64 / 2).contains(&done), "{done} of {commands} in one turn");
    // The connection continues on its own in further turns.
    while pair.worker.listener.accounts.counters.commands.get() < commands as u64 {
        pair.drive().await;
        // There may be no reply yet.
        pair.client.try_read(&mut vec![0; 1 << 20]).ok();
    }
}

trait Soon {
    async fn readable_soon(&self);
}

impl Soon for TcpStream {
    /// Data that was written to loopback has arrived after the runtime has polled once.
    async fn readable_soon(&self) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
