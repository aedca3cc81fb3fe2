//! Compares every kind of log entry with fixed bytes. A log that a released version has written
//! must stay readable, so a line in `formats.txt` never changes. An entry with a new layout gets a
//! new number or a new format level, and its own line.

use outboard_wire::access::{AccessCommand, Enrolment, NodeRole, Role, TokenPurpose, TokenSpec};
use outboard_wire::archives::{ArchiveChange, ArchiveId, Report, Span, Standby, Survey};
use outboard_wire::audit::{Action, Actor, ActorKind, Claim, NoteBatch, Origin, Outcome};
use outboard_wire::bulk::LogPoint;
use outboard_wire::command::{
    Command, Conversion, Digest, EngineReadiness, EngineRecord, Exceeded, Layout, Owner, RequestId, TimestampedCommand,
    Upgrade,
};
use outboard_wire::context::Context;
use outboard_wire::conversion_check::{Census, Loss, LossKind, Losses, Return, TableName};
use outboard_wire::entry_limits::{EntryLimits, Limit, LimitChange};
use outboard_wire::level::Feature;
use outboard_wire::modules::Rebuild;
use outboard_wire::pause::PauseChange;
use outboard_wire::pipeline::WriteOrder;
use outboard_wire::redis_users::UserChange;
use outboard_wire::returns::QueueChange;
use outboard_wire::subscribers::{ListUpdate, Subject};
use outboard_wire::timers::{self, NewTimer, TimerEdit, TimerId};
use outboard_wire::{Blob, FORMAT_LEVEL};

/// One entry per line: a name, a space, and the bytes in hexadecimal.
const FORMATS: &str = include_str!("formats.txt");

fn check(name: &str, command: Command<'_>) {
    check_with_order(name, command, None);
}

fn check_with_order(name: &str, command: Command<'_>, order: Option<WriteOrder>) {
    check_entry(
        name,
        TimestampedCommand {
            command,
            time_ms: 1_700_000_000_000,
            behind_ms: 300,
            order,
            expected_kilofuel: 0,
            claim: &[],
        },
    );
}

fn check_entry(name: &str, stamped: TimestampedCommand<'_>) {
    // A lower level has no place for the expected fuel, so it leaves that out.
    let level = if stamped.expected_kilofuel > 0 { Feature::Overruns.level() } else { stamped.format_level() };
    let payload = stamped.to_payload(level);
    let written: String = payload.iter().map(|byte| format!("{byte:02x}")).collect();
    let stored = FORMATS.lines().filter_map(|line| line.split_once(' ')).find(|(known, _)| *known == name);
    let Some((_, stored)) = stored else { panic!("formats.txt lacks the line\n{name} {written}") };
    assert_eq!(written, stored, "the bytes of {name} have changed");
    assert_eq!(TimestampedCommand::decode(&payload), Ok(stamped), "{name} is read as it was written");
}

