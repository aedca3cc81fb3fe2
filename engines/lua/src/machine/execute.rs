//! Runs instructions.
//!
//! The inner loop, [`Lua::run_in_registers`], runs the common cases of the instructions that need
//! only the registers and the heap. It leaves all others to the outer loop.

use std::rc::Rc;

use super::calls::{ALL, Frame, REGISTERS};
use super::heap::{Closure, Upvalue};
use super::operators::modulo;
use super::prototype::{FIRST_CONSTANT, Instruction, LIST_BATCH, Prototype, op, size_hint};
use super::table::{Absent, Table};
use super::value::{Id, Val, Word};
use super::{Anchor, Lua, Outcome};

impl Lua {
    /// Runs the functions of scripts until only this many frames are left.
    pub(super) fn execute(&mut self, floor: usize) -> Outcome<()> {
        while self.frames.len() > floor {
            let frame = *self.frame();
            let prototype = Rc::clone(self.prototype(&frame).expect("a library function has returned or failed"));
            self.run_frame(&prototype, frame)?;
        }
        Ok(())
    }

    /// Runs a function until it returns, or calls another function of a script.
    #[inline(always)]
    fn run_frame(&mut self, prototype: &Prototype, frame: Frame) -> Outcome<()> {
        let (Frame { base, mut pc, .. }, frames) = (frame, self.frames.len());
        loop {
            let instruction = self.run_in_registers(prototype, frame.closure, base, &mut pc);
            self.frame().pc = pc;
            let (a, b) = (base.wrapping_add(instruction.a()), instruction.b());
            match instruction.operation() {
                operation @ (op::CALL | op::TAIL_CALL) => {
                    if b != 0 {
                        self.top = a.wrapping_add(b);
                    }
                    self.begin_call(a, if operation == op::CALL { instruction.c().wrapping_sub(1) } else { ALL })?;
                    if self.frames.len() > frames {
                        if operation == op::TAIL_CALL {
                            let callee = self.prototype(&self.frames[frames]).expect("it has a frame");
                            self.replace_caller(callee.register_count.into());
                        }
                        return Ok(());
                    }
                }
                op::RETURN => {
                    if b != 0 {
                        self.top = a.wrapping_add(b).wrapping_sub(1);
                    }
                    self.close_upvalues(base);
                    self.frames.pop();
                    self.deliver(a, frame.at, frame.wanted);
                    return Ok(());
                }
                op::CONCAT => {
                    self.top = base.wrapping_add(prototype.register_count.into());
                    self.collect_if_due();
                    self.stack[a] = self.concatenate(base.wrapping_add(b), base.wrapping_add(instruction.c()))?;
                }
                op::CLOSURE => {
                    self.top = base.wrapping_add(prototype.register_count.into());
                    pc = self.create_closures(prototype, frame.closure, base, pc.wrapping_sub(1));
                }
                _ => pc = self.run_other(prototype, instruction, base, pc)?,
            }
        }
    }

