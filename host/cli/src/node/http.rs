//! Connects the HTTP listener to a node, because the crates of the listener and of the node do not
//! depend on each other. Also contains the flags of the listener, and reads the pages of nodes.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::address;
use crate::units;
use clap::Args;
use outboard_http::{Backend, NodeState, Options};
use outboard_identity::ClusterId;
use outboard_node::{Gateway, Node};
use outboard_wire::gateway::GatewayRequest;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::manifest::Manifest;
use outboard_wire::metrics::Metrics;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The address without `--http`.
const DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), address::HTTP_PORT);

/// Flags of the HTTP listener.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct HttpArgs {
    /// Serve the status page, metrics and health checks at this address; off turns them off
    /// [default: 127.0.0.1:9410]
    #[arg(long, env = "OUTBOARD_HTTP", value_name = "IP:PORT|off")]
    pub(crate) http: Option<HttpAddress>,
    /// Allow an --http address that other machines can reach; its pages need no login
    #[arg(long, env = "OUTBOARD_HTTP_PUBLIC")]
    pub(crate) http_public: bool,
}

/// The value of `--http`.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum HttpAddress {
    Off,
    At(SocketAddr),
}

impl FromStr for HttpAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<HttpAddress, String> {
        if crate::input::words::switch(text) == Ok(false) && !text.trim().is_empty() {
            return Ok(HttpAddress::Off);
        }
        address::listener(address::without_http(text)?).map(HttpAddress::At).map_err(|why| format!("{why}, or off"))
    }
}

/// A listener that is bound to its address but does not serve clients yet.
pub(crate) struct HttpListener {
    socket: TcpListener,
    address: SocketAddr,
    options: Options,
}

impl HttpListener {
    /// Binds the listener that the flags describe, for a node with this memory budget. Returns
    /// `None` if it is turned off, or if the default port is taken, which a hint then says.
    pub(crate) fn prepare(args: &HttpArgs, memory: MemoryBudget) -> Result<Option<HttpListener>, CliError> {
        let address = match args.http {
            Some(HttpAddress::Off) => return Ok(None),
            Some(HttpAddress::At(address)) => address,
            None => {
                let listener = HttpListener::bind(DEFAULT, memory);
                if listener.is_err() {
                    hint!("no status page: {DEFAULT} is in use; choose another address with --http IP:PORT");
                }
                return Ok(listener.ok());
            }
        };
        if !address.ip().is_loopback() && !args.http_public {
            let text = format!("at {address}, everyone who reaches this machine could read the state of the cluster");
            return Err(CliError::new(Code::Usage, text).help("add --http-public, or use --http 127.0.0.1:9410"));
        }
        HttpListener::bind(address, memory).map(Some)
    }

    /// Binds a listener to a loopback address, for a node with the smallest memory budget.
    pub(crate) fn on_loopback(address: SocketAddr) -> Result<HttpListener, CliError> {
        assert!(address.ip().is_loopback(), "the operator has to permit any other address");
        HttpListener::bind(address, MemoryBudget::new(MemoryBudget::MIN))
    }

    fn bind(address: SocketAddr, memory: MemoryBudget) -> Result<HttpListener, CliError> {
        let taken = |error| {
            CliError::new(Code::AddressInUse, format!("cannot serve the status page at {address}: {error}"))
                .help("find the program with ss -ltnp, or use --http IP:PORT")
        };
        let socket = TcpListener::bind(address).map_err(taken)?;
        socket.set_nonblocking(true).map_err(taken)?;
        let address = socket.local_addr().map_err(taken)?;
        Ok(HttpListener { socket, address, options: Options { memory } })
    }

    /// The address that the listener is bound to.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves clients on a separate thread until the node stops.
    pub(crate) fn serve(self, node: &Node) {
        let backend = NodeBackend(node.gateway(), node.cluster());
        let HttpListener { socket, address, options } = self;
        let not_served = move |error| tracing::error!(%address, %error, "cannot start the HTTP listener");
        let started = node.spawn("http", move || async move {
            match tokio::net::TcpListener::from_std(socket) {
                Ok(listener) => match outboard_http::serve(listener, options, backend).await {},
                Err(error) => not_served(error),
            }
        });
        started.unwrap_or_else(not_served);
    }
}

