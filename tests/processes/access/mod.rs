//! Access control: attempts of attackers and mistaken operators against real nodes, each of which
//! must fail with the right error. Each file has one or two tests. Each attempt is a row in a
//! table: a label for the client, the command line, the exit code, and parts of the error text.
//!
//! - `unauthorized.rs`: clients with a certificate of another cluster, of an untrusted authority,
//!   of a node or of a client that was never enrolled, and with certificates that have expired or
//!   are not valid yet. They try to read, write, change members and create tokens. Other clients
//!   connect without a certificate or with the wrong protocol.
//! - `roles.rs`: each role with each kind of request that it does not allow, with the command line
//!   and without it. A revoked client continues to use its connection and reconnects.
//! - `tokens.rs`: joins with a token that is mistyped, truncated, of another version, never issued,
//!   expired, revoked, used up, of another cluster, or for another purpose. Also joins with a valid
//!   token but an unavailable name or address, or with the directory of another cluster.
//! - `nodes.rs`: a removed node, and a node that was excluded by a recovery, rejoin and send
//!   requests as clients.
//! - `redis_clients.rs`: Redis clients connect to a listener that is not on loopback, without a
//!   user and with a wrong password. A logged-in Redis user runs administrative commands.
//!
//! After each attempt, the cluster must be unchanged ([`TargetCluster::assert_unchanged`]):
//! members, tokens, clients, engines and keys, and also the log (except for its records
//! of refusals), unless the request is checked when its log entry is applied.
//!
//! The crates of the node test the attempts that need their internals: `host/net/tests/net` tests
//! an invalid proof of a valid token and damaged bytes, and `host/replica/src/permission.rs` tests
//! every role with every request.

mod nodes;
mod redis_clients;
mod roles;
mod tokens;
mod unauthorized;

use outboard_client::{Client, Consistency, Context, Options};
use outboard_identity::{Authority, Credentials, Principal, Validity};
use outboard_tests::{Cluster, CommandResult, Program, Running, TEST_TIMEOUT, runtime, utf8, wait_for};
use outboard_wire::FORMAT_LEVEL;
use outboard_wire::access::{AccessLists, MemberState};
use outboard_wire::audit::Outcome;
use outboard_wire::client::EngineInfo;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tokio::runtime::Runtime;

/// The key that the attackers try to read or change, and its value.
const PROTECTED_KEY: (&str, &str) = ("protected", "unchanged");

/// An attempt and the expected error.
struct DeniedRequest<'a> {
    /// Description of the client and its credentials.
    label: &'a str,
    /// Arguments of `outboard`.
    line: &'a [&'a str],
    /// Expected exit code.
    exit: i32,
    /// Words that the error must contain.
    stderr: &'a [&'a str],
}

impl DeniedRequest<'_> {
    #[track_caller]
    fn check(&self, result: CommandResult) -> CommandResult {
        let result = result.assert_exit(self.exit).assert_stderr(self.stderr.iter().copied());
        assert!(result.stdout.is_empty(), "{} received data: {result}", self.label);
        result
    }
}

/// The attacked cluster, as its administrator sees it.
struct TargetCluster {
    program: Program,
    folder: PathBuf,
    address: SocketAddr,
    authority: Authority,
    runtime: Runtime,
    admin: Client,
    contexts: Cell<u32>,
}

/// The complete content of a cluster.
#[derive(Clone, Eq, PartialEq, Debug)]
struct ClusterContent {
    /// The number of entries in the log that record no refusal. `None` if several nodes vote, because
    /// a new leader may append an entry at any time.
    log: Option<u64>,
    state: State,
}

/// The state that results from the log.
#[derive(Clone, Eq, PartialEq, Debug)]
struct State {
    members: Vec<(String, String, MemberState)>,
    access: AccessLists,
    engines: Vec<EngineInfo>,
    keys: Vec<(Vec<u8>, Vec<u8>)>,
}

impl TargetCluster {
    /// The target is the first node of the cluster.
    fn of(cluster: &Cluster) -> TargetCluster {
        let ca = cluster.dir(1).join("ca");
        TargetCluster::new(cluster.program(), cluster.folder(), &ca, cluster.address(1), &cluster.client_context())
    }

    /// `ca` is the directory of the certificate authority, which the tests use to create an
    /// attacker's certificates.
    fn new(program: &Program, folder: &Path, ca: &Path, address: SocketAddr, admin: &Context) -> TargetCluster {
        let runtime = runtime();
        let context = Context::new(vec![address.to_string()], admin.credentials.clone());
        let options = Options { timeout: TEST_TIMEOUT, pinned: true, ..Options::default() };
        let admin = runtime.block_on(async { Client::new(&context, options) }).expect("the client can be created");
        runtime.block_on(admin.set(PROTECTED_KEY.0, PROTECTED_KEY.1)).expect("the admin can write");
        runtime.block_on(admin.close());
        let authority = Authority::load(ca).expect("the node has the authority key");
        let program = program.clone();
        let folder = folder.to_owned();
        let target = TargetCluster { program, folder, address, authority, runtime, admin, contexts: Cell::new(0) };
        target.settle();
        target
    }

