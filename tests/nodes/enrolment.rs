//! Joining and leaving the cluster, and the permissions of clients.

use crate::harness::{TestCluster, command, until};
use outboard_client::{Client, ClientError, Context, Options};
use outboard_identity::join::JoinRejection;
use outboard_identity::{Authority, Credentials, Principal, Serial, Validity};
use outboard_net::JoinError;
use outboard_node::HaltKind;
use outboard_node::enrolment::EnrolError;
use outboard_wire::access::{AccessCommand, MemberChange, NodeRole, Role, TokenPurpose};
use outboard_wire::client::{AdminRequest, LocalRequest, Request, RequestBody, Response, ResponseFrame, UpdateRequest};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime};
use tokio::task::JoinSet;

const VOTER: TokenPurpose = TokenPurpose::Node(NodeRole::Voter);

async fn with_one_key(nodes: u64) -> TestCluster {
    let mut cluster = TestCluster::start(nodes, outboard_embedded::KV).await;
    cluster.ask(1, &["SET", "k", "v"]).await;
    cluster
}

fn access(command: AccessCommand) -> RequestBody {
    RequestBody::Update(UpdateRequest::Access(command))
}

fn number(response: Response) -> i64 {
    let Response::Reply(reply) = response else { panic!("no number: {response:?}") };
    let text = std::str::from_utf8(&reply).expect("text");
    text.trim_start_matches(':').trim_end().parse().expect("a number")
}