    /// Returns the first instruction that it cannot run, and leaves `next_pc` behind it.
    #[inline(always)]
    fn run_in_registers(
        &mut self,
        prototype: &Prototype,
        closure: Id<Closure>,
        base: usize,
        next_pc: &mut usize,
    ) -> Instruction {
        let (code, constants, heap) = (&prototype.code[..], &prototype.constants[..], &mut self.heap);
        // The variables of open upvalues belong to calls further down.
        let (below, registers) = self.stack.split_at_mut(base);
        let registers: &mut [Word; REGISTERS] = registers.first_chunk_mut().expect("a call reserves its registers");
        let mut pc = *next_pc;
        let unfinished = loop {
            let instruction = Instruction(code[pc]);
            pc = pc.wrapping_add(1);
            let a = instruction.a();
            macro_rules! register {
                ($number:expr) => {
                    registers[$number % REGISTERS]
                };
            }
            macro_rules! operand {
                ($name:ident) => {
                    match instruction.$name() {
                        register @ ..FIRST_CONSTANT => registers[register],
                        constant => constants[constant - FIRST_CONSTANT],
                    }
                };
            }
            // An operand that is no number makes the result NaN.
            macro_rules! arithmetic {
                ($operation:expr) => {{
                    let result: f64 = $operation(operand!(b).float(), operand!(c).float());
                    if result.is_nan() {
                        break instruction;
                    }
                    registers[a] = Word::of_number(result);
                }};
            }
            // The next instruction is a jump.
            macro_rules! jump_if {
                ($condition:expr) => {
                    pc = if $condition { Instruction(code[pc]).target(pc.wrapping_add(1)) } else { pc.wrapping_add(1) }
                };
            }
            macro_rules! comparison {
                ($holds:expr) => {{
                    let (left, right) = (operand!(b).float(), operand!(c).float());
                    if left.is_nan() || right.is_nan() {
                        break instruction;
                    }
                    jump_if!($holds(&left, &right) == (a != 0));
                }};
            }
            macro_rules! upvalue {
                () => {{
                    let Closure::Script(_, upvalues) = &heap.closures[closure] else { unreachable!("it has code") };
                    upvalues[instruction.b()]
                }};
            }
            macro_rules! variable {
                ($upvalue:expr) => {
                    match &mut heap.upvalues[$upvalue] {
                        Upvalue::Open(slot) => &mut below[*slot],
                        Upvalue::Closed(value) => value,
                    }
                };
            }
            match instruction.operation() {
                op::MOVE => registers[a] = register!(instruction.b()),
                op::LOAD_CONSTANT => registers[a] = constants[instruction.bx()],
                op::LOAD_BOOL => {
                    registers[a] = Word::of_bool(instruction.b() != 0);
                    pc = pc.wrapping_add(usize::from(instruction.c() != 0));
                }
                op::LOAD_NIL if instruction.b() == a => registers[a] = Word::NIL,
                op::LOAD_NIL => registers[a..=instruction.b()].fill(Word::NIL),
                op::GET_UPVALUE => registers[a] = *variable!(upvalue!()),
                op::SET_UPVALUE => {
                    let upvalue = upvalue!();
                    heap.lowest_assigned_upvalue = heap.lowest_assigned_upvalue.min(upvalue.0);
                    *variable!(upvalue) = registers[a];
                }
                op::GET_GLOBAL => match heap.tables[self.globals].get(constants[instruction.bx()], &heap.strings) {
                    Word::NIL => break instruction,
                    value => registers[a] = value,
                },
                op::GET_TABLE => {
                    let Some(table) = register!(instruction.b()).table() else { break instruction };
                    let table = &heap.tables[table];
                    match table.get(operand!(c), &heap.strings) {
                        Word::NIL if !table.is_plain() => break instruction,
                        value => registers[a] = value,
                    }
                }
                op::SET_TABLE => {
                    let key = operand!(b);
                    match registers[a].table() {
                        Some(table) if heap.tables[table].is_plain() && is_valid_key(key) => {
                            heap.set(table, key, operand!(c));
                        }
                        _ => break instruction,
                    }
                }
                op::ADD => arithmetic!(|left, right| left + right),
                op::SUBTRACT => arithmetic!(|left, right| left - right),
                op::MULTIPLY => arithmetic!(|left, right| left * right),
                op::DIVIDE => arithmetic!(|left, right| left / right),
                op::MODULO => arithmetic!(modulo),
                op::NOT => registers[a] = Word::of_bool(!register!(instruction.b()).is_truthy()),
                op::LENGTH => {
                    let object = register!(instruction.b());
                    registers[a] = Word::of_number(match (object.table(), object.string()) {
                        (Some(table), _) if heap.tables[table].absent != Absent::Spilled => {
                            heap.tables[table].length() as f64
                        }
                        (_, Some(string)) => heap.strings.get(string).len() as f64,
                        (_, None) => break instruction,
                    });
                }
                op::JUMP => pc = instruction.target(pc),
                op::EQUAL => {
                    let (left, right) = (operand!(b), operand!(c));
                    let are_equal = if left.is_number() { left.float() == right.float() } else { left == right };
                    if !are_equal && left.table().is_some() && right.table().is_some() {
                        break instruction;
                    }
                    jump_if!(are_equal == (a != 0));
                }
                op::LESS => comparison!(f64::lt),
                op::LESS_OR_EQUAL => comparison!(f64::le),
                op::TEST => jump_if!(registers[a].is_truthy() == (instruction.c() != 0)),
                op::TEST_AND_SET => {
                    let value = register!(instruction.b());
                    let jumps = value.is_truthy() == (instruction.c() != 0);
                    if jumps {
                        registers[a] = value;
                    }
                    jump_if!(jumps);
                }
                op::FOR_LOOP => {
                    let (limit, step) = (register!(a + 1).float(), register!(a + 2).float());
                    let index = registers[a].float() + step;
                    if if step > 0.0 { index <= limit } else { limit <= index } {
                        (registers[a], register!(a + 3)) = (Word::of_number(index), Word::of_number(index));
                        pc = instruction.target(pc);
                    }
                }
                op::ITERATE => {
                    let (iterator, control) = (registers[a], register!(a + 2));
                    let Some(table) = register!(a + 1).table() else { break instruction };
                    let table = &heap.tables[table];
                    if table.absent != Absent::Nil {
                        break instruction;
                    }
                    let (key, value) = if iterator == self.anchors[Anchor::Ipairs as usize] && control.float() >= 0.0 {
                        let index = (control.float() as i64).wrapping_add(1);
                        (Word::of_number(index as f64), table.element(index))
                    } else if iterator == self.anchors[Anchor::Pairs as usize]
                        && let Some(entry) = table.next(control, &heap.strings)
                    {
                        entry
                    } else {
                        break instruction;
                    };
                    if instruction.c() > 2 {
                        registers[a + 5..a + 3 + instruction.c()].fill(Word::NIL);
                    }
                    (register!(a + 2), register!(a + 3), register!(a + 4)) = (key, key, value);
                    jump_if!(!value.is_nil());
                }
                _ => break instruction,
            }
        };
        *next_pc = pc;
        unfinished
    }

