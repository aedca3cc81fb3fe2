//! Joins that fail: with damaged or invalid tokens, and with valid tokens that are used for another
//! purpose.

use super::{DeniedRequest, TargetCluster, utf8};
use crate::OUTBOARD;
use outboard_client::Context;
use outboard_identity::{Authority, ClusterId, Token};
use outboard_node::enrolment::join_node;
use outboard_node::formation::{NodeSpec, create_cluster};
use outboard_tests::{Program, Running, free_addresses, read_bytes, runtime, temp_dir, wait_for, write_file};
use outboard_wire::access::{NodeRole, Role, TokenPurpose};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The advertised address of the first node. It is not a loopback address, so new nodes must not
/// advertise one either.
const ADVERTISED_ADDRESS: &str = "db.example:4410";

/// A cluster of one node, created as an operator would do it.
struct SingleNodeCluster {
    program: Program,
    address: SocketAddr,
    // The node must stop before its directory is deleted.
    _node: Running,
    folder: tempfile::TempDir,
}

impl SingleNodeCluster {
    fn start() -> SingleNodeCluster {
        let folder = temp_dir();
        let program = Program::new(OUTBOARD, folder.path());
        let address = free_addresses(1)[0];
        let dir = folder.path().join("n1");
        let listen = address.to_string();
        let line = ["start", "--data-dir", utf8(&dir), "--listen", &listen, "--advertise", ADVERTISED_ADDRESS];
        let node = program.spawn(line);
        let cluster = SingleNodeCluster { program, address, _node: node, folder };
        wait_for("the node", || (cluster.admin(&["status", "--timeout", "5s"]).code == Some(0)).then_some(()));
        cluster
    }

