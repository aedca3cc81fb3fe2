//! A cluster for tests. Its nodes run in this process, with free ports and data directories in a
//! temporary directory.

use bytes::Bytes;
use outboard_client::{Client, Context, Options};
use outboard_identity::{Credentials, Token};
use outboard_net::ClientConnection;
use outboard_node::enrolment::{EnrolError, join_client, join_node};
use outboard_node::formation::{NodeSpec, create_cluster};
use outboard_node::{Durability, LogOptions, Node, NodeSettings};
use outboard_tests::{PATIENT_ELECTION_TIMEOUT, TestFolder, free_addresses};
use outboard_wire::access::{AccessCommand, MemberChange, MemberInfo, MemberState, TokenPurpose, TokenSpec};
use outboard_wire::bulk::{BulkHeader, BulkReply, Readiness};
use outboard_wire::client::{
    AdminRequest, CommandRequest, Consistency, LocalRequest, Request, RequestBody, RequestId, Response, ResponseFrame,
    UpdateRequest,
};
use outboard_wire::status::{ClusterStatus, NodeStatus, StateComparison};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Maximum time to wait for something. Only a broken cluster needs this long.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct TestCluster {
    nodes: BTreeMap<u64, Node>,
    dirs: BTreeMap<u64, PathBuf>,
    addresses: BTreeMap<u64, std::net::SocketAddr>,
    connections: BTreeMap<u64, ClientConnection>,
    admin: Credentials,
    engine: Arc<[u8]>,
    cluster: u128,
    log: LogOptions,
    disk_reserves: BTreeMap<u64, u64>,
    _folder: TestFolder,
}

impl TestCluster {
    /// Starts a cluster with this many nodes and this engine. The nodes are named n1, n2 and so on.
    /// Returns when all of them follow a leader and run the engine.
    pub(crate) async fn start(nodes: u64, engine: &[u8]) -> TestCluster {
        TestCluster::start_with_log(nodes, engine, LogOptions::default()).await
    }

    /// Like [`TestCluster::start`], with other options for the log.
    pub(crate) async fn start_with_log(nodes: u64, engine: &[u8], log: LogOptions) -> TestCluster {
        // A failed test shows the log of its nodes. Only the first test of a process sets this up.
        drop(tracing_subscriber::fmt().with_test_writer().with_ansi(false).with_thread_names(true).try_init());
        let folder = TestFolder::create();
        let addresses: BTreeMap<_, _> = (1..=nodes).zip(free_addresses(nodes as usize)).collect();
        let plan = |(id, address): (&u64, &std::net::SocketAddr)| NodeSpec {
            name: format!("n{id}"),
            address: address.to_string(),
        };
        let plan: Vec<NodeSpec> = addresses.iter().map(plan).collect();
        let formed = create_cluster(&folder.path().join("cluster"), &plan).expect("formed");
        let mut cluster = TestCluster {
            nodes: BTreeMap::new(),
            dirs: (1..=nodes).zip(formed.node_dirs).collect(),
            addresses,
            connections: BTreeMap::new(),
            admin: formed.admin,
            engine: engine.into(),
            cluster: formed.cluster.0,
            log,
            disk_reserves: BTreeMap::new(),
            _folder: folder,
        };
        for number in 1..=nodes {
            cluster.restart(number).await;
        }
        for number in 1..=nodes {
            cluster.until(number, "serving", |status| status.leader.is_some() && status.engine.is_some()).await;
        }
        cluster
    }

    /// Creates a join token.
    pub(crate) async fn token(&mut self, purpose: TokenPurpose, uses: u32) -> Token {
        let token = Token::generate(purpose, self.admin.authority_pin());
        let id = token.id().0;
        let verifier = token.public_key().0;
        let spec = TokenSpec { id, verifier, purpose, ttl_ms: 3_600_000, uses };
        let asked = self.running()[0];
        let made =
            self.request(asked, RequestBody::Update(UpdateRequest::Access(AccessCommand::TokenCreate(spec)))).await;
        assert_eq!(made, Response::Done);
        token
    }

    /// Lets a new node join through a running one, and starts it. Returns its number.
    pub(crate) async fn join(&mut self, through: u64, token: &Token) -> Result<u64, EnrolError> {
        let number = self.dirs.keys().max().expect("there are nodes") + 1;
        let dir = self._folder.path().join(format!("joined-{number}"));
        let address = free_addresses(1)[0];
        join_node(self.addresses[&through], token, &dir, "", &address.to_string()).await?;
        self.dirs.insert(number, dir);
        self.addresses.insert(number, address);
        self.restart(number).await;
        Ok(number)
    }

