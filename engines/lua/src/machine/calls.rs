//! The stack: calls and their frames, arguments, results and upvalues.

use std::rc::Rc;

use super::heap::{Closure, Function, Upvalue};
use super::prototype::Prototype;
use super::strings::Event;
use super::table::Table;
use super::value::{Id, Val, Word};
use super::{Lua, Outcome};

/// The stack has this many slots from the base of a script's function on, so that an operand of
/// eight bits needs no check.
pub(super) const REGISTERS: usize = 256;

/// As a number of results: as many as the function returns.
pub(crate) const ALL: usize = usize::MAX;

/// The most active calls, as in Lua.
const FRAMES_MAX: usize = 20_000;

/// The most calls that can be nested on the stack of Rust. They fit the stack of the sandbox.
pub(super) const DEPTH_MAX: u32 = 200;

/// The first upvalue makes room for this many, because growing a list costs much fuel.
const FIRST_UPVALUES: usize = 32;

/// An active call.
#[derive(Copy, Clone)]
pub(super) struct Frame {
    pub(super) closure: Id<Closure>,
    /// The slot of the function, and later of its first result.
    pub(super) at: usize,
    /// The slot of the first register or argument.
    pub(super) base: usize,
    /// The position of the next instruction.
    pub(super) pc: usize,
    /// The number of results that the caller takes.
    pub(super) wanted: usize,
    /// How many calls have ended in a tail call that has led to this one.
    pub(super) tail_calls: u32,
}

impl Lua {
    /// The arguments of the running library function, and what it has pushed.
    #[inline(always)]
    pub fn arguments(&self) -> &[Word] {
        &self.stack[self.base..self.top]
    }

    pub(crate) fn arguments_mut(&mut self) -> &mut [Word] {
        &mut self.stack[self.base..self.top]
    }

    /// The upvalues of the running library function.
    pub(crate) fn upvalues(&mut self) -> &mut [Val] {
        let running = self.frame().closure;
        match &mut self.heap.closures[running] {
            Closure::Library(_, upvalues) => upvalues,
            Closure::Script(..) => &mut [],
        }
    }

    /// Puts a value on the stack, where the collector sees it.
    #[inline(always)]
    pub fn push(&mut self, value: impl Into<Word>) {
        self.reserve(self.top.wrapping_add(1));
        self.stack[self.top] = value.into();
        self.top = self.top.wrapping_add(1);
    }

    #[inline(always)]
    pub(super) fn reserve(&mut self, slots: usize) {
        if slots > self.stack.len() {
            self.grow(slots);
        }
    }

    #[cold]
    fn grow(&mut self, slots: usize) {
        self.stack.resize(slots + REGISTERS, Word::NIL);
    }

    #[inline(always)]
    pub(super) fn frame(&mut self) -> &mut Frame {
        self.frames.last_mut().expect("a function is running")
    }

    pub(super) fn prototype(&self, frame: &Frame) -> Option<&Rc<Prototype>> {
        match &self.heap.closures[frame.closure] {
            Closure::Script(prototype, _) => Some(prototype),
            Closure::Library(..) => None,
        }
    }

    /// Calls a function, and returns its first result.
    pub fn call(&mut self, function: Val, arguments: &[Val]) -> Outcome<Val> {
        let at = self.top;
        self.push(function);
        arguments.iter().for_each(|argument| self.push(*argument));
        self.call_at(at, 1)?;
        self.top = at;
        Ok(self.stack[at].val())
    }

    /// Calls the function in a slot with the values above it. The results replace them all.
    pub(super) fn call_at(&mut self, at: usize, wanted: usize) -> Outcome<()> {
        if self.depth + 1 >= DEPTH_MAX {
            return Err(self.runtime_error("C stack overflow"));
        }
        self.depth += 1;
        let floor = self.frames.len();
        self.begin_call(at, wanted)?;
        self.execute(floor)?;
        self.depth -= 1;
        Ok(())
    }

    /// Calls the running library function's argument `n` with the ones after it, and replaces them
    /// by the results. If the call fails, removes them and returns the error's value.
    pub(crate) fn call_protected(&mut self, n: usize, wanted: usize) -> Result<(), Val> {
        let (at, floor, base, depth) = (self.base + n - 1, self.frames.len(), self.base, self.depth);
        self.call_at(at, wanted).map_err(|error| {
            self.close_upvalues(at);
            self.frames.truncate(floor);
            (self.base, self.top, self.depth) = (base, at, depth);
            self.error_value(error)
        })
    }

    /// Removes all but the first values of the running library function.
    pub(crate) fn truncate(&mut self, count: usize) {
        self.top = self.top.min(self.base + count);
    }