    /// Runs an instruction that may allocate, fail or call a metamethod. Returns the position of
    /// the next one.
    #[inline(never)]
    fn run_other(&mut self, prototype: &Prototype, instruction: Instruction, base: usize, pc: usize) -> Outcome<usize> {
        let (a, b, c) = (base + instruction.a(), instruction.b(), instruction.c());
        let results_end = std::mem::replace(&mut self.top, base + usize::from(prototype.register_count));
        let slot = |operand: usize| (operand < FIRST_CONSTANT).then(|| base + operand);
        let operand = |lua: &Lua, operand: usize| match slot(operand) {
            Some(slot) => lua.stack[slot].val(),
            None => prototype.constants[operand - FIRST_CONSTANT].val(),
        };
        let jump_if = |condition: bool| if condition { Instruction(prototype.code[pc]).target(pc + 1) } else { pc + 1 };
        let result = match instruction.operation() {
            op::GET_GLOBAL => {
                self.index(Val::Table(self.globals), prototype.constants[instruction.bx()].val(), None)?
            }
            op::GET_TABLE => self.index(operand(self, b), operand(self, c), slot(b))?,
            op::GET_METHOD => {
                let (object, name) = (operand(self, b), operand(self, c));
                self.stack[a + 1] = object.into();
                self.index(object, name, slot(b))?
            }
            op::SET_GLOBAL => {
                let name = prototype.constants[instruction.bx()].val();
                return self.assign(Val::Table(self.globals), name, self.stack[a].val(), None).map(|()| pc);
            }
            op::SET_TABLE => {
                return self.assign(self.stack[a].val(), operand(self, b), operand(self, c), Some(a)).map(|()| pc);
            }
            op::NEW_TABLE => {
                self.collect_if_due();
                Val::Table(self.heap.add_table(Table::with_sizes(size_hint(b), size_hint(c))))
            }
            operation @ op::ADD..=op::NEGATE => {
                let c = if operation == op::NEGATE { b } else { c };
                self.arithmetic(operation, [operand(self, b), operand(self, c)], [slot(b), slot(c)])?
            }
            op::LENGTH => {
                let Val::Table(table) = operand(self, b) else {
                    return Err(self.operand_error("get length of", operand(self, b), slot(b)));
                };
                self.load_table(table);
                Val::Num(self.heap.tables[table].length() as f64)
            }
            operation @ op::EQUAL..=op::LESS_OR_EQUAL => {
                let holds = match (operation, operand(self, b), operand(self, c)) {
                    (op::EQUAL, left, right) => self.equals(left, right)?,
                    (op::LESS, left, right) => self.is_less(left, right)?,
                    (_, left, right) => self.is_less_or_equal(left, right)?,
                };
                return Ok(jump_if(holds == (instruction.a() != 0)));
            }
            op::FOR_PREPARE => return self.prepare_loop(a).map(|()| instruction.target(pc)),
            op::ITERATE => {
                self.top = a + 3;
                (a..a + 3).for_each(|slot| self.push(self.stack[slot]));
                self.call_at(a + 3, c)?;
                self.stack[a + 2] = self.stack[a + 3];
                return Ok(jump_if(!self.stack[a + 3].is_nil()));
            }
            op::SET_LIST => {
                let batch = if c == 0 { prototype.code[pc] as usize } else { c };
                self.set_list(a, if b == 0 { results_end } else { a + 1 + b }, (batch - 1) * LIST_BATCH);
                return Ok(pc + usize::from(c == 0));
            }
            op::CLOSE => {
                self.close_upvalues(a);
                return Ok(pc);
            }
            op::VARARG => {
                let first = self.frame().at + 1 + usize::from(prototype.parameter_count);
                self.reserve(a + (base - first));
                self.top = base;
                self.deliver(first, a, b.wrapping_sub(1));
                return Ok(pc);
            }
            operation => unreachable!("the compiler has no operation {operation}"),
        };
        self.stack[a] = result.into();
        Ok(pc)
    }