    /// Joins with a separate directory, without starting the node.
    pub(crate) async fn try_join(&self, through: u64, token: &Token, folder: &str) -> Result<(), EnrolError> {
        let dir = self._folder.path().join(folder);
        let address = free_addresses(1)[0];
        join_node(self.addresses[&through], token, &dir, "", &address.to_string()).await
    }

    /// Lets a client join.
    pub(crate) async fn join_client(&self, through: u64, token: &Token, name: &str) -> Result<Credentials, EnrolError> {
        let dir = self._folder.path().join(format!("client-{name}"));
        Ok(join_client(self.addresses[&through], token, &dir, name).await?.credentials)
    }

    /// Sends one request with these credentials.
    pub(crate) async fn ask_as(&self, who: &Credentials, number: u64, body: RequestBody) -> Result<Response, String> {
        let connection = ClientConnection::connect(self.addresses[&number], who).await.map_err(|e| e.to_string())?;
        let answer = connection.request(Request { timeout_ms: 20_000, body }.encode().into()).await;
        let answer = answer.map_err(|error| format!("{error} {:?}", connection.reject_reason()))?;
        Ok(ResponseFrame::decode(&answer).expect("readable").response)
    }

    /// Opens a connection with these credentials.
    pub(crate) async fn connect_as(&self, who: &Credentials, number: u64) -> ClientConnection {
        ClientConnection::connect(self.addresses[&number], who).await.expect("let in")
    }

