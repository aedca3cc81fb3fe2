//! Coroutines. One that runs is on top of its resumer's stack. When it yields, its slots, frames
//! and open upvalues move to the heap.

use super::calls::{ALL, DEPTH_MAX, Frame, REGISTERS};
use super::heap::Upvalue;
use super::value::{Id, Val, Word};
use super::{Lua, LuaError, Outcome};

pub(crate) type ThreadRef = Id<Coroutine>;

#[derive(Copy, Clone, Default, Eq, PartialEq)]
pub(crate) enum Status {
    Suspended,
    Running,
    /// It has resumed another one.
    Normal,
    #[default]
    Dead,
}

impl Status {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Status::Suspended => "suspended",
            Status::Running => "running",
            Status::Normal => "normal",
            Status::Dead => "dead",
        }
    }
}

/// A coroutine. Its lists are empty unless it is suspended, and its slots count from 0.
#[derive(Default)]
pub struct Coroutine {
    pub(super) status: Status,
    pub(super) stack: Vec<Word>,
    /// The last one is that of `yield`. There is none before the first resumption.
    pub(super) frames: Vec<Frame>,
    /// They are closed for now, and open again at these slots.
    pub(super) upvalues: Vec<(usize, Id<Upvalue>)>,
}

impl Coroutine {
    pub(super) fn bytes(&self) -> usize {
        64 + 8 * (self.stack.len() + self.upvalues.len()) + 24 * self.frames.len()
    }
}

/// The innermost coroutine that has been resumed.
#[derive(Copy, Clone)]
pub(super) struct Running {
    coroutine: ThreadRef,
    /// The number of frames below its own.
    pub(super) floor: usize,
    /// It can yield only at this depth of Rust's stack.
    depth: u32,
}

impl Lua {
    pub(crate) fn new_coroutine(&mut self, function: Val) -> Val {
        let coroutine = Coroutine { status: Status::Suspended, stack: vec![function.into()], ..Coroutine::default() };
        Val::Thread(self.heap.add_coroutine(coroutine))
    }

    pub(crate) fn running_coroutine(&self) -> Option<ThreadRef> {
        self.running.map(|running| running.coroutine)
    }

    pub(crate) fn status(&self, coroutine: ThreadRef) -> Status {
        if self.running_coroutine() == Some(coroutine) {
            Status::Running
        } else {
            self.heap.coroutines[coroutine].status
        }
    }

    /// The error with which a library function yields its arguments.
    pub(crate) fn yield_arguments(&self) -> LuaError {
        match self.running {
            Some(running) if running.depth == self.depth => LuaError::Yield,
            _ => self.runtime_error("attempt to yield across metamethod/C-call boundary"),
        }
    }

    /// Resumes a coroutine with the running library function's arguments from `n` on, and replaces
    /// them by what it yields or returns. If it fails, removes them and returns the error's value.
    pub(crate) fn resume(&mut self, coroutine: ThreadRef, n: usize) -> Result<(), Val> {
        let (start, floor, base, depth) = (self.base + n - 1, self.frames.len(), self.base, self.depth);
        let outcome = match self.status(coroutine) {
            Status::Suspended if depth + 1 >= DEPTH_MAX => Err(self.runtime_error("C stack overflow")),
            Status::Suspended => {
                self.depth += 1;
                let resumer = self.running.replace(Running { coroutine, floor, depth: self.depth });
                let outcome = self.restore(coroutine, start).and_then(|()| self.execute(floor));
                (self.running, self.base, self.depth) = (resumer, base, depth);
                self.heap.coroutines[coroutine].status = Status::Dead;
                outcome
            }
            status @ (Status::Running | Status::Normal | Status::Dead) => {
                Err(self.runtime_error(&format!("cannot resume {} coroutine", status.name())))
            }
        };
        match outcome {
            Ok(()) => {}
            Err(LuaError::Yield) => self.suspend(coroutine, start, floor),
            Err(error) => {
                self.close_upvalues(start);
                self.frames.truncate(floor);
                self.top = start;
                return Err(self.error_value(error));
            }
        }
        Ok(())
    }

    /// Puts a coroutine on the stack, and passes it the values from the slot `start` on.
    fn restore(&mut self, coroutine: ThreadRef, start: usize) -> Outcome<()> {
        let resumed = Coroutine { status: Status::Normal, ..Coroutine::default() };
        let saved = std::mem::replace(&mut self.heap.coroutines[coroutine], resumed);
        self.heap.object_bytes -= saved.bytes() - Coroutine::default().bytes();
        let Coroutine { stack, mut frames, upvalues, .. } = saved;
        let values = start + stack.len();
        self.reserve(self.top + stack.len() + REGISTERS);
        self.stack.copy_within(start..self.top, values);
        self.stack[start..values].copy_from_slice(&stack);
        self.top += stack.len();
        for (offset, upvalue) in upvalues {
            let slot = start + offset;
            if let Upvalue::Closed(value) = std::mem::replace(&mut self.heap.upvalues[upvalue], Upvalue::Open(slot)) {
                self.stack[slot] = value;
            }
            self.open_upvalues.push((slot, upvalue));
        }
        let Some(yielding) = frames.pop() else { return self.begin_call(start, ALL) };
        self.frames.extend(frames.iter().map(|it| Frame { at: start + it.at, base: start + it.base, ..*it }));
        self.deliver(values, start + yielding.at, yielding.wanted);
        Ok(())
    }

    /// Takes a coroutine off the stack, and leaves what it yields from the slot `start` on.
    fn suspend(&mut self, coroutine: ThreadRef, start: usize, floor: usize) {
        let values = self.frame().base;
        let own = &self.open_upvalues[self.open_upvalues.partition_point(|(slot, _)| *slot < start)..];
        let suspended = Coroutine {
            status: Status::Suspended,
            stack: self.stack[start..values].to_vec(),
            frames: self
                .frames
                .drain(floor..)
                .map(|it| Frame { at: it.at - start, base: it.base - start, ..it })
                .collect(),
            upvalues: own.iter().map(|(slot, upvalue)| (slot - start, *upvalue)).collect(),
        };
        self.heap.charge(suspended.bytes() - Coroutine::default().bytes());
        self.heap.coroutines[coroutine] = suspended;
        self.close_upvalues(start);
        self.deliver(values, start, ALL);
    }
}
