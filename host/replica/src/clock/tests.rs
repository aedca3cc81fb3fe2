use super::*;

const MILLI: u64 = 1_000;
const SECOND: u64 = 1_000_000;
const DAY: u64 = 24 * 3_600 * SECOND;
/// Real time at the start of each test, in microseconds since 1970.
const BEGIN: u64 = 20_000 * DAY;

/// A machine with a wall clock and a monotonic clock, which may both be wrong.
struct Machine {
    wall_ahead_us: i64,
    /// How many seconds its monotonic clock measures in ten real seconds.
    mono_pace: u64,
    clock: Option<LogClock>,
}

impl Machine {
    fn now(&self, real_us: u64) -> Now {
        let wall_ms = real_us.saturating_add_signed(self.wall_ahead_us) / MILLI;
        Now { wall_ms, mono_us: (real_us - BEGIN) / 10 * self.mono_pace }
    }
}

/// A cluster whose nodes exchange clock readings every second. One of them leads and writes
/// entries.
struct ClockTest {
    real_us: u64,
    machines: Vec<Machine>,
    leader: usize,
    /// The time of the last entry, which survives every restart.
    last_ms: u64,
}

impl ClockTest {
    fn new(nodes: usize) -> ClockTest {
        let machine = |_| Machine { wall_ahead_us: 0, mono_pace: 10, clock: None };
        let machines = (0..nodes).map(machine).collect();
        ClockTest { real_us: BEGIN, machines, leader: 0, last_ms: 0 }
    }

    /// Starts a cluster in which all nodes run and the first one leads.
    fn started(nodes: usize) -> ClockTest {
        let mut test = ClockTest::new(nodes);
        (0..nodes).for_each(|node| test.start(node));
        test.pass(SECOND);
        test
    }

    fn voters(&self) -> BTreeSet<NodeId> {
        (0..self.machines.len()).map(id).collect()
    }

    fn start(&mut self, node: usize) {
        let voters = self.voters();
        let last_ms = self.last_ms;
        let now = self.machines[node].now(self.real_us);
        self.machines[node].clock = Some(LogClock::new(id(node), voters, (last_ms, 0), now));
    }

    fn stop(&mut self, node: usize) {
        self.machines[node].clock = None;
    }

    fn stop_all(&mut self) {
        (0..self.machines.len()).for_each(|node| self.stop(node));
    }

    fn lead(&mut self, node: usize) {
        for machine in &mut self.machines {
            machine.clock.iter_mut().for_each(LogClock::on_follower);
        }
        self.leader = node;
        self.tick();
    }

    fn tick(&mut self) {
        let voters = self.voters();
        let real_us = self.real_us;
        let leader = self.leader;
        for (node, machine) in self.machines.iter_mut().enumerate() {
            let now = machine.now(real_us);
            let Some(clock) = &mut machine.clock else { continue };
            clock.on_tick(&voters, now);
            if node == leader {
                clock.on_leader(now);
            }
        }
    }

    /// Sends a clock reading from every node to every other node.
    fn exchange(&mut self) {
        for from in 0..self.machines.len() {
            let now = self.machines[from].now(self.real_us);
            let Some(clock) = &self.machines[from].clock else { continue };
            let reading = clock.reading(now);
            for to in (0..self.machines.len()).filter(|to| *to != from) {
                let now = self.machines[to].now(self.real_us);
                let leads = from == self.leader;
                if let Some(clock) = &mut self.machines[to].clock {
                    clock.on_reading(id(from), reading, leads, now);
                }
            }
        }
    }

    fn pass(&mut self, lasts_us: u64) {
        for _ in 0..lasts_us / (50 * MILLI) {
            if self.real_us.is_multiple_of(SECOND) {
                self.exchange();
            }
            self.tick();
            self.real_us += 50 * MILLI;
        }
    }