    fn as_admin<T>(&self, request: impl Future<Output = Result<T, outboard_client::ClientError>>) -> T {
        self.runtime.block_on(request).expect("the request of the admin succeeds")
    }

    fn content(&self) -> ClusterContent {
        let status = self.as_admin(self.admin.node_status());
        let trail =
            self.as_admin(self.admin.audit_page(0, Consistency::Linearizable)).expect("the cluster has a trail");
        let refusals = trail
            .records
            .iter()
            .filter(|it| it.index <= status.commit && matches!(it.event.outcome, Outcome::Denied | Outcome::Failed));
        let refusals = BTreeSet::from_iter(refusals.map(|record| record.index)).len() as u64;
        let members = self.as_admin(self.admin.members());
        let members = members.into_iter().map(|member| (member.name, member.address, member.state));
        let members: Vec<(String, String, MemberState)> = members.collect();
        let mut access = self.as_admin(self.admin.access_lists());
        // The remaining lifetime of tokens decreases by itself, so it is not compared.
        access.tokens.iter_mut().for_each(|token| token.remaining_ms = 0);
        let engines = self.as_admin(self.admin.engines());
        let keys = self.as_admin(self.admin.keys("*"));
        let value =
            |key: bytes::Bytes| (key.to_vec(), self.as_admin(self.admin.get(&key)).unwrap_or_default().to_vec());
        let keys = keys.into_iter().map(value).collect();
        let has_one_voter = members.iter().filter(|(_, _, state)| *state == MemberState::Voter).count() == 1;
        ClusterContent {
            log: has_one_voter.then_some(status.commit - refusals),
            state: State { members, access, engines, keys },
        }
    }

    /// Waits for changes that are still in progress: a node's report about its engine, and the
    /// membership of a new node.
    fn settle(&self) {
        wait_for("the format level of this version", || {
            (self.as_admin(self.admin.node_status()).format_level == FORMAT_LEVEL).then_some(())
        });
        let mut before = self.content();
        wait_for("a log without new entries", || {
            let now = self.content();
            let is_stable = now == before;
            before = now;
            is_stable.then_some(())
        });
    }

    /// Runs an attempt, then checks the error and that the cluster is unchanged.
    #[track_caller]
    fn assert_denied(&self, context: &Path, request: &DeniedRequest<'_>) -> CommandResult {
        let before = self.content();
        let result = self.attempt(context, request);
        assert_eq!(self.content(), before, "{} changed the cluster: {result}", request.label);
        result
    }

    /// Like [`TargetCluster::assert_denied`], for attempts that add an entry to the log.
    #[track_caller]
    fn assert_denied_in_log(&self, context: &Path, request: &DeniedRequest<'_>) -> CommandResult {
        let before = self.content().state;
        let result = self.attempt(context, request);
        assert_eq!(self.content().state, before, "{} changed the cluster: {result}", request.label);
        result
    }

    /// Like [`TargetCluster::assert_denied`], for slow attempts: runs all of them in parallel, each
    /// with its own context.
    #[track_caller]
    fn assert_all_denied(&self, rows: &[(PathBuf, DeniedRequest<'_>)]) {
        let before = self.content();
        let start = |(context, request): &(PathBuf, DeniedRequest<'_>)| {
            self.program.spawn(["-c", utf8(context)].iter().chain(request.line))
        };
        let running: Vec<Running> = rows.iter().map(start).collect();
        running.into_iter().zip(rows).for_each(|(running, (_, request))| drop(request.check(running.finish())));
        assert_eq!(self.content(), before, "a denied request changed the cluster");
    }

    #[track_caller]
    fn attempt(&self, context: &Path, request: &DeniedRequest<'_>) -> CommandResult {
        request.check(self.program.run(["-c", utf8(context)].iter().chain(request.line)))
    }

    /// Returns the credentials that the authority would issue to the node with this number.
    fn node(&self, number: u64) -> Credentials {
        let uri = format!("spiffe://{}/node/{number}", self.authority.cluster());
        let (_, principal) = Principal::parse_uri(&uri).expect("the URI names a node");
        self.authority.issue(principal, Validity::usual()).expect("the authority can sign certificates")
    }

    /// Writes a context for this cluster with these credentials.
    fn context(&self, credentials: Credentials) -> PathBuf {
        self.contexts.set(self.contexts.get() + 1);
        let path = self.folder.join(format!("context-{}.toml", self.contexts.get()));
        Context::new(vec![self.address.to_string()], credentials).save(&path).expect("the context can be saved");
        path
    }

    /// Runs code in this process and checks that the cluster is unchanged afterwards.
    #[track_caller]
    fn assert_unchanged<T>(&self, action: impl Future<Output = T>) -> T {
        let before = self.content();
        let result = self.runtime.block_on(async { tokio::time::timeout(TEST_TIMEOUT, action).await });
        let output = result.expect("the action completes before the timeout");
        assert_eq!(self.content(), before);
        output
    }
}
