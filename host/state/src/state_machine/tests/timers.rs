//! The host's edits of timers, mixed with those of the SDK, against a model.

use super::*;
use outboard_test_engines::{CHORES, CHORES_KV};
use outboard_wire::hooks::Hook;
use outboard_wire::timers::{Head, NewTimer, TABLE, Timer, TimerEdit, TimerId, table_of};

/// A timer without its sequence number, and its table.
type Modelled = (u32, Timer);

fn timer(at_ms: u64, name: Option<&str>, note: &str) -> Timer {
    Timer {
        at_ms,
        name: name.map(|name| vec![name.into()]),
        words: vec!["NOTE".into(), note.into()],
        ..Timer::default()
    }
}

fn edit(edit: TimerEdit) -> Command<'static> {
    Command::EditTimers { id: None, owner: ana(), edit }
}

fn count(count: usize) -> Response {
    Response::Reply(format!(":{count}\r\n").into())
}

fn addition(machine: &TestMachine, timers: &[Modelled]) -> TimerEdit {
    let engine = machine.machine.applied_state().active.as_ref().unwrap().engine.digest;
    let new = |(table, timer): &Modelled| NewTimer { table: *table, at_ms: timer.at_ms, value: timer.encode().into() };
    TimerEdit::Add { engine, timers: timers.iter().map(new).collect() }
}

/// All timers in their order. Checks that the tables have exactly their heads and names besides.
fn stored(machine: &TestMachine, tables: &[u32]) -> BTreeMap<TimerId, Modelled> {
    let mut all = BTreeMap::new();
    for &table in tables {
        let place = Table::engine(machine.machine.applied_state().generation, table);
        let mut rest: BTreeMap<_, _> =
            machine.store.view().range(place, b"", None, false).map(Result::unwrap).collect();
        let ids: Vec<_> = rest.keys().filter_map(|key| TimerId::of(table, key)).collect();
        for queue in ids.chunk_by(|one, other| one.is_failed == other.is_failed) {
            let head = Head::decode(&rest.remove(&queue[0].head_key()[..]).unwrap()).unwrap();
            assert_eq!(head.count, queue.len() as u64);
            assert!(queue.iter().all(|id| head.from <= (id.at_ms, id.sequence) && id.sequence <= head.last_sequence));
        }
        for id in ids {
            let value = rest.remove(&id.key()[..]).unwrap();
            let timer = Timer::from_value(id.at_ms, &value).unwrap();
            assert!(timer.encode() == value && id.to_string().parse() == Ok(id));
            assert!((0..value.len()).all(|end| Timer::from_value(id.at_ms, &value[..end]).as_ref() != Some(&timer)));
            assert!(timer.name_key().is_none_or(|name| rest.remove(&name[..]).unwrap() == id.key()));
            all.insert(id, (table, timer));
        }
        assert_eq!(rest, BTreeMap::new());
    }
    all
}

/// Returns whether a timer had this name.
fn remove_name(model: &mut Vec<Modelled>, (table, timer): &Modelled) -> bool {
    let has_name = |other: &mut Modelled| other.0 == *table && other.1.name_key() == timer.name_key();
    timer.name.is_some() && model.extract_if(.., has_name).count() > 0
}

fn add(model: &mut Vec<Modelled>, new: Modelled) {
    remove_name(model, &new);
    model.insert(model.partition_point(|other| other.1.at_ms <= new.1.at_ms), new);
}

