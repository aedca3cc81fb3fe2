//! Nodes with the engine `kv` in this process, and requests through their gateways.

use bytes::Bytes;
use outboard_node::formation::{NodeSpec, create_cluster};
use outboard_node::{Durability, Gateway, GatewayRequest, LogOptions, Node, NodeSettings};
use outboard_test_support::{TestFolder, free_addresses};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// Timeout for every wait. Only a defect can exceed it.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Creates the data directories of a cluster.
pub(crate) fn create_dirs(folder: &TestFolder, count: usize) -> Vec<PathBuf> {
    let addresses = (1..).zip(free_addresses(count));
    let specs = addresses.map(|(n, address)| NodeSpec { name: format!("n{n}"), address: address.to_string() });
    let cluster = create_cluster(&folder.path().join("cluster"), &Vec::from_iter(specs));
    cluster.expect("the directories can be created").node_dirs
}

pub(crate) fn start_node(dir: &Path, log: LogOptions) -> Node {
    outboard_test_engines::add_compiled(dir, outboard_embedded::KV);
    let settings = NodeSettings {
        data_dir: dir.to_owned(),
        engine: outboard_embedded::KV.into(),
        durability: Durability::Sync,
        // No stall of a busy machine deposes the leader.
        election_timeout: Duration::from_secs(10),
        read_lease: false,
        listen: None,
        advertise: None,
        seed: None,
        memory: Default::default(),
        log,
        disk_reserve: Some(0),
        read_threads: Some(3),
        audit_log: None,
        compiles_apart: false,
        format_level: outboard_wire::FORMAT_LEVEL,
    };
    Node::start(settings).expect("the node starts")
}

/// Starts a cluster. Returns its leader and the other nodes.
pub(crate) fn start(folder: &TestFolder, count: usize) -> (Node, Vec<Node>) {
    let dirs = create_dirs(folder, count);
    let mut nodes = Vec::from_iter(dirs.iter().map(|dir| start_node(dir, LogOptions::default())));
    (take_leader(&mut nodes), nodes)
}

/// Waits until one of the nodes leads and all run the engine, and removes the leader from the list.
pub(crate) fn take_leader(nodes: &mut Vec<Node>) -> Node {
    let leader = wait_for("a leader", || {
        let summaries = Vec::from_iter(nodes.iter().map(|node| node.gateway().summary()));
        let is_formed = summaries.iter().all(|it| it.engine.is_some() && it.term == summaries[0].term);
        summaries.iter().position(|it| it.role == "leader").filter(|_| is_formed)
    });
    nodes.remove(leader)
}

pub(crate) fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub(crate) fn request(arguments: Vec<Bytes>, reply: impl FnOnce(Response) + Send + 'static) -> GatewayRequest {
    let body = RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
    GatewayRequest { body, timeout_ms: TIMEOUT.as_millis() as u32, client: Weak::new(), reply: Box::new(reply) }
}

pub(crate) fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

/// Sends a command, and waits for its response.
pub(crate) fn call(gateway: &Gateway, line: &str) -> Response {
    let (sender, response) = channel();
    gateway.submit(vec![request(words(line), move |response| sender.send(response).expect("the test waits"))]);
    response.recv().expect("every request is answered")
}

pub(crate) fn reply(text: &'static str) -> Response {
    Response::Reply(text.into())
}
