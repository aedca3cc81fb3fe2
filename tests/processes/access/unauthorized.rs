//! Certificates of other clusters, expired certificates, certificates for another purpose, and
//! clients without a certificate.

use super::{DeniedRequest, TargetCluster, utf8};
use crate::OUTBOARD;
use outboard_identity::{Authority, ClusterId, Credentials, Principal, Validity};
use outboard_tests::{Cluster, is_disconnected_for, is_rejected, is_rejected_without_certificate, wait_for};
use std::time::{Duration, SystemTime};

const HOUR: Duration = Duration::from_secs(3_600);

/// The commands that each client tries.
const ATTEMPTS: [&[&str]; 5] = [
    &["get", "protected"],
    &["put", "protected", "changed"],
    &["member", "remove", "n1", "--force"],
    &["token", "create", "--client", "admin"],
    &["client", "role", "eve", "admin"],
];

/// A label for the client, its credentials, and parts of the errors. All commands end with exit
/// code 6.
type UnauthorizedUser = (&'static str, fn(&TargetCluster) -> Credentials, &'static [&'static str]);

const UNAUTHORIZED_USERS: [UnauthorizedUser; 8] = [
    ("the admin of another cluster", of_another_cluster, &["OB6001", "another cluster"]),
    ("an admin with a certificate of an untrusted authority", of_an_untrusted_authority, &["OB6001", "certificate"]),
    ("the same admin with the cluster's authority", of_mixed_authorities, &["OB6001", "another cluster"]),
    ("an admin with an expired certificate", expired, &["OB6001", "expired"]),
    ("an admin with a certificate that is not valid yet", not_valid_yet, &["OB6001", "not valid yet"]),
    ("a client that was never enrolled", never_enrolled, &["OB6003", "eve has no role"]),
    ("a node that acts as a client", a_node, &["OB6003", "is a node and not a client"]),
    ("an unknown node that acts as a client", an_unknown_node, &["OB6003", "is a node and not a client"]),
];

fn of_another_cluster(_: &TargetCluster) -> Credentials {
    let other = Authority::create(ClusterId::random()).expect("the authority can be created");
    other.issue_client("admin").expect("the authority can sign certificates")
}

fn of_an_untrusted_authority(target: &TargetCluster) -> Credentials {
    let untrusted = Authority::create(target.authority.cluster()).expect("the authority can be created");
    untrusted.issue_client("admin").expect("the authority can sign certificates")
}

fn of_mixed_authorities(target: &TargetCluster) -> Credentials {
    let own = of_an_untrusted_authority(target);
    Credentials::from_pem(own.certificate_pem(), own.key_pem(), target.authority.certificate_pem())
        .expect("the PEM texts are valid")
}

fn admin_from_to(target: &TargetCluster, from: SystemTime, until: SystemTime) -> Credentials {
    let admin = Principal::Client { name: "admin".to_owned() };
    target.authority.issue(admin, Validity { from, until }).expect("the authority can sign certificates")
}

fn expired(target: &TargetCluster) -> Credentials {
    admin_from_to(target, SystemTime::now() - 48 * HOUR, SystemTime::now() - HOUR)
}

fn not_valid_yet(target: &TargetCluster) -> Credentials {
    admin_from_to(target, SystemTime::now() + 24 * HOUR, SystemTime::now() + 48 * HOUR)
}

fn never_enrolled(target: &TargetCluster) -> Credentials {
    target.authority.issue_client("eve").expect("the authority can sign certificates")
}

fn a_node(target: &TargetCluster) -> Credentials {
    target.node(1)
}

fn an_unknown_node(target: &TargetCluster) -> Credentials {
    target.node(7)
}

/// A label for the client, its credentials if it has any, and the protocol (ALPN) that it requests.
type EntryPoint = (&'static str, Option<fn(&TargetCluster) -> Credentials>, &'static str);

const ENTRY_POINTS: [EntryPoint; 8] = [
    ("a client without a certificate", None, "outboard-client/1"),
    ("a node without a certificate", None, "outboard-peer/1"),
    ("an HTTP/3 client without a certificate", None, "h3"),
    ("an enrolled client on the peer protocol", Some(the_admin), "outboard-peer/1"),
    ("an enrolled client on the peer protocol of a recovered cluster", Some(the_admin), "outboard-peer/1.1"),
    ("an enrolled client with a later protocol version", Some(the_admin), "outboard-client/2"),
    ("a client with a certificate of an untrusted authority", Some(of_mixed_authorities), "outboard-client/1"),
    ("a node with the identity of the node that it connects to", Some(a_node), "outboard-peer/1"),
];

fn the_admin(target: &TargetCluster) -> Credentials {
    target.authority.issue_client("admin").expect("the authority can sign certificates")
}

/// Runs an attempt, and waits until the status has counted its rejection.
fn counted<T>(cluster: &Cluster, attempt: impl FnOnce() -> T) -> T {
    let refusals = || cluster.status().nodes()[0].refused();
    let before = refusals();
    let result = attempt();
    wait_for("the rejection to be counted", || (refusals() > before).then_some(()));
    result
}

#[test]
fn unauthorized_clients_get_no_access_with_any_certificate_or_protocol() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let target = TargetCluster::of(&cluster);
    for (label, credentials, stderr) in UNAUTHORIZED_USERS {
        let context = target.context(credentials(&target));
        for line in ATTEMPTS {
            target.assert_denied(&context, &DeniedRequest { label, line, exit: 6, stderr });
        }
    }
    let trusted = the_admin(&target);
    for (label, credentials, protocol) in ENTRY_POINTS {
        let protocol = protocol.as_bytes();
        let attempt = async {
            match credentials {
                Some(credentials) => is_rejected(target.address, &credentials(&target), protocol).await,
                None => is_rejected_without_certificate(target.address, &trusted, protocol).await,
            }
        };
        assert!(counted(&cluster, || target.assert_unchanged(attempt)), "{label} was accepted");
    }
    let malformed = is_disconnected_for(target.address, &trusted, b"outboard-client/1", b"GET / HTTP/1.1\r\n\r\n");
    assert!(counted(&cluster, || target.runtime.block_on(malformed)), "a malformed stream was accepted");
    let foreign = target.context(of_another_cluster(&target));
    let line = ["-c", utf8(&foreign), "get", "protected", "-o", "json"];
    assert_eq!(counted(&cluster, || target.program.run(line)).assert_exit(6).error()["code"], "OB6001");
    cluster.run(["get", "protected"]).ok();
}
