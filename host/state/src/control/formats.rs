//! Checks that every record of the control state is stored as fixed bytes. Tables written by a
//! released version must stay readable, so never change a line of `formats.txt`: a record with a
//! new layout gets a new version and a new line.

use super::access::Client;
use super::applied_state::{ActiveEngineV1, Stored};
use super::directory::DirectoryEntry;
use super::leases::Lease;
use super::pipelines::Page;
use super::sessions::{KeptReply, Session};
use super::watchers::Watcher;
use super::{ActiveEngine, Allowance, FullDisks, decode_fields, encode_version, known_version};
use bytes::Bytes;
use outboard_identity::{KeyHash, Principal, TokenId, TokenPublicKey, TokenRecord};
use outboard_raft::NodeId;
use outboard_wire::access::{NodeRole, Role, TokenPurpose};
use outboard_wire::archives::Slot;
use outboard_wire::audit::{Action, Actor, ActorKind, Category, Outcome, Record};
use outboard_wire::command::{Conversion, Digest, EngineReadiness, EngineRecord, Layout, Owner};
use outboard_wire::conversion_check::{Census, ConversionChecks, Loss, LossKind, TableName};
use outboard_wire::engine_change::{ChangeEnd, ChangeSide, CopyProgress, EngineChange, LogMoment};
use outboard_wire::entry_limits::{EntryLimits, Limit, LimitSetting};
use outboard_wire::lineage::Milestone;
use outboard_wire::table_change::ChangeTables;
use outboard_wire::waiting::{Blocked, Queues};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Each line has the name of a record, a space, and the record's bytes in hexadecimal.
const FORMATS: &str = include_str!("formats.txt");

fn check<T: Serialize + DeserializeOwned>(name: &str, record: &T) {
    check_version(1, name, record);
}

fn check_version<T: Serialize + DeserializeOwned>(version: u8, name: &str, record: &T) {
    let written: String = encode_version(version, record).iter().map(|byte| format!("{byte:02x}")).collect();
    let stored = FORMATS.lines().filter_map(|line| line.split_once(' ')).find(|(known, _)| *known == name);
    let Some((_, stored)) = stored else { panic!("formats.txt lacks the line\n{name} {written}") };
    assert_eq!(written, stored, "the bytes of {name} have changed");
    let bytes: Vec<u8> = (0..stored.len() / 2)
        .map(|at| u8::from_str_radix(&stored[2 * at..2 * at + 2], 16).expect("two digits for each byte"))
        .collect();
    let (_, fields) = known_version(name, &bytes, version).expect("the version is known");
    let read: T = decode_fields(name, fields).expect("every version that was released stays readable");
    assert_eq!(encode_version(version, &read), bytes, "{name} is read as it was written");
}

fn layout(number: u32) -> Layout {
    Layout { name: "kv".into(), number }
}

fn engine() -> EngineRecord {
    EngineRecord {
        digest: Digest([7; 32]),
        name: "kv".into(),
        version: "0.1.0".into(),
        layout: layout(1),
        reads: vec![layout(2), layout(300)],
        converts: vec![],
        publishes: None,
        bytes: 80_000,
    }
}

fn converting_engine() -> EngineRecord {
    let published = Layout { name: "plain".into(), number: 7 };
    let converts = vec![Conversion { source: layout(1), target: layout(2) }];
    EngineRecord { converts, publishes: Some(published), ..engine() }
}

#[test]
fn the_records_of_the_control_state_are_stored_as_fixed_bytes() {
    let mut full_disks = FullDisks::default();
    full_disks.set(&[2, 3]);
    assert!(full_disks.admit(5), "a counter gets another digit");
    let engine_v1 = engine().to_v1().expect("the first version can hold it");
    let head = head(&full_disks, ActiveEngineV1 { engine: engine_v1.clone(), since: 5, schema: 1 });
    check("head", &head);
    check("pipelines", &Page { used: 300, last: vec![7, 0, 300] });
    check("engine", &engine_v1);
    let readiness = |refusal| EngineReadiness { node: 2, digest: Digest([7; 32]), environment: 1, refusal };
    check("vote-ready", &readiness(None));
    check("vote-refused", &readiness(Some("it traps".to_owned())));
    check("node", &DirectoryEntry { name: "oslo".into(), address: "10.0.0.4:4410".into(), role: NodeRole::Learner });
    check("client", &Client { role: Role::Deployer, revoked: true });
}