#[test]
fn entries_are_stored_as_fixed_bytes() {
    let blobs = |words: &[&'static str]| words.iter().map(|word| Blob(word.as_bytes())).collect::<Vec<_>>();
    let ana = || Owner::Client("ana".into());
    let node = || Owner::Node(3);
    let id = RequestId { session: 7, sequence: 300, acked_below: 299 };
    let digest = Digest([7; 32]);
    let layout = |number| Layout { name: "kv".into(), number };
    let engine = EngineRecord {
        digest,
        name: "kv".into(),
        version: "0.1.0".into(),
        layout: layout(1),
        reads: vec![layout(2)],
        converts: vec![],
        publishes: None,
        bytes: 80_000,
    };
    let converts = vec![Conversion { source: layout(1), target: layout(2) }];
    let published = Layout { name: "plain".into(), number: 7 };
    let converting = EngineRecord { converts, publishes: Some(published), ..engine.clone() };
    let readiness = EngineReadiness { node: 2, digest, environment: 1, refusal: Some("it traps".into()) };
    let enrolment = Enrolment { token: 7, key: [1; 32], name: "oslo".into(), address: "10.0.0.4:4410".into() };
    let token = |purpose| TokenSpec { id: 1 << 50, verifier: [3; 32], purpose, ttl_ms: 3_600_000, uses: 2 };
    let role = |role| Command::Access(AccessCommand::ClientRole { name: "ben".into(), role });
    let commands = vec![blobs(&["SET", "a", "1"]), blobs(&["GET", "a"])];

    check("engine", Command::Engine(blobs(&["SET", "user/42", "Ana"])));
    check("genesis", Command::InitEngine(engine.clone()));
    check("engine-stage", Command::EngineStage(engine));
    check("genesis-2", Command::InitEngine(converting.clone()));
    check("engine-stage-2", Command::EngineStage(converting));
    check("engine-convert", Command::EngineConvert(Upgrade { from: digest, to: Digest([8; 32]) }));
    check("engine-convert-step", Command::EngineConvertStep { change: 300 });
    let reason = "too slow".to_owned();
    check("engine-change-end", Command::EngineChangeEnd { change: 300, keeps_new: true, reason });
    let counts = [(TableName(0), 300), (TableName(1 << 31), 1)];
    let census = Census { old: counts.into(), new: [].into(), given_up: [TableName(4)].into(), is_round_trip: true };
    let mut losses = Losses::default();
    let kinds = [LossKind::Unexplained, LossKind::Added, LossKind::Changed, LossKind::Missing, LossKind::NotConverted];
    (0..).zip(kinds).for_each(|(table, kind)| losses.add(TableName(table), Loss::of(kind, b"k", Some("no"))));
    check("engine-checked", Command::EngineChecked { change: 300, census: census.into(), losses: losses.into() });
    let seen = [TableName::of_field(3, "address.zip"), TableName::of_timers(999_999_950, "RING")].into();
    check("engine-return", Command::EngineReturn(Return { change: 300, seen, reason: "test".into() }.into()));
    check("engine-allow-loss", Command::EngineAllowLoss { change: 300, is_rollback: true, tables: vec![TableName(3)] });
    check("engine-remove", Command::EngineRemove(digest));
    check("engine-vote", Command::EngineReadiness(readiness));
    check("upgrade", Command::Upgrade(Upgrade { from: digest, to: Digest([8; 32]) }));
    check("engine-once", Command::SessionCommand { id, owner: ana(), arguments: blobs(&["INCR", "visits"]) });
    check("transaction", Command::Transaction { commands, watcher: Some(5), id: Some(id), owner: node() });
    check("watch", Command::Watch { watcher: None, owner: node(), keys: blobs(&["a", "b"]) });
    check("watch-in", Command::WatchIn { database: 9, watcher: Some(5), owner: node(), keys: blobs(&["a"]) });
    let context = Context { database: 9, is_resp2: true, may_wait: true, ..Context::default() };
    let pop = context.attach(vec!["BLPOP".into(), "jobs".into(), "0".into()]);
    check("engine-context", Command::Engine(pop.iter().map(|word| Blob(word)).collect()));
    let order = WriteOrder { pipeline: 1 << 40, number: 300, distance: 1 };
    check_with_order("engine-in-order", Command::Engine(blobs(&["INCR", "k"])), Some(order));
    check("unwatch", Command::Unwatch { watcher: 5, owner: node() });
    check("session-open", Command::SessionOpen { owner: ana() });
    check("session-close", Command::SessionClose { session: 7, owner: ana() });
    check("member-forget", Command::Access(AccessCommand::MemberForget { node: 4 }));
    check("token-voter", Command::Access(AccessCommand::TokenCreate(token(TokenPurpose::Node(NodeRole::Voter)))));
    check("token-learner", Command::Access(AccessCommand::TokenCreate(token(TokenPurpose::Node(NodeRole::Learner)))));
    check("token-client", Command::Access(AccessCommand::TokenCreate(token(TokenPurpose::Client(Role::Reader)))));
    check("token-revoke", Command::Access(AccessCommand::TokenRevoke { id: 1 << 50 }));
    check("enrol", Command::Access(AccessCommand::Enrol(enrolment)));
    let address = "db2:4410".to_owned();
    check("member-address", Command::Access(AccessCommand::MemberAddress { node: 4, address }));
    check("client-revoke", Command::Access(AccessCommand::ClientRevoke { name: "ben".into() }));
    check("role-writer", role(Role::Writer));
    check("role-operator", role(Role::Operator));
    check("role-deployer", role(Role::Deployer));
    check("role-admin", role(Role::Admin));
    check("role-backup", Command::Access(AccessCommand::BackupRole { name: "ben".into() }));
    check("token-backup", Command::Access(AccessCommand::BackupToken(token(TokenPurpose::Client(Role::Reader)))));
    check("step-time-back", Command::StepTimeBack { to_ms: 1_700_000_000_000 });
    check("full-disks", Command::FullDisks { nodes: vec![2, 3] });
    check("format-level", Command::FormatLevel(2));
    check("check-content", Command::CheckContent { table: 1 << 32, key: Blob(b"k") });
    check("limits-fit", Command::Limits(LimitChange::Fit(EntryLimits::FIXED)));
    check("limits-choose", Command::Limits(LimitChange::Choose(Limit::Memory, 1 << 30)));
    check("limits-reset", Command::Limits(LimitChange::Reset(Limit::Fuel, 300)));
    check("grant", Command::Grant);
    check("resume", Command::Resume);
    check("consumer-reserve", Command::ConsumerReserve { bytes: 8 << 20 });
    let exceeded = Exceeded { limit: Limit::Writes, command: "SORT".into(), error: "ENGINE no".into() };
    check("refusal", Command::Refusal { id: Some(id), watcher: Some(5), owner: node(), exceeded });
    let counts = vec![(Subject::Channel([7; 32]), 300), (Subject::Pattern("a*".into()), 0)];
    let subscribers = |update| Command::Subscribers { node: 3, update };
    check("subscribers-open", subscribers(ListUpdate::Open));
    check("subscribers-counts", subscribers(ListUpdate::Counts { list: 300, sequence: 5, counts }));
    let counts = vec![(Subject::NamedChannel("news".into()), 2)];
    check("subscribers-names", subscribers(ListUpdate::Counts { list: 300, sequence: 5, counts }));
    check("subscribers-close", subscribers(ListUpdate::Close));
    let edit = |edit| Command::EditTimers { id: Some(id), owner: ana(), edit };
    let (table, at_ms) = (timers::TABLE, 300);
    check("timers-cancel", edit(TimerEdit::Cancel(vec![TimerId { at_ms, sequence: 5, table, is_failed: true }])));
    let timers = vec![NewTimer { table, at_ms, value: "v".into() }];
    check("timers-add", edit(TimerEdit::Add { engine: digest, timers }));
    check("rebuild", Command::Rebuild(Box::new(Rebuild { module: "search".into(), name: Some("i".into()) })));
    let set = UserChange::Set { name: "ana".into(), before: Some("-@all".into()), after: "on -@all".into() };
    check("users-set", Command::RedisUsers(Box::new(set)));
    check("users-delete", Command::RedisUsers(Box::new(UserChange::Delete { names: vec!["ana".into()] })));
}

#[test]
fn the_format_level_that_an_entry_needs_is_known_without_reading_the_rest() {
    let payload = |level, command| {
        TimestampedCommand { command, time_ms: 1, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] }
            .to_payload(level)
    };
    let set = || Command::Engine(vec![Blob(b"SET"), Blob(b"k"), Blob(b"v")]);
    assert_eq!(TimestampedCommand::level_of(&payload(FORMAT_LEVEL, set())), FORMAT_LEVEL);
    assert_eq!(TimestampedCommand::level_of(&payload(9, set())), 9);
    assert_eq!(TimestampedCommand::level_of(&payload(1, Command::FormatLevel(2))), 2, "it begins that level");
    assert_eq!(TimestampedCommand::level_of(b""), 0);
}

