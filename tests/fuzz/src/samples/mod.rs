//! Valid sample inputs for each target, as a starting point for the fuzzer. Keys and tokens are new
//! in each run; everything else stays the same.

mod archive;
mod engine;
mod rdb;

use crate::snapshot;
use bytes::Bytes;
use outboard_client::Consistency;
use outboard_identity::join::JoinAnswer;
use outboard_identity::{Authority, ClusterId, IdentityKey, Token};
use outboard_raft::{Entry, Envelope, Index, Membership, Message, NodeId, Payload, Position, SnapshotMeta, Term};
use outboard_wire::access::{AccessCommand, Enrolment, MemberChange, NodeRole, TokenPurpose};
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::changes::{Change, ChangeFilter, Changes, Effect, KeyEvent, KeyFilter};
use outboard_wire::client::{
    AdminRequest, CommandRequest, LocalRequest, Request, RequestBody, RequestId, Response, ResponseFrame,
    TransactionRequest, UpdateRequest,
};
use outboard_wire::command::{
    Command, Conversion, Digest, EngineReadiness, EngineRecord, Layout, Owner, TimestampedCommand, Upgrade,
};
use outboard_wire::context::Context;
use outboard_wire::conversion_check::{Loss, LossKind, Losses, Return, TableName};
use outboard_wire::engine_change::LogMoment;
use outboard_wire::listeners::{Advertised, Announcement, Endpoint, Port};
use outboard_wire::peer::{ClockReading, ForwardOutcome, LeaseMessage, LeaseStamp, PeerMessage, Program, StateReport};
use outboard_wire::pipeline::WriteOrder;
use outboard_wire::status::{DiskSpace, StateHash};
use outboard_wire::succession::SuccessionMessage;
use outboard_wire::waiting::{Blocked, Queues, Waiter};
use outboard_wire::{Blob, FORMAT_LEVEL};
use std::sync::Arc;