#[test]
fn the_second_versions_of_records_are_stored_as_fixed_bytes() {
    let layouts = [layout(1), layout(2)].into();
    let active = ActiveEngine { engine: converting_engine(), since: 5, layouts };
    check_version(2, "head-2", &head(&FullDisks::default(), active));
    check_version(2, "engine-2", &converting_engine());
}

#[test]
fn a_change_of_the_engine_is_stored_as_fixed_bytes() {
    let side = |generation| ChangeSide { engine: engine(), layouts: [layout(1), layout(2)].into(), generation };
    let moment = LogMoment { index: 300, time_ms: 1_700_000_000_000 };
    let last = Some((3, bytes::Bytes::from_static(b"key")));
    check(
        "engine-change",
        &EngineChange {
            id: 200,
            began_ms: 1_600_000_000_000,
            from: side(1),
            to: side(2),
            copy: Some(CopyProgress { last, records: 1_000, slice: 512, is_complete: true }),
            switched: Some(moment),
            no_way_back: Some("since entry 301".into()),
            ended: Some(ChangeEnd { at: moment, keeps_new: true, reason: "test".into() }),
        },
    );
}

#[test]
fn the_checks_of_a_conversion_are_stored_as_fixed_bytes() {
    let census = Some(Census { old: [(TableName(0), 300)].into(), ..Census::default() });
    let mut checks = ConversionChecks { change: 200, census, ..ConversionChecks::default() };
    checks.switch.allowed.insert(TableName(2));
    checks.rollback.add(TableName(1), Loss::of(LossKind::Missing, b"key", None));
    check("conversion-checks", &checks);
}

#[test]
fn the_tables_of_a_change_are_stored_as_fixed_bytes() {
    let tables = ChangeTables { change: 200, old: "a".into(), new: "b".into(), is_automatic: true, range: Some(300) };
    check("change-tables", &tables);
    check("change-timers", &(200_u64, super::FirstTimers::from([((300, b'p'), 5)])));
}

#[test]
fn milestones_are_stored_as_fixed_bytes() {
    let milestones = [(300, None), (301, Some(7))].map(|(index, command)| Milestone { index, term: 2, command });
    check("milestones", &super::Milestones(milestones.into()));
}

#[test]
fn a_vacancy_is_stored_as_fixed_bytes() {
    check("vacancy", &super::Vacancy { members: 5 });
}

#[test]
fn a_pause_is_stored_as_fixed_bytes() {
    check("pause", &outboard_wire::pause::Pause { index: 7, until_ms: 300, holds_reads: true });
}

#[test]
fn the_allowance_is_stored_as_fixed_bytes() {
    let setting = LimitSetting { limits: EntryLimits::FIXED, chosen: [Limit::Fuel, Limit::Replies].into() };
    check("allowance", &Allowance { setting: Some(setting), is_deferring: true, granted: 300 });
}

fn head<Engine>(full_disks: &FullDisks, active: Engine) -> Stored<Engine> {
    Stored {
        index: 70_000,
        term: 300,
        time_ms: 1_700_000_000_000,
        behind_ms: 3_600_000,
        chain: [9; 32],
        members: [vec![1, 2], vec![1], vec![4], vec![5]],
        joining: vec![(4, Some(2)), (5, None)],
        active: Some(active),
        generation: 1,
        full_disks: full_disks.clone(),
        format_level: 1,
    }
}

#[test]
fn sessions_and_watchers_are_stored_as_fixed_bytes() {
    let replies = [
        KeptReply::Reply(Bytes::from_static(b"+OK\r\n")),
        KeptReply::Rejected("ERR no".into()),
        KeptReply::Failed("ENGINE trapped".into()),
        KeptReply::Replies(vec![Bytes::from_static(b":1\r\n"), Bytes::from_static(b"_\r\n")]),
        KeptReply::WatchBroken,
        KeptReply::Invalid("too many".into()),
    ];
    let replies = (3..).zip(replies.map(Some)).chain([(9, None)]).collect();
    let value = Session { acked_below: 3, replies, bytes: 1_000 };
    check("session", &Lease { owner: Owner::Client("ana".into()), used_ms: 1_700_000_000_000, value });
    let value = Watcher { keys: [1 << 40, 7].into(), further: vec![9] };
    check("watcher", &Lease { owner: Owner::Node(3), used_ms: 5, value });
    check("watcher-page", &vec![1_u64 << 40, 7]);
}