#[test]
fn edits_and_the_engine_keep_the_same_order_counts_and_names() {
    let of_extensions = ["chores", "middle"].map(|name| table_of(outboard_tables::range_of(name)));
    for seed in 0..8 {
        let (engine, tables, databases) = match seed % 2 {
            0 => (CHORES, vec![TABLE], 2),
            _ => (CHORES_KV, [&of_extensions[..], &[TABLE]].concat(), 1),
        };
        let (mut machine, mut model, mut notes) = (TestMachine::with_engine(engine), Vec::new(), String::new());
        let (mut state, mut now_ms) = (seed << 32, 1_000);
        let mut below = |end: u64| {
            state += 1;
            SplitMix64::mix(state) % end
        };
        for step in 0..250 {
            let (name, note, delay_ms) = (below(6).to_string(), format!("{step}/"), below(4));
            let own = (tables[0], timer(now_ms + delay_ms, Some(&name), &note));
            match below(10) {
                0 | 1 => {
                    machine.apply_at(now_ms, engine_command(&["LATER", &name, &delay_ms.to_string(), "NOTE", &note]));
                    add(&mut model, own);
                }
                2 => assert_eq!(machine.call(&["CANCEL", &name]), count(remove_name(&mut model, &own).into())),
                3..=5 => {
                    let mut new: Vec<Modelled> = model.iter().take(below(2) as usize).cloned().collect();
                    for number in 0..below(5) {
                        let name = (below(2) == 0).then(|| below(6).to_string());
                        let timer = timer(now_ms + below(4), name.as_deref(), &format!("{step}.{number}/"));
                        let timer = Timer { database: below(databases) as u32, failures: below(3) as u32 / 2, ..timer };
                        new.push((tables[below(tables.len() as u64) as usize], timer));
                    }
                    let (response, mut added) = (machine.apply(edit(addition(&machine, &new))), 0);
                    for new in new {
                        if new.1.name.is_none() || !model.contains(&new) {
                            add(&mut model, new);
                            added += 1;
                        }
                    }
                    assert_eq!(response, count(added), "seed {seed}, step {step}");
                }
                6 => {
                    let mut all = stored(&machine, &tables).into_keys();
                    let mut ids = Vec::new();
                    model.retain(|_| all.next().filter(|_| below(3) == 0).map(|id| ids.push(id)).is_none());
                    assert_eq!(machine.apply(edit(TimerEdit::Cancel(ids.repeat(2)))), count(ids.len()));
                }
                _ => {
                    now_ms += below(2);
                    let (queue, failures) = [("PENDING", 0), ("FAILED", 1)][below(2) as usize];
                    machine.apply_at(now_ms, engine_command(&[Hook::RunTimers.command(), queue, "3", "0"]));
                    for (_, ran) in
                        model.extract_if(.., |(_, it)| it.at_ms <= now_ms && it.failures == failures).take(3)
                    {
                        notes += &format!("{}{},", ran.words[1].escape_ascii(), ran.database);
                    }
                }
            }
            assert_eq!(Vec::from_iter(stored(&machine, &tables).into_values()), model, "seed {seed}, step {step}");
        }
        assert_eq!(machine.call(&["NOTES"]), Response::Reply(format!("${}\r\n{notes}\r\n", notes.len()).into()));
    }
}

#[test]
fn a_repeated_edit_does_not_bring_back_a_timer_that_has_run() {
    let mut machine = TestMachine::with_engine(CHORES);
    let Response::SessionOpened { session } = machine.apply(Command::SessionOpen { owner: ana() }) else { panic!() };
    let id = Some(RequestId { session, sequence: 1, acked_below: 0 });
    let command = Command::EditTimers { id, owner: ana(), edit: addition(&machine, &[(TABLE, timer(1, None, "a"))]) };
    for _ in 0..2 {
        assert_eq!(machine.apply(command.clone()), count(1));
        machine.call(&[Hook::RunTimers.command(), "PENDING", "3", "0"]);
        machine.reopen();
    }
    assert_eq!(machine.call(&["NOTES"]), reply("$3\r\na0,\r\n"));
}

#[test]
fn an_edit_with_an_invalid_timer_changes_nothing() {
    let mut machine = TestMachine::with_engine(CHORES);
    let valid = (TABLE, timer(1, None, "a"));
    for invalid in [
        addition(&machine, &[valid.clone(), (0, timer(1, None, "a"))]),
        addition(&machine, &[valid.clone(), (TABLE, timer(1, Some(&"n".repeat(70_000)), "a"))]),
        addition(&machine, &[valid.clone(), (TABLE, timer(1, None, &"a".repeat(1 << 20)))]),
        addition(&TestMachine::with_engine(CHORES_KV), &[valid]),
    ] {
        assert!(matches!(machine.apply(edit(invalid)), Response::Rejected(_)));
        assert!(stored(&machine, &[TABLE]).is_empty());
    }
}

#[test]
fn a_full_disk_admits_timers_within_its_overdraft_and_refuses_the_others() {
    let mut machine = TestMachine::with_engine(CHORES);
    machine.apply(Command::FullDisks { nodes: vec![2] });
    machine.apply(Command::ConsumerReserve { bytes: 4_000 });
    let mut add = |note: &str| machine.apply(edit(addition(&machine, &[(TABLE, timer(1, None, note))])));

    assert_eq!(add("short"), count(1));
    assert!(bench::is_refused(&add(&"long".repeat(1_000))));
}
