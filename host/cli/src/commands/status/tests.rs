//! Tests the output of `status` with artificial clusters.

use crate::commands::decide::health::{self, Details};
use crate::commands::show;
use crate::error::CliError;
use outboard_wire::command::{Digest, EngineRecord, Layout};
use outboard_wire::engine_change::ConversionProgress;
use outboard_wire::report::{REPAIRS_KEPT_MAX, Repair};
use outboard_wire::status::{
    ClusterStatus, DiskSpace, Divergence, DivergenceStage, MemberStatus, NodeStatus, StateHash,
};
use serde_json::{Value, json};

// Most tests need no details.
fn text(status: &ClusterStatus) -> Vec<String> {
    show::status::text(status, &Details::default())
}

fn document(status: &ClusterStatus) -> Value {
    show::status::document(status, &Details::default())
}

fn exit_status(status: &ClusterStatus) -> Result<(), CliError> {
    health::exit_status(status, &Details::default())
}

const GIB: u64 = 1 << 30;

pub(crate) fn engine(name: &str, version: &str, digest: u8) -> EngineRecord {
    EngineRecord {
        digest: Digest([digest; 32]),
        name: name.to_owned(),
        version: version.to_owned(),
        layout: Layout::new(name, 1),
        reads: vec![],
        converts: vec![],
        publishes: None,
        bytes: 1,
    }
}

fn node(number: u64, role: &str, applied: u64, hash: u8) -> MemberStatus {
    let status = NodeStatus {
        node: number,
        name: format!("n{number}"),
        address: format!("10.0.0.{number}:4410"),
        role: role.into(),
        term: 7,
        leader: Some(1),
        commit: 1_204_331,
        applied,
        applied_durable: 0,
        log_first: 1,
        log_last: 1_204_331,
        disk_bytes: 412 << 20,
        uptime_ms: 12 * 86_400_000,
        engine: Some(engine("my-kv", "0.2.0", 0x41)),
        engine_since: 1,
        engine_change: None,
        conversion: None,
        trial: None,
        missing_engine: None,
        durability: "sync".into(),
        state_hashes: vec![StateHash { index: 1_204_000, hash: [hash; 32] }],
        diverged: None,
        refused: 0,
        suspended: false,
        damage: None,
        disk: Some(DiskSpace { total: 100 * GIB, free: 60 * GIB, reserve: 5 * GIB }),
        full_disks: vec![],
        wall_ms: 0,
        version: "0.1.0".into(),
        format_level: 1,
    };
    let rtt_us = (number > 1).then_some(210);
    MemberStatus {
        node: number,
        name: status.name.clone(),
        address: status.address.clone(),
        voter: true,
        rtt_us,
        clock_ahead_ms: Some(number as i64 - 2),
        status: Some(status),
    }
}

pub(crate) fn cluster() -> ClusterStatus {
    let members =
        vec![node(1, "leader", 1_204_331, 1), node(2, "follower", 1_204_331, 1), node(3, "follower", 1_204_330, 1)];
    ClusterStatus { cluster: "c-3FVX2M".into(), queried_node: 1, members }
}

#[test]
fn the_screen_looks_as_documented() {
    assert_eq!(
        text(&cluster()),
        [
            "cluster c-3FVX2M   healthy   3 voters   term 7   commit 1204331   format 1",
            "engine  my-kv 0.2.0  41414141  on 3/3   state equal at 1204000",
            "NODE  ROLE      ADDRESS        RTT     APPLIED  LAG     DISK    FREE  CLOCK  VERSION  UP",
            "n1    leader    10.0.0.1:4410  -       1204331    0  412 MiB  60 GiB  -1 ms  0.1.0    12d",
            "n2    follower  10.0.0.2:4410  0.2 ms  1204331    0  412 MiB  60 GiB   0 ms  0.1.0    12d",
            "n3    follower  10.0.0.3:4410  0.2 ms  1204330    1  412 MiB  60 GiB  +1 ms  0.1.0    12d",
        ]
    );
    assert!(exit_status(&cluster()).is_ok());
}

#[test]
fn different_states_are_divergence() {
    let mut status = cluster();
    status.members[2] = node(3, "follower", 1_204_330, 2);
    assert_eq!(exit_status(&status).expect_err("differs").code.exit(), 8);
    assert!(text(&status)[1].ends_with("state differs at 1204000"));
    assert_eq!(document(&status)["state"]["comparison"], "differs");
}

