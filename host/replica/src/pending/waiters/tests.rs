use super::*;
use crate::reply::ReplyHandle;
use outboard_wire::client::{Consistency, Owner};
use outboard_wire::context::Context;

const MINUTE_US: u64 = 60_000_000;

#[derive(Default)]
struct Bench {
    waiters: Waiters,
    /// The ticket of each request is the place of its client.
    replies: Replies,
    now_us: u64,
}

fn id(index: u64) -> WaiterId {
    (Place { index, number: 0 }, 1)
}

impl Bench {
    fn request(&self, place: u64) -> RequestContext {
        let (received_us, deadline_us) = (self.now_us, self.now_us + MINUTE_US);
        let (owner, reply) = (Owner::Node(1), ReplyHandle::of_peer(0, place));
        RequestContext::new(owner, reply, received_us, deadline_us)
    }

    fn ask(&mut self, place: u64, after: u64, keys: &[u64], class: Option<u64>) {
        let queues = Queues { database: 0, keys: keys.to_vec(), class };
        self.waiters.wait(id(place), after, queues, self.request(place), self.now_us, &mut self.replies);
    }

    fn wait(&mut self, place: u64, after: u64, keys: &[u64]) {
        self.ask(place, after, keys, Some(0));
    }

    fn wake(&mut self, index: u64, key: u64, count: u32) {
        self.waiters.on_applied(index, &[(index, Wake::Key { key, count })], self.now_us, &mut self.replies);
    }

    /// Returns the places that get a turn when this write is proposed.
    fn propose(&mut self, index: u64, line: &'static str) -> Vec<u64> {
        let arguments = line.split(' ').map(Into::into).collect();
        let write = WriteCommands::from(CommandRequest { arguments, consistency: Consistency::default(), id: None });
        self.waiters.on_proposed(index, &write, self.now_us, &mut self.replies);
        self.turns()
    }

    fn leave(&mut self, place: u64) {
        self.waiters.leave(id(place), self.now_us, &mut self.replies);
    }

    fn pass(&mut self, us: u64) {
        self.now_us += us;
        self.waiters.expire(self.now_us, &mut self.replies);
    }

    /// The places that have got a turn since the last call.
    fn turns(&mut self) -> Vec<u64> {
        let has_turn = |(place, response)| (response == Response::Turn(true)).then_some(place);
        let places: BTreeSet<u64> = self.replies.take_responses().into_iter().filter_map(has_turn).collect();
        places.into_iter().collect()
    }
}

#[test]
fn turns_follow_the_first_attempts_and_end_when_nothing_is_left() {
    let mut bench = Bench::default();
    for place in [3, 1, 2] {
        bench.wait(place, place, &[7]);
    }
    bench.wake(4, 7, 2);
    assert_eq!(bench.turns(), [1]);
    bench.wake(5, 7, 1);
    bench.leave(1);
    assert_eq!(bench.turns(), [2]);
    bench.wake(6, 7, 0);
    bench.leave(2);
    assert_eq!(bench.turns(), []);
    bench.leave(3);
    assert!(bench.waiters.queues.is_empty() && bench.waiters.due.is_empty() && bench.waiters.keys == 0);
}

#[test]
fn a_client_that_finds_nothing_keeps_its_place_and_spares_the_others_an_attempt() {
    let mut bench = Bench::default();
    bench.wait(1, 1, &[7]);
    bench.wait(2, 2, &[7]);
    bench.wake(3, 7, u32::MAX);
    assert_eq!(bench.turns(), [1]);
    bench.wait(1, 4, &[7]);
    assert_eq!(bench.turns(), []);
    bench.wake(5, 7, 1);
    assert_eq!(bench.turns(), [1]);
}

#[test]
fn a_wake_between_an_attempt_and_its_request_is_not_missed() {
    for class in [Some(0), None] {
        let mut bench = Bench::default();
        bench.wake(5, 7, 1);
        bench.ask(6, 6, &[8], class);
        bench.ask(4, 4, &[8, 7], class);
        assert_eq!(bench.turns(), [4]);
    }
}

#[test]
fn a_turn_passes_on_if_its_client_is_served_from_another_key_or_is_silent() {
    let mut bench = Bench::default();
    bench.wait(1, 1, &[6, 7]);
    bench.wait(2, 2, &[7]);
    bench.wait(3, 3, &[7]);
    bench.wake(4, 7, 1);
    assert_eq!(bench.turns(), [1]);
    bench.wake(5, 6, 0);
    bench.leave(1);
    assert_eq!(bench.turns(), [2]);
    bench.pass(TURN_TIME.as_micros() as u64);
    assert_eq!(bench.turns(), [3]);
}

#[test]
fn a_client_keeps_its_place_while_it_renews_its_request() {
    let mut bench = Bench::default();
    bench.wait(1, 1, &[7]);
    bench.pass(MINUTE_US - 1);
    assert_eq!(bench.replies.take_responses(), [(1, Response::Turn(false))]);
    bench.wait(2, 2, &[7]);
    bench.wake(3, 7, 1);
    assert_eq!(bench.turns(), []);
    bench.wait(1, 1, &[7]);
    assert_eq!(bench.turns(), [1]);
}

#[test]
fn all_reads_and_one_client_of_each_class_are_woken_at_once() {
    let mut bench = Bench::default();
    for (place, class) in [(1, None), (2, None), (3, Some(1)), (4, Some(1)), (5, Some(2))] {
        bench.ask(place, place, &[7], class);
    }
    bench.wake(6, 7, u32::MAX);
    assert_eq!(bench.turns(), [1, 2, 3, 5]);
}

