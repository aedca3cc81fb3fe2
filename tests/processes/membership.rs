//! Nodes join and leave a cluster under load, with the commands that an operator uses. Also tests
//! the operators' certificates.

use crate::OUTBOARD;
use outboard_client::Context;
use outboard_identity::{Authority, ClusterId, Credentials, Principal, Token, Validity};
use outboard_tests::{
    Cluster, CommandResult, Counted, Counter, Program, Running, free_addresses, temp_dir, utf8, wait_for,
};
use outboard_wire::access::{NodeRole, TokenPurpose};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Nodes that are started one after another, as an operator would do it.
struct GrowingCluster {
    program: Program,
    addresses: Vec<SocketAddr>,
    // The nodes must stop before their directory is deleted.
    nodes: Vec<Option<Running>>,
    folder: tempfile::TempDir,
}

impl GrowingCluster {
    fn new(count: usize) -> GrowingCluster {
        let folder = temp_dir();
        let program = Program::new(OUTBOARD, folder.path());
        GrowingCluster { program, addresses: free_addresses(count), nodes: (0..count).map(|_| None).collect(), folder }
    }

    fn dir(&self, n: usize) -> PathBuf {
        self.folder.path().join(format!("n{n}"))
    }

    fn run(&self, line: &[&str]) -> CommandResult {
        self.program.run(line)
    }

    /// Starts node 1 as a new cluster, or lets a node join with a token. The same command line
    /// restarts an existing node.
    fn launch(&mut self, n: usize, token: Option<&str>) {
        let dir = self.dir(n).display().to_string();
        let listen = self.addresses[n - 1].to_string();
        let seed = self.addresses[0].to_string();
        let mut line = token.map_or_else(|| vec!["start"], |token| vec!["join", &seed, token]);
        line.extend(["--data-dir", &dir, "--listen", &listen]);
        self.nodes[n - 1] = Some(self.program.spawn(line));
    }

    fn wait_for_voters(&self, count: usize) {
        wait_for(&format!("{count} voters"), || {
            let result = self.run(&["member", "list", "-o", "json"]);
            let members = (result.code == Some(0)).then(|| result.document())?["members"].as_array()?.clone();
            let voters = members.iter().filter(|member| member["voter"] == true).count();
            (voters == count && members.len() == count).then_some(())
        });
    }
}

#[test]
fn a_cluster_grows_from_one_to_five_nodes_and_shrinks_to_three_under_load_without_data_loss() {
    let mut grown = GrowingCluster::new(5);
    grown.launch(1, None);
    wait_for("the first write", || (grown.run(&["put", "k", "v", "--timeout", "5s"]).code == Some(0)).then_some(()));
    let endpoints = grown.addresses.iter().map(SocketAddr::to_string).collect();
    let admin = Context::new(endpoints, load_credentials(&grown.dir(1).join("admin.toml")));
    let load = Counter::start_with(admin, 1, "count");
    let token = grown.run(&["token", "create", "--uses", "4"]).ok().text().to_owned();
    for (nodes, voters) in [(2..=3, 3), (4..=5, 5)] {
        nodes.for_each(|n| grown.launch(n, Some(&token)));
        grown.wait_for_voters(voters);
        load.wait_for_more(100);
    }
    for leaver in ["n1", "n2"] {
        grown.run(&["member", "remove", leaver]).ok();
        load.wait_for_more(100);
    }
    grown.wait_for_voters(3);
    // Both nodes learn of their removal and report it.
    wait_for("both removed nodes to exit", || {
        let ended = grown.nodes.iter_mut().flatten().map(|node| !node.is_running()).filter(|ended| *ended).count();
        (ended >= 2).then_some(())
    });
    let logs: Vec<String> = grown.nodes.iter().flatten().map(Running::stderr_text).collect();
    assert_eq!(logs.iter().filter(|log| log.contains("OB6004")).count(), 2, "{logs:?}");
    let Counted { mut numbers, errors } = load.finish();
    assert!(errors.is_empty(), "increments without an outcome: {errors:?}");
    numbers.sort_unstable();
    assert!(numbers.iter().copied().eq(1..=numbers.len() as i64), "every increment is applied exactly once");
}

#[test]
fn a_start_on_a_port_in_use_creates_no_cluster_and_no_context() {
    let mut grown = GrowingCluster::new(1);
    let taken = std::net::UdpSocket::bind(grown.addresses[0]).expect("the port is free");
    grown.launch(1, None);
    let ended = grown.nodes[0].take().expect("the node was started").finish();
    ended.assert_exit(1).assert_stderr(["OB1004", &grown.addresses[0].to_string()]);
    assert!(!grown.dir(1).exists(), "a failed start creates no data directory");
    assert!(!grown.folder.path().join("config").exists(), "a failed start creates no context");
    drop(taken);
    grown.launch(1, None);
    grown.wait_for_voters(1);
}

#[test]
#[cfg(target_os = "linux")]
fn a_token_on_the_command_line_is_hidden_from_the_list_of_processes() {
    let mut grown = GrowingCluster::new(2);
    let authority = Authority::create(ClusterId::random()).expect("the authority can be created");
    let token = Token::generate(TokenPurpose::Node(NodeRole::Voter), authority.pin()).reveal();
    // This address receives the requests but never responds, so the joining node waits for a while.
    let _silent = std::net::UdpSocket::bind(grown.addresses[0]).expect("the port is free");
    let (seed, listen) = (grown.addresses[0].to_string(), grown.addresses[1].to_string());
    let dir = grown.dir(2).display().to_string();
    let line = ["join", &seed, &token, "--data-dir", &dir, "--listen", &listen, "--timeout", "1s"];
    grown.nodes[1] = Some(grown.program.spawn(line));
    let joining = grown.nodes[1].as_ref().expect("the node was started");
    wait_for("a command line without the token", || {
        let line = std::fs::read(format!("/proc/{}/cmdline", joining.pid())).ok()?;
        let line = String::from_utf8_lossy(&line).into_owned();
        (line.contains("join") && !line.contains(&token)).then_some(())
    });
    // The joining node still has the token: it fails only because the address does not respond.
    let ended = grown.nodes[1].take().expect("the node was started").finish();
    ended.assert_exit(5).assert_stderr(["OB5001", &grown.addresses[0].to_string()]);
}