#[test]
fn a_diverged_node_is_shown_with_the_first_different_entry_and_is_healthy_after_its_repair() {
    use DivergenceStage::{Isolated, Restored, Restoring, Undecided};
    for (stage, health, word) in [
        (Undecided, "diverged", "outboard explain OB8002"),
        (Isolated, "diverged", "will discard its tables"),
        (Restoring, "degraded", "waiting for a snapshot"),
        (Restored, "healthy", "a snapshot has repaired it"),
    ] {
        let mut status = cluster();
        let engine = "kv 0.1.0 (9f2c41d7)".to_owned();
        let member = status.members[2].status.as_mut().expect("answered");
        member.diverged = Some(Divergence { with: 2, equal_at: 19, differs_at: 20, engine, stage });
        member.suspended = stage == Restoring;
        let lines = text(&status);
        let line = lines.iter().find(|line| line.contains(word)).expect("it is told");
        assert!(line.contains("n3") && line.contains("entry 20") && line.contains("kv 0.1.0"), "{line}");
        let document = document(&status);
        assert_eq!(
            (&document["health"], &document["nodes"][2]["status"]["diverged"]["differs_at"]),
            (&json!(health), &json!(20))
        );
        assert_eq!(exit_status(&status).is_ok(), stage == Restored);
    }
}

#[test]
fn a_missing_node_or_leader_is_unhealthy() {
    let mut status = cluster();
    status.members[1].status = None;
    let failure = exit_status(&status).expect_err("degraded");
    assert!(failure.code.exit() == 10 && failure.message.contains("n2"), "{failure:?}");
    assert!(text(&status)[0].contains("degraded") && text(&status)[4].contains("no response"));

    let mut status = cluster();
    status.members[0].status.as_mut().expect("answered").role = "follower".into();
    assert_eq!(exit_status(&status).expect_err("no leader").code.exit(), 10);
}

#[test]
fn a_node_that_waits_for_its_engine_is_named() {
    let mut status = cluster();
    status.members[2].status.as_mut().expect("answered").missing_engine = Some("abcd".into());
    assert!(text(&status).contains(&"n3 cannot apply entries: it is still fetching engine abcd".to_owned()));
    assert_eq!(exit_status(&status).expect_err("degraded").code.exit(), 10);
}

#[test]
fn a_disk_below_twice_the_reserve_causes_a_warning_and_a_full_disk_an_error() {
    let mut status = cluster();
    let set = |status: &mut ClusterStatus, free, full: &[u64]| {
        let node = status.members[1].status.as_mut().expect("answered");
        node.disk.as_mut().expect("measured").free = free;
        status.members.iter_mut().for_each(|member| member.status.as_mut().expect("answered").full_disks = full.into());
    };
    set(&mut status, 10 * GIB, &[]);
    assert!(Details::default().warnings(&status).is_empty());
    set(&mut status, 9 * GIB, &[]);
    let warning = "n2 has 9.0 GiB of free disk space; below 5.0 GiB, its disk counts as full";
    assert!(text(&status).contains(&warning.to_owned()), "{:?}", text(&status));
    assert!(exit_status(&status).is_ok(), "a warning is no failure");
    set(&mut status, 4 * GIB, &[2]);
    let failure = exit_status(&status).expect_err("writes are refused");
    assert!(failure.code.exit() == 10 && failure.message.contains("the disk of n2 is almost full"), "{failure:?}");
    let document = document(&status);
    assert_eq!(document["refuses_writes_that_add_data"], true);
    assert_eq!(document["nodes"][1]["status"]["disk_free_bytes"], 4 * GIB);
}

#[test]
fn a_wrong_clock_causes_a_warning_but_no_error() {
    let mut status = cluster();
    status.members[1].clock_ahead_ms = Some(1_000);
    assert_eq!(document(&status)["warnings"], json!([]));
    status.members[1].clock_ahead_ms = Some(-30 * 86_400_000);
    let warning = "the clock of n2 is off by -30d: check its time synchronization";
    assert!(text(&status).contains(&warning.to_owned()));
    assert_eq!(document(&status)["warnings"], json!([warning]));
    assert_eq!(document(&status)["nodes"][1]["clock_ahead_ms"], -30 * 86_400_000_i64);
    assert!(exit_status(&status).is_ok());
    // With such a long round trip, the delay of the message can explain the difference.
    status.members[1].clock_ahead_ms = Some(1_200);
    status.members[1].rtt_us = Some(500_000);
    assert_eq!(document(&status)["warnings"], json!([]));
}

#[test]
fn the_document_has_numbers_for_indexes() {
    let document = document(&cluster());
    assert_eq!(document["commit"], 1_204_331);
    assert_eq!(document["nodes"][0]["status"]["applied"], 1_204_331);
    assert_eq!(document["health"], "healthy");
}

#[test]
fn a_conversion_shows_its_progress() {
    let mut cluster = cluster();
    let node = cluster.members[0].status.as_mut().expect("it has responded");
    node.applied += 1;
    node.engine_change = Some("kv 1 -> kv 2   converting the tables".into());
    node.conversion = Some(ConversionProgress { change: 7, records: 45_000, total: Some(100_000), is_complete: false });
    let expected = "change  kv 1 -> kv 2   converting the tables; converted 45,000 of about 100,000 records, 45 %";
    assert_eq!(text(&cluster)[2], expected);
    let shown = &document(&cluster)["conversion"];
    assert_eq!(*shown, json!({ "converted_records": 45_000, "records_estimate": 100_000, "percent": 45 }));
}

const ENGINE: &str = "my-kv 0.2.0 (41414141)";
const HOUR_MS: u64 = 3_600_000;