    /// Runs a library function, or pushes the frame of a script's function.
    #[inline(always)]
    pub(super) fn begin_call(&mut self, at: usize, wanted: usize) -> Outcome<()> {
        let closure = match self.stack[at].function() {
            Some(closure) => closure,
            None => self.insert_call_method(at)?,
        };
        if self.frames.len() >= FRAMES_MAX {
            return Err(self.runtime_error("stack overflow"));
        }
        let mut frame = Frame { closure, at, base: at.wrapping_add(1), pc: 0, wanted, tail_calls: 0 };
        match &self.heap.closures[closure] {
            Closure::Library(function, _) => self.call_library(*function, frame),
            Closure::Script(prototype, _) => {
                let (parameters, registers) = (prototype.parameter_count.into(), prototype.register_count.into());
                let mut given = self.top.wrapping_sub(frame.base).min(parameters);
                if prototype.is_vararg() {
                    (frame.base, given) = self.move_parameters(frame.base, parameters, prototype.needs_arg_table());
                }
                self.reserve(frame.base.wrapping_add(REGISTERS));
                self.stack[frame.base..][given..registers].fill(Word::NIL);
                self.frames.push(frame);
                Ok(())
            }
        }
    }

    #[inline(always)]
    fn call_library(&mut self, function: Function, frame: Frame) -> Outcome<()> {
        self.collect_if_due();
        let base = std::mem::replace(&mut self.base, frame.base);
        self.frames.push(frame);
        let results = function(self).map_err(|error| self.locate(error))?;
        self.frames.pop();
        self.base = base;
        self.deliver(self.top - results as usize, frame.at, frame.wanted);
        Ok(())
    }

    /// Puts the metamethod `__call` below a value that is no function.
    #[cold]
    fn insert_call_method(&mut self, at: usize) -> Outcome<Id<Closure>> {
        let called = self.stack[at].val();
        let Val::Function(method) = self.metamethod(called, Event::Call) else {
            return Err(self.operand_error("call", called, Some(at)));
        };
        self.push(Val::Function(method));
        self.stack[at..self.top].rotate_right(1);
        Ok(method)
    }

    /// Copies the named parameters above all arguments, so that the others stay below the frame.
    /// Returns the frame's base, and the number of registers that are set.
    fn move_parameters(&mut self, first: usize, parameters: usize, needs_arg_table: bool) -> (usize, usize) {
        (self.top..first + parameters).for_each(|_| self.push(Word::NIL));
        let base = self.top;
        for slot in first..first + parameters {
            let argument = std::mem::replace(&mut self.stack[slot], Word::NIL);
            self.push(argument);
        }
        if needs_arg_table {
            let others = &self.stack[first + parameters..base];
            let table = self.heap.add_table(Table { array: others.into(), ..Table::with_sizes(0, 1) });
            let name = Val::Str(self.heap.strings.intern(b"n"));
            self.heap.set(table, name.into(), Word::of_number(others.len() as f64));
            self.push(Val::Table(table));
        }
        (base, self.top - base)
    }

    /// Moves the results from a slot up to `top` down to the slot `to`.
    #[inline(always)]
    pub(super) fn deliver(&mut self, from: usize, to: usize, wanted: usize) {
        if wanted == 1 {
            self.stack[to] = if from < self.top { self.stack[from] } else { Word::NIL };
            self.top = to.wrapping_add(1);
        } else if wanted == 0 {
            self.top = to;
        } else {
            self.deliver_several(from, to, wanted);
        }
    }

    fn deliver_several(&mut self, from: usize, to: usize, wanted: usize) {
        let count = (self.top - from).min(wanted);
        self.stack.copy_within(from..from + count, to);
        self.top = to + count;
        if wanted != ALL {
            (count..wanted).for_each(|_| self.push(Word::NIL));
        }
    }

    /// Lets the call that has just begun take the place of its caller.
    pub(super) fn replace_caller(&mut self, registers: usize) {
        let callee = self.frames.pop().expect("a call has begun");
        let caller = *self.frame();
        self.close_upvalues(caller.base);
        self.stack.copy_within(callee.at..callee.base + registers, caller.at);
        let (base, tail_calls) = (caller.at + (callee.base - callee.at), caller.tail_calls.saturating_add(1));
        *self.frame() = Frame { closure: callee.closure, base, pc: 0, tail_calls, ..caller };
    }

    /// The upvalue for a slot, which all closures share.
    #[inline(always)]
    pub(super) fn capture(&mut self, slot: usize) -> Id<Upvalue> {
        let position = match self.open_upvalues[..] {
            [] => {
                self.open_upvalues.reserve(FIRST_UPVALUES);
                self.heap.upvalues.reserve(FIRST_UPVALUES);
                0
            }
            // Most functions of a script use its first variable, such as a name for a library.
            [(first, upvalue), ..] if first == slot => return upvalue,
            [.., (last, _)] if last < slot => self.open_upvalues.len(),
            _ => match self.open_upvalues.binary_search_by_key(&slot, |(slot, _)| *slot) {
                Ok(found) => return self.open_upvalues[found].1,
                Err(position) => position,
            },
        };
        let upvalue = self.heap.add_upvalue(Upvalue::Open(slot));
        self.open_upvalues.insert(position, (slot, upvalue));
        upvalue
    }

    /// Moves the variables from a slot on into their upvalues.
    #[inline(always)]
    pub(super) fn close_upvalues(&mut self, first: usize) {
        while let Some((slot, upvalue)) = self.open_upvalues.pop_if(|(slot, _)| *slot >= first) {
            self.heap.upvalues[upvalue] = Upvalue::Closed(self.stack[slot]);
        }
    }
}
