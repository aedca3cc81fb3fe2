//! Helpers: nodes on free ports, echo servers, and QUIC connections that do not use this crate.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use outboard_identity::{Authority, ClusterId, Credentials};
use outboard_net::{ClientConnection, ClientInfo, Limits, Net, NetEvent, Options, Responder};
use outboard_raft::NodeId;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{Connection, Endpoint};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::mpsc;

pub(crate) const LOOPBACK: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

/// Fails the test if the future does not complete before the deadline.
pub(crate) async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(30), future).await.expect("this happens within the deadline")
}

/// Waits for a condition that no event reports.
pub(crate) async fn until(mut condition: impl FnMut() -> bool) {
    soon(async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
}

pub(crate) fn authority() -> Authority {
    Authority::create(ClusterId::random()).expect("an authority can be made")
}

/// A node and its events.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) net: Net,
    pub(crate) events: mpsc::Receiver<NetEvent>,
}

/// A request that a node has received.
pub(crate) struct Request {
    pub(crate) from: Arc<ClientInfo>,
    pub(crate) body: Bytes,
    pub(crate) responder: Responder,
}

impl Node {
    pub(crate) async fn start(
        authority: &Authority,
        id: u64,
        socket: UdpSocket,
        peers: &BTreeMap<NodeId, SocketAddr>,
    ) -> Node {
        let credentials = authority.issue_node(NodeId(id)).expect("a node's certificate");
        Node::start_with(credentials, socket, peers, Limits::default()).await
    }

    pub(crate) async fn start_with(
        credentials: Credentials,
        socket: UdpSocket,
        peers: &BTreeMap<NodeId, SocketAddr>,
        limits: Limits,
    ) -> Node {
        let outboard_identity::Principal::Node(id) = *credentials.principal() else { panic!("a node's credentials") };
        let (sender, events) = mpsc::channel(16);
        let options = Options { limits, ..Options::new(socket, credentials, peers.clone()) };
        let net = Net::bind(options, sender).await.expect("the network layer starts");
        Node { id, net, events }
    }

    /// Starts a node of a cluster with this incarnation.
    pub(crate) async fn start_of(
        authority: &Authority,
        id: u64,
        socket: UdpSocket,
        peers: &BTreeMap<NodeId, SocketAddr>,
        incarnation: u64,
    ) -> Node {
        let credentials = authority.issue_node(NodeId(id)).expect("a node's certificate");
        let (sender, events) = mpsc::channel(16);
        let options = Options { incarnation, ..Options::new(socket, credentials, peers.clone()) };
        let net = Net::bind(options, sender).await.expect("the network layer starts");
        Node { id: NodeId(id), net, events }
    }

    pub(crate) async fn event(&mut self) -> NetEvent {
        soon(self.events.recv()).await.expect("the network layer is running")
    }

    /// Returns the next frames from a peer, and ignores other events.
    pub(crate) async fn frames(&mut self) -> (NodeId, Vec<Bytes>) {
        loop {
            if let NetEvent::Peer { from, frames } = self.event().await {
                return (from, frames);
            }
        }
    }

    /// Returns the next request of a client, and ignores other events.
    pub(crate) async fn request(&mut self) -> Request {
        loop {
            if let NetEvent::Client { from, mut requests, .. } = self.event().await {
                assert_eq!(requests.len(), 1, "the tests send one request at a time");
                let (body, responder) = requests.remove(0);
                return Request { from, body, responder };
            }
        }
    }

    pub(crate) async fn up(&mut self, peer: u64) {
        loop {
            if matches!(self.event().await, NetEvent::PeerUp(up) if up == NodeId(peer)) {
                return;
            }
        }
    }

    pub(crate) async fn down(&mut self, peer: u64) {
        loop {
            if matches!(self.event().await, NetEvent::PeerDown(down) if down == NodeId(peer)) {
                return;
            }
        }
    }
}

pub(crate) fn socket() -> UdpSocket {
    UdpSocket::bind(LOOPBACK).expect("a free port")
}

