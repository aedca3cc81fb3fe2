//! Joining with a token: which joins succeed, which fail, and with which error. `Registrar` does
//! what a node does through its log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use outboard_identity::join::{JoinAnswer, JoinRejection, fuzz};
use outboard_identity::{
    Authority, Credentials, IdentityKey, Principal, Token, TokenId, TokenRecord, TokenUse, Validity,
};
use outboard_net::{ClientConnection, JoinError, JoinOutcome, JoinParams, JoinRequest, Limits, Net, Options, join};
use outboard_raft::NodeId;
use outboard_wire::access::{NodeRole, Role, TokenPurpose};
use quinn::crypto::rustls::QuicServerConfig;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use tokio::sync::mpsc;

use crate::harness::{LOOPBACK, Node, UntrustedClient, any_node, authority, certificate, socket, soon, until};

const JOIN: &[u8] = b"outboard-join/1";
const VOTER: TokenPurpose = TokenPurpose::Node(NodeRole::Voter);
const HOUR_MS: u64 = 3_600_000;

#[tokio::test]
async fn a_node_that_joins_with_a_token_becomes_a_peer() {
    let registrar = Registrar::start().await;
    let token = registrar.token(VOTER, 1);
    let key = key();
    let admitted = soon(join(registrar.address, &token, join_params(&key))).await.expect("the join succeeds");
    assert_eq!(admitted.members, "n1=here");
    assert_eq!(admitted.credentials.principal(), &Principal::Node(NodeId(2)));
    assert_eq!(admitted.credentials.cluster(), registrar.authority.cluster());
    assert_eq!(registrar.desk().heard[0], "n2 at 127.0.0.1:1 says [7, 7]");
    let peers = BTreeMap::from([(NodeId(1), registrar.address)]);
    let mut node = Node::start_with(admitted.credentials, socket(), &peers, Default::default()).await;
    node.up(1).await;
    assert_eq!(registrar.net.counters().joins, 1);
}

#[tokio::test]
async fn a_client_with_a_token_comes_in_under_its_name_and_can_ask() {
    let registrar = Registrar::start().await;
    let token = registrar.token(TokenPurpose::Client(Role::Writer), 1);
    let key = key();
    let params = JoinParams { key: &key, cluster: None, name: "ana".into(), advertised: "".into(), details: vec![] };
    let admitted = soon(join(registrar.address, &token, params)).await.expect("the join succeeds");
    assert_eq!(admitted.credentials.principal(), &Principal::Client { name: "ana".to_string() });
    soon(ClientConnection::connect(registrar.address, &admitted.credentials))
        .await
        .expect("the new credentials are valid");
}

#[tokio::test]
async fn a_join_can_be_repeated_with_the_same_key_after_the_token_is_used_up_or_has_expired() {
    let registrar = Registrar::start().await;
    let token = registrar.token(TokenPurpose::Node(NodeRole::Learner), 1);
    let dir = tempfile::tempdir().expect("a directory");
    let id_of = async || {
        // A program that was interrupted and started again finds its key in the directory.
        let key = IdentityKey::load_or_create(dir.path()).expect("a key");
        let JoinOutcome { credentials, .. } =
            soon(join(registrar.address, &token, join_params(&key))).await.expect("the join succeeds");
        credentials
    };
    let first = id_of().await;
    registrar.desk().now_ms += 2 * HOUR_MS;
    let again = id_of().await;
    assert_eq!(first.principal(), again.principal());
    assert_ne!(first.serial(), again.serial(), "a new certificate");
    again.save(dir.path()).expect("it is written");
    assert_eq!(Credentials::load(dir.path()).expect("the key matches the certificate").serial(), again.serial());
    assert_eq!(registrar.desk().records[&token.id()].uses_left, 0);
}

/// Each case has one mistake, and the error that the joining side gets.
#[tokio::test]
async fn a_join_with_an_invalid_token_is_rejected_with_the_reason() {
    let registrar = Registrar::start().await;
    let pin = registrar.authority.pin();

    let unknown = Token::generate(VOTER, pin);
    assert_refused(&registrar, &unknown, JoinRejection::UnknownToken).await;

    // The id is correct but the secret is not, so the record belongs to another token.
    let wrong_secret = Token::generate(VOTER, pin);
    let mut record = TokenRecord::of(&Token::generate(VOTER, pin), registrar.desk().now_ms + HOUR_MS, 1);
    record.id = wrong_secret.id();
    registrar.desk().records.insert(record.id, record);
    assert_refused(&registrar, &wrong_secret, JoinRejection::WrongProof).await;

    let used = registrar.token(VOTER, 1);
    join_with_new_key(registrar.address, &used).await.expect("the first join succeeds");
    assert_refused(&registrar, &used, JoinRejection::UsedUp).await;

    let expired = registrar.token(VOTER, 1);
    registrar.desk().now_ms += HOUR_MS;
    assert_refused(&registrar, &expired, JoinRejection::Expired).await;

    assert_eq!(registrar.admitted(), 1);
}