#[test]
fn claims_and_notes_are_stored_as_fixed_bytes() {
    let actor = Actor::new(ActorKind::Client, "ana").at(Origin::UnixSocket);
    let claim = &Claim::encode(&actor, 3, Some(&Action::login()));
    let command = Command::Engine(vec![Blob(b"X")]);
    let expected_kilofuel = 0;
    check_entry(
        "claim",
        TimestampedCommand { command, time_ms: 5, behind_ms: 0, order: None, expected_kilofuel, claim },
    );
    let events = vec![(Action::login().by(actor, Outcome::Denied), 300)];
    check("audit", Command::Audit(Box::new(NoteBatch { node: 3, id: Some((7, 8)), events })));
}

#[test]
fn what_concerns_queues_is_stored_as_fixed_bytes() {
    check("delivered", Command::Delivered { entries: vec![7, 300] });
    check("return", Command::Return { entry: 300, number: 2 });
    check("exempt", Command::Queues(QueueChange::Exempt("coupons:*".into())));
    check("unexempt", Command::Queues(QueueChange::Unexempt("coupons:*".into())));
    check("drain", Command::Queues(QueueChange::Drain));
    check("pause", Command::Pause(PauseChange::Begin { time_ms: 300, holds_reads: true }));
    check("unpause", Command::Pause(PauseChange::End));
    let command = Command::Engine(vec![Blob(b"X")]);
    let entry =
        TimestampedCommand { command, time_ms: 5, behind_ms: 0, order: None, expected_kilofuel: 300, claim: &[] };
    check_entry("expected-fuel", entry);
}

#[test]
fn changes_of_archives_are_stored_as_fixed_bytes() {
    let point = |index| LogPoint { index, term: 2, time_ms: 300 };
    let span = Some(Span { first: point(3), last: point(4) });
    let report = Report {
        id: ArchiveId { name: "s3://b/p".into(), site: "east".into() },
        writer: "n1".into(),
        run: 5,
        predecessor: Some(6),
        epoch: Some(7),
        earlier_epoch: Some(8),
        max_lag_ms: 120_000,
        stored: Some(9),
        survey: Some(Survey { checked_ms: 10, span, base: 11, flaw: Some("a".into()), gap: Some((12, 13)) }),
        failure: Some("b".into()),
        warning: Some("c".into()),
        incident: Some((14, "d".into())),
        recipients: [[15; 32]].into(),
    };
    let standby = Standby { id: report.id.clone(), node: "n2".into(), recipients: [[16; 32]].into() };
    check("archive-standby", Command::Archive(Box::new(ArchiveChange::Standby(Box::new(standby)))));
    check("archive-report", Command::Archive(Box::new(ArchiveChange::Report(Box::new(report)))));
    check("archive-base", Command::Archive(Box::new(ArchiveChange::WantBase("/a".into()))));
    check("archive-forget", Command::Archive(Box::new(ArchiveChange::Forget("/a".into()))));
}
