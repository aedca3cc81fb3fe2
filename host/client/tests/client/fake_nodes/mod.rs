//! Fake nodes: real QUIC on the loopback interface, with responses that the test defines.
#![allow(clippy::wildcard_enum_match_arm, reason = "a fake node answers only some requests")]

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use outboard_client::{Client, Context, Options};
use outboard_identity::{Authority, ClusterId};
use outboard_net::{Net, NetEvent, Responder, RevocationList};
use outboard_raft::NodeId;
use outboard_wire::client::{
    CommandRequest, NodeAddress, Request, RequestBody, RequestId, Response, ResponseFrame, TransactionRequest,
    UpdateRequest,
};
use tokio::sync::mpsc;

/// What a fake node does with a command.
#[derive(Clone)]
pub(crate) enum Behaviour {
    Reply(&'static str),
    Respond(Response),
    Hint(SocketAddr, &'static str),
    /// Replies after half a second, when the node already counts as unresponsive.
    LateReply(&'static str),
    /// Cancels the command at its deadline, as a node does with a long read.
    TooSlow,
    /// Accepts the request and never responds.
    NoReply,
    /// Closes the connection after the request has arrived.
    Hang,
    /// Revokes the client and disconnects it.
    Revoke,
}

const CLIENT: &str = "test";

pub(crate) struct FakeNode {
    pub(crate) address: SocketAddr,
    received: Arc<Mutex<Vec<ReceivedCommand>>>,
}

/// A command or transaction that a node received.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct ReceivedCommand {
    /// The first argument of the command.
    pub(crate) name: String,
    pub(crate) id: Option<RequestId>,
}

pub(crate) struct FakeCluster {
    authority: Authority,
    /// Number of sessions that were opened and closed, on any node.
    pub(crate) opened: Arc<AtomicU64>,
    pub(crate) closed: Arc<AtomicU64>,
    /// Whether nodes refuse to open sessions.
    pub(crate) read_only: Arc<AtomicBool>,
}

impl FakeCluster {
    pub(crate) fn new() -> FakeCluster {
        let authority = Authority::create(ClusterId::random()).expect("an authority");
        FakeCluster { authority, opened: Arc::default(), closed: Arc::default(), read_only: Arc::default() }
    }

    /// Starts a node that uses one behaviour per command, in order, and then repeats the last one.
    pub(crate) async fn node(&self, id: u64, behaviours: Vec<Behaviour>) -> FakeNode {
        let (events, mut incoming) = mpsc::channel(64);
        let credentials = self.authority.issue_node(NodeId(id)).expect("credentials");
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let options = outboard_net::Options::new(listen, credentials, Default::default());
        let net = Net::bind(options, events).await.expect("loopback has free ports");
        let address = net.local_addr();
        let received = Arc::new(Mutex::new(Vec::new()));
        let log = received.clone();
        let opened = self.opened.clone();
        let closed = self.closed.clone();
        let read_only = self.read_only.clone();
        tokio::spawn(async move {
            let mut next = behaviours.into_iter().peekable();
            let mut unanswered: Vec<Responder> = Vec::new();
            while let Some(event) = incoming.recv().await {
                let NetEvent::Client { requests, .. } = event else { continue };
                for (request, responder) in requests {
                    let Request { timeout_ms, body } = Request::decode(&request).expect("a request");
                    let received = match body {
                        RequestBody::Command(CommandRequest { arguments, id, .. }) => {
                            ReceivedCommand { name: text(&arguments[0]), id }
                        }
                        RequestBody::Transaction(TransactionRequest { commands, id, .. }) => {
                            ReceivedCommand { name: text(&commands[0][0]), id }
                        }
                        RequestBody::Update(UpdateRequest::Access(_)) => {
                            ReceivedCommand { name: "ACCESS".to_owned(), id: None }
                        }
                        RequestBody::Update(UpdateRequest::SessionOpen) => {
                            let session = opened.fetch_add(1, Ordering::Relaxed) + 1;
                            let forbidden = read_only.load(Ordering::Relaxed);
                            let refused = forbidden.then(|| Response::Forbidden("a reader".into()));
                            send(responder, None, refused.unwrap_or(Response::SessionOpened { session }));
                            continue;
                        }
                        RequestBody::Update(UpdateRequest::SessionClose { .. }) => {
                            closed.fetch_add(1, Ordering::Relaxed);
                            send(responder, None, Response::Done);
                            continue;
                        }
                        _ => {
                            send(responder, None, Response::NotDone("alive".into()));
                            continue;
                        }
                    };
                    log.lock().expect("a log").push(received);
                    let behaviour = if next.len() > 1 { next.next() } else { next.peek().cloned() };
                    match behaviour.expect("a node has a behaviour") {
                        Behaviour::Reply(reply) => {
                            send(responder, None, Response::Reply(Bytes::from_static(reply.as_bytes())))
                        }
                        Behaviour::Respond(response) => send(responder, None, response),
                        Behaviour::Hint(leader, reply) => {
                            let hint = NodeAddress { node: 9, address: leader.to_string() };
                            send(responder, Some(hint), Response::Reply(Bytes::from_static(reply.as_bytes())));
                        }
                        Behaviour::LateReply(reply) => {
                            tokio::time::sleep(Duration::from_millis(500)).await;
                            send(responder, None, Response::Reply(Bytes::from_static(reply.as_bytes())));
                        }
                        Behaviour::TooSlow => {
                            tokio::time::sleep(Duration::from_millis(timeout_ms.into())).await;
                            send(responder, None, Response::Failed("ENGINE took too long to answer".into()));
                        }
                        Behaviour::NoReply => unanswered.push(responder),
                        Behaviour::Revoke => {
                            unanswered.push(responder);
                            let revoked_clients = [CLIENT.to_owned()].into();
                            net.set_access(RevocationList { revoked_clients, ..RevocationList::default() });
                        }
                        Behaviour::Hang => {
                            net.close().await;
                            return;
                        }
                    }
                }
            }
        });
        FakeNode { address, received }
    }

    /// Returns an address that never responds, as long as the returned socket is open.
    pub(crate) fn unreachable_node(&self) -> (FakeNode, UdpSocket) {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        (FakeNode { address: socket.local_addr().expect("bound"), received: Arc::default() }, socket)
    }

    pub(crate) fn client(&self, nodes: &[&FakeNode]) -> Client {
        self.client_with(nodes, Options::default())
    }

    /// Creates a client that uses no sessions.
    pub(crate) fn plain_client(&self, nodes: &[&FakeNode]) -> Client {
        self.client_with(nodes, Options { sessions: false, ..Options::default() })
    }

    pub(crate) fn client_with(&self, nodes: &[&FakeNode], options: Options) -> Client {
        let endpoints = nodes.iter().map(|node| node.address.to_string()).collect();
        let context = Context::new(endpoints, self.authority.issue_client(CLIENT).expect("credentials"));
        Client::new(&context, Options { timeout: Duration::from_secs(20), ..options }).expect("a client")
    }
}

impl FakeNode {
    pub(crate) fn received(&self) -> Vec<String> {
        self.named().into_iter().map(|received| received.name).collect()
    }

    /// Returns the received commands with their request IDs.
    pub(crate) fn named(&self) -> Vec<ReceivedCommand> {
        self.received.lock().expect("a log").clone()
    }
}

fn send(responder: Responder, leader: Option<NodeAddress>, response: Response) {
    responder.send(Bytes::from(ResponseFrame { leader, response }.encode()));
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