async fn assert_refused(registrar: &Registrar, token: &Token, why: JoinRejection) {
    let refused = join_with_new_key(registrar.address, token).await.expect_err("the join fails");
    assert!(matches!(&refused, JoinError::Refused(told) if *told == why), "{refused}");
    assert_eq!(refused.to_string(), why.to_string());
}

#[tokio::test]
async fn no_join_request_is_sent_to_a_cluster_whose_authority_does_not_match_the_token() {
    let registrar = Registrar::start().await;
    let foreign = Token::generate(VOTER, authority().pin());
    let wrong = join_with_new_key(registrar.address, &foreign).await.expect_err("another cluster");
    assert!(matches!(&wrong, JoinError::WrongAuthority { address } if *address == registrar.address), "{wrong}");
    // The same applies to an attacker that presents the authority's certificate but has no
    // certificate signed by it.
    let rogue = authority().issue_node(NodeId(1)).expect("a certificate");
    let (address, _heard) = impostor(&rogue, registrar.authority.certificate_pem()).await;
    let token = registrar.token(VOTER, 1);
    let wrong = join_with_new_key(address, &token).await.expect_err("an impostor");
    assert!(matches!(&wrong, JoinError::NodeCertificate { .. }), "{wrong}");
    assert_eq!(registrar.net.counters().joins, 0);
}

#[tokio::test]
async fn a_joining_node_rejects_a_server_with_a_client_certificate_or_an_expired_one() {
    let authority = authority();
    let token = Token::generate(VOTER, authority.pin());
    let client = authority.issue_client("eve").expect("a certificate");
    let day = Duration::from_secs(24 * 3_600);
    let past = Validity { from: SystemTime::now() - 2 * day, until: SystemTime::now() - day };
    let expired = authority.issue(Principal::Node(NodeId(1)), past).expect("a certificate");
    for (shows, expected) in [(client, ""), (expired, "clock")] {
        let (address, _heard) = impostor(&shows, authority.certificate_pem()).await;
        let wrong = join_with_new_key(address, &token).await.expect_err("not a node of the cluster");
        assert!(matches!(&wrong, JoinError::NodeCertificate { what, .. } if what.contains(expected)), "{wrong}");
    }
}

#[tokio::test]
async fn a_node_that_belongs_to_another_cluster_sends_no_join_request() {
    let registrar = Registrar::start().await;
    let token = registrar.token(VOTER, 1);
    let key = key();
    let here = authority().cluster();
    let params = JoinParams { cluster: Some(here), ..join_params(&key) };
    let wrong = soon(join(registrar.address, &token, params)).await.expect_err("it belongs to another cluster");
    let there = registrar.authority.cluster();
    assert!(matches!(&wrong, JoinError::OtherCluster { here: h, there: t } if (*h, *t) == (here, there)), "{wrong}");
    assert_eq!(registrar.net.counters().joins, 0);
}

#[tokio::test]
async fn a_join_request_can_not_be_replayed_on_another_connection() {
    let registrar = Registrar::start().await;
    let token = registrar.token(VOTER, 1);
    // A removed node still has a valid certificate. A victim joins at this node, which forwards the
    // request.
    let removed = registrar.authority.issue_node(NodeId(9)).expect("a certificate");
    let (address, heard) = impostor(&removed, registrar.authority.certificate_pem()).await;
    let victim = key();
    let joining = soon(join(address, &token, join_params(&victim)));
    let (lost, heard) = tokio::join!(joining, soon(heard));
    assert!(matches!(lost, Err(JoinError::Lost { .. })), "{lost:?}");
    let heard = heard.expect("it received the whole request");
    fuzz::join_request(&heard[5..]).expect("the request is valid");

    let answer = Raw::dial(&registrar).await.ask(&heard).await.expect("an answer");
    assert_eq!(fuzz::join_answer(&answer), Ok(JoinAnswer::Refused(JoinRejection::WrongProof)));
    assert_eq!(registrar.admitted(), 0);
    // The victim, whose proof was copied, can still join.
    soon(join(registrar.address, &token, join_params(&victim))).await.expect("the join succeeds");
}