    /// The leader writes an entry, and all nodes apply it. Returns the entry's time, in
    /// microseconds.
    fn write(&mut self) -> u64 {
        let real_us = self.real_us;
        let machine = &mut self.machines[self.leader];
        let now = machine.now(real_us);
        let clock = machine.clock.as_mut().expect("the leader runs");
        assert!(clock.is_leading(), "only a leader with a known time may write");
        let time_ms = clock.now_ms(now);
        assert!(time_ms >= self.last_ms, "the log's time must not go back");
        self.last_ms = time_ms;
        for machine in &mut self.machines {
            let now = machine.now(real_us);
            machine.clock.iter_mut().for_each(|clock| clock.on_applied(time_ms, 0, now));
        }
        time_ms * MILLI
    }

    /// Returns how far the log's time advances while `lasts_us` of real time pass.
    fn measure(&mut self, lasts_us: u64) -> u64 {
        let before = self.write();
        self.pass(lasts_us);
        self.write() - before
    }
}

fn id(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

#[track_caller]
fn assert_about(value_us: u64, expected_us: u64, tolerance_us: u64) {
    assert!(value_us.abs_diff(expected_us) <= tolerance_us, "{value_us} us instead of about {expected_us} us");
}

#[test]
fn a_leader_whose_clock_is_a_month_ahead_does_not_move_the_logs_time() {
    let mut test = ClockTest::started(3);
    assert_about(test.write(), BEGIN + SECOND, 100 * MILLI);
    test.stop(2);
    test.pass(3 * SECOND);
    test.machines[2].wall_ahead_us = 30 * DAY as i64;
    test.start(2);
    test.pass(2 * SECOND);
    test.lead(2);
    assert_about(test.write(), test.real_us, 100 * MILLI);
    assert_about(test.measure(100 * SECOND), 100 * SECOND, SECOND);
    test.stop(2);
    test.lead(0);
    test.machines[2].wall_ahead_us = 0;
    test.start(2);
    assert_about(test.measure(100 * SECOND), 100 * SECOND, SECOND);
}

#[test]
fn a_new_leader_goes_on_from_the_last_entry_although_nothing_was_written_for_long() {
    let mut test = ClockTest::started(3);
    let before = test.write();
    test.pass(600 * SECOND);
    test.stop(0);
    test.lead(1);
    assert_about(test.write() - before, 600 * SECOND, 200 * MILLI);
}

#[test]
fn a_restart_of_one_node_after_the_other_loses_no_time() {
    let mut test = ClockTest::started(3);
    // All wall clocks are set back by an hour, so they cannot show how much time has passed.
    for machine in &mut test.machines {
        machine.wall_ahead_us = -3_600 * SECOND as i64;
    }
    let before = test.write();
    for node in 0..3 {
        test.stop(node);
        test.lead((node + 1) % 3);
        test.pass(20 * SECOND);
        test.start(node);
        test.pass(20 * SECOND);
    }
    assert_about(test.write() - before, 120 * SECOND, 4 * SECOND);
}

#[test]
fn after_a_week_offline_the_first_entry_has_the_current_time() {
    let mut test = ClockTest::started(3);
    test.write();
    test.stop_all();
    test.real_us += 7 * DAY;
    // Two nodes restart, one of them with a wrong clock. The third stays down.
    test.machines[1].wall_ahead_us = 30 * DAY as i64;
    test.start(0);
    test.tick();
    assert!(!test.machines[0].clock.as_ref().expect("it runs").is_leading(), "it has no readings of other clocks");
    test.start(1);
    test.pass(SECOND);
    assert_about(test.write(), test.real_us, 100 * MILLI);
}

#[test]
fn a_start_with_clocks_that_are_behind_goes_on_from_the_last_entry() {
    let mut test = ClockTest::started(3);
    let before = test.write();
    test.stop_all();
    for node in 0..3 {
        test.machines[node].wall_ahead_us = -7 * DAY as i64;
        test.start(node);
    }
    test.pass(2 * SECOND);
    assert_about(test.write(), before + 2 * SECOND, 100 * MILLI);
    let passed = test.measure(100 * SECOND);
    assert_about(passed, 98 * SECOND, 200 * MILLI);
}

#[test]
fn the_logs_time_approaches_the_clocks_by_two_percent_without_overshooting() {
    for (ahead_us, passes_us) in [(10 * SECOND as i64, 102 * SECOND), (-10 * SECOND as i64, 98 * SECOND)] {
        let mut test = ClockTest::started(5);
        test.machines.iter_mut().for_each(|machine| machine.wall_ahead_us = ahead_us);
        assert_about(test.measure(100 * SECOND), passes_us, 100 * MILLI);
        test.pass(500 * SECOND);
        assert_about(test.write(), test.real_us.saturating_add_signed(ahead_us), 50 * MILLI);
    }
}

#[test]
fn a_leader_with_a_wrong_monotonic_clock_follows_the_clocks_of_the_others() {
    for pace in [0, 5, 20, 100] {
        let mut test = ClockTest::started(3);
        test.machines[0].mono_pace = pace;
        test.stop(0);
        test.start(0);
        test.pass(2 * SECOND);
        // The clock may run ahead until the next readings of the others arrive.
        let tolerance = 2 * SECOND * pace.max(10) / 10;
        assert_about(test.measure(1_000 * SECOND), 1_000 * SECOND, tolerance);
    }
}

#[test]
fn a_single_voter_follows_its_clock_slowly_and_jumps_forward_only_after_a_restart() {
    let mut test = ClockTest::started(1);
    test.machines[0].wall_ahead_us = 30 * DAY as i64;
    assert_about(test.measure(100 * SECOND), 102 * SECOND, 100 * MILLI);
    test.stop(0);
    test.start(0);
    test.tick();
    assert_about(test.write(), test.real_us + 30 * DAY, 10 * MILLI);
    test.machines[0].wall_ahead_us = 0;
    test.stop(0);
    test.start(0);
    test.tick();
    assert_about(test.measure(100 * SECOND), 98 * SECOND, 100 * MILLI);
}

#[test]
fn clocks_of_unreachable_and_removed_voters_do_not_count() {
    let mut test = ClockTest::started(3);
    test.machines[2].wall_ahead_us = 30 * DAY as i64;
    test.pass(2 * SECOND);
    let real = |test: &ClockTest| {
        let machine = &test.machines[0];
        machine.clock.as_ref().expect("it runs").real_us(machine.now(test.real_us))
    };
    assert_about(real(&test).expect("all are heard"), test.real_us, SECOND);
    test.stop(1);
    test.stop(2);
    test.pass(32 * SECOND);
    assert_eq!(real(&test), None, "one of three clocks is not a majority");
    test.machines.truncate(1);
    test.tick();
    assert_about(real(&test).expect("it is the only voter"), test.real_us, 100 * MILLI);
}

#[test]
fn extreme_clock_readings_cause_no_panic() {
    let mut test = ClockTest::started(3);
    let huge = ClockReading { wall_ms: u64::MAX, mono_us: u64::MAX, log_us: Some(u64::MAX) };
    let zero = ClockReading { wall_ms: 0, mono_us: 0, log_us: Some(0) };
    for reading in [huge, zero, huge] {
        let now = test.machines[0].now(test.real_us);
        let clock = test.machines[0].clock.as_mut().expect("it runs");
        clock.on_reading(id(1), reading, true, now);
        clock.on_tick(&(0..3).map(id).collect(), now);
        clock.on_applied(u64::MAX, 0, now);
        clock.now_ms(now);
    }
}

#[test]
fn a_reading_from_before_a_step_back_misleads_a_follower_only_until_the_next_one() {
    let now = Now { wall_ms: BEGIN / MILLI, mono_us: 0 };
    let reading = |log_us| ClockReading { wall_ms: now.wall_ms, mono_us: 0, log_us: Some(log_us) };
    let mut clock = LogClock::new(id(0), (0..2).map(id).collect(), ((BEGIN + DAY) / MILLI, 0), now);
    clock.on_applied(now.wall_ms, 0, now);
    clock.start_over(now);
    clock.on_reading(id(1), reading(BEGIN + DAY), true, now);
    assert_eq!(clock.now_ms(now), (BEGIN + DAY) / MILLI);
    clock.on_reading(id(1), reading(BEGIN), true, now);
    assert!(clock.now_ms(now) <= now.wall_ms + CLOCK_SKEW_MS_MAX);
}
