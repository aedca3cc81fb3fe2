//! Random pushes, pops, confirmations and returns, compared with a model of a few lists.

use super::bench::{Bench, lines, text};
use super::*;
use crate::control::returns::Id;
use outboard_wire::returns::QueueChange;

const KEYS: [&str; 3] = ["a", "b", "coupons"];

#[derive(Default)]
struct Model {
    lists: [VecDeque<String>; KEYS.len()],
    /// The list and the element of each open return.
    open: BTreeMap<Id, (usize, String)>,
    /// The lists whose keys have another type.
    is_text: [bool; KEYS.len()],
    is_exempt: bool,
}

impl Model {
    fn any_return(&self, random: &mut SplitMix64) -> Id {
        // Entry 1 is never open.
        self.open.keys().copied().nth(random.below(self.open.len() as u64 + 1) as usize).unwrap_or((1, 0))
    }

    fn cancel(&mut self, is_cancelled: impl Fn(usize) -> bool) {
        self.open.retain(|_, (list, _)| !is_cancelled(*list));
        for list in (0..KEYS.len()).filter(|list| is_cancelled(*list)) {
            self.lists[list].clear();
            self.is_text[list] = false;
        }
    }

    fn assert_same(&self, bench: &mut Bench) {
        for ((key, list), _) in KEYS.iter().zip(&self.lists).zip(self.is_text).filter(|(_, is_text)| !is_text) {
            let elements = String::from_iter(list.iter().map(|job| format!("${}\r\n{job}\r\n", job.len())));
            let expected = Response::Reply(format!("*{}\r\n{elements}", list.len()).into());
            assert!(bench.run(&lines(&format!("LRANGE {key} 0 -1"))) == expected, "{key} differs");
        }
        assert_eq!(bench.one.machine.open_returns().list(), Vec::from_iter(self.open.keys().copied()));
    }
}

fn step(bench: &mut Bench, model: &mut Model, random: &mut SplitMix64) {
    let (list, index) = (random.below(KEYS.len() as u64) as usize, bench.one.next);
    match random.below(104) {
        0..8 if model.is_text[list] => {
            bench.run(&lines(&format!("RENAME {} text", KEYS[list])));
            model.is_text[list] = false;
        }
        0..60 if model.is_text[list] => {}
        0..35 => {
            // Returns lie in a page, in a record of their own, or in several.
            let bytes_max = [20, 20, 20, 20, 20, 20, 8_000, 400_000][random.below(8) as usize];
            let job = format!("{index}{}", text(random, bytes_max));
            bench.run(&lines(&format!("RPUSH {} {job}", KEYS[list])));
            model.lists[list].push_back(job);
        }
        35..60 => {
            let lists = Vec::from_iter(
                (list..KEYS.len()).filter(|list| !model.is_text[*list]).take(1 + random.below(2) as usize),
            );
            let response = bench.run(&lists.iter().flat_map(|list| lines(&format!("LPOP {}", KEYS[*list]))).collect());
            let pops = Vec::from_iter(lists.iter().filter_map(|list| Some((*list, model.lists[*list].pop_front()?))));
            assert_eq!(response.clone().take_open_entry(), (!pops.is_empty()).then_some(index));
            model.open.extend((0..).map(|number| (index, number)).zip(pops));
        }
        60..72 => {
            let (entry, _) = model.any_return(random);
            assert_eq!(bench.apply(Command::Delivered { entries: vec![entry] }), Response::Done);
            model.open.retain(|id, _| id.0 != entry);
        }
        72..90 => {
            let id @ (entry, number) = model.any_return(random);
            assert_eq!(bench.apply(Command::Return { entry, number }), Response::Done);
            match model.open.remove(&id) {
                None => {}
                Some((list, _)) if model.is_exempt && KEYS[list] == "coupons" => {}
                Some((list, job)) if model.is_text[list] => drop(model.open.insert(id, (list, job))),
                Some((list, job)) => model.lists[list].push_front(job),
            }
        }
        90..92 => {
            bench.run(&lines(&format!("DEL {}", KEYS[list])));
            model.cancel(|other| other == list);
        }
        92 => {
            bench.run(&lines("FLUSHDB"));
            model.cancel(|_| true);
        }
        93..96 => {
            model.is_exempt = !model.is_exempt;
            let change = if model.is_exempt { QueueChange::Exempt } else { QueueChange::Unexempt };
            assert_eq!(bench.apply(Command::Queues(change("cou*".into()))), Response::Done);
        }
        96..100 => {
            bench.run(&lines(&format!("SET {} text", KEYS[list])));
            model.lists[list].clear();
            model.is_text[list] = true;
        }
        _ => {
            bench.one.reopen();
            model.assert_same(bench);
        }
    }
}

#[test]
fn what_is_not_confirmed_goes_back_once_whatever_the_batches_and_restarts() {
    for seed in 0..3 {
        let (mut bench, mut model) = (Bench::with_engine(outboard_embedded::REDIS), Model::default());
        let mut random = SplitMix64::new(seed);
        (0..300).for_each(|_| step(&mut bench, &mut model, &mut random));
        model.assert_same(&mut bench);
        bench.assert_same_state();
    }
}

#[test]
fn a_return_that_the_engine_rejects_stays_open_until_it_can_run() {
    let mut machine = TestMachine::with_engine(outboard_embedded::REDIS);
    machine.call(&["RPUSH", "jobs", "a"]);
    machine.call(&["EXPIRE", "jobs", "1000"]);
    let entry = machine.call(&["LPOP", "jobs"]).take_open_entry().expect("a pop has a return");
    machine.call(&["SET", "jobs", "text"]);
    let attempt = |machine: &mut TestMachine| {
        machine.push(1_000, Command::Return { entry, number: 0 });
        let applied = machine.drain();
        (applied.returns.failed, applied.open_returns, applied.failing_returns)
    };
    assert_eq!([attempt(&mut machine), attempt(&mut machine)], [(1, 1, 1); 2]);
    machine.call(&["RENAME", "jobs", "other"]);
    assert_eq!(attempt(&mut machine), (0, 0, 0));
    assert_eq!(machine.call(&["LINDEX", "jobs", "0"]), Response::Reply("$1\r\na\r\n".into()));
}