#[tokio::test]
async fn a_join_request_that_was_modified_in_transit_is_rejected() {
    let registrar = Registrar::start().await;
    let token = registrar.token(VOTER, 1);
    let removed = registrar.authority.issue_node(NodeId(9)).expect("a certificate");
    let (address, heard) = impostor(&removed, registrar.authority.certificate_pem()).await;
    let victim = key();
    let (_, heard) = tokio::join!(soon(join(address, &token, join_params(&victim))), soon(heard));
    let heard = heard.expect("it received the whole request");
    for at in (5..heard.len()).step_by(7) {
        let mut damaged = heard.clone();
        damaged[at] ^= 1;
        // A damaged request is malformed, names an unknown token or has an invalid proof. It is
        // never accepted.
        if let Some(answer) = Raw::dial(&registrar).await.ask(&damaged).await {
            assert!(matches!(fuzz::join_answer(&answer), Ok(JoinAnswer::Refused(_))), "byte {at}");
        }
    }
    assert_eq!(registrar.admitted(), 0);
}

#[tokio::test]
async fn a_loopback_address_is_rejected_if_the_other_members_are_on_other_machines() {
    let registrar = Registrar::start().await;
    registrar.desk().members = vec!["10.0.0.5:4410".to_string()];
    let token = registrar.token(VOTER, 1);
    let refused = join_with_new_key(registrar.address, &token).await.expect_err("the address is not reachable");
    let expected = JoinRejection::Loopback { advertised: "127.0.0.1:1".to_string() };
    assert!(matches!(&refused, JoinError::Refused(told) if *told == expected), "{refused}");
    assert!(refused.to_string().contains("127.0.0.1:1"), "{refused}");
    let key = key();
    let reachable = JoinParams { advertised: "10.0.0.6:4410".to_string(), ..join_params(&key) };
    soon(join(registrar.address, &token, reachable)).await.expect("the join succeeds");
}

#[tokio::test]
async fn a_join_request_with_invalid_parameters_is_rejected_by_the_network_layer() {
    let registrar = Registrar::start().await;
    let token = registrar.token(VOTER, 1);
    let key = key();
    let bad_name = JoinParams { name: "a b".to_string(), ..join_params(&key) };
    let refused = soon(join(registrar.address, &token, bad_name)).await.expect_err("no name");
    assert!(matches!(refused, JoinError::Refused(JoinRejection::Name { .. })), "{refused}");
    let too_much = JoinParams { details: vec![0; 64 << 10], ..join_params(&key) };
    let refused = soon(join(registrar.address, &token, too_much)).await.expect_err("too much");
    assert!(matches!(refused, JoinError::TooLarge { bytes: 65_536, .. }), "{refused}");
    assert_eq!((registrar.net.counters().joins, registrar.net.counters().joins_refused), (0, 1));
    let nowhere = JoinParams { advertised: String::new(), ..join_params(&key) };
    let refused = soon(join(registrar.address, &token, nowhere)).await.expect_err("a node needs an address");
    assert!(matches!(refused, JoinError::Refused(JoinRejection::Invalid { .. })), "{refused}");
}

#[tokio::test]
async fn garbage_on_the_join_stream_costs_its_connection_only() {
    let registrar = Registrar::start().await;
    let oversized = [&[5u8][..], &u32::MAX.to_le_bytes()].concat();
    let truncated = [&[5u8][..], &100u32.to_le_bytes(), b"and no more"].concat();
    let nonsense = [&[5u8][..], &9u32.to_le_bytes(), b"nonsense!"].concat();
    let cases = [&[77u8][..], &[3], &[], &oversized, &truncated, &nonsense, &[5, 0, 0, 0, 0]];
    for (count, bytes) in cases.into_iter().enumerate() {
        assert_eq!(Raw::dial(&registrar).await.ask(bytes).await, None, "case {count}");
        until(|| registrar.net.counters().malformed == count as u64 + 1).await;
    }
    let token = registrar.token(VOTER, 1);
    join_with_new_key(registrar.address, &token).await.expect("a valid join succeeds");
}