/// Implements the backend of the HTTP listener with a node.
struct NodeBackend(Gateway, ClusterId);

impl Backend for NodeBackend {
    fn submit(&self, request: GatewayRequest) {
        self.0.submit(vec![request]);
    }

    fn metrics(&self) -> &Metrics {
        self.0.metrics()
    }

    fn manifest(&self) -> Option<Arc<Manifest>> {
        self.0.manifest()
    }

    fn stored_bytes(&self) -> Option<u64> {
        // Measured tables are never empty, because they hold the cluster's own state.
        Some(self.0.stored_bytes()).filter(|bytes| *bytes > 0)
    }

    fn state(&self) -> Option<NodeState> {
        let (report, counters, age) = self.0.report()?;
        Some(NodeState { cluster: self.1.to_string(), report, counters, age })
    }
}

/// Longest answer of a status page, in bytes.
const ANSWER_BYTES_MAX: u64 = 4 << 20;

/// Reads a page of a node's HTTP listener.
pub(crate) async fn get(address: &str, path: &str, time_limit: Duration) -> Result<String, CliError> {
    let failed = |why: String| {
        CliError::new(Code::Unavailable, format!("no status page at {address}: {why}"))
            .help("start the node with --http IP:PORT, or name the address of its page")
    };
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        // The answer to this version comes in one piece and ends with the connection.
        let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer).await?;
        std::io::Result::Ok(answer)
    };
    let answer = match timeout(time_limit, exchange).await {
        Ok(answer) => answer.map_err(|error| failed(error.to_string()))?,
        Err(_) => return Err(failed(format!("no response within {}", units::short(time_limit)))),
    };
    match answer.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.") => Ok(body.to_owned()),
        Some(_) | None => Err(failed("this is not an HTTP server".into())),
    }
}

/// Reads the data of a node's status page.
pub(crate) async fn view(address: &str, time_limit: Duration) -> Result<Value, CliError> {
    let body = get(address, "/status", time_limit).await?;
    let view = serde_json::from_str(&body).ok().filter(|view: &Value| view["$type"] == "node_view");
    view.ok_or_else(|| {
        let shown: String = body.lines().next().unwrap_or_default().chars().take(100).collect();
        CliError::new(Code::Unavailable, format!("the page at {address} is not that of a node: {shown}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prepare(http: Option<&str>, http_public: bool) -> Result<Option<HttpListener>, CliError> {
        let http = http.map(|text| text.parse().expect("valid"));
        HttpListener::prepare(&HttpArgs { http, http_public }, MemoryBudget::default())
    }

    #[test]
    fn other_machines_can_read_the_state_only_if_the_operator_permits_it() {
        let error = prepare(Some("0.0.0.0:0"), false).map(drop).expect_err("refused");
        assert!(error.code == Code::Usage && error.help.is_some_and(|help| help.contains("--http-public")));
        assert!(prepare(Some("0.0.0.0:0"), true).expect("permitted").is_some());
        assert!(prepare(Some("off"), false).expect("turned off").is_none());
        assert!("9410".parse::<HttpAddress>().is_err());
    }

    #[test]
    fn a_taken_port_is_an_error_only_if_it_was_chosen() {
        let first = HttpListener::on_loopback(([127, 0, 0, 1], 0).into()).expect("free");
        let error = prepare(Some(&first.address().to_string()), false).map(drop).expect_err("taken");
        assert!(error.code == Code::AddressInUse && error.message.contains(&first.address().to_string()));
        // Whether the default port is free or taken on this machine, the node starts.
        let _taken = TcpListener::bind(DEFAULT);
        assert!(prepare(None, false).expect("no error").is_none());
    }
}