fn refusal(error: EnrolError) -> JoinRejection {
    match error {
        EnrolError::Join(JoinError::Refused(why)) => why,
        other => panic!("not refused: {other}"),
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cluster_grows_from_one_node_to_three_and_shrinks_to_one_without_losing_writes() {
    let mut cluster = TestCluster::start(1, outboard_embedded::KV).await;
    assert_eq!(number(cluster.ask(1, &["INCR", "k"]).await), 1);
    let token = cluster.token(VOTER, 2).await;
    assert_eq!(cluster.join(1, &token).await.expect("let in"), 2);
    cluster.until_voters(&[1, 2]).await;
    assert_eq!(number(cluster.ask(2, &["INCR", "k"]).await), 2);
    // This node joins through the previous one, which may not have the authority's key yet and then
    // lets another node sign.
    assert_eq!(cluster.join(2, &token).await.expect("let in"), 3);
    cluster.until_voters(&[1, 2, 3]).await;
    assert_eq!(number(cluster.ask(3, &["INCR", "k"]).await), 3);
    cluster.assert_equal_states().await;
    // The three nodes work without the join, also after all were restarted.
    for node in [1, 2, 3] {
        cluster.stop(node);
    }
    for node in [2, 3, 1] {
        cluster.restart(node).await;
    }
    assert_eq!(number(cluster.ask(1, &["INCR", "k"]).await), 4);
    // Remove the founding node, whether it is the leader or not.
    assert_eq!(cluster.change(MemberChange::Remove { node: 1 }, false).await, Response::Done);
    let halt = cluster.until_ended(1).await;
    assert_eq!(halt.kind, HaltKind::Removed, "{halt}");
    assert_eq!(number(cluster.ask(2, &["INCR", "k"]).await), 5);
    assert!(cluster.try_restart(1).is_err_and(|error| error.to_string().contains("was removed")));
    assert_eq!(cluster.change(MemberChange::Remove { node: 3 }, false).await, Response::Done);
    assert_eq!(cluster.until_ended(3).await.kind, HaltKind::Removed);
    cluster.until_voters(&[2]).await;
    assert_eq!(number(cluster.ask(2, &["INCR", "k"]).await), 6);
}

#[tokio::test]
async fn a_node_that_was_removed_while_it_was_down_stops_after_its_restart() {
    let mut cluster = with_one_key(3).await;
    cluster.kill(3);
    // If it has led, a request that is still forwarded to it has an unknown outcome.
    cluster.ask(1, &["GET", "k"]).await;
    assert_eq!(cluster.change(MemberChange::Remove { node: 3 }, false).await, Response::Done);
    cluster.restart(3).await;
    let halt = cluster.until_ended(3).await;
    assert_eq!(halt.kind, HaltKind::Removed, "{halt}");
    let again = cluster.change(MemberChange::Remove { node: 3 }, false).await;
    assert!(matches!(&again, Response::ChangeRefused { reason, .. } if reason.contains("was removed")), "{again:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_learner_replaces_a_voter_and_a_change_that_leaves_no_live_majority_is_refused() {
    let mut cluster = with_one_key(3).await;
    let token = cluster.token(TokenPurpose::Node(NodeRole::Learner), 1).await;
    assert_eq!(cluster.join(2, &token).await.expect("let in"), 4);
    cluster.until_voters(&[1, 2, 3]).await;
    assert_eq!(cluster.change(MemberChange::Replace { old: 3, new: 4 }, false).await, Response::Done);
    assert_eq!(cluster.until_ended(3).await.kind, HaltKind::Removed);
    cluster.until_voters(&[1, 2, 4]).await;
    assert_eq!(cluster.change(MemberChange::Demote { node: 4 }, false).await, Response::Done);
    cluster.until_voters(&[1, 2]).await;
    assert_eq!(cluster.change(MemberChange::Promote { node: 4 }, false).await, Response::Done);
    cluster.until_voters(&[1, 2, 4]).await;
    // One of three voters is down. After the removal of another one, both remaining voters would be
    // needed for a majority.
    let leader = cluster.leader().await;
    let others: Vec<u64> = [1, 2, 4].into_iter().filter(|node| *node != leader).collect();
    cluster.kill(others[0]);
    until("the killed node to count as unreachable", async || {
        !cluster.members().await.iter().any(|member| member.node == others[0] && member.is_reachable)
    })
    .await;
    let refused = cluster.change(MemberChange::Remove { node: others[1] }, false).await;
    let says = |reason: &str| reason.contains("unreachable") && reason.contains(&format!("n{}", others[0]));
    assert!(matches!(&refused, Response::ChangeRefused { reason, can_be_forced: true } if says(reason)), "{refused:?}");
    assert_eq!(cluster.change(MemberChange::Remove { node: others[0] }, false).await, Response::Done);
}

#[tokio::test]
async fn a_token_works_only_for_its_own_cluster_and_purpose_and_for_a_limited_number_of_joins() {
    let mut cluster = TestCluster::start(1, outboard_embedded::KV).await;
    let other = TestCluster::start(1, outboard_embedded::KV).await;
    cluster.ask(1, &["SET", "k", "v"]).await;
    let token = cluster.token(VOTER, 1).await;
    // The same request again continues with the same key.
    cluster.try_join(1, &token, "a").await.expect("let in");
    cluster.try_join(1, &token, "a").await.expect("let in again");
    assert_eq!(refusal(cluster.try_join(1, &token, "b").await.expect_err("used up")), JoinRejection::UsedUp);
    let unknown = outboard_identity::Token::generate(token.purpose(), token.pin());
    let refused = refusal(cluster.try_join(1, &unknown, "b").await.expect_err("unknown"));
    assert_eq!(refused, JoinRejection::UnknownToken);
    let elsewhere = other.try_join(1, &token, "b").await.expect_err("another cluster");
    assert!(matches!(elsewhere, EnrolError::Join(JoinError::WrongAuthority { .. })), "{elsewhere}");
    let client = cluster.token(TokenPurpose::Client(Role::Reader), 1).await;
    assert!(cluster.try_join(1, &client, "c").await.is_err(), "a client's token makes no node");
}

#[tokio::test]
async fn a_client_may_do_what_its_role_says_and_is_cut_off_at_once_when_it_is_revoked() {
    let mut cluster = with_one_key(1).await;
    let token = cluster.token(TokenPurpose::Client(Role::Reader), 1).await;
    let ana = cluster.join_client(1, &token, "ana").await.expect("let in");
    assert_eq!(cluster.ask_as(&ana, 1, command(&["GET", "k"])).await, Ok(Response::Reply("$1\r\nv\r\n".into())));
    let refused = cluster.ask_as(&ana, 1, command(&["SET", "k", "w"])).await;
    assert!(matches!(&refused, Ok(Response::Forbidden(why)) if why.contains("ana is a reader")), "{refused:?}");
    let role = AccessCommand::ClientRole { name: "ana".into(), role: Role::Writer };
    assert!(matches!(cluster.ask_as(&ana, 1, access(role.clone())).await, Ok(Response::Forbidden(_))));
    assert_eq!(cluster.raw(1, access(role)).await, Response::Done);
    assert_eq!(cluster.ask_as(&ana, 1, command(&["SET", "k", "w"])).await, Ok(Response::Reply("+OK\r\n".into())));
    let standing = cluster.connect_as(&ana, 1).await;
    let revoke = AccessCommand::ClientRevoke { name: "ana".into() };
    assert_eq!(cluster.raw(1, access(revoke)).await, Response::Done);
    until("the connection of the revoked client to close", async || standing.is_closed()).await;
    let refused = cluster.ask_as(&ana, 1, command(&["GET", "k"])).await.expect_err("cut off");
    assert!(refused.contains("revoked"), "{refused}");
}

#[tokio::test]
async fn a_changed_role_applies_to_the_next_request() {
    let mut cluster = with_one_key(1).await;
    let token = cluster.token(TokenPurpose::Client(Role::Reader), 1).await;
    let ana = cluster.join_client(1, &token, "ana").await.expect("let in");
    let standing = cluster.connect_as(&ana, 1).await;
    for round in 0..100 {
        let role = if round % 2 == 0 { Role::Writer } else { Role::Reader };
        let command_of_the_admin = AccessCommand::ClientRole { name: "ana".into(), role };
        assert_eq!(cluster.raw(1, access(command_of_the_admin)).await, Response::Done);
        let request = Request { timeout_ms: 20_000, body: command(&["SET", "k", "w"]) };
        let answer = standing.request(request.encode().into()).await.expect("answered");
        let response = ResponseFrame::decode(&answer).expect("readable").response;
        assert_eq!(matches!(response, Response::Reply(_)), role == Role::Writer, "round {round}: {response:?}");
    }
}

#[tokio::test]
async fn a_client_with_a_valid_certificate_that_was_never_enrolled_has_no_access() {
    let cluster = with_one_key(1).await;
    let authority = Authority::load(&cluster.dir(1).join("ca")).expect("a node that signs");
    let eve = authority.issue_client("eve").expect("signed");
    for body in [
        command(&["GET", "k"]),
        RequestBody::Local(LocalRequest::Status),
        RequestBody::Admin(AdminRequest::MemberList),
        RequestBody::Admin(AdminRequest::AccessLists),
    ] {
        let refused = cluster.ask_as(&eve, 1, body).await;
        assert!(matches!(&refused, Ok(Response::Forbidden(why)) if why.contains("no role")), "{refused:?}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_node_renews_its_certificate_automatically() {
    let mut cluster = with_one_key(1).await;
    cluster.stop(1);
    let home = cluster.dir(1).join("identity");
    let authority = Authority::load(&cluster.dir(1).join("ca")).expect("a node that signs");
    let day = Duration::from_secs(24 * 3_600);
    let validity = Validity { from: SystemTime::now() - 80 * day, until: SystemTime::now() + 10 * day };
    let old = authority.issue(Principal::Node(outboard_raft::NodeId(1)), validity).expect("signed");
    old.save(&home).expect("saved");
    cluster.restart(1).await;
    until("the renewal", async || !Credentials::load(&home).is_ok_and(|now| now.serial() == old.serial())).await;
    let new = Credentials::load(&home).expect("whole");
    assert_eq!(new.key_pem(), old.key_pem());
    assert!(new.valid_until() > SystemTime::now() + 80 * day);
    assert_eq!(cluster.ask(1, &["GET", "k"]).await, Response::Reply("$1\r\nv\r\n".into()));
}

#[tokio::test]
async fn the_authority_key_is_kept_when_the_first_node_is_removed() {
    let mut cluster = with_one_key(1).await;
    let token = cluster.token(VOTER, 2).await;
    cluster.join(1, &token).await.expect("let in");
    cluster.until_voters(&[1, 2]).await;
    let answer = cluster.change(MemberChange::Remove { node: 1 }, false).await;
    // If the removed node is the leader, it may stop before it has sent the response.
    assert!(matches!(answer, Response::Done | Response::Unknown(_)), "{answer:?}");
    assert_eq!(cluster.until_ended(1).await.kind, HaltKind::Removed);
    assert!(!cluster.dir(1).join("ca").exists());
    // The only remaining node can sign.
    cluster.join(2, &token).await.expect("let in");
    cluster.until_voters(&[2, 3]).await;
}

#[tokio::test]
async fn voters_receive_the_authority_key_and_delete_it_when_they_are_demoted_or_removed() {
    let mut cluster = with_one_key(1).await;
    let voter = cluster.token(VOTER, 1).await;
    let learner = cluster.token(TokenPurpose::Node(NodeRole::Learner), 1).await;
    cluster.join(1, &voter).await.expect("let in");
    cluster.join(1, &learner).await.expect("let in");
    cluster.until_voters(&[1, 2]).await;
    until_signs(&cluster, 2, true).await;
    assert!(!cluster.dir(3).join("ca").exists(), "a learner has the authority");
    assert_eq!(cluster.change(MemberChange::Promote { node: 3 }, false).await, Response::Done);
    until_signs(&cluster, 3, true).await;
    cluster.until_voters(&[1, 2, 3]).await;
    assert_eq!(cluster.change(MemberChange::Demote { node: 3 }, false).await, Response::Done);
    until_signs(&cluster, 3, false).await;
    // A node without the key lets another node sign.
    let token = cluster.token(TokenPurpose::Client(Role::Reader), 1).await;
    cluster.join_client(3, &token, "ana").await.expect("let in");
    assert_eq!(cluster.change(MemberChange::Remove { node: 2 }, false).await, Response::Done);
    assert_eq!(cluster.until_ended(2).await.kind, HaltKind::Removed);
    assert!(!cluster.dir(2).join("ca").exists() && cluster.dir(1).join("ca").exists());
}

async fn until_signs(cluster: &TestCluster, node: u64, signs: bool) {
    until(&format!("n{node} to sign: {signs}"), async || Authority::is_kept_in(&cluster.dir(node).join("ca")) == signs)
        .await;
}

/// Credentials that are due for renewal after this time.
fn due_in(authority: &Authority, principal: Principal, left: Duration) -> Credentials {
    let gone = Duration::from_secs(100);
    let from = SystemTime::now() - gone;
    authority.issue(principal, Validity { from, until: from + (gone + left) * 3 / 2 }).expect("signed")
}

fn serial(home: &Path) -> Option<Serial> {
    // During a renewal, the three files may not match.
    Credentials::load(home).ok().map(|credentials| credentials.serial())
}

/// Connections to and from the running nodes.
fn connections(cluster: &TestCluster) -> Vec<[u64; 5]> {
    let counted = |node| {
        let counters = cluster.node(node).counters();
        let peers = [counters.peers_accepted, counters.peers_connected, counters.reconnects];
        [peers[0], peers[1], peers[2], counters.clients_accepted, counters.connections_open]
    };
    cluster.running().into_iter().map(counted).collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn certificates_are_renewed_under_load_without_new_connections() {
    const SOON: Duration = Duration::from_secs(3);
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    cluster.ask(1, &["SET", "count", "0"]).await;
    let authority = Authority::load(&cluster.dir(1).join("ca")).expect("a node that signs");
    cluster.stop(3);
    let home = cluster.dir(3).join("identity");
    due_in(&authority, Principal::Node(outboard_raft::NodeId(3)), SOON).save(&home).expect("writable");
    // On a slow machine, the renewal can come before the load.
    let old = serial(&home);
    cluster.restart(3).await;
    let shown = due_in(&authority, Principal::Client { name: "admin".to_owned() }, SOON);
    let endpoints = cluster.running().into_iter().map(|node| cluster.node(node).address().to_string()).collect();
    let options = Options { timeout: crate::harness::TEST_TIMEOUT, ..Options::default() };
    let client = Client::new(&Context::new(endpoints, shown.clone()), options).expect("a client");
    let load = Load::start(&client);
    cluster.assert_equal_states().await;
    load.wait_for_more(100).await;
    let before = connections(&cluster);
    until("a client's certificate that is due", async || client.renewal_due()).await;
    let renewed = client.renew().await.expect("somebody signs");
    assert_ne!(renewed.serial(), shown.serial());
    assert!(!client.renewal_due());
    let deadline = Instant::now() + Duration::from_secs(60);
    while serial(&home).is_none_or(|now| Some(now) == old) {
        assert!(Instant::now() < deadline, "n3's certificate is not renewed");
        // A node checks its certificate when the control state changes, and at regular intervals.
        cluster.token(VOTER, 1).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    load.wait_for_more(100).await;
    assert_eq!(connections(&cluster), before);
    let (done, errors) = load.finish().await;
    assert!(errors.is_empty(), "{errors:?}");
    assert_eq!(client.incr("count").await.expect("it serves"), done + 1);
}

/// Several tasks that increment a counter over the connection of one client.
struct Load {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicI64>,
    tasks: JoinSet<Result<(), ClientError>>,
}

impl Load {
    fn start(client: &Client) -> Load {
        let stop = Arc::<AtomicBool>::default();
        let done = Arc::<AtomicI64>::default();
        let mut tasks = JoinSet::new();
        for _ in 0..8 {
            let client = client.clone();
            let stop = stop.clone();
            let done = done.clone();
            tasks.spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    client.incr("count").await?;
                    done.fetch_add(1, Ordering::Relaxed);
                }
                Ok(())
            });
        }
        Load { stop, done, tasks }
    }

    async fn wait_for_more(&self, more: i64) {
        let before = self.done.load(Ordering::Relaxed);
        until("increments", async || self.done.load(Ordering::Relaxed) >= before + more).await;
    }

    async fn finish(mut self) -> (i64, Vec<ClientError>) {
        self.stop.store(true, Ordering::Relaxed);
        let mut errors = Vec::new();
        while let Some(ended) = self.tasks.join_next().await {
            errors.extend(ended.expect("counting doesn't panic").err());
        }
        (self.done.load(Ordering::Relaxed), errors)
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn joins_and_renewals_fail_without_the_authority_key_and_succeed_once_it_is_restored() {
    let mut cluster = with_one_key(3).await;
    let authority = Authority::load(&cluster.dir(1).join("ca")).expect("a node that signs");
    let home = cluster.dir(1).join("identity");
    for node in [1, 2, 3] {
        cluster.stop(node);
        Authority::delete(&cluster.dir(node).join("ca")).expect("it was there");
    }
    // The certificate is due for renewal, but has not expired.
    let day = Duration::from_secs(24 * 3_600);
    let validity = Validity { from: SystemTime::now() - 80 * day, until: SystemTime::now() + 10 * day };
    let old = authority.issue(Principal::Node(outboard_raft::NodeId(1)), validity).expect("signed");
    old.save(&home).expect("writable");
    for node in [1, 2, 3] {
        cluster.restart(node).await;
    }
    cluster.assert_equal_states().await;
    let token = cluster.token(VOTER, 1).await;
    let refused = cluster.try_join(1, &token, "newcomer").await.expect_err("nobody signs");
    assert!(refused.is_passing() && refused.to_string().contains("has the certificate authority's key"), "{refused}");
    assert_eq!(cluster.members().await.len(), 3, "a node was enrolled without a certificate");
    let client = cluster.client();
    let refused = client.renew().await.expect_err("nobody signs");
    let says = |why: &str| why.contains("no certificate was signed") && why.contains("certificate authority's key");
    assert!(matches!(&refused, ClientError::Conflict(why) if says(why)), "{refused:?}");
    assert_eq!(serial(&home), Some(old.serial()));
    assert_eq!(cluster.ask(1, &["GET", "k"]).await, Response::Reply("$1\r\nv\r\n".into()));
    // One node gets the key back, and the others get it from there.
    cluster.stop(2);
    authority.save(&cluster.dir(2).join("ca")).expect("writable");
    cluster.restart(2).await;
    until_signs(&cluster, 1, true).await;
    // If no node had the key, a voter asks again when the control state changes, and at regular
    // intervals.
    cluster.token(VOTER, 1).await;
    until_signs(&cluster, 3, true).await;
    until("a renewal", async || serial(&home).is_some_and(|now| now != old.serial())).await;
    client.renew().await.expect("somebody signs");
    cluster.try_join(1, &token, "newcomer").await.expect("let in");
}

#[tokio::test]
async fn a_running_client_renews_its_context_file() {
    let cluster = with_one_key(1).await;
    let authority = Authority::load(&cluster.dir(1).join("ca")).expect("a node that signs");
    let due = due_in(&authority, Principal::Client { name: "admin".to_owned() }, Duration::ZERO);
    let path = cluster.dir(1).with_file_name("program.toml");
    let context = Context::new(vec![cluster.node(1).address().to_string()], due.clone());
    context.save(&path).expect("writable");
    let client = Client::new(&context, Options::default()).expect("a client");
    let keeper = tokio::spawn(client.keep_renewed(&path, |what| panic!("{what}")));
    let kept = || Context::load_file(&path).expect("whole");
    until("a renewed context", async || kept().credentials.serial() != due.serial()).await;
    assert!(!client.renewal_due());
    assert_eq!(kept().endpoints, context.endpoints);
    assert_eq!(client.get("k").await.expect("it serves").as_deref(), Some(&b"v"[..]));
    assert!(!keeper.is_finished());
    keeper.abort();
}

#[tokio::test]
#[ignore = "slow"]
async fn a_token_is_reported_as_unknown_only_while_the_cluster_has_a_leader() {
    let mut cluster = with_one_key(3).await;
    let good = cluster.token(VOTER, 1).await;
    let unknown = outboard_identity::Token::generate(good.purpose(), good.pin());
    for node in [1, 2, 3] {
        let refused = cluster.try_join(node, &unknown, "guesser").await.expect_err("nobody made it");
        assert_eq!(refusal(refused), JoinRejection::UnknownToken);
    }
    cluster.kill(2);
    cluster.kill(3);
    cluster.until(1, "without a leader", |status| status.leader.is_none()).await;
    // The node can't know whether the current leader has just created this token.
    let refused = cluster.try_join(1, &unknown, "guesser").await.expect_err("nobody leads");
    assert!(refused.is_passing(), "{refused}");
}

/// The node is asked while it applies its log again, and after it has become the leader.
#[tokio::test]
#[ignore = "slow"]
async fn a_restarted_node_refuses_no_token_and_no_client_that_is_in_its_log() {
    let mut cluster = with_one_key(1).await;
    for _ in 0..2_000 {
        cluster.ask(1, &["INCR", "filler"]).await;
    }
    let token = cluster.token(TokenPurpose::Client(Role::Admin), 10).await;
    let ana = cluster.join_client(1, &token, "ana").await.expect("let in");
    for round in 0..3 {
        cluster.kill(1);
        cluster.lose_tables(1);
        cluster.try_restart(1).expect("it starts");
        let client = cluster.client_of(ana.clone());
        let name = format!("bo{round}");
        let (joined, lists) = tokio::join!(cluster.join_client(1, &token, &name), client.access_lists());
        // On a busy machine, the node may need longer than it lets a joiner wait.
        assert!(joined.as_ref().err().is_none_or(EnrolError::is_passing), "{:?}", joined.err());
        assert_eq!(lists.expect("ana is an admin").tokens.len(), 1);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_node_that_missed_an_enrolment_does_not_refuse_the_client() {
    let mut cluster = with_one_key(3).await;
    cluster.kill(3);
    cluster.ask(1, &["GET", "k"]).await;
    let token = cluster.token(TokenPurpose::Client(Role::Reader), 1).await;
    let ana = cluster.join_client(1, &token, "ana").await.expect("let in");
    cluster.kill(1);
    cluster.kill(2);
    cluster.try_restart(3).expect("it starts");
    let unsure = cluster.ask_as(&ana, 3, command(&["GET", "k"])).await;
    assert!(matches!(&unsure, Ok(Response::NotDone(why)) if why.contains("cannot tell")), "{unsure:?}");
    cluster.restart(1).await;
    until("the node to serve the client", async || {
        let answer = cluster.ask_as(&ana, 3, command(&["GET", "k"])).await.expect("answered");
        assert!(!matches!(answer, Response::Forbidden(_)), "{answer:?}");
        answer == Response::Reply("$1\r\nv\r\n".into())
    })
    .await;
}

#[tokio::test]
async fn a_node_joins_a_recovered_cluster() {
    let mut cluster = with_one_key(2).await;
    (1..=2).for_each(|number| cluster.kill(number));
    let plan = outboard_node::RecoveryPlan::of(&[cluster.dir(1).to_owned()]).expect("a majority is lost");
    plan.apply().expect("applied");
    cluster.restart(1).await;
    let token = cluster.token(VOTER, 1).await;
    assert_eq!(cluster.join(1, &token).await.expect("let in"), 3);
    cluster.until_voters(&[1, 3]).await;
    assert_eq!(cluster.ask_stale(3, &["GET", "k"]).await, Response::Reply("$1\r\nv\r\n".into()));
}