/// A cluster whose nodes had these repairs: the node, the age in hours, and the commands.
fn repaired(repairs: &[(u64, u64, &str)]) -> (ClusterStatus, Details) {
    let mut status = cluster();
    status.members.iter_mut().filter_map(|member| member.status.as_mut()).for_each(|node| node.wall_ms = 99 * HOUR_MS);
    let mut details = Details::default();
    for (node, hours, commands) in repairs {
        let commands = commands.split_whitespace().map(str::to_owned).collect();
        let at_ms = (99 - hours) * HOUR_MS;
        let repair = Repair { at_ms, engine: ENGINE.to_owned(), equal_at: 19, differs_at: 20, commands };
        details.repairs.0.entry(*node).or_default().push(repair);
    }
    (status, details)
}

#[test]
fn one_recent_repair_names_its_command_and_is_healthy() {
    let (mut status, details) = repaired(&[(3, 25, "DEL"), (3, 0, "SET")]);
    let stage = DivergenceStage::Restored;
    let found = Divergence { with: 2, equal_at: 19, differs_at: 20, engine: ENGINE.to_owned(), stage };
    status.members[2].status.as_mut().expect("answered").diverged = Some(found);
    assert_eq!(
        show::status::text(&status, &details)[2],
        format!("n3 diverged from the majority at entry 20, command SET (engine {ENGINE}); a snapshot has repaired it")
    );
    assert!(health::exit_status(&status, &details).is_ok());
    let document = show::status::document(&status, &details);
    assert_eq!(document["repeated_repairs"], Value::Null);
    assert_eq!(document["nodes"][2]["status"]["repairs"][1]["commands"], json!(["SET"]));
}

#[test]
fn repairs_of_different_nodes_add_up_until_the_engine_changes() {
    let (mut status, details) = repaired(&[(2, 23, "SPOP"), (3, 1, "GET SPOP"), (3, 0, "")]);
    let warning = format!(
        "nodes diverged and were repaired 3 times in 24 hours (n2: 1, n3: 2) under the engine {ENGINE}; the result of \
         SPOP probably depends on the engine's memory (a HashMap's order, a static)"
    );
    assert_eq!(show::status::text(&status, &details)[2..4], [&warning, show::status::ADVICE]);
    let error = health::exit_status(&status, &details).expect_err("unhealthy");
    assert_eq!((error.code.exit(), &error.message), (10, &warning));
    let document = show::status::document(&status, &details);
    assert_eq!((&document["health"], &document["warnings"]), (&json!("degraded"), &json!([warning])));
    assert_eq!(document["repeated_repairs"], json!({ "count": 3, "nodes": ["n2", "n3"], "commands": ["SPOP"] }));
    let engines = status.members.iter_mut().filter_map(|member| member.status.as_mut()?.engine.as_mut());
    engines.for_each(|engine| engine.digest = Digest([0x42; 32]));
    assert!(health::exit_status(&status, &details).is_ok());
}

#[test]
fn the_warning_says_what_is_not_known() {
    let warning = |repairs: &[(u64, u64, &str)]| {
        let (status, details) = repaired(repairs);
        details.alarms(&status).concat()
    };
    assert!(warning(&[(1, 0, "DEL SET"), (1, 0, "SET")]).contains("the result of SET probably"));
    assert!(warning(&[(1, 0, "DEL SET"), (1, 0, "INCR SET")]).contains("the result of SET or DEL or INCR probably"));
    assert!(warning(&[(1, 0, ""), (1, 0, "")]).contains("the command is not known"));
    assert!(warning(&[(1, 0, "SET"); REPAIRS_KEPT_MAX]).contains(&format!("at least {REPAIRS_KEPT_MAX} times")));
}

#[test]
fn the_error_has_the_warning_also_while_the_node_differs_or_restarts() {
    let (mut status, details) = repaired(&[(3, 1, "SET"), (3, 0, "SET")]);
    let differs = node(3, "follower", 1_204_330, 2).status.map(|node| NodeStatus { wall_ms: 99 * HOUR_MS, ..node });
    for (node, exit) in [(differs, 8), (None, 10)] {
        status.members[2].status = node;
        let error = health::exit_status(&status, &details).expect_err("not healthy");
        assert!(error.code.exit() == exit && error.message.contains("2 times in 24 hours (n3: 2)"), "{error:?}");
    }
}

#[test]
fn versions_are_named_only_if_they_and_the_states_differ() {
    let said = |version: &str, hash: u8| {
        let mut status = cluster();
        let node = status.members[2].status.as_mut().expect("it responds");
        node.version = version.into();
        node.state_hashes[0].hash = [hash; 32];
        let note = "different versions (0.1.0 on n1, n2; 0.2.0 on n3)";
        (text(&status).concat().contains(note), document(&status)["warnings"].to_string().contains("versions"))
    };
    assert_eq!(said("0.2.0", 2), (true, true));
    assert_eq!(said("0.2.0", 1), (false, false));
    assert_eq!(said("0.1.0", 2), (false, false));
}