#[tokio::test]
async fn a_join_succeeds_while_many_idle_connections_from_the_same_address_are_open() {
    let patient = Duration::from_secs(3_600);
    let limits = Limits { idle_joins_max: 8, join_request_timeout: patient, ..Limits::default() };
    let registrar = Registrar::start_with(limits).await;
    let mut silent = Vec::new();
    for _ in 0..40 {
        silent.push(Raw::dial(&registrar).await);
    }
    let token = registrar.token(VOTER, 1);
    join_with_new_key(registrar.address, &token).await.expect("the join succeeds");
    // The oldest connection was closed for the others, with this reason.
    let why = soon(silent[0].0.closed()).await.to_string();
    assert!(why.contains("too many nodes and clients are joining"), "{why}");
    until(|| silent.iter().filter(|raw| raw.0.close_reason().is_none()).count() <= 8).await;
    assert!(silent.last().expect("many").0.close_reason().is_none(), "the newest connection is open");
}

#[tokio::test]
async fn a_connection_without_a_complete_join_request_is_closed_after_a_timeout() {
    let registrar = Registrar::start_with(short_timeouts()).await;
    let silent = Raw::dial(&registrar).await;
    let half = Raw::dial(&registrar).await;
    let (mut send, _receive) = half.0.open_bi().await.expect("a stream");
    send.write_all(&[5, 100, 0, 0, 0, 1, 2, 3]).await.expect("open");
    for raw in [silent, half] {
        let why = soon(raw.0.closed()).await.to_string();
        assert!(why.contains("no join request arrived in time"), "{why}");
    }
    until(|| registrar.net.counters().joins_refused == 2).await;
    assert_eq!(registrar.net.counters().joins, 0);
}

fn short_timeouts() -> Limits {
    Limits { join_request_timeout: Duration::from_millis(200), ..Limits::default() }
}

#[tokio::test]
async fn a_node_buffers_a_limited_number_of_bytes_from_an_unauthenticated_connection() {
    let registrar = Registrar::start_with(short_timeouts()).await;
    let raw = Raw::dial(&registrar).await;
    let mut written = 0;
    let flood = async {
        let mut streams = Vec::new();
        // The node reads only the first stream, up to the limit. What is written on the others
        // stays in its QUIC buffers.
        streams.push(raw.0.open_bi().await.expect("a stream"));
        while let Ok((mut send, receive)) = raw.0.open_bi().await {
            while let Ok(count) = send.write(&[0; 4_096]).await {
                written += count;
            }
            streams.push((send, receive));
        }
    };
    // Flow control blocks the writer until the node closes the connection, because there is no
    // complete request.
    soon(flood).await;
    assert!(written <= 128 << 10, "{written} bytes were accepted without authentication");
}

#[tokio::test]
async fn the_client_and_peer_protocols_require_a_certificate() {
    let registrar = Registrar::start().await;
    for (count, alpn) in [(1, &b"outboard-client/1"[..]), (2, b"outboard-peer/1")] {
        let stranger = UntrustedClient::new(&registrar.authority, None, alpn);
        let connection = stranger.connect(registrar.address, &any_node(&registrar.authority)).await;
        if let Ok(connection) = connection {
            let why = soon(connection.closed()).await.to_string();
            assert!(why.contains("no certificate was presented"), "{why}");
        }
        until(|| registrar.net.counters().refused_certificate == count).await;
    }
    let counters = registrar.net.counters();
    assert_eq!((counters.peers_accepted, counters.clients_accepted, counters.joins), (0, 0, 0));
}

#[tokio::test]
#[ignore = "slow"]
async fn an_unused_address_and_a_node_that_accepts_no_joins_cause_different_errors() {
    let authority = authority();
    let token = Token::generate(VOTER, authority.pin());
    let silent = socket();
    let address = silent.local_addr().expect("it is bound");
    let nobody = join_with_new_key(address, &token).await.expect_err("no node listens");
    assert!(matches!(nobody, JoinError::NoAnswer { .. }), "{nobody}");
    assert!(nobody.to_string().contains("firewall") && nobody.to_string().contains("UDP"), "{nobody}");

    let node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let unreachable =
        join_with_new_key(node.net.local_addr(), &token).await.expect_err("the node does not accept joins");
    assert!(matches!(unreachable, JoinError::NotEnrolling { .. }), "{unreachable}");
    assert_eq!(node.net.counters().refused_protocol, 1);
}