/// Binds the same port again, as soon as the system has released it.
pub(crate) async fn socket_at(address: SocketAddr) -> UdpSocket {
    soon(async {
        loop {
            if let Ok(socket) = UdpSocket::bind(address) {
                return socket;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await
}

/// Starts two nodes that are connected in both directions.
pub(crate) async fn pair(authority: &Authority) -> (Node, Node) {
    let one = socket();
    let two = socket();
    let peers = addresses(&[&one, &two]);
    let mut one = Node::start(authority, 1, one, &peers).await;
    let mut two = Node::start(authority, 2, two, &peers).await;
    one.up(2).await;
    two.up(1).await;
    (one, two)
}

/// Returns the addresses of nodes 1, 2, … with these sockets.
pub(crate) fn addresses(sockets: &[&UdpSocket]) -> BTreeMap<NodeId, SocketAddr> {
    (1..).map(NodeId).zip(sockets.iter().map(|socket| socket.local_addr().expect("it is bound"))).collect()
}

/// A node that answers every request with the request itself, in a separate task.
pub(crate) struct EchoNode {
    pub(crate) net: Arc<Net>,
    pub(crate) address: SocketAddr,
    pub(crate) authority: Authority,
}

impl EchoNode {
    pub(crate) async fn start() -> EchoNode {
        EchoNode::start_with(Limits::default()).await
    }

    pub(crate) async fn start_with(limits: Limits) -> EchoNode {
        EchoNode::start_answering(limits, |request| request).await
    }

    /// Starts a node that computes its answers with this function.
    pub(crate) async fn start_answering(limits: Limits, answer: impl Fn(Bytes) -> Bytes + Send + 'static) -> EchoNode {
        let authority = authority();
        let credentials = authority.issue_node(NodeId(1)).expect("a node's certificate");
        let Node { net, mut events, .. } = Node::start_with(credentials, socket(), &BTreeMap::new(), limits).await;
        tokio::spawn(async move {
            while let Some(event) = events.recv().await {
                if let NetEvent::Client { requests, .. } = event {
                    // The reverse order ensures that no test relies on the order.
                    requests.into_iter().rev().for_each(|(request, responder)| responder.send(answer(request)));
                }
            }
        });
        EchoNode { address: net.local_addr(), net: Arc::new(net), authority }
    }

    pub(crate) async fn client(&self) -> ClientConnection {
        self.client_named("test").await
    }

    pub(crate) async fn client_named(&self, name: &str) -> ClientConnection {
        let credentials = self.authority.issue_client(name).expect("a client's certificate");
        soon(ClientConnection::connect(self.address, &credentials)).await.expect("the node accepts a valid client")
    }

    /// Checks that a valid client is still served.
    pub(crate) async fn assert_serving(&self) {
        let answer = soon(self.client().await.request(Bytes::from_static(b"still there?"))).await;
        assert_eq!(answer.expect("an answer"), "still there?");
    }
}

/// A QUIC endpoint that can send any certificate or none, any protocol name and any bytes.
pub(crate) struct UntrustedClient(Endpoint);

impl UntrustedClient {
    pub(crate) fn new(trusts: &Authority, shows: Option<&Credentials>, alpn: &[u8]) -> UntrustedClient {
        UntrustedClient::with_chain(trusts, shows, &[], alpn)
    }

    /// Creates an endpoint that presents further certificates in addition to its own.
    #[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
    pub(crate) fn with_chain(
        trusts: &Authority,
        shows: Option<&Credentials>,
        more: &[&str],
        alpn: &[u8],
    ) -> UntrustedClient {
        let mut roots = RootCertStore::empty();
        roots.add(certificate(trusts.certificate_pem())).expect("an authority's certificate");
        let config = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("TLS 1.3")
            .with_root_certificates(roots);
        let mut config = match shows {
            None => config.with_no_client_auth(),
            Some(shows) => {
                let key = PrivateKeyDer::from_pem_slice(shows.key_pem().as_bytes()).expect("a key");
                let chain = [shows.certificate_pem()].iter().chain(more).map(|pem| certificate(pem)).collect();
                config.with_client_auth_cert(chain, key).expect("a pair")
            }
        };
        config.alpn_protocols = vec![alpn.to_vec()];
        let crypto = QuicClientConfig::try_from(config).expect("a suite for QUIC");
        let mut endpoint = Endpoint::client(LOOPBACK).expect("a free port");
        endpoint.set_default_client_config(quinn::ClientConfig::new(Arc::new(crypto)));
        UntrustedClient(endpoint)
    }

    /// Connects as far as TLS is concerned. A server that rejects the certificate closes the
    /// connection shortly afterwards.
    pub(crate) async fn connect(&self, address: SocketAddr, name: &str) -> Result<Connection, quinn::ConnectionError> {
        soon(self.0.connect(address, name).expect("a legal name")).await
    }

    /// Connects if possible, and waits until the node closes the connection.
    pub(crate) async fn is_rejected(&self, address: SocketAddr, name: &str) {
        if let Ok(connection) = self.connect(address, name).await {
            soon(connection.closed()).await;
        }
    }
}

pub(crate) fn certificate(pem: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pem.as_bytes()).expect("a certificate")
}

/// The server name that every node of the cluster accepts.
pub(crate) fn any_node(authority: &Authority) -> String {
    format!("{}.outboard", authority.cluster())
}