const DAY: Duration = Duration::from_secs(24 * 3_600);

/// Writes an administrator's context with a certificate that became valid `began` days ago and
/// expires in `ends` days.
fn save_context(ca: &Path, address: SocketAddr, path: &Path, began: u32, ends: i32) -> Credentials {
    let now = SystemTime::now();
    let until = if ends < 0 { now - DAY * ends.unsigned_abs() } else { now + DAY * ends.unsigned_abs() };
    let authority = Authority::load(ca).expect("the directory contains the authority");
    let admin = Principal::Client { name: "admin".to_owned() };
    let validity = Validity { from: now - DAY * began, until };
    let credentials = authority.issue(admin, validity).expect("the authority can sign certificates");
    Context::new(vec![address.to_string()], credentials.clone()).save(path).expect("the context can be saved");
    credentials
}

/// Returns the credentials in a context file.
fn load_credentials(path: &Path) -> Credentials {
    Context::load_file(path).expect("the context is valid").credentials
}

#[test]
fn every_command_renews_a_certificate_that_expires_soon() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let folder = cluster.folder().join("contexts");
    let path = folder.join("mine.toml");
    for line in [&["get", "k"][..], &["put", "k", "v"], &["scan"], &["status"], &["member", "list"]] {
        let old = save_context(&cluster.dir(1).join("ca"), cluster.address(1), &path, 80, 10);
        let result = cluster.program().run(["-c", utf8(&path)].iter().chain(line));
        assert!(matches!(result.code, Some(0 | 3)) && !result.stderr.contains("renewed"), "{result}");
        let new = load_credentials(&path);
        let is_renewed = new.serial() != old.serial() && new.valid_until() > SystemTime::now() + 80 * DAY;
        assert!(is_renewed, "the command did not renew the certificate: {result}");
        assert_eq!((new.key_pem(), new.principal()), (old.key_pem(), old.principal()));
        let mode = std::fs::metadata(&path).expect("the context exists").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "only the owner can read the key");
        assert_eq!(std::fs::read_dir(&folder).expect("the directory exists").count(), 1, "no other files are left");
        // The new context works like the old one.
        cluster.program().run(["-c", utf8(&path), "status"]).ok();
        assert_eq!(load_credentials(&path).serial(), new.serial());
    }
}

#[test]
fn with_an_offline_authority_no_node_can_join_and_certificates_are_renewed_by_hand() {
    let mut grown = GrowingCluster::new(2);
    let out = grown.folder.path().join("c");
    let listen = grown.addresses[0];
    let node = format!("n1={listen}");
    let text = |path: &Path| utf8(path).to_owned();
    let ca = text(&out.join("ca"));
    let path = out.join("admin.toml");
    let dir = text(&out.join("n1"));
    let admin = text(&path);
    grown.run(&["cluster", "init", "--offline-ca", "--nodes", &node, "--out", &text(&out)]).ok();
    grown.nodes[0] = Some(grown.program.spawn(["start", "--data-dir", &dir]));
    let as_admin = |line: &[&str]| grown.run(&[&["-c", &admin][..], line].concat());
    wait_for("the first write", || (as_admin(&["put", "k", "v", "--timeout", "5s"]).code == Some(0)).then_some(()));
    let members = as_admin(&["member", "list"]).ok().stdout;
    // No node can sign certificates here, so a join fails before it changes the membership.
    let token = as_admin(&["token", "create"]).ok().text().to_owned();
    let seed = listen.to_string();
    let joining_dir = text(&grown.dir(2));
    let joining_address = grown.addresses[1].to_string();
    let line = ["join", &seed, &token, "--data-dir", &joining_dir, "--listen", &joining_address, "--timeout", "1s"];
    grown.run(&line).assert_exit(5).assert_stderr(["OB5001", "has the certificate authority's key"]);
    assert_eq!(as_admin(&["member", "list"]).ok().stdout, members);
    // A context that is due for renewal prints a warning but works.
    let due = save_context(Path::new(&ca), listen, &path, 80, 10);
    let result = as_admin(&["get", "k"])
        .ok()
        .assert_stderr(["expires in 9d and could not be renewed", "has the certificate authority's key"]);
    assert_eq!((result.text(), load_credentials(&path).serial()), ("v", due.serial()));
    assert!(!as_admin(&["get", "k", "--quiet"]).ok().stderr.contains("renewed"));
    // An expired context is rejected until it is renewed by hand.
    save_context(Path::new(&ca), listen, &path, 90, -1);
    as_admin(&["get", "k"]).assert_exit(6).assert_stderr(["OB6001", "expired"]);
    let explanation = grown.run(&["explain", "OB6001"]).ok();
    assert!(explanation.text().contains("outboard cluster renew"), "{explanation}");
    assert_eq!(
        grown.run(&["cluster", "renew", &admin, "--ca", &ca]).ok().text(),
        "the certificate of client admin is now valid for 89d"
    );
    assert_eq!(as_admin(&["get", "k"]).ok().text(), "v");
    grown.run(&["cluster", "renew", &dir, "--ca", &ca]).ok().assert_stderr(["at its next start"]);
}