/// The name of a file and its content.
pub type Sample = (&'static str, Vec<u8>);

const ID: RequestId = RequestId { session: 7, sequence: 9, acked_below: 8 };
const ORDER: WriteOrder = WriteOrder { pipeline: 1 << 40, number: 9, distance: 1 };

fn ana() -> Owner {
    Owner::Client("ana".into())
}

/// Returns the samples for one target.
pub fn samples(target: &str) -> Vec<Sample> {
    match target {
        "peer" => peer(),
        "client" => client(),
        "protocol_1" => protocol_1(),
        "entry" => entry(),
        "bulk" => bulk(),
        "join" => join(),
        "redis" => redis(),
        "log" => log(),
        "snapshot" => snapshots(),
        "table_files" => table_files(),
        "archive" => archive::files(),
        "component" => component(),
        "json" => engine::json(),
        "msgpack" => engine::msgpack(),
        "structs" => engine::structs(),
        "pattern" => engine::pattern(),
        "lua" => engine::lua(),
        "compiler" => engine::compiler(),
        "hyperloglog" => engine::hyperloglog(),
        "restore" => rdb::payloads(),
        "rdb" => rdb::files(),
        "indexes" => rdb::indexes(),
        other => panic!("there is no target {other}"),
    }
}

fn peer() -> Vec<Sample> {
    let consensus = |message| {
        let envelope = Envelope { from: NodeId(1), to: NodeId(2), term: Term(300), message };
        PeerMessage::Raft(envelope).encode()
    };
    let membership = Membership {
        voters: [1, 2, 4].map(NodeId).into(),
        outgoing: [1, 2, 3].map(NodeId).into(),
        learners: [5].map(NodeId).into(),
        learners_next: [3].map(NodeId).into(),
        joining: [(NodeId(5), Some(NodeId(1)))].into(),
    };
    let entry = |index, payload| Entry { index: Index(index), term: Term(300), payload };
    let entries = vec![
        entry(8, Payload::Noop),
        entry(9, Payload::Command(Arc::from(*b"a command"))),
        entry(10, Payload::Membership(Box::new(membership))),
    ];
    let append = Message::Append { prev: Position::new(7, 299), entries, commit: Index(8) };
    let outcome = ForwardOutcome::Decided;
    let response = Bytes::from_static(b"answer");
    let reply =
        PeerMessage::ForwardReply { ticket: 3, outcome, seen: Some(LogMoment { index: 7, time_ms: 9 }), response };
    let state_hash = |index| StateHash { index, hash: [index as u8; 32] };
    let state_report = StateReport { chain: vec![state_hash(2)], content: vec![state_hash(1)], copied_from: Some(3) };
    vec![
        ("append", consensus(append)),
        ("vote", consensus(Message::Vote { last: Position::new(70_000, 299), transfer: true })),
        ("accept", consensus(Message::AppendAccept { matched: Index(70_000) })),
        ("reject", consensus(Message::AppendReject { prev: Index(7), hint: Position::new(6, 2) })),
        ("heartbeat", consensus(Message::Heartbeat { commit: Index(8), read_round: 5 })),
        (
            "suspended",
            consensus(Message::Suspended { loss_id: 1, fence: true, needs_snapshot: true, matched: Some(Index(3)) }),
        ),
        (
            "forward",
            PeerMessage::Forward {
                actor: None,
                ticket: 3,
                owner: ana(),
                client: 4,
                order: Some(ORDER),
                request: Bytes::from_static(b"request"),
            }
            .encode(),
        ),
        ("forward-reply", reply.encode()),
        ("program", PeerMessage::Program(Program { version: "0.1.0".into(), format_level: 1 }).encode()),
        (
            "listener",
            PeerMessage::Listener(Announcement {
                address: Some(Advertised::At(Endpoint { host: "db1".into(), port: 6379 })),
                is_serving: true,
                has_lookups: false,
            })
            .encode(),
        ),
        ("ports", PeerMessage::Ports([(Port::Sentinel, Advertised::Port(26_379))].into()).encode()),
        ("succession", PeerMessage::Succession(SuccessionMessage::Ask { applied: 9, is_retired: true }).encode()),
        ("read-lease", PeerMessage::ReadLease(LeaseMessage::Ask(LeaseStamp { term: 2, asked_us: 5 })).encode()),
        ("read-locally", PeerMessage::ReadLocally { ticket: 3, index: Index(7), time_ms: 1 }.encode()),
        ("state-report", PeerMessage::StateReport(state_report).encode()),
        ("pulse", PeerMessage::StateHashes(vec![state_hash(1), state_hash(2)]).encode()),
        ("disk", PeerMessage::DiskSpace(DiskSpace { total: 1 << 40, free: 1 << 30, reserve: 1 << 34 }).encode()),
        ("clock", PeerMessage::Clock(ClockReading { wall_ms: 1 << 40, mono_us: 5, log_us: Some(1 << 50) }).encode()),
    ]
}

fn client() -> Vec<Sample> {
    let words =
        |words: &[&'static str]| words.iter().map(|word| Bytes::from_static(word.as_bytes())).collect::<Vec<_>>();
    let request = |body| Request { timeout_ms: 5_000, body }.encode();
    let answer = |response| ResponseFrame { leader: None, response }.encode();
    let set = words(&["SET", "user/42", "Ana"]);
    let command = CommandRequest { arguments: set.clone(), consistency: Consistency::Linearizable, id: Some(ID) };
    let commands = vec![set, words(&["GET", "user/42"])];
    let change = MemberChange::Replace { old: 3, new: 4 };
    let pop = Context { database: 9, may_wait: true, ..Context::default() }.attach(words(&["BLPOP", "jobs", "0"]));
    let queues = Queues { database: 9, keys: vec![7, 1 << 60], class: Some(3) };
    let blocked = Blocked { reply: "_\r\n".into(), index: 300, timeout_ms: 500, retry: words(&["POP", "a"]), queues };
    let waiter = Waiter::new(&pop, blocked.clone(), 4);
    let attempt = CommandRequest { arguments: pop, ..command.clone() };
    let watch_in = UpdateRequest::WatchIn { database: 9, watcher: Some(4), keys: words(&["a"]) };
    let filter = ChangeFilter { keys: KeyFilter::Prefix("user/".into()), messages: true };
    let events = Effect::Events { database: 9, events: vec![KeyEvent { event: "lpush".into(), key: "jobs".into() }] };
    let changed = |effect| Change { index: 300, time_ms: 1 << 40, command: "EVAL".into(), effect };
    let changes = Changes { changes: [events, Effect::Database(9)].map(changed).to_vec(), next: 301 };
    vec![
        ("context", request(RequestBody::Command(attempt))),
        ("wait-turn", request(waiter.turn())),
        ("wait-leave", request(waiter.leave())),
        ("watch-in", request(RequestBody::Update(watch_in))),
        ("events", request(RequestBody::Local(LocalRequest::Events { from: Some(300), filter }))),
        ("changes", answer(Response::Changes(Box::new(changes)))),
        ("blocked", answer(Response::Blocked(Box::new(blocked)))),
        ("turn", answer(Response::Turn(true))),
        ("command", request(RequestBody::Command(command))),
        ("transaction", request(RequestBody::Transaction(TransactionRequest { commands, watcher: Some(4), id: None }))),
        ("watch", request(RequestBody::Update(UpdateRequest::Watch { watcher: None, keys: words(&["a", "b"]) }))),
        (
            "upgrade",
            request(RequestBody::Admin(AdminRequest::EngineUpgrade {
                digest: "abcd".into(),
                change: None,
                switches: true,
            })),
        ),
        ("transfer", request(RequestBody::Admin(AdminRequest::LeaderTransfer { to: Some(3) }))),
        ("replace", request(RequestBody::Admin(AdminRequest::MemberChange { change, forced: true, dry_run: false }))),
        ("answer", answer(Response::Reply(Bytes::from_static(b"*2\r\n$3\r\nAna\r\n:7\r\n")))),
        ("rejected", answer(Response::Rejected("WRONGTYPE".into()))),
        ("reply", b"%1\r\n+key\r\n*3\r\n_\r\n#t\r\n,1.5\r\n".to_vec()),
    ]
}

fn protocol_1() -> Vec<Sample> {
    let reply = ResponseFrame { leader: None, response: Response::Reply(Bytes::from_static(b":7\r\n")) };
    vec![
        ("command", b"\x01\x64\x00\x02\x04INCR\x01n\x00\x01\x07\x09\x08".to_vec()),
        ("transaction", b"\x01\x64\x07\x01\x02\x03GET\x01n\x01\x04\x00".to_vec()),
        ("watch", b"\x01\x64\x08\x00\x02\x01a\x01b".to_vec()),
        ("status", b"\x01\x64\x01".to_vec()),
        ("response", reply.encode()),
        ("turn", ResponseFrame { leader: None, response: Response::Turn(true) }.encode()),
    ]
}

fn entry() -> Vec<Sample> {
    let record = EngineRecord {
        digest: Digest([7; 32]),
        name: "kv".into(),
        version: "0.1.0".into(),
        layout: Layout::new("kv", 1),
        reads: vec![Layout::new("kv", 2)],
        converts: vec![Conversion { source: Layout::new("kv", 1), target: Layout::new("kv", 2) }],
        publishes: None,
        bytes: 80_000,
    };
    let readiness = |refusal| EngineReadiness { node: 2, digest: Digest([7; 32]), environment: 1, refusal };
    let stamped = |command| {
        TimestampedCommand {
            command,
            time_ms: 1_700_000_000_000,
            behind_ms: 0,
            order: Some(ORDER),
            expected_kilofuel: 0,
            claim: &[],
        }
        .to_payload(FORMAT_LEVEL)
        .to_vec()
    };
    let blobs = |words: &[&'static str]| words.iter().map(|word| Blob(word.as_bytes())).collect::<Vec<_>>();
    let enrolment = Enrolment { token: 7, key: [1; 32], name: "oslo".into(), address: "10.0.0.4:4410".into() };
    let mut losses = Losses::default();
    losses.add(TableName(1), Loss::of(LossKind::Missing, b"key", Some("ERR no")));
    let once = Command::SessionCommand { id: ID, owner: ana(), arguments: blobs(&["INCR", "visits"]) };
    let commands = vec![blobs(&["SET", "a", "1"]), blobs(&["GET", "a"])];
    vec![
        ("engine", stamped(Command::Engine(blobs(&["SET", "user/42", "Ana"])))),
        ("once", stamped(once)),
        ("context", stamped(Command::Engine(blobs(&["\0\x05\x09", "BLPOP", "jobs", "0"])))),
        ("checked", stamped(Command::EngineChecked { change: 300, census: Box::default(), losses: losses.into() })),
        (
            "return",
            stamped(Command::EngineReturn(
                Return { change: 300, seen: [TableName(3)].into(), reason: "a".into() }.into(),
            )),
        ),
        (
            "allow-loss",
            stamped(Command::EngineAllowLoss { change: 300, is_rollback: true, tables: vec![TableName(3)] }),
        ),
        ("watch-in", stamped(Command::WatchIn { database: 9, watcher: Some(3), owner: ana(), keys: blobs(&["a"]) })),
        ("transaction", stamped(Command::Transaction { commands, watcher: Some(3), id: Some(ID), owner: ana() })),
        ("stage", stamped(Command::EngineStage(record))),
        ("vote", stamped(Command::EngineReadiness(readiness(Some("it traps".into()))))),
        ("upgrade", stamped(Command::Upgrade(Upgrade { from: Digest([7; 32]), to: Digest([8; 32]) }))),
        ("enrol", stamped(Command::Access(AccessCommand::Enrol(enrolment)))),
        ("close", stamped(Command::SessionClose { session: 7, owner: Owner::Node(2) })),
        ("full-disks", stamped(Command::FullDisks { nodes: vec![2, 3] })),
        ("check-content", stamped(Command::CheckContent { table: 1 << 32, key: Blob(b"k") })),
        ("format-level", stamped(Command::FormatLevel(2))),
    ]
}

fn bulk() -> Vec<Sample> {
    let meta = SnapshotMeta { position: Position::new(9, 2), membership: Membership::of_voters([1, 2, 3].map(NodeId)) };
    vec![
        ("push", BulkHeader::Push { bytes: 80_000, timeout_ms: 1_000 }.encode()),
        ("fetch", BulkHeader::Fetch { digest: Digest([7; 32]) }.encode()),
        ("snapshot", BulkHeader::Snapshot { term: 2, meta: (&meta).into() }.encode()),
        ("export", BulkHeader::Export { may_be_stale: true, prefix: b"user/".to_vec(), database: Some(9) }.encode()),
        ("component", BulkReply::Component { bytes: 80_000 }.encode()),
        ("wanted", BulkReply::Wanted { chunks: vec![0b1010_0101, 1] }.encode()),
        ("refused", BulkReply::Refused("not today".into()).encode()),
    ]
}

fn join() -> Vec<Sample> {
    let key = IdentityKey::generate().expect("a key can be created");
    let authority = Authority::create(ClusterId(7)).expect("the authority can be created");
    let request = key.request().der().to_vec();
    // Encodes a join request in the same way as the joining node.
    let statement = postcard::to_stdvec(&(7u128, &request, "n4", "10.0.0.4:4410", vec![1u8, 2, 3]));
    let statement = statement.expect("the value can be encoded");
    let frame = postcard::to_stdvec(&(1u64, vec![3u8; 64], &statement)).expect("the value can be encoded");
    let admitted = JoinAnswer::Admitted { certificate_pem: "c".into(), ca_pem: "a".into(), members: vec![1, 2] };
    vec![
        ("token", Token::generate(TokenPurpose::Node(NodeRole::Voter), authority.pin()).reveal().into_bytes()),
        ("certificate-request", request),
        ("statement", statement),
        ("frame", frame),
        ("answer", postcard::to_stdvec(&admitted).expect("the value can be encoded")),
    ]
}

fn redis() -> Vec<Sample> {
    vec![
        ("set", b"\x01\x05*3\r\n$3\r\nSET\r\n$1\r\na\r\n$3\r\nAna\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n".to_vec()),
        ("hello", b"\x00\x07*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n*1\r\n$4\r\nPING\r\n".to_vec()),
        ("inline", b"\x01\x03SET a \"b \\x41 c\"\r\nget 'a b'\r\n".to_vec()),
        ("http", b"\x01\x09GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec()),
        ("long", b"\x00\x20*2\r\n$536870912\r\n".to_vec()),
    ]
}

fn log() -> Vec<Sample> {
    vec![
        ("untouched", Vec::new()),
        // Kind of edit, file, offset (2 bytes), length, data.
        ("flipped", vec![2, 1, 200, 0, 0]),
        ("written-over", vec![0, 4, 100, 1, 4, 1, 2, 3, 4]),
        ("file-lost", vec![3, 0, 0, 0, 0]),
        ("files-exchanged", vec![4, 1, 2, 0, 0]),
        ("sealed-as-it-was", vec![5, 1, 0, 0, 2, 16, 64]),
        ("sealed-term", vec![5, 1, 1, 0, 9, 48, 9, 0, 0, 0, 0, 0, 0, 0]),
        ("sealed-entry", vec![5, 1, 1, 0, 9, 104, 9, 0, 0, 0, 0, 0, 0, 0]),
        ("sealed-membership", vec![5, 1, 1, 0, 6, 120, 2, 1, 0, 0, 0]),
        ("sealed-tail", vec![5, 255, 200, 0, 3, 20, 255, 255]),
    ]
}

fn snapshots() -> Vec<Sample> {
    let record = |table: u64, key: &[u8], value: &[u8]| {
        let lengths = [(key.len() as u32).to_le_bytes(), (value.len() as u32).to_le_bytes()].concat();
        [&table.to_le_bytes()[..], &lengths, key, value].concat()
    };
    let records = [record(1, b"a", b"1"), record(1 << 32, b"user/42", b"Ana")].concat();
    let frame = Bytes::from([&[1], &records[..]].concat());
    let with_length = |frame: &[u8]| [&(frame.len() as u16).to_le_bytes()[..], frame].concat();
    let whole = snapshot::last_frame(std::slice::from_ref(&frame), 2);
    vec![
        ("whole", [&[0], &with_length(&frame)[..], &with_length(&whole)].concat()),
        ("made-to-fit", [&[5], &with_length(&frame)[..]].concat()),
        ("empty", vec![1]),
        (
            "arriving",
            [
                &[128],
                &with_length(&snapshot::manifest_frame(std::slice::from_ref(&frame)))[..],
                &with_length(&whole),
                &with_length(&frame),
            ]
            .concat(),
        ),
        ("arriving-made-to-fit", [&[128 + 5], &with_length(&frame)[..]].concat()),
        ("cut-short", [&[5], &with_length(&frame[..20])[..]].concat()),
    ]
}

fn table_files() -> Vec<Sample> {
    let frames = crate::table_files::sample_frames();
    let with_length = |frame: &Bytes| [&(frame.len() as u16).to_le_bytes()[..], frame].concat();
    vec![
        ("frames", std::iter::once(0).chain(frames.iter().flat_map(with_length)).collect()),
        ("file", [&[3], &frames[1][1..]].concat()),
    ]
}

fn component() -> Vec<Sample> {
    vec![
        ("engine", vec![1, 0, 0, 0, 0]),
        ("written-over", vec![1, 9, 0, 0, 3, 1, 2, 3]),
        ("other-version", vec![4, 0, 0, 0, 1, 9]),
        ("module", b"\0asm\x01\0\0\0".to_vec()),
        ("nothing-inside", b"\0asm\x0d\0\x01\0".to_vec()),
    ]
}
