//! The fault that leaves no room on any disk. A large write is then refused, which stops the consumers until
//! the operator drains the queues or frees space. Returns must run all the same.

use super::QueueStep;
use crate::clients::{Purpose, command};
use crate::faults::FaultEnd;
use crate::plan::{Fault, MILLI, SECOND};
use crate::simulation::{Simulation, Step};
use outboard_wire::client::{Consistency, RequestBody, UpdateRequest};
use outboard_wire::returns::QueueChange;

/// The free space of a disk without room, in bytes.
pub(crate) const NO_ROOM_FREE_BYTES: u64 = 2 << 10;

impl Simulation<'_> {
    /// Takes the room of all disks for some seconds.
    pub(crate) fn take_room(&mut self) -> bool {
        if !self.plan.queues || !self.queues.has_room {
            return false;
        }
        let random = self.fault_random(Fault::NoRoom);
        let lasts = random.between(SECOND, 8 * SECOND);
        let drains_after = random.between(SECOND, 2 * lasts);
        let writes_after = random.between(200 * MILLI, SECOND);

        self.trace.line(self.now, || format!("no disk has room for {lasts} us"));
        self.queues.has_room = false;
        self.plan_in(writes_after, Step::Queue(QueueStep::LargeWrite));
        self.plan_in(drains_after, Step::FaultEnd(FaultEnd::Drain));
        self.plan_in(lasts, Step::FaultEnd(FaultEnd::Room));
        true
    }

    pub(super) fn send_large_write(&mut self) {
        let arguments = vec!["SET".into(), format!("large-{}", self.now), "v".repeat(NO_ROOM_FREE_BYTES as usize / 4)];
        self.send_to_any(command(arguments, Consistency::Linearizable, None));
    }

    pub(crate) fn drain_queues(&mut self) {
        self.send_to_any(RequestBody::Update(UpdateRequest::Queues(QueueChange::Drain)));
    }

    fn send_to_any(&mut self, body: RequestBody) {
        if let Some(node) = self.any_live(Fault::NoRoom).filter(|_| self.heal.is_none()) {
            let request = self.request(body);
            self.send_request(node, request, Purpose::Operator);
        }
    }
}