    /// Turns the three values of a numeric `for` into numbers, and goes one step back.
    fn prepare_loop(&mut self, first: usize) -> Outcome<()> {
        let number = |offset: usize, name: &str| {
            let number = self.number(self.stack[first + offset].val());
            number.ok_or_else(|| self.runtime_error(&format!("'for' {name} must be a number")))
        };
        let (start, limit, step) = (number(0, "initial value")?, number(1, "limit")?, number(2, "step")?);
        self.stack[first..first + 3].copy_from_slice(&[start - step, limit, step].map(|it| Val::Num(it).into()));
        Ok(())
    }

    /// Copies the values above a table into its array, from this position on.
    fn set_list(&mut self, at: usize, end: usize, position: usize) {
        let table = self.stack[at].table().expect("a constructor has created it");
        let values = &self.stack[at + 1..end];
        self.heap.resizing(table, |table, strings| {
            table.reserve(position + values.len(), strings);
            table.array[position..][..values.len()].copy_from_slice(values);
        });
    }

    /// Runs the instructions from `pc` on while they create closures, since a script often begins
    /// with dozens. Returns the position of the next instruction.
    #[inline(never)]
    fn create_closures(&mut self, prototype: &Prototype, outer: Id<Closure>, base: usize, mut pc: usize) -> usize {
        while let instruction = Instruction(prototype.code[pc])
            && instruction.operation() == op::CLOSURE
        {
            self.collect_if_due();
            let inner = &prototype.inner[instruction.bx()];
            // Each capture is an instruction that names a register or an upvalue.
            let captures = &prototype.code[pc.wrapping_add(1)..][..inner.upvalue_count.into()];
            let capture = |capture: &u32| {
                let capture = Instruction(*capture);
                if capture.operation() == op::MOVE {
                    return self.capture(base.wrapping_add(capture.b()));
                }
                let Closure::Script(_, upvalues) = &self.heap.closures[outer] else { unreachable!("it has code") };
                upvalues[capture.b()]
            };
            let closure = Closure::Script(Rc::clone(inner), captures.iter().map(capture).collect());
            self.stack[base.wrapping_add(instruction.a())] = self.heap.add_closure(closure).into();
            pc = pc.wrapping_add(1 + captures.len());
        }
        pc
    }
}

#[inline(always)]
fn is_valid_key(key: Word) -> bool {
    !key.float().is_nan() || !(key.is_number() || key.is_nil())
}
