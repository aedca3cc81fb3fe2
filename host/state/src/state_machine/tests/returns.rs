//! Random pushes, pops, confirmations and returns, compared with a model of a few lists.

use super::bench::{Bench, lines, text};
use super::*;
use outboard_wire::returns::QueueChange;

const KEYS: [&str; 3] = ["a", "b", "coupons"];

#[derive(Default)]
struct Model {
    lists: [VecDeque<String>; KEYS.len()],
    /// For each open entry, the lists and elements of its pops.
    open: BTreeMap<u64, Vec<(usize, String)>>,
    is_exempt: bool,
}

impl Model {
    fn any_entry(&self, random: &mut SplitMix64) -> u64 {
        // Entry 1 is never open.
        self.open.keys().copied().nth(random.below(self.open.len() as u64 + 1) as usize).unwrap_or(1)
    }

    fn cancel(&mut self, is_cancelled: impl Fn(usize) -> bool) {
        self.open.values_mut().for_each(|pops| pops.retain(|(list, _)| !is_cancelled(*list)));
        (0..KEYS.len()).filter(|list| is_cancelled(*list)).for_each(|list| self.lists[list].clear());
    }

    fn assert_same(&self, bench: &mut Bench) {
        for (key, list) in KEYS.iter().zip(&self.lists) {
            let elements = String::from_iter(list.iter().map(|job| format!("${}\r\n{job}\r\n", job.len())));
            let expected = Response::Reply(format!("*{}\r\n{elements}", list.len()).into());
            assert!(bench.run(&lines(&format!("LRANGE {key} 0 -1"))) == expected, "{key} differs");
        }
        let open = Vec::from_iter(self.open.iter().flat_map(|(entry, pops)| pops.iter().map(|_| *entry)));
        assert_eq!(bench.one.machine.open_entries().list(), open);
    }
}

fn step(bench: &mut Bench, model: &mut Model, random: &mut SplitMix64) {
    let (list, index) = (random.below(KEYS.len() as u64) as usize, bench.one.next);
    match random.below(100) {
        0..35 => {
            // Returns lie in a page, in a record of their own, or in several.
            let bytes_max = [20, 20, 20, 20, 20, 20, 8_000, 400_000][random.below(8) as usize];
            let job = format!("{index}{}", text(random, bytes_max));
            bench.run(&lines(&format!("RPUSH {} {job}", KEYS[list])));
            model.lists[list].push_back(job);
        }
        35..60 => {
            let lists = Vec::from_iter((list..KEYS.len()).take(1 + random.below(2) as usize));
            let response = bench.run(&lists.iter().flat_map(|list| lines(&format!("LPOP {}", KEYS[*list]))).collect());
            let pops = Vec::from_iter(lists.iter().filter_map(|list| Some((*list, model.lists[*list].pop_front()?))));
            assert_eq!(response.clone().take_open_entry(), (!pops.is_empty()).then_some(index));
            model.open.extend((!pops.is_empty()).then_some((index, pops)));
        }
        60..72 => {
            let entry = model.any_entry(random);
            assert_eq!(bench.apply(Command::Delivered { entries: vec![entry] }), Response::Done);
            model.open.remove(&entry);
        }
        72..90 => {
            let entry = model.any_entry(random);
            assert_eq!(bench.apply(Command::Return { entry }), Response::Done);
            if let Some((list, job)) = model.open.get_mut(&entry).and_then(Vec::pop)
                && !(model.is_exempt && KEYS[list] == "coupons")
            {
                model.lists[list].push_front(job);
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
fn a_return_that_the_engine_rejects_is_counted_and_ends() {
    let mut machine = TestMachine::with_engine(outboard_embedded::REDIS);
    machine.call(&["RPUSH", "jobs", "a"]);
    let entry = machine.call(&["LPOP", "jobs"]).take_open_entry().expect("a pop has a return");
    machine.call(&["SET", "jobs", "text"]);
    machine.push(1_000, Command::Return { entry });
    assert_eq!((machine.drain().returns.failed, machine.machine.open_entries().list()), (1, Vec::new()));
}
