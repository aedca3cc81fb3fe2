//! Which nodes have the key of the certificate authority, and how certificates are renewed.

use super::enrolment::remove;
use super::{as_admin, create_token, enrol, join, try_join, wait_for_voters, with_one_key};
use crate::OUTBOARD;
use crate::monitoring::get;
use outboard_client::{Client, ClientError, Context, Options};
use outboard_identity::{Authority, Credentials, Principal, Serial, Token, Validity};
use outboard_raft::NodeId;
use outboard_tests::{Cluster, TEST_TIMEOUT, free_addresses, runtime, wait_for};
use outboard_wire::access::{Role, TokenPurpose, TokenSpec};
use std::cell::Cell;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 3_600);

fn authority(cluster: &Cluster) -> Authority {
    Authority::load(&cluster.dir(1).join("ca")).expect("the node has the key")
}

fn wait_for_key(cluster: &Cluster, n: usize, is_kept: bool) {
    let folder = cluster.dir(n).join("ca");
    wait_for(&format!("n{n} to have the key: {is_kept}"), || (Authority::is_kept_in(&folder) == is_kept).then_some(()));
}

/// Issues credentials that are due for renewal after this time, and stay valid for ten days.
fn due_in(authority: &Authority, principal: Principal, left: Duration) -> Credentials {
    let due = SystemTime::now() + left;
    let validity = Validity { from: due - 20 * DAY, until: due + 10 * DAY };
    authority.issue(principal, validity).expect("the authority can sign certificates")
}

/// Gives a stopped node a certificate that is due for renewal after this time.
fn make_due(cluster: &Cluster, authority: &Authority, n: usize, left: Duration) -> Credentials {
    let credentials = due_in(authority, Principal::Node(NodeId(n as u64)), left);
    credentials.save(&cluster.dir(n).join("identity")).expect("the files can be written");
    credentials
}

/// Returns the credentials of a node, if they are no longer those with this serial number.
fn renewed(cluster: &Cluster, n: usize, old: Serial) -> Option<Credentials> {
    // During a renewal, the three files may not match.
    Credentials::load(&cluster.dir(n).join("identity")).ok().filter(|now| now.serial() != old)
}

fn admin() -> Principal {
    Principal::Client { name: "admin".to_owned() }
}

/// Like `wait_for`, but lets the other tasks of the runtime continue.
async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn the_key_is_kept_when_the_first_node_is_removed() {
    let mut cluster = with_one_key(1);
    let token = create_token(&cluster, &["--uses", "2"]);
    join(&mut cluster, 1, &token);
    wait_for_voters(&cluster, &[1, 2]);
    remove(&mut cluster, 1);
    assert!(!cluster.dir(1).join("ca").exists());
    // The only remaining node can sign.
    join(&mut cluster, 2, &token);
    wait_for_voters(&cluster, &[2, 3]);
}

#[test]
fn voters_receive_the_key_and_delete_it_when_they_are_demoted_or_removed() {
    let mut cluster = with_one_key(1);
    for options in [&[][..], &["--learner"]] {
        let token = create_token(&cluster, options);
        join(&mut cluster, 1, &token);
    }
    wait_for_voters(&cluster, &[1, 2]);
    wait_for_key(&cluster, 2, true);
    cluster.settled();
    assert!(!cluster.dir(3).join("ca").exists(), "a learner has the key");

    cluster.run(["member", "promote", "n3"]).ok();
    wait_for_key(&cluster, 3, true);
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster.run(["member", "demote", "n3"]).ok();
    wait_for_key(&cluster, 3, false);
    // A node without the key lets another node sign.
    enrol(&cluster, 3, "reader", "ana");

    remove(&mut cluster, 2);
    assert!(!cluster.dir(2).join("ca").exists() && cluster.dir(1).join("ca").exists());
}

#[test]
fn a_node_renews_its_certificate_and_keeps_its_private_key() {
    let mut cluster = with_one_key(1);
    cluster.terminate(1);
    let old = make_due(&cluster, &authority(&cluster), 1, Duration::ZERO);
    cluster.start_node(1);
    let new = wait_for("the renewal", || renewed(&cluster, 1, old.serial()));
    assert_eq!(new.key_pem(), old.key_pem());
    assert!(new.valid_until() > SystemTime::now() + 80 * DAY);
    assert_eq!(cluster.run(["get", "k"]).ok().text(), "v");
}

#[test]
fn joins_and_renewals_fail_without_the_key_and_succeed_once_it_is_restored() {
    let mut cluster = with_one_key(3);
    let authority = authority(&cluster);
    cluster.kill_all();
    for n in cluster.all() {
        Authority::delete(&cluster.dir(n).join("ca")).expect("the directory exists");
    }
    let old = make_due(&cluster, &authority, 1, Duration::ZERO).serial();
    cluster.start_all();
    cluster.settled();

    let token = create_token(&cluster, &[]);
    let new = cluster.add_vacant_node();
    let refused = try_join(&cluster, new, 1, &token).expect_err("nobody signs");
    assert!(refused.is_passing() && refused.to_string().contains("has the certificate authority's key"), "{refused}");
    assert_eq!(cluster.status().nodes().len(), 3, "a node was enrolled without a certificate");
    let renew = |cluster: &Cluster| as_admin(cluster, async |client| client.renew().await);
    let refused = renew(&cluster).expect_err("nobody signs");
    let says = |why: &str| why.contains("no certificate was signed") && why.contains("certificate authority's key");
    assert!(matches!(&refused, ClientError::Conflict(why) if says(why)), "{refused:?}");
    assert!(renewed(&cluster, 1, old).is_none());
    assert_eq!(cluster.run(["get", "k"]).ok().text(), "v");

    // One node gets the key back, and the others get it from there.
    cluster.terminate(2);
    authority.save(&cluster.dir(2).join("ca")).expect("the files can be written");
    cluster.start_node(2);
    wait_for_key(&cluster, 1, true);
    // If no node had the key, a voter asks again when the control state changes.
    create_token(&cluster, &[]);
    wait_for_key(&cluster, 3, true);
    wait_for("the renewal", || renewed(&cluster, 1, old));
    renew(&cluster).expect("a node signs");
    try_join(&cluster, new, 1, &token).expect("the node can join");
}

