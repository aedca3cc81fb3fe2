//! Enrolled clients and the requests that their roles do not allow, and a revoked client.

use super::{DeniedRequest, PROTECTED_KEY, TargetCluster, utf8};
use crate::OUTBOARD;
use bytes::Bytes;
use outboard_client::{Client, ClientError, Context, Options};
use outboard_identity::Credentials;
use outboard_net::{ClientConnection, RejectReason};
use outboard_tests::{Cluster, TEST_TIMEOUT};
use outboard_wire::access::{AccessCommand, AnyRole, Enrolment, MemberChange, Role, TokenPurpose, TokenSpec};
use outboard_wire::archives::{ArchiveChange, Standby};
use outboard_wire::bulk::{BulkHeader, BulkReply, CertificateSubject, CopyKind, SigningRequest};
use outboard_wire::client::{
    AdminRequest, CommandRequest, Consistency, Request, RequestBody, RequestId, Response, ResponseFrame,
    TransactionRequest, UpdateRequest,
};
use outboard_wire::command::{Digest, EngineReadiness};
use std::path::{Path, PathBuf};

/// The roles that may run the command: R(eader), W(riter), O(perator), D(eployer), B(ackup); an
/// admin may run all. Then the arguments, and a part of the error for all other roles.
type CommandAccess = (&'static str, &'static [&'static str], &'static str);

const COMMANDS: [CommandAccess; 40] = [
    ("RWODB", &["status"], ""),
    ("RWODB", &["engine", "list"], ""),
    ("RWODB", &["member", "list"], ""),
    ("RW", &["get", "protected"], "run a command that reads: that takes a reader, a writer or an admin"),
    ("RW", &["get", "protected", "--consistency", "stale"], "run a command that reads"),
    ("RW", &["scan"], "run a command that reads"),
    (
        "W",
        &["call", "--idempotent", "SET", "protected", "changed"],
        "run a command that writes: that takes a writer or an admin",
    ),
    ("W", &["call", "--idempotent", "NOSUCH", "protected"], "run a command that is not known to read only"),
    ("W", &["call", "--idempotent", "FLUSHALL"], "run a command that writes"),
    ("D", &["engine", "push", "kv-basic"], "push an engine: that takes a deployer or an admin"),
    ("D", &["engine", "upgrade", "kv-basic"], "an engine: that takes a deployer or an admin"),
    ("O", &["leader", "transfer"], "transfer leadership: that takes an operator or an admin"),
    ("O", &["member", "remove", "n1"], "change the members: that takes an operator or an admin"),
    ("O", &["member", "remove", "n1", "--force"], "change the members"),
    ("O", &["member", "remove", "n1", "--dry-run"], "change the members"),
    ("O", &["member", "promote", "n1"], "change the members"),
    ("O", &["member", "demote", "n1", "--force"], "change the members"),
    ("O", &["member", "replace", "n1", "n1"], "change the members"),
    ("", &["member", "add", "n2=127.0.0.1:1", "--out", "added"], "create or revoke tokens: that takes an admin"),
    ("RWODB", &["time", "show"], ""),
    ("RWODB", &["queues", "show"], ""),
    ("O", &["queues", "exempt", "coupons:*"], "that takes an operator or an admin"),
    ("O", &["queues", "drain"], "that takes an operator or an admin"),
    ("", &["time", "step-back"], "step the time back: that takes an admin"),
    ("", &["time", "step-back", "--dry-run"], "step the time back"),
    ("", &["token", "create"], "create or revoke tokens: that takes an admin"),
    ("", &["token", "create", "--client", "admin"], "create or revoke tokens"),
    ("", &["token", "create", "--dry-run"], "list tokens and clients: that takes an admin"),
    ("", &["token", "list"], "list tokens and clients: that takes an admin"),
    ("", &["token", "revoke", "t-0000000000000"], "create or revoke tokens"),
    ("", &["token", "create", "--client", "backup"], "create or revoke tokens"),
    ("", &["client", "role", "reader", "backup"], "change the roles of clients"),
    ("RWODB", &["backup", "list"], ""),
    ("B", &["backup", "save", "-"], "copy all data: that takes a backup client or an admin"),
    ("", &["call", "--idempotent", "HOUSEKEEPING-ROWS"], "import rows: that takes an admin"),
    ("", &["export", "-"], "copy all data: that takes an admin"),
    ("", &["client", "list"], "list tokens and clients"),
    ("", &["client", "role", "reader", "admin"], "change the roles of clients: that takes an admin"),
    ("", &["client", "revoke", "admin"], "change the roles of clients"),
    ("", &["client", "revoke", "admin", "--dry-run"], "list tokens and clients"),
];

/// Requests that no command sends directly, with the roles that may send them.
fn requests() -> [(&'static str, RequestBody); 19] {
    let words = |words: &[&str]| words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect::<Vec<_>>();
    let write = || words(&["SET", PROTECTED_KEY.0, "changed"]);
    let spec =
        TokenSpec { id: 1, verifier: [1; 32], purpose: TokenPurpose::Client(Role::Admin), ttl_ms: 9_000, uses: 1 };
    let address = "127.0.0.1:1".to_owned();
    let readiness = EngineReadiness { node: 1, digest: Digest([1; 32]), environment: 1, refusal: None };
    let enrolment = Enrolment { token: 1, key: [1; 32], name: "eve".to_owned(), address };
    let access = |command| RequestBody::Update(UpdateRequest::Access(command));
    let archive = |change| RequestBody::Update(UpdateRequest::Archive(Box::new(change)));
    let standby = Standby { id: Default::default(), node: "n1".to_owned(), recipients: Default::default() };
    let remove = MemberChange::Remove { node: 1 };
    let id = Some(RequestId { session: 1, sequence: 1, acked_below: 1 });
    [
        ("W", RequestBody::Command(CommandRequest { arguments: write(), consistency: Consistency::Stale, id })),
        ("W", RequestBody::IncidentalRead(CommandRequest { arguments: write(), consistency: Consistency::Stale, id })),
        ("W", RequestBody::Transaction(TransactionRequest { commands: vec![write()], watcher: None, id: None })),
        ("W", RequestBody::Update(UpdateRequest::Watch { watcher: None, keys: words(&[PROTECTED_KEY.0]) })),
        ("W", RequestBody::Update(UpdateRequest::Unwatch { watcher: 1 })),
        ("W", RequestBody::Update(UpdateRequest::SessionOpen)),
        ("W", RequestBody::Update(UpdateRequest::SessionClose { session: 1 })),
        (
            "D",
            RequestBody::Admin(AdminRequest::EngineUpgrade { digest: "0123".to_owned(), change: None, switches: true }),
        ),
        ("O", RequestBody::Admin(AdminRequest::MemberChange { change: remove, forced: true, dry_run: false })),
        ("O", access(AccessCommand::MemberForget { node: 1 })),
        ("B", archive(ArchiveChange::Report(Box::default()))),
        ("B", archive(ArchiveChange::WantBase("/archive".to_owned()))),
        ("", archive(ArchiveChange::Forget("/archive".to_owned()))),
        ("", access(AccessCommand::TokenCreate(spec))),
        ("", access(AccessCommand::ClientRole { name: "reader".to_owned(), role: Role::Admin })),
        // Not even an admin may send these requests; only nodes may.
        ("-", RequestBody::Update(UpdateRequest::Delivered(vec![1]))),
        ("-", archive(ArchiveChange::Standby(Box::new(standby)))),
        ("-", access(AccessCommand::Enrol(enrolment))),
        ("-", RequestBody::Admin(AdminRequest::EngineReadiness(readiness))),
    ]
}

/// Requests that nodes send to each other on their own streams.
fn streams() -> [BulkHeader; 4] {
    let subject = CertificateSubject::Client { name: "admin".to_owned() };
    [
        // The private key of the certificate authority.
        BulkHeader::Authority,
        BulkHeader::Certify(SigningRequest { request: vec![1, 2, 3], subject }),
        BulkHeader::Fetch { digest: Digest([0; 32]) },
        BulkHeader::BackupTimes(Default::default()),
    ]
}

/// Creates a client for each role, named after it. Returns its context and the letter of the role.
fn clients(cluster: &Cluster) -> Vec<(AnyRole, char, PathBuf)> {
    let client = |role: AnyRole| {
        let token = cluster.run(["token", "create", "--client", role.name()]).ok().text().to_owned();
        let path = cluster.folder().join(format!("{role}.toml"));
        let seed = cluster.address(1).to_string();
        cluster.program().run(["-c", utf8(&path), "join", &seed, &token, "--name", role.name()]).ok();
        let letter = role.name().to_ascii_uppercase().chars().next().expect("every role has a name");
        (role, letter, path)
    };
    let basic = [Role::Reader, Role::Writer, Role::Operator, Role::Deployer].map(AnyRole::Basic);
    basic.into_iter().chain([AnyRole::Backup]).map(client).collect()
}

#[test]
fn each_role_can_send_only_its_own_requests_and_a_revoked_client_none() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let clients = clients(&cluster);
    let target = TargetCluster::of(&cluster);
    for (role, letter, context) in &clients {
        denied_commands(&target, *role, *letter, context);
        denied_requests(&target, *role, *letter, context);
    }
    assert!(cluster.run(["token", "list"]).ok().text().contains("client (backup)"));
    let listed = cluster.run(["client", "list", "-o", "json"]).ok().document();
    assert_eq!(listed["clients"][1], serde_json::json!({ "name": "backup", "role": "backup", "revoked": false }));
    client_library_error(&target, &clients[0].2);
    requests_denied_to_admins(&target, &cluster);
    revoked_client(&target, &cluster, &clients[1].2);
}

fn denied_commands(target: &TargetCluster, role: AnyRole, letter: char, context: &Path) {
    let subject = format!("{role} is ");
    for (roles, line, error) in COMMANDS {
        if !roles.contains(letter) {
            target.assert_denied(
                context,
                &DeniedRequest { label: role.name(), line, exit: 6, stderr: &["OB6003", &subject, error] },
            );
        } else if roles == "RWODB" || roles.contains('R') {
            target.program.run(["-c", utf8(context)].iter().chain(line)).ok();
        }
    }
    // `put` opens a session first.
    if letter != 'W' {
        let request = DeniedRequest {
            label: role.name(),
            line: &["put", "protected", "changed"],
            exit: 6,
            stderr: &["OB6003", &subject],
        };
        target.assert_denied(context, &request);
        target.assert_denied(context, &DeniedRequest { line: &["del", "protected"], ..request });
    }
}

fn denied_requests(target: &TargetCluster, role: AnyRole, letter: char, context: &Path) {
    let credentials = Context::load_file(context).expect("`join` creates the context").credentials;
    let connection = connect(target, &credentials);
    for (roles, body) in requests() {
        if !roles.contains(letter) {
            let refused = target.assert_unchanged(send_request(&connection, body.clone()));
            assert!(matches!(&refused, Response::Forbidden(_)), "{role} {body:?}: {refused:?}");
        }
    }
    for header in streams() {
        let refused = target.assert_unchanged(send_on_stream(&connection, &header));
        assert_eq!(refused, BulkReply::Refused("only a node may do this".to_owned()), "{role} {header:?}");
    }
    let base = BulkHeader::Copy { kind: CopyKind::Base, patience_ms: 0 };
    for header in [BulkHeader::Base, base, BulkHeader::Log { after: None }].iter().filter(|_| role != AnyRole::Backup) {
        let refused = target.assert_unchanged(send_on_stream(&connection, header));
        assert!(matches!(&refused, BulkReply::Forbidden(why) if why.contains("takes a backup client")), "{refused:?}");
    }
}

/// Checks the errors that a program gets from the client library.
fn client_library_error(target: &TargetCluster, context: &Path) {
    let reader = Context::load_file(context).expect("`join` creates the context");
    let options = Options { sessions: false, ..Options::default() };
    let error = target.assert_unchanged(async {
        let client = Client::connect_with(&reader, options).await.expect("the client is enrolled");
        client.set(PROTECTED_KEY.0, "changed").await.expect_err("a reader can't write")
    });
    let ClientError::Forbidden(why) = error else { panic!("{error}") };
    assert_eq!(why, "reader is a reader and may not run a command that writes: that takes a writer or an admin");
}

fn requests_denied_to_admins(target: &TargetCluster, cluster: &Cluster) {
    let admin = cluster.client_context().credentials;
    let connection = connect(target, &admin);
    for (_, body) in requests().into_iter().filter(|(roles, _)| *roles == "-") {
        let refused = target.assert_unchanged(send_request(&connection, body.clone()));
        assert!(matches!(&refused, Response::Forbidden(why) if why.contains("no client may")), "{body:?}: {refused:?}");
    }
    for header in streams() {
        let refused = target.assert_unchanged(send_on_stream(&connection, &header));
        assert_eq!(refused, BulkReply::Refused("only a node may do this".to_owned()), "{header:?}");
    }
    // The only admin can't be revoked or get another role.
    for line in [&["client", "revoke", "admin"][..], &["client", "role", "admin", "reader"]] {
        let request =
            DeniedRequest { label: "the only admin", line, exit: 4, stderr: &["OB4005", "admin is the only admin"] };
        target.assert_denied_in_log(cluster.context(), &request);
    }
}

fn revoked_client(target: &TargetCluster, cluster: &Cluster, context: &Path) {
    let credentials = Context::load_file(context).expect("`join` creates the context").credentials;
    let connection = connect(target, &credentials);
    cluster.run(["client", "revoke", "writer"]).ok();
    target.settle();
    // Checks the open connection, a new connection, and a new name with the same certificate.
    target.assert_unchanged(connection.closed());
    assert_eq!(connection.reject_reason(), Some(RejectReason::Revoked));
    for line in [&["get", "protected"][..], &["put", "protected", "changed"], &["status"], &["member", "list"]] {
        target.assert_denied(
            context,
            &DeniedRequest { label: "a revoked client", line, exit: 6, stderr: &["OB6001", "revoked"] },
        );
    }
    // The name can't be used again, with its old role or another.
    let request = |line| DeniedRequest {
        label: "the admin, who changes a revoked client",
        line,
        exit: 4,
        stderr: &["OB4005", "writer is revoked"],
    };
    target.assert_denied_in_log(cluster.context(), &request(&["client", "role", "writer", "admin"]));
    let token = cluster.run(["token", "create", "--client", "writer"]).ok().text().to_owned();
    let seed = target.address.to_string();
    let again = cluster.folder().join("again.toml");
    let line = ["join", &seed, &token, "--name", "writer"];
    let stderr = ["OB6005", "writer was revoked, and its name cannot be reused"];
    target.assert_denied_in_log(
        &again,
        &DeniedRequest { label: "a revoked client with a new token", line: &line, exit: 6, stderr: &stderr },
    );
}

fn connect(target: &TargetCluster, credentials: &Credentials) -> ClientConnection {
    target.assert_unchanged(ClientConnection::connect(target.address, credentials)).expect("the client is enrolled")
}

async fn send_request(connection: &ClientConnection, body: RequestBody) -> Response {
    let timeout_ms = TEST_TIMEOUT.as_millis() as u32;
    let response = connection.request(Request { timeout_ms, body }.encode().into()).await.expect("the node responds");
    ResponseFrame::decode(&response).expect("the response is valid").response
}

async fn send_on_stream(connection: &ClientConnection, header: &BulkHeader) -> BulkReply {
    let mut stream = connection.open_bulk(header.encode().into()).await.expect("a stream can be opened");
    stream.finish().await.expect("the stream is open");
    let reply = stream.read_frame().await.expect("the node responds").expect("the response is not empty");
    BulkReply::decode(&reply).expect("the response is valid")
}
