//! Schedules with read leases: the settings with which their nodes start, and the check that no
//! lease outlasts the election of another leader.

use crate::checks::{Checked, violation};
use crate::random::Random;
use crate::simulation::Simulation;
use outboard_node::ELECTION_TIMEOUT;
use outboard_node::stepped::LeaseSetting;
use std::time::Duration;

/// Percentage of the starts that have the lease turned on.
const ON_PERCENT: u32 = 85;
const ELECTION_TIMEOUTS: [Duration; 3] = [Duration::from_millis(300), ELECTION_TIMEOUT, Duration::from_secs(1)];

impl Simulation<'_> {
    /// Draws the lease setting and the election timeout for the next start of a node.
    pub(crate) fn draw_lease_settings(&mut self, number: usize) -> (LeaseSetting, Duration) {
        if !self.plan.uses_read_leases() {
            return (LeaseSetting::NeverOn, ELECTION_TIMEOUT);
        }
        let node = &mut self.nodes[number];
        let mut random = Random::of(self.plan.seed ^ node.epoch << 40 ^ node.id.0 << 32, "read lease");
        let is_on = random.percent(ON_PERCENT);
        node.had_read_lease |= is_on;
        (LeaseSetting::new(is_on, node.had_read_lease), *random.pick(&ELECTION_TIMEOUTS))
    }

    /// Checks that no node has a lease once a later term has had a leader. A stale read would also
    /// need a write and a read at the right moments.
    pub(crate) fn check_read_leases(&self) -> Checked {
        if !self.plan.uses_read_leases() {
            return Ok(());
        }
        let led = self.checks.last_led_term();
        for (node, live) in self.nodes.iter().filter_map(|node| Some((node, node.live.as_ref()?))) {
            if live.raft().term() < led && live.has_read_lease(node.clock(self.now)) {
                return violation("read leases", format!("{} has a lease although term {led} has a leader", node.id));
            }
        }
        Ok(())
    }
}
