//! Waits for readable sockets, with deadlines that are finer than a millisecond.

use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::io::{Result, retry_on_intr};
use std::num::NonZeroU64;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Instant;

/// Number of sockets that one wait returns, so that reading them does not delay a deadline much.
const EVENTS_MAX: usize = 64;

pub(crate) struct Poller(OwnedFd);

/// Makes the timers of this thread precise. It must not start servers, which would inherit that.
pub(crate) fn sharpen_timers() -> Result<()> {
    rustix::thread::set_current_timer_slack(Some(NonZeroU64::MIN))
}

impl Poller {
    pub(crate) fn new() -> Result<Poller> {
        epoll::create(epoll::CreateFlags::CLOEXEC).map(Poller)
    }

    pub(crate) fn add(&self, socket: impl AsFd, index: usize) -> Result<()> {
        epoll::add(&self.0, socket, epoll::EventData::new_u64(index as u64), epoll::EventFlags::IN)
    }

    pub(crate) fn remove(&self, socket: impl AsFd) -> Result<()> {
        epoll::delete(&self.0, socket)
    }

    /// Returns the indexes of readable sockets, or none at the deadline.
    pub(crate) fn wait(&self, deadline: Instant) -> Result<impl Iterator<Item = usize> + use<>> {
        let mut events = Vec::with_capacity(EVENTS_MAX);
        retry_on_intr(|| {
            let timeout = Timespec::try_from(deadline.saturating_duration_since(Instant::now())).ok();
            epoll::wait(&self.0, spare_capacity(&mut events), timeout.as_ref())
        })?;
        Ok(events.into_iter().map(|event| event.data.u64() as usize))
    }
}