    pub(crate) async fn change(&mut self, change: MemberChange, forced: bool) -> Response {
        // Don't ask the node that leaves: it is disconnected, possibly before it has sent the
        // response.
        let leaves = match change {
            MemberChange::Remove { node } => Some(node),
            MemberChange::Replace { old, .. } => Some(old),
            MemberChange::Promote { .. } | MemberChange::Demote { .. } => None,
        };
        let asked = self.running().into_iter().find(|node| Some(*node) != leaves).expect("another one runs");
        let answer = self
            .request(asked, RequestBody::Admin(AdminRequest::MemberChange { change, forced, dry_run: false }))
            .await;
        let (Some(leaves), Response::Unknown(_)) = (leaves, &answer) else { return answer };
        // The removed node was the leader and stopped before it could send the response. The list
        // of members then shows the result, as for the command line.
        let deadline = Instant::now() + TEST_TIMEOUT;
        while Instant::now() < deadline {
            match self.request(asked, RequestBody::Admin(AdminRequest::MemberList)).await {
                Response::Members(members) if members.iter().all(|member| member.node != leaves) => {
                    return Response::Done;
                }
                _ => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
        answer
    }

    pub(crate) async fn members(&mut self) -> Vec<MemberInfo> {
        let asked = self.running()[0];
        match self.request(asked, RequestBody::Admin(AdminRequest::MemberList)).await {
            Response::Members(members) => members,
            other => panic!("no members: {other:?}"),
        }
    }

    /// Waits until exactly these nodes are voters and no change is in progress.
    pub(crate) async fn until_voters(&mut self, voters: &[u64]) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let members = self.members().await;
            let voting = members.iter().filter(|it| it.state == MemberState::Voter).map(|it| it.node);
            let under_way = members.iter().any(|it| {
                matches!(it.state, MemberState::Joining { .. } | MemberState::Leaving | MemberState::Enrolled)
            });
            if voting.collect::<Vec<_>>() == voters && !under_way {
                return;
            }
            assert!(Instant::now() < deadline, "timed out waiting for the voters {voters:?}: {members:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until a node has stopped by itself, and returns the reason.
    pub(crate) async fn until_ended(&mut self, number: u64) -> outboard_node::Halt {
        until(&format!("n{number} to end"), async || self.nodes[&number].has_ended()).await;
        self.connections.remove(&number);
        self.nodes.remove(&number).expect("it ran").stop().expect_err("it ended by itself")
    }

    pub(crate) fn dir(&self, number: u64) -> &std::path::Path {
        &self.dirs[&number]
    }

    pub(crate) async fn raw(&mut self, number: u64, body: RequestBody) -> Response {
        self.request(number, body).await
    }

    pub(crate) fn running(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    pub(crate) fn kill(&mut self, number: u64) {
        self.connections.remove(&number);
        self.nodes.remove(&number).expect("it runs").kill();
    }

    pub(crate) fn stop(&mut self, number: u64) {
        self.connections.remove(&number);
        self.nodes.remove(&number).expect("it runs").stop().expect("it stops cleanly");
    }

    pub(crate) async fn restart(&mut self, number: u64) {
        let engine = self.engine.clone();
        self.restart_with(number, &engine).await;
    }

    pub(crate) async fn restart_with(&mut self, number: u64, engine: &[u8]) {
        self.add_compiled(self.dirs.get(&number), engine).await;
        let settings = self.settings(number, engine.into());
        // A start can take long. Meanwhile, this thread has to keep the test's connections alive.
        let started = tokio::task::spawn_blocking(|| Node::start(settings)).await.expect("a start does not panic");
        let node = started.unwrap_or_else(|error| panic!("n{number} does not start: {error}"));
        self.nodes.insert(number, node);
    }

    /// Spares nodes the compiling of an engine. A directory that a test has emptied stays empty.
    async fn add_compiled(&self, dirs: impl IntoIterator<Item = &PathBuf>, engine: &[u8]) {
        let dirs: Vec<PathBuf> = dirs.into_iter().filter(|dir| dir.join("node.toml").exists()).cloned().collect();
        let engine = engine.to_vec();
        let add = move || dirs.iter().for_each(|dir| outboard_test_engines::add_compiled(dir, &engine));
        tokio::task::spawn_blocking(add).await.expect("compiling does not panic");
    }

    /// Deletes the components of a stopped node.
    pub(crate) fn delete_engines(&self, number: u64) {
        for folder in ["engines", "compiled"] {
            std::fs::remove_dir_all(self.dirs[&number].join(folder)).expect("it was there");
        }
    }

    /// Deletes the log of a stopped node, but not its tables.
    pub(crate) fn lose_log(&self, number: u64) {
        std::fs::remove_dir_all(self.dirs[&number].join("log")).expect("it was there");
    }

    /// Starts a node, which may fail.
    pub(crate) fn try_restart(&mut self, number: u64) -> Result<(), outboard_node::StartError> {
        let settings = self.settings(number, self.engine.clone());
        self.nodes.insert(number, Node::start(settings)?);
        Ok(())
    }

    fn settings(&self, number: u64, engine: Arc<[u8]>) -> NodeSettings {
        let data_dir = self.dirs[&number].clone();
        let log = self.log.clone();
        let disk_reserve = Some(self.disk_reserves.get(&number).copied().unwrap_or(0));
        let durability = Durability::Sync;
        let memory = Default::default();
        NodeSettings {
            data_dir,
            engine,
            durability,
            election_timeout: PATIENT_ELECTION_TIMEOUT,
            read_lease: false,
            listen: None,
            advertise: None,
            memory,
            log,
            disk_reserve,
            // More than a small machine has by default.
            seed: None,
            read_threads: Some(3),
            audit_log: None,
            compiles_apart: false,
            format_level: outboard_wire::FORMAT_LEVEL,
        }
    }

    /// Sets how much space a node keeps free on its disk from its next start on, in bytes. If this
    /// is more than the disk has free, the disk counts as full.
    pub(crate) fn reserve_disk(&mut self, number: u64, bytes: u64) {
        self.disk_reserves.insert(number, bytes);
    }

    /// Deletes the tables of a stopped node, but not its log, which then has to be applied again.
    pub(crate) fn lose_tables(&self, number: u64) {
        std::fs::remove_dir_all(self.dirs[&number].join("tables")).expect("it was there");
    }

    /// The log segments of a node, oldest first.
    pub(crate) fn segments(&self, number: u64) -> Vec<PathBuf> {
        let files = std::fs::read_dir(self.dirs[&number].join("log")).expect("there is a log");
        let paths = files.map(|file| file.expect("a directory can be read").path());
        let mut segments: Vec<PathBuf> =
            paths.filter(|path| path.extension().is_some_and(|end| end == "wal")).collect();
        segments.sort();
        segments
    }

    /// Whether the node still has files of a damaged log.
    pub(crate) fn keeps_damaged_files(&self, number: u64) -> bool {
        let mut files = std::fs::read_dir(self.dirs[&number].join("log")).expect("there is a log");
        files.any(|file| file.expect("a directory can be read").path().extension().is_some_and(|end| end == "damaged"))
    }

    /// Waits until the files of a damaged log have been deleted.
    pub(crate) async fn until_no_damaged_files(&self, number: u64) {
        until(&format!("n{number} to delete its damaged log"), async || !self.keeps_damaged_files(number)).await;
    }

    /// Waits until a file has been deleted.
    pub(crate) async fn until_gone(&self, file: &std::path::Path) {
        until(&format!("the deletion of {}", file.display()), async || !file.exists()).await;
    }

    /// Waits until the status of a node meets a condition.
    pub(crate) async fn until(&mut self, number: u64, what: &str, holds: impl Fn(&NodeStatus) -> bool) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let status = self.status_now(number).await;
            if status.as_ref().is_some_and(&holds) {
                return;
            }
            assert!(Instant::now() < deadline, "n{number} is not {what}: {status:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The current status of a node; `None` if it can't be reached.
    async fn status_now(&mut self, number: u64) -> Option<NodeStatus> {
        if !self.connections.contains_key(&number) {
            let connection = ClientConnection::connect(self.addresses[&number], &self.admin).await.ok()?;
            self.connections.insert(number, connection);
        }
        let request = Request { timeout_ms: 1_000, body: RequestBody::Local(LocalRequest::NodeStatus) }.encode();
        let Ok(answer) = self.connections[&number].request(request.into()).await else {
            self.connections.remove(&number);
            return None;
        };
        match ResponseFrame::decode(&answer).expect("readable").response {
            Response::NodeStatus(status) => Some(*status),
            // A node that replaces its state stops and starts again.
            Response::NotDone(_) => None,
            other => panic!("no status: {other:?}"),
        }
    }

    /// Changes a value in the tables of a stopped node. No checksum detects this.
    pub(crate) fn corrupt(&self, number: u64, key: &str, value: &str) {
        use outboard_store::{Batch, DiskStore, Store};
        let store = DiskStore::open(self.dirs[&number].join("tables"), Default::default()).expect("it was there");
        let mut records = store.view().records().map(|record| record.expect("readable"));
        let is_value = |(table, name, value): &(outboard_store::Table, Bytes, Bytes)| {
            table.generation() > 0 && name == key && !value.is_empty()
        };
        let (table, key, old) = records.find(is_value).expect("the key is there");
        drop(records);
        let mut batch = Batch::new(store.applied());
        batch.put(table, &key, [&old[..1], value.as_bytes()].concat()).expect("a key that was there");
        store.commit(batch).expect("written");
        store.persist().expect("durable");
    }

    /// Deletes the log and the tables of a stopped node.
    pub(crate) fn lose_data(&self, number: u64) {
        for folder in ["log", "tables"] {
            std::fs::remove_dir_all(self.dirs[&number].join(folder)).expect("it was there");
        }
    }

    /// Empties the log of a stopped node, as if it had been compacted up to the state of the
    /// tables.
    pub(crate) fn compact_log(&self, number: u64) {
        use outboard_store::Store;
        let tables = outboard_store::DiskStore::open(self.dirs[&number].join("tables"), Default::default());
        let applied = tables.expect("it was there").applied();
        assert!(applied > 0, "after a kill, all entries may still be only in the log");
        let disk = Box::new(outboard_wal::FileDisk::new(self.dirs[&number].join("log")));
        let unrecovered = outboard_wal::LockedLog::open(disk, self.cluster, Default::default()).expect("free");
        let (mut wal, _) = unrecovered.recover().expect("sound");
        let base = wal.position(outboard_raft::Index(applied)).expect("the log contains the last applied entry");
        wal.reset(base).expect("emptied");
    }

    /// A client of all nodes, with a long timeout.
    pub(crate) fn client(&self) -> Client {
        self.client_of(self.admin.clone())
    }

    /// Like [`TestCluster::client`], with other credentials.
    pub(crate) fn client_of(&self, who: Credentials) -> Client {
        let endpoints = self.addresses.values().map(|address| address.to_string()).collect();
        let options = Options { timeout: TEST_TIMEOUT, ..Options::default() };
        Client::new(&Context::new(endpoints, who), options).expect("a client")
    }

    pub(crate) fn node(&self, number: u64) -> &Node {
        &self.nodes[&number]
    }

    /// Sends a command with a request ID.
    pub(crate) async fn ask_once(&mut self, number: u64, id: RequestId, arguments: &[&str]) -> Response {
        let body = command_with(arguments, Consistency::Linearizable, Some(id));
        self.request(number, body).await
    }

    pub(crate) async fn open_session(&mut self, number: u64) -> u64 {
        match self.request(number, RequestBody::Update(UpdateRequest::SessionOpen)).await {
            Response::SessionOpened { session } => session,
            other => panic!("no session: {other:?}"),
        }
    }

    /// Sends a command to a node, and repeats it until the outcome is known.
    pub(crate) async fn ask(&mut self, number: u64, arguments: &[&str]) -> Response {
        self.command(number, arguments, Consistency::Linearizable).await
    }

    /// Sends a read to a node, once, with the consistency `Follower`.
    pub(crate) async fn ask_follower(&mut self, number: u64, arguments: &[&str], timeout: Duration) -> Response {
        let timeout_ms = timeout.as_millis().try_into().expect("not so long");
        let body = command_with(arguments, Consistency::Follower, None);
        let request = Request { timeout_ms, body }.encode();
        let answer = self.connect(number).await.request(request.into()).await.expect("the node answers");
        ResponseFrame::decode(&answer).expect("readable").response
    }

    /// Reads the local data of a node, and repeats this until the result is not empty.
    pub(crate) async fn ask_stale(&mut self, number: u64, arguments: &[&str]) -> Response {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let response = self.command(number, arguments, Consistency::Stale).await;
            let behind =
                matches!(&response, Response::Reply(reply) if &reply[..] == b"_\r\n" || &reply[..] == b":0\r\n");
            if !(behind || matches!(response, Response::Rejected(_))) || Instant::now() > deadline {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn command(&mut self, number: u64, arguments: &[&str], consistency: Consistency) -> Response {
        self.request(number, command_with(arguments, consistency, None)).await
    }

    pub(crate) async fn upgrade(&mut self, number: u64, digest: &str) -> Response {
        self.request(
            number,
            RequestBody::Admin(AdminRequest::EngineUpgrade { digest: digest.to_owned(), change: None, switches: true }),
        )
        .await
    }

    pub(crate) async fn upgrade_when_ready(&mut self, number: u64, digest: &str) -> Response {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let response = self.upgrade(number, digest).await;
            let waiting = matches!(&response, Response::UpgradeRefused(why) if why.contains("ready yet"));
            if !waiting || Instant::now() > deadline {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until every node is ready to run every engine.
    pub(crate) async fn until_engines_are_ready(&mut self, number: u64) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let Response::Engines(engines) = self.request(number, RequestBody::Local(LocalRequest::EngineList)).await
            else {
                panic!("no list of engines");
            };
            let ready = |node: &(u64, Readiness)| node.1 == Readiness::Ready;
            if engines.iter().all(|engine| engine.nodes.iter().all(ready)) {
                return;
            }
            assert!(Instant::now() < deadline, "not all are ready: {engines:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub(crate) async fn transfer(&mut self, number: u64, to: u64) -> Response {
        self.request(number, RequestBody::Admin(AdminRequest::LeaderTransfer { to: Some(to) })).await
    }

    /// Pushes a component and asserts that every node is ready. Returns its digest, or the reason
    /// for a refusal.
    pub(crate) async fn push(&mut self, number: u64, component: &[u8]) -> Result<String, String> {
        self.add_compiled(self.dirs.values(), component).await;
        match self.push_within(number, component, 300_000).await {
            BulkReply::Pushed(pushed) => {
                let ready = pushed.nodes.iter().all(|(_, readiness)| *readiness == Readiness::Ready);
                assert!(ready, "every node is ready: {:?}", pushed.nodes);
                Ok(pushed.engine.digest.to_string())
            }
            BulkReply::Refused(reason) => Err(reason),
            other => panic!("no answer to a push: {other:?}"),
        }
    }

    /// Pushes a component while a node is down, and asserts that the push does not wait for its
    /// whole timeout. Returns the digest.
    pub(crate) async fn push_to_some(&mut self, number: u64, component: &[u8]) -> String {
        const TIMEOUT_MS: u32 = 300_000;
        let started = Instant::now();
        match self.push_within(number, component, TIMEOUT_MS).await {
            BulkReply::Pushed(pushed) => {
                assert!(
                    started.elapsed() < Duration::from_millis(TIMEOUT_MS.into()),
                    "the push waited for a node that is down"
                );
                assert!(
                    pushed.nodes.iter().any(|(_, readiness)| *readiness == Readiness::Waiting),
                    "{:?}",
                    pushed.nodes
                );
                pushed.engine.digest.to_string()
            }
            other => panic!("not staged: {other:?}"),
        }
    }

    async fn push_within(&mut self, number: u64, component: &[u8], timeout_ms: u32) -> BulkReply {
        let connection = self.connect(number).await;
        let header = BulkHeader::Push { bytes: component.len() as u64, timeout_ms };
        let mut stream = connection.open_bulk(header.encode().into()).await.expect("a stream");
        stream.write_all(Bytes::copy_from_slice(component)).await.expect("written");
        stream.finish().await.expect("finished");
        let frame = stream.read_frame().await.expect("an answer").expect("not empty");
        BulkReply::decode(&frame).expect("readable")
    }

    pub(crate) async fn status(&mut self, number: u64) -> NodeStatus {
        match self.request(number, RequestBody::Local(LocalRequest::NodeStatus)).await {
            Response::NodeStatus(status) => *status,
            other => panic!("no status: {other:?}"),
        }
    }

    /// Waits until a running node leads in the highest term that any of them knows.
    pub(crate) async fn leader(&mut self) -> u64 {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let mut all = Vec::new();
            for number in self.running() {
                all.extend(self.status_now(number).await);
            }
            let term = all.iter().map(|status| status.term).max();
            if let Some(leader) = all.iter().find(|status| status.role == "leader" && Some(status.term) == term) {
                return leader.node;
            }
            assert!(Instant::now() < deadline, "no leader");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until all running nodes have applied the same entries, and compares their hash chains.
    pub(crate) async fn assert_equal_states(&mut self) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let asked = self.running()[0];
            let Response::Status(status) = self.request(asked, RequestBody::Local(LocalRequest::Status)).await else {
                panic!("no status");
            };
            match status.comparison() {
                StateComparison::Differs(index) => panic!("states differ at {index}: {status:#?}"),
                StateComparison::Equal(_) if settled(&status) => return,
                StateComparison::Equal(_) | StateComparison::NoCommonIndex => {}
            }
            assert!(Instant::now() < deadline, "not all nodes caught up: {status:#?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Sends a request once, without a retry by the client.
    pub(crate) async fn once(
        &mut self,
        number: u64,
        body: RequestBody,
    ) -> impl Future<Output = Response> + Send + 'static {
        let encoded = Bytes::from(Request { timeout_ms: 60_000, body }.encode());
        let connection = self.connect(number).await;
        async move {
            let answer = connection.request(encoded).await.expect("the node answers");
            ResponseFrame::decode(&answer).expect("readable").response
        }
    }

    async fn request(&mut self, number: u64, body: RequestBody) -> Response {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let encoded = Bytes::from(Request { timeout_ms: 20_000, body }.encode());
        loop {
            let connection = self.connect(number).await;
            let answer = connection.request(encoded.clone()).await.expect("the node answers");
            let answer = ResponseFrame::decode(&answer).expect("readable");
            if !answer.response.is_safe_to_retry() || Instant::now() > deadline {
                return answer.response;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn connect(&mut self, number: u64) -> ClientConnection {
        if let Some(connection) = self.connections.get(&number) {
            return connection.clone();
        }
        let connection = ClientConnection::connect(self.addresses[&number], &self.admin).await.expect("connected");
        self.connections.insert(number, connection.clone());
        connection
    }
}

fn settled(status: &ClusterStatus) -> bool {
    let all: Vec<&NodeStatus> = status.members.iter().filter_map(|member| member.status.as_ref()).collect();
    all.len() == status.members.len() && all.iter().all(|node| node.applied == all[0].applied)
}

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// A linearizable command outside a session.
pub(crate) fn command(words: &[&str]) -> RequestBody {
    command_with(words, Consistency::Linearizable, None)
}

pub(crate) fn command_with(words: &[&str], consistency: Consistency, id: Option<RequestId>) -> RequestBody {
    let arguments = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    RequestBody::Command(CommandRequest { arguments, consistency, id })
}