#[test]
fn a_running_client_renews_its_context_file() {
    let cluster = with_one_key(1);
    let due = due_in(&authority(&cluster), admin(), Duration::ZERO);
    let path = cluster.folder().join("program.toml");
    let context = Context::new(cluster.client_context().endpoints, due.clone());
    context.save(&path).expect("the context can be saved");
    let saved = || Context::load_file(&path).expect("the file is never incomplete");
    runtime().block_on(async {
        let client = Client::new(&context, cluster.client_options()).expect("the context is valid");
        let keeper = tokio::spawn(client.keep_renewed(&path, |failure| panic!("{failure}")));
        until("a renewed context", async || saved().credentials.serial() != due.serial()).await;
        assert!(!client.renewal_due());
        assert_eq!(saved().endpoints, context.endpoints);
        assert_eq!(client.get("k").await.expect("the node serves").as_deref(), Some(&b"v"[..]));
        assert!(!keeper.is_finished());
    });
}

/// Returns the lines of a node's metrics, or none if it does not serve them.
fn metrics(page: SocketAddr) -> Vec<String> {
    get(page, "/metrics").map_or_else(Vec::new, |(_, text)| text.lines().map(str::to_owned).collect())
}

/// Returns the counters of new connections of all nodes, once they are newer than this call.
async fn connection_counters(client: &Client, pages: &[SocketAddr]) -> Vec<String> {
    let commit = client.node_status().await.expect("the node responds").commit;
    let is_later = |line: &String| {
        let index = line.strip_prefix("outboard_commit_index ").and_then(|index| index.parse::<u64>().ok());
        index > Some(commit)
    };
    let mut lines = Vec::new();
    for page in pages {
        let mut current = Vec::new();
        until("current metrics", async || {
            current = metrics(*page);
            current.iter().any(is_later)
        })
        .await;
        lines.extend(current);
    }
    lines.retain(|line| line.starts_with("outboard_accepted_connections") || line.starts_with("outboard_reconnects"));
    assert_eq!(lines.len(), 3 * pages.len(), "{lines:?}");
    lines
}

#[test]
fn certificates_are_renewed_under_load_without_new_connections() {
    /// On a slow machine, the node's renewal can come before the load, which is no failure.
    const SOON: Duration = Duration::from_secs(8);
    let mut cluster = Cluster::create(OUTBOARD, 3);
    let pages = free_addresses(3);
    for (n, page) in (1..).zip(&pages) {
        cluster.set_environment(n, vec![("OUTBOARD_HTTP".to_owned(), page.to_string())]);
    }
    let authority = authority(&cluster);
    let old_node = make_due(&cluster, &authority, 3, SOON).serial();
    let old_client = due_in(&authority, admin(), SOON);
    let cluster = cluster.started();
    // A node reports a healthy cluster only when it has connected to both of its peers.
    for n in cluster.all() {
        let status = ["status", "--endpoint", &cluster.address(n).to_string()];
        wait_for("all connections", || (cluster.run(status).code == Some(0)).then_some(()));
    }

    // A client that is not pinned opens a connection to another node when its own is slow.
    let context = Context::new(vec![cluster.address(1).to_string()], old_client.clone());
    let options = Options { pinned: true, ..cluster.client_options() };
    let runtime = runtime();
    let client = runtime.block_on(Client::connect_with(&context, options)).expect("a node responds");
    let count = Cell::new(0);
    let is_done = Cell::new(false);
    let load = async || {
        while !is_done.get() {
            client.incr("count").await.expect("no increment fails");
            count.set(count.get() + 1);
        }
    };
    let more_load = async || {
        let before = count.get();
        until("increments", async || count.get() >= before + 100).await;
    };
    let renewals = async {
        more_load().await;
        let before = connection_counters(&client, &pages).await;
        until("the client's certificate to be due", async || client.renewal_due()).await;
        assert_ne!(client.renew().await.expect("a node signs").serial(), old_client.serial());
        assert!(!client.renewal_due());
        until("the renewal of n3", async || {
            // A node checks its certificate when the control state changes.
            let purpose = TokenPurpose::Client(Role::Reader);
            let token = Token::generate(purpose, authority.pin());
            let spec = TokenSpec { id: token.id().0, verifier: token.public_key().0, purpose, ttl_ms: 1, uses: 1 };
            client.create_token(spec).await.expect("an admin can create tokens");
            renewed(&cluster, 3, old_node).is_some()
        })
        .await;
        more_load().await;
        assert_eq!(connection_counters(&client, &pages).await, before);
        is_done.set(true);
    };
    runtime.block_on(async { tokio::join!(renewals, load(), load(), load(), load()) });
    assert_eq!(runtime.block_on(client.incr("count")), Ok(count.get() + 1));
}
