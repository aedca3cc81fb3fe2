//! A listener on its own threads, a client that returns replies unchanged, and a real
//! `redis-server` for comparison.

use crate::fake::{Fake, Order};
use outboard_redis::{Options, Sockets, serve_on_sockets};
use outboard_test_support::{RedisServer, Value};
use outboard_wire::listeners::Port;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::oneshot;

/// Timeout of a test client. Everything that is not stuck finishes sooner.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A listener, which runs until this is dropped.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    further: BTreeMap<Port, SocketAddr>,
    pub(crate) fake: Fake,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Starts a listener with three threads, or with `LISTENER_THREADS`.
    pub(crate) fn start(fake: Fake, options: Options) -> Server {
        let threads = std::env::var("LISTENER_THREADS").map_or(3, |text| text.parse().expect("a number"));
        Server::on_threads(fake, options, threads)
    }

    /// Starts a listener with the default options.
    pub(crate) fn plain(order: Order) -> Server {
        Server::start(Fake::start(order), Options::default())
    }

    pub(crate) fn on_threads(fake: Fake, options: Options, threads: usize) -> Server {
        Server::on_ports(fake, options, threads, &[])
    }

    /// Starts a listener that has these ports beside the Redis port.
    pub(crate) fn on_ports(fake: Fake, options: Options, threads: usize, ports: &'static [Port]) -> Server {
        let (tell, told) = mpsc::channel();
        let (stop, stopped) = oneshot::channel();
        let backend = fake.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async {
                let bind = async || tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
                let address = |socket: &tokio::net::TcpListener| socket.local_addr().expect("the socket is bound");
                let (listener, mut further) = (bind().await, Vec::new());
                for port in ports {
                    further.push((*port, bind().await));
                }
                let addresses = further.iter().map(|(port, socket)| (*port, address(socket))).collect();
                tell.send((address(&listener), addresses)).expect("the test is waiting");
                let sockets = Sockets::default().with_port(Port::Redis, listener);
                let sockets = further.into_iter().fold(sockets, |all, (port, socket)| all.with_port(port, socket));
                tokio::select! {
                    ended = serve_on_sockets(sockets, options, backend, threads) => panic!("{ended:?}"),
                    _ = stopped => {}
                }
            });
        });
        let (address, further) = told.recv().expect("the listener has started");
        Server { address, further, fake, stop: Some(stop), thread: Some(thread) }
    }

    pub(crate) fn client(&self) -> Client<TcpStream> {
        Client::new(self.stream())
    }

    /// Connects from this loopback address.
    pub(crate) fn client_from(&self, address: [u8; 4]) -> Client<TcpStream> {
        use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
        let socket = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
        bind(&socket, &SocketAddr::from((address, 0))).expect("all addresses in 127.0.0.0/8 are local");
        connect(&socket, &self.address).expect("the listener accepts connections");
        Client::new(with_timeouts(socket.into()))
    }

    pub(crate) fn stream(&self) -> TcpStream {
        self.stream_to(Port::Redis)
    }

    pub(crate) fn stream_to(&self, port: Port) -> TcpStream {
        let address = if port == Port::Redis { self.address } else { self.further[&port] };
        with_timeouts(TcpStream::connect(address).expect("the listener accepts connections"))
    }

    /// Stops the listener and waits for its threads.
    pub(crate) fn stop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            assert!(thread.join().is_ok(), "the listener panicked");
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            drop(self.stop.take());
        } else {
            self.stop();
        }
    }
}

fn with_timeouts(stream: TcpStream) -> TcpStream {
    stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("the timeout is not zero");
    stream.set_write_timeout(Some(TEST_TIMEOUT)).expect("the timeout is not zero");
    stream.set_nodelay(true).expect("a socket");
    stream
}

/// A client on any byte stream.
pub(crate) struct Client<S: Read + Write> {
    stream: BufReader<S>,
}

impl<S: Read + Write> Client<S> {
    pub(crate) fn new(stream: S) -> Client<S> {
        Client { stream: BufReader::new(stream) }
    }

    pub(crate) fn get_ref(&self) -> &S {
        self.stream.get_ref()
    }

    pub(crate) fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.get_mut().write_all(bytes.as_ref()).expect("the listener reads");
    }

    /// Returns the next reply unchanged. It is empty at the end of the stream.
    pub(crate) fn reply(&mut self) -> Vec<u8> {
        let mut reply = Vec::new();
        Value::read_and_copy(&mut self.stream, &mut reply).expect("a reply or the end");
        reply
    }

    /// Sends data, ignoring errors, because the listener may already have closed the connection.
    pub(crate) fn try_send(&mut self, bytes: &[u8]) {
        self.stream.get_mut().write_all(bytes).ok();
    }

    /// Returns the next reply. It is empty at the end of the stream, even after an error.
    pub(crate) fn try_reply(&mut self) -> Vec<u8> {
        let mut reply = Vec::new();
        match Value::read_and_copy(&mut self.stream, &mut reply) {
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                panic!("no reply")
            }
            Ok(_) | Err(_) => reply,
        }
    }

    /// Returns the next reply as text.
    pub(crate) fn text(&mut self) -> String {
        String::from_utf8_lossy(&self.reply()).into_owned()
    }

    /// Sends an inline command and returns its reply.
    pub(crate) fn ask(&mut self, line: &str) -> String {
        self.send(format!("{line}\r\n"));
        self.text()
    }

    /// Returns everything that arrives until the end of the stream.
    pub(crate) fn rest(&mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        match self.stream.read_to_end(&mut rest) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {}
            Err(error) => panic!("the stream did not end: {error}"),
        }
        rest
    }
}

impl Client<TcpStream> {
    /// Like [`Self::try_send`], and then closes this direction of the connection.
    pub(crate) fn send_last(&mut self, bytes: &[u8]) {
        self.try_send(bytes);
        self.get_ref().shutdown(std::net::Shutdown::Write).ok();
    }

    /// Ends the connection with a TCP reset.
    pub(crate) fn reset(self) {
        rustix::net::sockopt::set_socket_linger(self.stream.get_ref(), Some(Duration::ZERO)).expect("a socket");
    }
}

/// Encodes a command as an array of bulk strings.
pub(crate) fn array(arguments: &[&[u8]]) -> Vec<u8> {
    outboard_test_support::command(arguments)
}

/// Redis 7.0, which runs until this is dropped. The replies of other versions differ in some texts.
pub(crate) struct Redis(RedisServer);

impl Redis {
    pub(crate) fn start() -> Redis {
        Redis(RedisServer::of_version("7.0", &["--databases", "1"]))
    }

    pub(crate) fn client(&self) -> Client<UnixStream> {
        let stream = UnixStream::connect(self.0.socket()).expect("redis-server accepts connections");
        stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("the timeout is not zero");
        Client::new(stream)
    }
}
