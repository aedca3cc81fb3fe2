//! A bounded queue of outgoing frames for one stream. Any thread can add frames without blocking,
//! and one writer takes all of them at once.

use std::future::poll_fn;
use std::mem;
use std::sync::{Mutex, MutexGuard};
use std::task::{Poll, Waker};

use outboard_wire::wakeups;

use crate::frame::Frame;

/// The limits of a queue.
#[derive(Copy, Clone, Debug)]
pub(crate) struct QueueLimits {
    pub(crate) frames_max: usize,
    pub(crate) bytes_max: usize,
}

/// Why a frame was not queued.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum PushError {
    /// The queue is full.
    Full,
    /// The queue is closed, because there is no writer.
    Closed,
}

/// The queue. Invariant: a closed queue is empty.
#[derive(Debug)]
pub(crate) struct Outbox {
    limits: QueueLimits,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    open: bool,
    finishing: bool,
    bytes: usize,
    frames: Vec<Frame>,
    /// The writer, while it waits.
    writer: Option<Waker>,
}

impl Outbox {
    pub(crate) fn new(limits: QueueLimits, open: bool) -> Outbox {
        let state = State { open, finishing: false, bytes: 0, frames: Vec::new(), writer: None };
        Outbox { limits, state: Mutex::new(state) }
    }

    /// Adds a frame. A queue that is at most half full accepts a frame of any size, so that a long
    /// entry is not dropped because a few short ones wait.
    pub(crate) fn push(&self, frame: Frame) -> Result<(), PushError> {
        let mut state = self.lock();
        if !state.open || state.finishing {
            return Err(PushError::Closed);
        }
        let has_room = state.bytes + frame.bytes() <= self.limits.bytes_max || state.bytes <= self.limits.bytes_max / 2;
        if state.frames.len() >= self.limits.frames_max || !has_room {
            return Err(PushError::Full);
        }
        state.bytes += frame.bytes();
        state.frames.push(frame);
        wake_writer(state);
        Ok(())
    }

    /// Moves all queued frames to `frames`, which must be empty. Waits if there are none. Returns
    /// false when the queue is closed, or finishing and empty. Cancel-safe.
    pub(crate) async fn take_all(&self, frames: &mut Vec<Frame>) -> bool {
        debug_assert!(frames.is_empty(), "the writer has written the previous frames");
        let take = poll_fn(|cx| {
            let mut state = self.lock();
            if !state.frames.is_empty() {
                mem::swap(&mut state.frames, frames);
                state.bytes = 0;
                return Poll::Ready(true);
            }
            if !state.open || state.finishing {
                return Poll::Ready(false);
            }
            state.writer = Some(cx.waker().clone());
            Poll::Pending
        });
        take.await
    }

    /// Opens the queue for a new connection.
    pub(crate) fn open(&self) {
        let mut state = self.lock();
        state.open = true;
        state.finishing = false;
    }

    /// Accepts no more frames. Queued frames can still be written.
    pub(crate) fn finish(&self) {
        let mut state = self.lock();
        state.finishing = true;
        wake_writer(state);
    }

    /// Closes the queue, and returns the frames that were not written.
    pub(crate) fn close(&self) -> Vec<Frame> {
        let mut state = self.lock();
        state.open = false;
        state.bytes = 0;
        let frames = mem::take(&mut state.frames);
        wake_writer(state);
        frames
    }

    /// Whether the queue is closed.
    pub(crate) fn is_closed(&self) -> bool {
        !self.lock().open
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panics while it holds this lock")
    }
}

fn wake_writer(mut state: MutexGuard<'_, State>) {
    let writer = state.writer.take();
    drop(state);
    if let Some(writer) = writer {
        wakeups::wake(writer);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn frame(bytes: usize) -> Frame {
        Frame::free(None, Bytes::from(vec![0; bytes]))
    }

    #[test]
    fn an_outbox_is_bounded_by_count_and_by_bytes() {
        let queue = Outbox::new(QueueLimits { frames_max: 3, bytes_max: 10 }, true);
        assert_eq!([4, 4, 4, 2].map(|bytes| queue.push(frame(bytes))), [Ok(()), Ok(()), Err(PushError::Full), Ok(())]);
        assert_eq!(queue.push(frame(0)), Err(PushError::Full));
        assert_eq!(queue.close().len(), 3);
        assert_eq!(queue.push(frame(0)), Err(PushError::Closed));
        queue.open();
        assert_eq!([1, 11, 1].map(|bytes| queue.push(frame(bytes))), [Ok(()), Ok(()), Err(PushError::Full)]);
    }

    #[tokio::test]
    async fn the_writer_takes_all_and_ends_when_the_outbox_finished() {
        let queue = Outbox::new(QueueLimits { frames_max: 9, bytes_max: 99 }, true);
        let mut frames = Vec::new();
        for _ in 0..5 {
            queue.push(frame(1)).expect("the queue has space");
        }
        queue.finish();
        assert!(queue.take_all(&mut frames).await);
        assert_eq!(frames.len(), 5);
        frames.clear();
        assert!(!queue.take_all(&mut frames).await);
    }
}
