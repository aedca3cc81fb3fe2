//! What a node does with real files, certificates and threads, seen through the native protocol.
//! Cases that need none of these are stepped tests of the simulator.
#![allow(clippy::wildcard_enum_match_arm, reason = "a test matches what it expects; all else is a failure")]

mod certificates;
mod engines;
mod enrolment;
mod logs;
mod requests;
mod tables;

use crate::OUTBOARD;
use bytes::Bytes;
use outboard_client::{Client, Context};
use outboard_identity::{Credentials, Token};
use outboard_net::ClientConnection;
use outboard_node::enrolment::{EnrolError, join_client, join_node};
use outboard_tests::{Cluster, TEST_TIMEOUT, runtime, wait_for};
use outboard_wire::access::MemberState;
use outboard_wire::client::{
    CommandRequest, Consistency, LocalRequest, Request, RequestBody, RequestId, Response, ResponseFrame,
};
use outboard_wire::status::NodeStatus;

/// Starts a cluster in which `k` has the value `v`.
fn with_one_key(count: usize) -> Cluster {
    let cluster = Cluster::start(OUTBOARD, count);
    cluster.run(["put", "k", "v"]).ok();
    cluster
}

/// Runs requests of the client library as the administrator.
fn as_admin<T>(cluster: &Cluster, requests: impl AsyncFnOnce(&Client) -> T) -> T {
    runtime().block_on(async {
        let client = Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
        let result = requests(&client).await;
        client.close().await;
        result
    })
}

fn command(words: &[&str], id: Option<RequestId>) -> RequestBody {
    let arguments = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id })
}

fn reply(text: &str) -> Response {
    Response::Reply(text.to_owned().into())
}

/// Sends a request once. Returns `None` if the connection is lost.
async fn send(connection: &ClientConnection, body: RequestBody) -> Option<Response> {
    let request = Request { timeout_ms: TEST_TIMEOUT.as_millis() as u32, body };
    let frame = connection.request(request.encode().into()).await.ok()?;
    Some(ResponseFrame::decode(&frame).expect("the response is valid").response)
}

/// Sends a request to one node, once. Returns `None` if the node can't be reached.
fn try_request(cluster: &Cluster, n: usize, sender: &Credentials, body: RequestBody) -> Option<Response> {
    runtime().block_on(async {
        let connection = ClientConnection::connect(cluster.address(n), sender).await.ok()?;
        send(&connection, body).await
    })
}

/// Waits until the status that a node has of itself meets a condition.
fn wait_for_node(cluster: &Cluster, n: usize, what: &str, holds: impl Fn(&NodeStatus) -> bool) -> NodeStatus {
    let admin = cluster.client_context().credentials;
    wait_for(&format!("n{n} to be {what}"), || {
        match try_request(cluster, n, &admin, RequestBody::Local(LocalRequest::NodeStatus))? {
            Response::NodeStatus(status) => Some(*status).filter(&holds),
            // A node that replaces its state stops and starts again.
            Response::NotDone(_) => None,
            other => panic!("no status: {other:?}"),
        }
    })
}

fn node_status(cluster: &Cluster, n: usize) -> NodeStatus {
    wait_for_node(cluster, n, "reachable", |_| true)
}

/// Waits until exactly these nodes are voters, and no change of the members is in progress.
fn wait_for_voters(cluster: &Cluster, voters: &[u64]) {
    wait_for(&format!("the voters {voters:?}"), || {
        let mut members = as_admin(cluster, async |client| client.members().await).ok()?;
        members.retain(|member| member.state != MemberState::Learner);
        let all_vote = members.iter().all(|member| member.state == MemberState::Voter);
        (all_vote && members.iter().map(|member| member.node).eq(voters.iter().copied())).then_some(())
    });
}

/// Runs `token create` with these options.
fn create_token(cluster: &Cluster, options: &[&str]) -> Token {
    let created = cluster.run(["token", "create"].iter().chain(options)).ok();
    Token::parse(created.text()).expect("the token is valid")
}

/// Lets the node `n` join through another one, without starting it.
fn try_join(cluster: &Cluster, n: usize, through: usize, token: &Token) -> Result<(), EnrolError> {
    let address = cluster.address(n).to_string();
    runtime().block_on(join_node(cluster.address(through), token, cluster.dir(n), "", &address))
}

/// Lets a new node join through a running one, starts it, and adds it to the administrator's
/// context.
fn join(cluster: &mut Cluster, through: usize, token: &Token) {
    let n = cluster.add_vacant_node();
    try_join(cluster, n, through, token).expect("the node can join");
    cluster.start_node(n);
    let endpoints = cluster.all().into_iter().map(|n| cluster.address(n).to_string()).collect();
    let context = Context { endpoints, ..cluster.client_context() };
    context.save(cluster.context()).expect("the context can be saved");
}

fn try_join_client(cluster: &Cluster, through: usize, token: &Token, name: &str) -> Result<Credentials, EnrolError> {
    let key_dir = cluster.folder().join(format!("client-{name}"));
    let joined = runtime().block_on(join_client(cluster.address(through), token, &key_dir, name))?;
    Ok(joined.credentials)
}

/// Enrols a client with this role through a node.
fn enrol(cluster: &Cluster, through: usize, role: &str, name: &str) -> Credentials {
    let token = create_token(cluster, &["--client", role]);
    try_join_client(cluster, through, &token, name).expect("the client can join")
}