#[test]
fn a_long_run_gives_many_turns_at_once() {
    let mut bench = Bench::default();
    (1..=2_000).for_each(|place| bench.wait(place, place, &[7]));
    bench.wake(2_001, 7, 2_000);
    let (mut served, mut rounds) = (Vec::new(), 0);
    while served.len() < 2_000 {
        let turns = bench.turns();
        turns.iter().for_each(|place| bench.leave(*place));
        served.extend(turns);
        rounds += 1;
        assert!(rounds < 50);
    }
    assert!(served.is_sorted());
}

#[test]
fn a_first_attempt_is_held_back_while_others_have_turns_but_not_for_long() {
    let mut bench = Bench::default();
    let key = queue_key(0, b"q");
    let first = Context { may_wait: true, ..Context::default() };
    let is_kept = |bench: &mut Bench, context: Context| {
        let arguments = context.attach(vec!["BLPOP".into(), "other".into(), "q".into(), "0".into()]);
        let command = CommandRequest { arguments, consistency: Consistency::Linearizable, id: None };
        let request = bench.request(0);
        bench.waiters.must_hold(&command).then(|| bench.waiters.hold(command, request)).is_some()
    };
    assert!(!is_kept(&mut bench, first), "nobody waits");
    (1..=2).for_each(|place| bench.wait(place, place, &[key]));
    assert!(!is_kept(&mut bench, Context::default()) && !is_kept(&mut bench, Context { has_waited: true, ..first }));
    assert!(is_kept(&mut bench, first));
    assert_eq!(bench.waiters.take_newcomers(0).len(), 1, "nobody has a turn");

    assert!(is_kept(&mut bench, first) && is_kept(&mut bench, Context { database: 1, ..first }));
    bench.wake(3, key, 2);
    assert_eq!(bench.waiters.take_newcomers(0).len(), 1, "that of the other database");
    assert_eq!(bench.waiters.take_newcomers(TURN_TIME.as_micros() as u64).len(), 1);

    assert!(is_kept(&mut bench, first));
    bench.leave(1);
    assert_eq!(bench.waiters.take_newcomers(1).len(), 0, "the second client has its turn");
    bench.leave(2);
    assert_eq!((bench.waiters.take_newcomers(1).len(), bench.waiters.held), (1, 0));
}

#[test]
fn a_command_that_has_woken_a_client_gives_the_next_turn_before_it_commits_until_that_is_wrong() {
    let (mut bench, jobs) = (Bench::default(), queue_key(0, b"jobs"));
    (1..=3).for_each(|place| bench.wait(place, place, &[jobs]));
    assert_eq!(bench.propose(4, "PUSH jobs a"), []);
    bench.wake(4, jobs, 1);
    assert_eq!(bench.turns(), [1]);
    bench.wake(5, jobs, 0);
    bench.leave(1);

    assert_eq!(bench.propose(6, "PUSH other a"), []);
    assert_eq!(bench.propose(7, "TRIM jobs"), []);
    assert_eq!(bench.propose(8, "PUSH jobs b"), [2]);
    assert_eq!(bench.propose(9, "PUSH jobs c"), [], "clients still take their turns one after the other");

    // Neither push has woken anybody, and the attempt has found nothing.
    bench.wake(10, jobs, 0);
    bench.wait(2, 10, &[jobs]);
    assert_eq!(bench.propose(11, "PUSH jobs d"), []);
    bench.wake(11, jobs, 1);
    assert_eq!(bench.turns(), [2]);
}

fn many_keys() -> Vec<u64> {
    (0..100_000).rev().map(|number| 2 * number).collect()
}

#[test]
fn a_client_with_many_keys_takes_its_turn_in_order_and_has_few_queues() {
    let mut bench = Bench::default();
    bench.wait(3, 3, &[8]);
    bench.wait(2, 2, &many_keys());
    bench.wait(1, 1, &[8]);
    assert_eq!((bench.waiters.queues.len(), bench.turns()), (1, vec![]));
    bench.wake(4, 8, 3);
    for place in 1..=3 {
        assert_eq!(bench.turns(), [place]);
        bench.leave(place);
    }
    let Waiters { queues, many_keys, keys, .. } = &bench.waiters;
    assert!(queues.is_empty() && many_keys.is_empty() && *keys == 0);
}

#[test]
fn a_client_with_many_keys_misses_no_wake_and_ignores_those_of_other_keys() {
    for class in [Some(0), None] {
        let mut bench = Bench::default();
        // This key shares its slot with keys of the client.
        bench.wake(5, 2 * WAKE_SLOTS * 100, 1);
        bench.ask(1, 1, &many_keys(), class);
        for index in 6..100_000 {
            bench.wake(index, 7, 1);
        }
        bench.ask(1, 1, &many_keys(), class);
        assert_eq!(bench.turns(), [], "it has only asked again");
        bench.ask(2, 2, &many_keys(), class);
        assert_eq!(bench.turns(), [2], "the wakes after its attempt are forgotten");
        bench.leave(1);
        bench.wake(100_001, 8, 1);
        bench.ask(3, 100_000, &many_keys(), class);
        assert_eq!(bench.turns(), [3], "the wake has come before its request");
        bench.ask(3, 100_002, &many_keys(), class);
        bench.waiters.forget_wakes(100_003, 0, &mut bench.replies);
        assert_eq!(bench.turns(), [3]);
    }
}

#[test]
fn a_former_leader_hands_back_all_keys_of_a_client() {
    let mut bench = Bench::default();
    bench.wait(1, 1, &many_keys());
    let body = bench.waiters.drain().next().expect("the client waits").body;
    assert!(matches!(body, RequestBody::Wait(WaitRequest::Turn { queues, .. }) if queues.keys.len() == 100_000));
}
