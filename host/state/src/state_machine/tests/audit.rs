//! The bounds of the audit trail.

use super::*;
use outboard_wire::audit::{Action, Actor, Category, NoteBatch, Outcome, Record};

pub(super) fn trail(machine: &TestMachine) -> Vec<Record> {
    crate::control::audit::read(&*machine.store.view(), 0, 100_000).expect("memory")
}

#[test]
fn records_displace_only_the_oldest_of_their_category() {
    let mut machine = TestMachine::with_engine(outboard_embedded::KV);
    machine.call(&["FLUSHALL"]);
    let refused = (Action::new(Category::Data, "FLUSHALL").by(Actor::UNKNOWN, Outcome::Denied), 0);
    let mut stored = Vec::new();
    for _ in 0..3 {
        machine.apply(Command::Audit(Box::new(NoteBatch { node: 1, id: None, events: vec![refused.clone(); 5_001] })));
        stored.push(machine.store.view().records().count());
        machine.reopen();
    }
    assert!(trail(&machine).iter().map(|record| record.number).eq([1].into_iter().chain(5_005..=15_004)));
    assert_eq!(stored[1], stored[2]);
}

#[test]
fn one_entry_writes_few_records_and_hides_no_kind_of_action() {
    let mut machine = TestMachine::with_engine(outboard_embedded::REDIS);
    let script = "for n = 0, 999 do redis.call('swapdb', n % 16, n % 15) end redis.call('flushall')";
    machine.call(&["EVAL", script, "0"]);
    let events = Vec::from_iter(trail(&machine).into_iter().map(|record| record.event));
    assert_eq!((events.len(), events.iter().map(|event| event.count).sum()), (34, 1_001_u64));
    assert_eq!(events[33].action.name, "FLUSHALL");
}