#[tokio::test]
async fn an_invalid_answer_to_a_join_request_is_not_reported_as_a_rejection() {
    let other = authority();
    let authority = authority();
    let token = Token::generate(VOTER, authority.pin());
    let (joins, mut asked) = mpsc::channel(1);
    let credentials = authority.issue_node(NodeId(1)).expect("a certificate");
    let (events, _inbox) = mpsc::channel(16);
    let options = Options { joins: Some(joins), ..Options::new(LOOPBACK, credentials, BTreeMap::new()) };
    let net = Net::bind(options, events).await.expect("the network layer starts");
    let mut answer_with = async |answer: &dyn Fn(JoinRequest)| {
        let answering = async { answer(soon(asked.recv()).await.expect("the network layer is running")) };
        let key = key();
        tokio::join!(join(net.local_addr(), &token, join_params(&key)), answering).0
    };
    let dropped = answer_with(&drop).await;
    assert!(matches!(dropped, Err(JoinError::Refused(JoinRejection::Unavailable { .. }))), "{dropped:?}");
    let two = Principal::Node(NodeId(2));
    let ana = Principal::Client { name: "ana".to_string() };
    let foreign = answer_with(&|join| join.admit(&other, &two, vec![]).expect("signed")).await;
    assert!(matches!(&foreign, Err(JoinError::BadAnswer { what, .. }) if what.contains("authority")), "{foreign:?}");
    let client = answer_with(&|join| join.admit(&authority, &ana, vec![]).expect("signed")).await;
    assert!(matches!(&client, Err(JoinError::BadAnswer { what, .. }) if what.contains("token")), "{client:?}");
    let not_ours = authority.issue_node(NodeId(2)).expect("a certificate");
    let certificate_pem = not_ours.certificate_pem().to_string();
    let ca_pem = not_ours.ca_pem().to_string();
    let stolen = JoinAnswer::Admitted { certificate_pem, ca_pem, members: vec![] };
    let stolen = answer_with(&|join| join.answer(stolen.clone())).await;
    assert!(matches!(&stolen, Err(JoinError::BadAnswer { what, .. }) if what.contains("key")), "{stolen:?}");
    let hint = JoinRejection::NotLeader { hint: Some("10.0.0.5:4410".to_string()) };
    let elsewhere = answer_with(&|join| join.refuse(hint.clone())).await;
    assert!(matches!(&elsewhere, Err(JoinError::Refused(told)) if *told == hint), "{elsewhere:?}");
    let good = answer_with(&|join| join.admit(&authority, &two, vec![9; 1 << 19]).expect("signed")).await;
    assert_eq!(good.expect("the join succeeds").members.len(), 1 << 19);
}

#[test]
fn debug_output_contains_no_secrets() {
    let token = Token::generate(VOTER, authority().pin());
    let key = key();
    let shown = format!("{token:?} {key:?} {:?} {:?}", join_params(&key), TokenRecord::of(&token, 1, 1));
    assert!(!shown.contains("PRIVATE") && !shown.contains(&token.reveal()[40..]), "{shown}");
}

async fn join_with_new_key(address: SocketAddr, token: &Token) -> Result<JoinOutcome, JoinError> {
    soon(join(address, token, join_params(&key()))).await
}

fn key() -> IdentityKey {
    IdentityKey::generate().expect("a key")
}

fn join_params(key: &IdentityKey) -> JoinParams<'_> {
    let advertised = "127.0.0.1:1".to_string();
    JoinParams { key, cluster: None, name: "n2".to_string(), advertised, details: vec![7, 7] }
}

/// A node that accepts joins, with its tokens and a log that applies one entry at a time.
struct Registrar {
    net: Net,
    address: SocketAddr,
    authority: Arc<Authority>,
    desk: Arc<Mutex<TokenDesk>>,
}

impl Registrar {
    async fn start() -> Registrar {
        Registrar::start_with(Limits::default()).await
    }

    async fn start_with(limits: Limits) -> Registrar {
        let authority = Arc::new(authority());
        let credentials = authority.issue_node(NodeId(1)).expect("a node's certificate");
        let (joins, mut asked) = mpsc::channel(4);
        let (events, mut inbox) = mpsc::channel(16);
        let options = Options { joins: Some(joins), limits, ..Options::new(LOOPBACK, credentials, BTreeMap::new()) };
        let net = Net::bind(options, events).await.expect("the network layer starts");
        let desk = Arc::new(Mutex::new(TokenDesk { now_ms: 1_000_000, ..TokenDesk::default() }));
        let registrar = Registrar { address: net.local_addr(), net, authority: authority.clone(), desk: desk.clone() };
        tokio::spawn(async move { while inbox.recv().await.is_some() {} });
        tokio::spawn(async move {
            while let Some(join) = asked.recv().await {
                desk.lock().expect("the lock is not poisoned").decide(&authority, join);
            }
        });
        registrar
    }