#[test]
fn the_reserve_for_consumers_is_stored_as_fixed_bytes() {
    let mut full_disks = FullDisks::default();
    full_disks.set(&[2]);
    full_disks.set_reserve(8 << 20, 1);
    let mut reserve = full_disks.reserve.expect("a disk is full");
    assert!(reserve.admit(super::Purpose::Tracks { form: 7 }, 300));
    check("consumer-reserve", &reserve);
}

#[test]
fn the_outcome_of_a_blocked_command_is_stored_as_fixed_bytes() {
    let queues = Queues { database: 9, keys: vec![7, 1 << 40], class: Some(3) };
    let retry = vec!["POP".into(), "a".into()];
    let blocked = Blocked { reply: "_\r\n".into(), index: 300, timeout_ms: 500, retry, queues };
    let replies = [(3, Some(KeptReply::Blocked(Box::new(blocked))))].into();
    let value = Session { acked_below: 3, replies, bytes: 1_000 };
    check("session-blocked", &Lease { owner: Owner::Node(3), used_ms: 5, value });
}

#[test]
fn what_concerns_queues_is_stored_as_fixed_bytes() {
    let taken = KeptReply::Taken { entry: 300, reply: "+a\r\n".into() };
    let taken_all = KeptReply::TakenAll { entry: 301, replies: vec!["+b\r\n".into()] };
    let value = Session { acked_below: 3, replies: [(3, Some(taken)), (4, Some(taken_all))].into(), bytes: 1_000 };
    check("session-taken", &Lease { owner: Owner::Node(3), used_ms: 5, value });
    let mut overdraft = super::overdraft::Overdraft::default();
    let write = |connection, bytes| super::overdraft::Addition {
        index: 4,
        time_ms: 6,
        connection,
        command: 1,
        key: 2,
        job: None,
        bytes,
    };
    assert!((0..70).all(|_| !overdraft.admit(1_000, write(7, 500))));
    overdraft.drain();
    overdraft.on_handed_out(1_000, 3, 30);
    assert!(overdraft.admit(1_000, write(8, 240)) && overdraft.admit(1_000, write(9, 20)));
    assert!(overdraft.admit(1_000, super::overdraft::Addition { job: Some(11), ..write(7, 10) }));
    assert!(overdraft.admit_read(1_000, 5));
    check("overdraft", &overdraft);
    check("overruns", &super::overruns::Overruns { fuel: 300, time_ms: 5 });
}

#[test]
fn tokens_are_stored_as_fixed_bytes() {
    let used_by =
        [(KeyHash([1; 32]), Principal::Node(NodeId(4))), (KeyHash([2; 32]), Principal::Client { name: "ben".into() })];
    for (name, enrols) in
        [("token-node", TokenPurpose::Node(NodeRole::Voter)), ("token-client", TokenPurpose::Client(Role::Writer))]
    {
        let mut record = TokenRecord::new(TokenId(1 << 50), TokenPublicKey([3; 32]), enrols, 1_700_000_000_000, 9);
        record.used_by = used_by.clone().into();
        check(name, &record);
    }
}

#[test]
fn the_audit_trail_is_stored_as_fixed_bytes() {
    let action = Action { database: Some(3), within: Some("EVAL".into()), ..Action::new(Category::Data, "DROP") };
    let actor = Actor::new(ActorKind::User, "ana").at(std::net::SocketAddr::from(([10, 0, 3, 7], 50_000)));
    let event = action.with(["a", "b"]).by(actor, Outcome::Failed);
    check("audit-record", &Record { number: 300, index: 70_000, time_ms: 5, node: Some("n1".into()), event });
}

/// The bytes of the report are fixed with those of its entry.
#[test]
fn the_slot_of_an_archive_is_stored_as_fixed_bytes() {
    let standbys = [("n2".to_owned(), (8, [[9; 32]].into()))].into();
    check("archive-slot", &Slot { reported_ms: 300, advanced_ms: 5, base_wanted: 7, standbys, ..Slot::default() });
}
