//! Crashes between two steps of a start, and disks in inconsistent states, tested with a single
//! node.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use bytes::Bytes;
use outboard_node::StartError;
use outboard_node::stepped::{Now, Settings, SteppedNode};
use outboard_sim::engines::Engines;
use outboard_sim::store::SimStore;
use outboard_store::{Store, View};
use outboard_wal::{CrashOutcome, MemDisk};
use outboard_wire::client::{CommandRequest, Consistency, Owner, Request, RequestBody, Response};
use std::sync::{Arc, LazyLock};

static ENGINES: LazyLock<Engines> = LazyLock::new(|| Engines::compile().expect("the engines are valid"));

/// The only voter of its cluster, and its clock.
struct SingleNode {
    node: SteppedNode,
    now: Now,
}

impl SingleNode {
    fn open(log: &MemDisk, store: &Arc<SimStore>) -> Result<SingleNode, StartError> {
        let settings = Settings::new(1, 1, &ENGINES.sandbox, &ENGINES.kv);
        let now = Now { wall_ms: 1_700_000_000_000, mono_us: 0 };
        let node = SteppedNode::open(settings, Box::new(log.clone()), store.clone(), now)?;
        Ok(SingleNode { node, now })
    }

    /// Sends a command, and runs the node until it has responded.
    fn request(&mut self, arguments: &[&str]) -> Response {
        loop {
            let arguments = arguments.iter().map(|argument| Bytes::copy_from_slice(argument.as_bytes())).collect();
            let command = CommandRequest { arguments, consistency: Consistency::Linearizable, id: None };
            let request = Request { timeout_ms: 100, body: RequestBody::Command(command) };
            let mut waiting = self.node.on_request(Owner::Node(1), request, self.now);
            loop {
                self.step();
                match waiting.poll().expect("the node responds") {
                    Some(Response::NotDone(_) | Response::Overloaded) => break,
                    Some(response) => return response,
                    None => {}
                }
            }
        }
    }

    fn step(&mut self) {
        self.now.wall_ms += 50;
        self.now.mono_us += 50_000;
        self.node.tick(self.now);
        for _ in 0..3 {
            self.node.flush(self.now).unwrap();
            self.node.log_begin().unwrap();
            self.node.log_end().unwrap();
            while self.node.has_table_work() {
                self.node.tables_step().unwrap();
            }
            self.node.queries_step(self.now).unwrap();
        }
    }
}

/// The state that an earlier process left: an older and a newer version of log and tables.
struct Past {
    old_log: MemDisk,
    old_tables: Arc<dyn View>,
    new_log: MemDisk,
    new_tables: Arc<dyn View>,
}

fn past() -> Past {
    let log = MemDisk::new();
    let store = Arc::new(SimStore::new(None));
    let mut node = SingleNode::open(&log, &store).unwrap();
    node.request(&["SET", "early", "1"]);
    let old_log = log.fork();
    let old_tables = store.view();
    (0..20).for_each(|_| drop(node.request(&["INCR", "late"])));
    Past { old_log, old_tables, new_log: log.fork(), new_tables: store.view() }
}

fn tables(view: &Arc<dyn View>) -> Arc<SimStore> {
    Arc::new(SimStore::new(None).restored_to(view))
}

/// Checks that a node has everything that the newer tables contain, and can append to the log after
/// it.
fn assert_recovers(log: &MemDisk, store: &Arc<SimStore>) {
    for _ in 0..2 {
        let mut node = SingleNode::open(log, store).unwrap();
        assert_eq!(node.request(&["GET", "early"]), Response::Reply("$1\r\n1\r\n".into()));
        assert_eq!(node.request(&["GET", "late"]), Response::Reply("$2\r\n20\r\n".into()));
        let Response::Reply(_) = node.request(&["SET", "new", "x"]) else { panic!("the node rejects a write") };
    }
}

#[test]
#[ignore = "slow"]
fn n13_a_node_recovers_from_a_crash_at_any_step_between_a_snapshot_s_installation_and_the_log_s_reset() {
    let past = past();
    let steps_of_a_start = {
        let log = past.old_log.fork();
        let store = tables(&past.new_tables);
        let before = log.steps();
        drop(SingleNode::open(&log, &store).unwrap());
        assert_recovers(&log, &store);
        log.steps() - before
    };
    let mut stopped = 0;
    for step in 0..steps_of_a_start {
        for bytes in [0, 40] {
            for outcome in [CrashOutcome::Lost, CrashOutcome::Torn(1), CrashOutcome::Kept] {
                let log = past.old_log.fork();
                let store = tables(&past.new_tables);
                log.stop_at(log.steps() + step, bytes);
                stopped += usize::from(SingleNode::open(&log, &store).is_err());
                log.crash_with(|_, _| outcome);
                assert_recovers(&log, &store);
            }
        }
    }
    assert!(stopped > 6, "the disk stops only {stopped} starts");
}

#[test]
fn n4_a_log_that_begins_after_the_tables_is_rejected_and_not_changed() {
    let past = past();
    let log = past.old_log.fork();
    drop(SingleNode::open(&log, &tables(&past.new_tables)).unwrap());
    let error = SingleNode::open(&log.fork(), &tables(&past.old_tables)).map(|_| ()).unwrap_err();
    assert!(matches!(error, StartError::DamagedTables(_)), "{error}");
    assert!(error.to_string().contains("older than the log"), "{error}");
    assert_recovers(&log, &tables(&past.new_tables));
}

#[test]
fn tables_that_are_older_than_a_complete_log_catch_up_from_it() {
    let past = past();
    assert_recovers(&past.new_log, &tables(&past.old_tables));
}
