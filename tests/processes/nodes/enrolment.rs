//! Nodes and clients join and leave. `access/` has the joins and requests that must fail.

use super::{
    as_admin, command, create_token, enrol, join, reply, send, try_join, try_join_client, try_request, wait_for_node,
    wait_for_voters, with_one_key,
};
use outboard_client::{Client, ClientError, Context};
use outboard_identity::Token;
use outboard_identity::join::JoinRejection;
use outboard_net::{ClientConnection, JoinError};
use outboard_node::enrolment::{EnrolError, join_client};
use outboard_tests::{Cluster, Counter, runtime, utf8, wait_for};
use outboard_wire::access::{MemberChange, Role};
use outboard_wire::client::Response;

/// Removes a running node, and waits until it has ended for that reason.
pub(super) fn remove(cluster: &mut Cluster, n: usize) {
    cluster.run(["member", "remove", &format!("n{n}")]).ok();
    assert_eq!(cluster.wait_for_end(n), Some(6));
    cluster.wait_for_log(n, "OB6004");
}

fn change_members(cluster: &Cluster, change: MemberChange) -> Result<(), ClientError> {
    as_admin(cluster, async |client| client.change_members(change, false, false).await)
}

#[test]
fn a_cluster_grows_from_one_node_to_three_and_shrinks_to_one_without_losing_writes() {
    let mut cluster = with_one_key(1);
    let increment = |cluster: &Cluster, n: usize| {
        cluster.run(["call", "INCR", "n", "--endpoint", &cluster.address(n).to_string()]).ok().text().to_owned()
    };
    assert_eq!(increment(&cluster, 1), "1");
    let token = create_token(&cluster, &["--uses", "2"]);
    join(&mut cluster, 1, &token);
    wait_for_voters(&cluster, &[1, 2]);
    assert_eq!(increment(&cluster, 2), "2");

    // The second node may not have the authority's key yet, and then lets another node sign.
    join(&mut cluster, 2, &token);
    wait_for_voters(&cluster, &[1, 2, 3]);
    assert_eq!(increment(&cluster, 3), "3");
    cluster.settled();
    for n in cluster.all() {
        cluster.terminate(n);
    }
    cluster.start_all();
    assert_eq!(increment(&cluster, 1), "4");
    cluster.settled();

    remove(&mut cluster, 1);
    assert_eq!(increment(&cluster, 2), "5");
    cluster.try_start(1).assert_exit(6).assert_stderr(["was removed"]);
    remove(&mut cluster, 3);
    wait_for_voters(&cluster, &[2]);
    assert_eq!(increment(&cluster, 2), "6");
}

#[test]
fn a_learner_replaces_a_voter_and_a_change_that_leaves_no_live_majority_is_refused() {
    let mut cluster = with_one_key(3);
    let token = create_token(&cluster, &["--learner"]);
    join(&mut cluster, 2, &token);
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster.run(["member", "replace", "n3", "n4"]).ok();
    assert_eq!(cluster.wait_for_end(3), Some(6));
    wait_for_voters(&cluster, &[1, 2, 4]);
    let again = change_members(&cluster, MemberChange::Remove { node: 3 });
    assert!(matches!(&again, Err(ClientError::Conflict(why)) if why.contains("was removed")), "{again:?}");
    cluster.run(["member", "demote", "n4"]).ok();
    wait_for_voters(&cluster, &[1, 2]);
    cluster.run(["member", "promote", "n4"]).ok();
    wait_for_voters(&cluster, &[1, 2, 4]);

    // Without n4, the dead node would be needed for a majority.
    cluster.make_leader(1);
    cluster.kill(2);
    wait_for("n2 to count as unreachable", || {
        let members = as_admin(&cluster, async |client| client.members().await).ok()?;
        members.into_iter().find(|member| member.node == 2 && !member.is_reachable)
    });
    let refused = change_members(&cluster, MemberChange::Remove { node: 4 });
    let names_it = |why: &str| why.contains("unreachable") && why.contains("n2");
    assert!(matches!(&refused, Err(ClientError::AtRisk(why)) if names_it(why)), "{refused:?}");
    assert_eq!(change_members(&cluster, MemberChange::Remove { node: 2 }), Ok(()));
}

#[test]
fn a_node_joins_a_recovered_cluster() {
    let mut cluster = with_one_key(2);
    cluster.kill_all();
    cluster.run(["recover", "apply", utf8(cluster.dir(1)), "--yes"]).ok();
    cluster.start_node(1);
    let token = create_token(&cluster, &[]);
    join(&mut cluster, 1, &token);
    wait_for_voters(&cluster, &[1, 3]);
    cluster.settled();
    assert_eq!(cluster.records_of(3)["k"], "v");
}