    /// Runs a command as the administrator, whose context has another address.
    fn admin(&self, line: &[&str]) -> outboard_tests::CommandResult {
        let endpoint = self.address.to_string();
        self.program.run(["--endpoint", &endpoint].iter().chain(line))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn target(&self) -> TargetCluster {
        let admin = Context::load_file(&self.path("n1/admin.toml")).expect("the first start creates the context");
        TargetCluster::new(&self.program, self.folder.path(), &self.path("n1/ca"), self.address, &admin)
    }

    /// Creates a token with the command line.
    fn token(&self, line: &[&str]) -> String {
        self.admin(&[&["token", "create"], line].concat()).ok().text().to_owned()
    }
}

#[test]
fn a_token_works_only_for_its_purpose_and_lifetime() {
    let cluster = SingleNodeCluster::start();
    let valid = cluster.token(&["--expires", "2d", "--uses", "9"]);
    let used_up = cluster.token(&["--learner"]);
    enrol_offline_learner(&cluster, &used_up);
    let used_up_client = cluster.token(&["--client", "reader"]);
    let seed = cluster.address.to_string();
    cluster.program.run(["-c", utf8(&cluster.path("ana.toml")), "join", &seed, &used_up_client, "--name", "ana"]).ok();
    let expired = cluster.token(&["--expires", "1ms"]);
    let revoked = cluster.token(&[]);
    let id = Token::parse(&revoked).expect("the token is valid").id().to_string();
    cluster.admin(&["token", "revoke", &id]).ok();
    let client = cluster.token(&["--client", "admin"]);
    let target = cluster.target();
    damaged_tokens(&target, &valid);
    invalid_tokens(&target, &valid, &[&expired, &revoked, &used_up, &used_up_client]);
    names_and_addresses(&target, &valid, &client);
    tokens_for_other_purposes(&target, &client);
    unusable_directories(&cluster, &target, &valid);
}

/// Enrols a learner that never starts.
fn enrol_offline_learner(cluster: &SingleNodeCluster, token: &str) {
    let token = Token::parse(token).expect("the token is valid");
    let dir = cluster.path("learner");
    let runtime = runtime();
    let joined = runtime.block_on(join_node(cluster.address, &token, &dir, "", "db.example:4411"));
    joined.expect("the node can join");
    wait_for("a learner", || {
        let listed = cluster.admin(&["member", "list"]).ok();
        listed.text().lines().any(|line| line.starts_with("n2 ") && line.contains(" learner ")).then_some(())
    });
}

/// Damaged tokens are rejected without a connection to the cluster.
fn damaged_tokens(target: &TargetCluster, valid: &str) {
    let last = if valid.ends_with('0') { "1" } else { "0" };
    let tokens = [
        ("with a wrong last character", format!("{}{last}", &valid[..valid.len() - 1]), "this token is damaged"),
        ("with two swapped characters", swapped(valid), "this token is damaged"),
        ("that is truncated", valid[..50].to_owned(), "50 of 77 characters"),
        ("that was pasted twice", format!("{valid}{valid}"), "'o' (character 78)"),
        ("with an invalid character", format!("{}u", &valid[..valid.len() - 1]), "(character 77)"),
        ("of a later version", valid.replacen("obt1", "obt2", 1), "has version"),
        ("that is a password", "correct-horse".to_owned(), "this is not a token"),
        ("that is empty", String::new(), "this is not a token"),
    ];
    for (defect, token, error) in tokens {
        let line = join(target, &token, "damaged", &[]);
        let label = format!("a node with a token {defect}");
        assert_denied(target, &label, &line, 2, &["OB2008", error, "outboard token create"]);
    }
    // The error does not repeat the secret.
    let result = target.program.run(join(target, &valid[..50], "damaged", &[]));
    assert!(!result.stderr.contains(&valid[20..50]), "{result}");
    assert!(!target.folder.join("damaged").exists(), "a rejected join creates no directory");
}

fn swapped(valid: &str) -> String {
    let mut characters: Vec<char> = valid.chars().collect();
    let at = (10..70).find(|at| characters[*at] != characters[at + 1]).expect("two neighbouring characters differ");
    characters.swap(at, at + 1);
    characters.into_iter().collect()
}

fn invalid_tokens(target: &TargetCluster, valid: &str, [expired, revoked, used_up, used_up_client]: &[&str; 4]) {
    let other_authority = Authority::create(ClusterId::random()).expect("the authority can be created");
    let never_issued = Token::generate(TokenPurpose::Node(NodeRole::Voter), target.authority.pin()).reveal();
    let never_issued_client = TokenPurpose::Client(Role::Admin);
    let never_issued_client = Token::generate(never_issued_client, target.authority.pin()).reveal();
    let of_another_cluster = Token::generate(TokenPurpose::Node(NodeRole::Voter), other_authority.pin()).reveal();
    let help = "outboard token create";
    let node = ["--advertise", "db.example:4412"];
    let lines = [
        ("a node with an unknown token", "never-issued", &*never_issued, ["OB6005", "unknown token", help]),
        ("a node with a revoked token", "revoked", revoked, ["OB6005", "unknown token", help]),
        ("a second node with a single-use token", "second", used_up, ["OB6005", "no uses left", help]),
        (
            "a node with a token of another cluster",
            "other-cluster",
            &*of_another_cluster,
            ["OB6005", "does not belong to the cluster", "the address"],
        ),
        ("a client with an unknown token", "", &*never_issued_client, ["OB6005", "unknown token", help]),
        ("a second client with a single-use token", "", used_up_client, ["OB6005", "no uses left", help]),
    ];
    let arguments = lines.map(|(_, dir, token, _)| join(target, token, dir, if dir.is_empty() { &[] } else { &node }));
    // No node listens at this address.
    let unused = free_addresses(1)[0].to_string();
    let dir = target.folder.join("unused");
    let to_unused = ["join", &unused, valid, "--timeout", "1s", "--data-dir", utf8(&dir)];
    let stderr = ["OB5001", "no response from", "UDP", "run the same command again"];
    let arguments: Vec<Vec<&str>> = arguments.iter().map(|line| words(line)).collect();
    let rows = lines.iter().zip(&arguments).map(|((label, _, _, stderr), line)| DeniedRequest {
        label,
        line,
        exit: 6,
        stderr,
    });
    let no_answer = DeniedRequest { label: "a node without a seed", line: &to_unused, exit: 5, stderr: &stderr };
    let rows = rows.chain([no_answer]);
    let context = |number: usize| target.folder.join(format!("new-{number}.toml"));
    let rows: Vec<(PathBuf, DeniedRequest<'_>)> =
        rows.enumerate().map(|(number, request)| (context(number), request)).collect();
    target.assert_all_denied(&rows);
    assert!(rows.iter().all(|(context, _)| !context.exists()), "a client was enrolled with an invalid token");
    // The expiry is checked when the log entry is applied.
    let line = join(target, expired, "rejected", &node);
    let request = DeniedRequest {
        label: "a node with an expired token",
        line: &words(&line),
        exit: 6,
        stderr: &["OB6005", "has expired", help],
    };
    target.assert_denied_in_log(&target.folder.join("new.toml"), &request);
}

/// Valid tokens, which these attempts must not use up.
fn names_and_addresses(target: &TargetCluster, valid: &str, client: &str) {
    let taken_name = ["--advertise", "db.example:4412", "--name", "n1"];
    let invalid_name = ["--advertise", "db.example:4412", "--name", "N_1"];
    let same_address = ["--advertise", ADVERTISED_ADDRESS];
    for (label, token, more, error) in [
        ("a node with the name of another node", valid, &taken_name[..], ["another node is called n1", "--name NAME"]),
        ("a node with an invalid name", valid, &invalid_name, ["is not a valid name", "--name NAME"]),
        (
            "a node with the address of another node",
            valid,
            &same_address,
            ["n1 has the address db.example:4410 already", "outboard member list"],
        ),
        ("a client with the admin's name", client, &["--name", "admin"], ["admin is already taken", "--name NAME"]),
    ] {
        let dir = if token == valid { "rejected" } else { "" };
        let line = join(target, token, dir, more);
        let request = DeniedRequest { label, line: &words(&line), exit: 6, stderr: &["OB6005", error[0], error[1]] };
        target.assert_denied_in_log(&target.folder.join("new.toml"), &request);
    }
    let line = join(target, valid, "rejected", &[]);
    let stderr = ["OB6005", "only from this machine", "--advertise HOST:PORT"];
    assert_denied(target, "a node with a loopback address", &line, 6, &stderr);
    let line = join(target, client, "", &["--name", "a b"]);
    assert_denied(target, "a client with an invalid name", &line, 6, &["OB6005", "a name has 1 to 64", "--name NAME"]);
}

fn tokens_for_other_purposes(target: &TargetCluster, client: &str) {
    let line = join(target, client, "rejected", &[]);
    assert_denied(
        target,
        "a node with a token for a client",
        &line,
        2,
        &["OB2001", "for a client (admin)", "--data-dir", "outboard token create"],
    );
    let at = target.address;
    let dir = target.folder.join("rejected");
    let line = ["start", "--join", &at.to_string(), "--data-dir", utf8(&dir)].map(str::to_owned);
    assert_denied(target, "a node without a token", &line, 2, &["OB2001", "there is no token", "OUTBOARD_TOKEN_FILE"]);
}

fn unusable_directories(cluster: &SingleNodeCluster, target: &TargetCluster, valid: &str) {
    let planned = NodeSpec { name: "n1".to_owned(), address: "127.0.0.1:1".to_owned() };
    let other = create_cluster(&cluster.path("other"), &[planned]).expect("the directory can be created");
    let line = join(target, valid, "other/n1", &[]);
    assert_denied(
        target,
        "a node of another cluster",
        &line,
        6,
        &["OB6005", "already belongs to the cluster c-", "--data-dir"],
    );
    std::fs::create_dir(cluster.path("photos")).expect("the directory can be created");
    write_file(cluster.path("photos/oslo.jpg"), "");
    let line = join(target, valid, "photos", &[]);
    assert_denied(
        target,
        "a node with a directory that contains other files",
        &line,
        1,
        &["OB1008", "photos", "new or empty directory"],
    );
    // A client keeps its context of another cluster.
    let context = cluster.path("other.toml");
    Context::new(vec!["127.0.0.1:1".to_owned()], other.admin).save(&context).expect("the context can be saved");
    let kept = read_bytes(&context);
    let client = cluster.token(&["--client", "reader"]);
    let seed = target.address.to_string();
    let request = DeniedRequest {
        label: "a client of another cluster",
        line: &["join", &seed, &client],
        exit: 4,
        stderr: &["OB4003", "belongs to another cluster", "-c NAME"],
    };
    target.assert_denied(&context, &request);
    assert_eq!(read_bytes(&context), kept);
}

/// Returns the arguments to join as a node, or as a client if `dir` is empty.
fn join(target: &TargetCluster, token: &str, dir: &str, more: &[&str]) -> Vec<String> {
    let seed = target.address.to_string();
    let dir = (!dir.is_empty()).then(|| target.folder.join(dir));
    let directory = dir.as_deref().map_or(vec![], |dir| vec!["--data-dir", utf8(dir), "--listen", "127.0.0.1:0"]);
    ["join", &seed, token].into_iter().chain(directory).chain(more.iter().copied()).map(str::to_owned).collect()
}

fn words(line: &[String]) -> Vec<&str> {
    line.iter().map(String::as_str).collect()
}

#[track_caller]
fn assert_denied(target: &TargetCluster, label: &str, line: &[String], exit: i32, stderr: &[&str]) {
    // This context does not exist yet; a successful join would create it.
    let context = target.folder.join("new.toml");
    target.assert_denied(&context, &DeniedRequest { label, line: &words(line), exit, stderr });
    assert!(!Path::exists(&context), "{label} was enrolled");
}