    fn desk(&self) -> MutexGuard<'_, TokenDesk> {
        self.desk.lock().expect("the lock is not poisoned")
    }

    fn token(&self, enrols: TokenPurpose, uses: u32) -> Token {
        let token = Token::generate(enrols, self.authority.pin());
        let record = TokenRecord::of(&token, self.desk().now_ms + HOUR_MS, uses);
        self.desk().records.insert(record.id, record);
        // Parses the token, as for a user who pastes it.
        Token::parse(&token.reveal()).expect("a token is read back")
    }

    fn admitted(&self) -> usize {
        self.desk().records.values().map(|record| record.used_by.len()).sum()
    }
}

/// Decides about joins, in a separate task.
#[derive(Default)]
struct TokenDesk {
    records: BTreeMap<TokenId, TokenRecord>,
    now_ms: u64,
    members: Vec<String>,
    heard: Vec<String>,
}

impl TokenDesk {
    fn decide(&mut self, authority: &Authority, join: JoinRequest) {
        let judged = join.check_token(self.records.get(&join.token()), self.now_ms);
        let judged = judged.and_then(|permit| {
            join.check_reach(self.members.iter().map(String::as_str))?;
            Ok(permit)
        });
        let principal = match judged {
            Err(why) => return join.refuse(why),
            Ok(TokenUse::Resume(principal)) => principal,
            Ok(TokenUse::New) => {
                let next = 2 + self.records.values().map(|record| record.used_by.len() as u64).sum::<u64>();
                let record = self.records.get_mut(&join.token()).expect("the token was checked");
                let principal = match record.purpose {
                    TokenPurpose::Node(_) => Principal::Node(NodeId(next)),
                    TokenPurpose::Client(_) => Principal::Client { name: join.name().to_string() },
                };
                record.record_use(join.key_hash(), principal.clone());
                principal
            }
        };
        self.heard.push(format!("{} at {} says {:?}", join.name(), join.advertised(), join.details()));
        join.admit(authority, &principal, b"n1=here".to_vec()).expect("it can be signed");
    }
}

/// A connection with the join protocol on which any bytes can be sent.
struct Raw(quinn::Connection, #[expect(dead_code, reason = "the connection lives on its endpoint")] UntrustedClient);

impl Raw {
    async fn dial(registrar: &Registrar) -> Raw {
        let stranger = UntrustedClient::new(&registrar.authority, None, JOIN);
        let connection = stranger.connect(registrar.address, &any_node(&registrar.authority)).await;
        Raw(connection.expect("the handshake succeeds"), stranger)
    }

    /// Sends the bytes, and returns the answer without its length.
    async fn ask(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (mut send, mut receive) = self.0.open_bi().await.ok()?;
        send.write_all(bytes).await.ok()?;
        send.finish().ok()?;
        let answer = soon(receive.read_to_end(1 << 21)).await.ok()?;
        answer.get(4..).map(<[u8]>::to_vec)
    }
}

/// A server in the place of a node. It presents these credentials and that authority, receives one
/// request and closes the connection.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
async fn impostor(shows: &Credentials, ca_pem: &str) -> (SocketAddr, impl Future<Output = Option<Vec<u8>>> + use<>) {
    let key = PrivateKeyDer::from_pem_slice(shows.key_pem().as_bytes()).expect("a key");
    let chain = vec![certificate(shows.certificate_pem()), certificate(ca_pem)];
    let mut config = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("TLS 1.3")
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .expect("a pair");
    config.alpn_protocols = vec![JOIN.to_vec()];
    let crypto = QuicServerConfig::try_from(config).expect("a suite for QUIC");
    let config = quinn::ServerConfig::with_crypto(Arc::new(crypto));
    let endpoint = quinn::Endpoint::server(config, LOOPBACK).expect("a free port");
    let address = endpoint.local_addr().expect("it is bound");
    let hearing = tokio::spawn(async move {
        let connection = endpoint.accept().await?.await.ok()?;
        let (_send, mut receive) = connection.accept_bi().await.ok()?;
        let heard = receive.read_to_end(1 << 20).await.ok();
        connection.close(0u32.into(), b"heard enough");
        endpoint.wait_idle().await;
        heard
    });
    (address, async move { hearing.await.expect("no panic") })
}