#[test]
fn a_node_can_repeat_its_join_although_that_has_used_up_the_token() {
    let mut cluster = with_one_key(1);
    let token = create_token(&cluster, &[]);
    let n = cluster.add_vacant_node();
    for _ in 0..2 {
        try_join(&cluster, n, 1, &token).expect("the join continues with the key in the directory");
    }
}

#[test]
fn a_token_is_reported_as_unknown_only_while_the_cluster_has_a_leader() {
    let mut cluster = with_one_key(3);
    let valid = create_token(&cluster, &[]);
    let unknown = Token::generate(valid.purpose(), valid.pin());
    let new = cluster.add_vacant_node();
    for n in 1..=3 {
        let refused = try_join(&cluster, new, n, &unknown).expect_err("nobody has created the token");
        assert!(matches!(refused, EnrolError::Join(JoinError::Refused(JoinRejection::UnknownToken))), "{refused}");
    }
    cluster.make_leader(2);
    cluster.kill(3);
    cluster.kill(2);
    wait_for_node(&cluster, 1, "without a leader", |status| status.leader.is_none());
    // The node can't know whether a leader has just created this token.
    let refused = try_join(&cluster, new, 1, &unknown).expect_err("nobody leads");
    assert!(refused.is_passing(), "{refused}");
}

/// The node is asked while it applies its log again, and after it has become the leader.
#[test]
fn a_restarted_node_refuses_no_token_and_no_client_that_is_in_its_log() {
    let mut cluster = with_one_key(1);
    let filler = Counter::start(&cluster, "filler");
    filler.wait_for_more(2_000);
    filler.finish();
    let token = create_token(&cluster, &["--client", "admin", "--uses", "10"]);
    let ana = try_join_client(&cluster, 1, &token, "ana").expect("the client can join");
    let context = Context::new(cluster.client_context().endpoints, ana);
    for round in 1..=3 {
        cluster.kill(1);
        std::fs::remove_dir_all(cluster.dir(1).join("tables")).expect("the directory exists");
        cluster.start_node(1);
        wait_for("the port", || (cluster.log(1).matches("listening").count() > round).then_some(()));
        let name = format!("bo{round}");
        let key_dir = cluster.folder().join(&name);
        let (joined, lists) = runtime().block_on(async {
            let client = Client::new(&context, cluster.client_options()).expect("the context is valid");
            tokio::join!(join_client(cluster.address(1), &token, &key_dir, &name), client.access_lists())
        });
        // On a busy machine, the node may need longer than it lets a joiner wait.
        assert!(joined.as_ref().err().is_none_or(EnrolError::is_passing), "{:?}", joined.err());
        assert_eq!(lists.expect("ana is an admin").tokens.len(), 1);
    }
}

#[test]
fn a_node_that_missed_an_enrolment_does_not_refuse_the_client() {
    let mut cluster = with_one_key(3);
    cluster.make_leader(1);
    cluster.kill(3);
    let ana = enrol(&cluster, 1, "reader", "ana");
    cluster.kill_all();
    cluster.start_node(3);
    let read = |cluster: &Cluster| try_request(cluster, 3, &ana, command(&["GET", "k"], None));
    let unsure = wait_for("a response", || read(&cluster));
    assert!(matches!(&unsure, Response::NotDone(why) if why.contains("cannot tell")), "{unsure:?}");
    cluster.start_node(1);
    wait_for("the node to serve the client", || {
        let response = read(&cluster).expect("the node responds");
        assert!(!matches!(response, Response::Forbidden(_)), "{response:?}");
        (response == reply("$1\r\nv\r\n")).then_some(())
    });
}

#[test]
fn a_changed_role_applies_to_the_next_request() {
    let cluster = with_one_key(1);
    let ana = enrol(&cluster, 1, "reader", "ana");
    as_admin(&cluster, async |admin| {
        let connection = ClientConnection::connect(cluster.address(1), &ana).await.expect("ana is enrolled");
        for role in [Role::Writer, Role::Reader].repeat(50) {
            admin.set_role("ana", role).await.expect("an admin can change roles");
            let response = send(&connection, command(&["SET", "k", "w"], None)).await.expect("the node responds");
            assert_eq!(response == reply("+OK\r\n"), role == Role::Writer, "{response:?}");
        }
    });
}
