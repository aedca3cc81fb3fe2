//! A listener on its own threads, a client that returns replies unchanged, and a real
//! `redis-server` for comparison.

use crate::fake::Fake;
use outboard_redis::{Options, serve_on_threads};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::oneshot;

/// Timeout of a test client. Everything that is not stuck finishes sooner.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A listener, which runs until this is dropped.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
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

    pub(crate) fn on_threads(fake: Fake, options: Options, threads: usize) -> Server {
        let (tell, told) = mpsc::channel();
        let (stop, stopped) = oneshot::channel();
        let backend = fake.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async {
                let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
                tell.send(listener.local_addr().expect("the listener is bound")).expect("the test is waiting");
                tokio::select! {
                    ended = serve_on_threads(listener, options, backend, threads) => panic!("{ended:?}"),
                    _ = stopped => {}
                }
            });
        });
        let address = told.recv().expect("the listener has started");
        Server { address, fake, stop: Some(stop), thread: Some(thread) }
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
        with_timeouts(TcpStream::connect(self.address).expect("the listener accepts connections"))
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

/// A byte stream of a client.
pub(crate) trait Stream: Read + Write {}

impl<S: Read + Write> Stream for S {}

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
        read_value(&mut self.stream, &mut reply).expect("a reply or the end");
        reply
    }

    /// Sends data, ignoring errors, because the listener may already have closed the connection.
    pub(crate) fn try_send(&mut self, bytes: &[u8]) {
        self.stream.get_mut().write_all(bytes).unwrap_or_default();
    }

    /// Returns the next reply. It is empty at the end of the stream, even after an error.
    pub(crate) fn try_reply(&mut self) -> Vec<u8> {
        let mut reply = Vec::new();
        match read_value(&mut self.stream, &mut reply) {
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                panic!("no reply")
            }
            Ok(()) | Err(_) => reply,
        }
    }

    /// Converts the client so that clients on different streams have the same type.
    pub(crate) fn boxed(self) -> Client<Box<dyn Stream>>
    where
        S: Stream + 'static,
    {
        Client::new(Box::new(self.stream.into_inner()))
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
    /// Ends the connection with a TCP reset.
    pub(crate) fn reset(self) {
        rustix::net::sockopt::set_socket_linger(self.stream.get_ref(), Some(Duration::ZERO)).expect("a socket");
    }
}

/// Encodes a command as an array of bulk strings.
pub(crate) fn array(arguments: &[&[u8]]) -> Vec<u8> {
    let mut out = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        out.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        out.extend_from_slice(argument);
        out.extend_from_slice(b"\r\n");
    }
    out
}

fn read_value(stream: &mut impl BufRead, out: &mut Vec<u8>) -> io::Result<()> {
    let start = out.len();
    if stream.read_until(b'\n', out)? == 0 {
        return Ok(());
    }
    let line = String::from_utf8_lossy(&out[start + 1..]).trim_end().to_owned();
    let count: i64 = line.parse().unwrap_or(0);
    match out[start] {
        b'$' | b'=' if count >= 0 => {
            let from = out.len();
            out.resize(from + usize::try_from(count).expect("not negative") + 2, 0);
            stream.read_exact(&mut out[from..])?;
        }
        b'*' | b'~' | b'>' => (0..count).try_for_each(|_| read_value(stream, out))?,
        b'%' => (0..2 * count).try_for_each(|_| read_value(stream, out))?,
        _ => {}
    }
    Ok(())
}

/// Reports that a test was skipped because something is missing. This writes to stderr directly,
/// because the output of `eprintln!` is hidden when a test passes.
pub(crate) fn skip(missing: &str) {
    let thread = std::thread::current();
    let name = thread.name().unwrap_or("a test");
    let said = format!("\n*** SKIPPED {name}: there is no {missing} ***\n");
    io::stderr().write_all(said.as_bytes()).expect("stderr can be written");
}

/// A real Redis server, which runs until this is dropped.
pub(crate) struct Redis {
    process: Child,
    folder: PathBuf,
}

impl Redis {
    pub(crate) fn start() -> Option<Redis> {
        let folder = std::env::temp_dir().join(format!(
            "outboard-redis-{}-{:?}",
            std::process::id(),
            std::thread::current().id()
        ));
        std::fs::create_dir_all(&folder).expect("the directory for temporary files is writable");
        let started = Command::new("redis-server")
            .args(["--port", "0", "--databases", "1", "--save", "", "--unixsocket"])
            .arg(folder.join("socket"))
            .current_dir(&folder)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let Ok(process) = started else {
            skip("redis-server to compare with (apt-get install redis-server)");
            return None;
        };
        let redis = Redis { process, folder };
        for _ in 0..2_000 {
            if UnixStream::connect(redis.folder.join("socket")).is_ok() {
                return Some(redis);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        panic!("redis-server did not start");
    }

    pub(crate) fn client(&self) -> Client<UnixStream> {
        let stream = UnixStream::connect(self.folder.join("socket")).expect("redis-server accepts connections");
        stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("the timeout is not zero");
        Client::new(stream)
    }

    /// Returns whether this is Redis 7.0. The replies of other versions differ in some texts.
    pub(crate) fn is_7_0(&self) -> bool {
        let is = self.client().ask("INFO server").contains("redis_version:7.0.");
        if !is {
            skip("redis-server 7.0 (another version is installed)");
        }
        is
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        // The server holds no data, so it can be killed.
        self.process.kill().and_then(|()| self.process.wait()).map(drop).unwrap_or_default();
        std::fs::remove_dir_all(&self.folder).unwrap_or_default();
    }
}
