//! Errors, with the positions and the names of variables that Lua puts into their messages.
//!
//! The frames of failed calls stay until something catches the error.

use super::Lua;
use super::prototype::{FIRST_CONSTANT, Instruction, Prototype, op};
use super::value::Val;

/// A message shows at most this many bytes of the name of a chunk.
const CHUNK_NAME_BYTES_MAX: usize = 59;

/// The result of a library function is the number of values that it has pushed.
pub type Outcome<T = u32> = Result<T, LuaError>;

/// Why a call has not returned.
pub enum LuaError {
    /// A library function has failed. The position of its caller is added to the message.
    Failure(Box<str>),
    /// A complete message.
    Message(Box<str>),
    /// A script has raised this value.
    Raised(Val),
    /// The running coroutine yields the arguments of the last call.
    Yield,
}

/// The error of a library function.
#[cold]
pub fn failure(message: impl Into<String>) -> LuaError {
    LuaError::Failure(message.into().into())
}

/// How a message names a chunk. A title after `=` loses its end, and a file after `@` its start.
/// Any other name is source code. The lengths are those of Lua.
pub(crate) fn shown_chunk_name(name: &[u8], bytes_max: usize) -> Vec<u8> {
    let (file_bytes_max, code_bytes_max) = (bytes_max - 7, bytes_max - 16);
    match name {
        [b'=', title @ ..] => title[..title.len().min(bytes_max)].to_vec(),
        [b'@', file @ ..] if file.len() > file_bytes_max => [b"...", &file[file.len() - file_bytes_max..]].concat(),
        [b'@', file @ ..] => file.to_vec(),
        code => {
            let shown = code.iter().take(code_bytes_max).take_while(|byte| !matches!(byte, b'\r' | b'\n')).count();
            [&b"[string \""[..], &code[..shown], if shown < code.len() { b"...\"]" } else { b"\"]" }].concat()
        }
    }
}

impl Lua {
    /// The chunk and line of a call, if it runs a script's function. Level 0 is the running one.
    pub fn line(&self, mut level: u64) -> Option<(&str, u32)> {
        for frame in self.frames[self.running.map_or(0, |running| running.floor)..].iter().rev() {
            if level == 0 {
                let prototype = self.prototype(frame)?;
                return Some((&prototype.source, *prototype.lines.get(frame.pc.saturating_sub(1))?));
            }
            level = level.checked_sub(1 + u64::from(frame.tail_calls))?;
        }
        None
    }

    /// The number of calls that have not returned.
    pub fn active_calls(&self) -> usize {
        self.frames.len()
    }

    /// The start of a message about the call at a level, such as `user_script:1: `.
    pub(crate) fn position(&self, level: u64) -> String {
        let Some((source, line)) = self.line(level) else { return String::new() };
        format!("{}:{line}: ", String::from_utf8_lossy(&shown_chunk_name(source.as_bytes(), CHUNK_NAME_BYTES_MAX)))
    }

    /// An error at the position of the running function.
    #[cold]
    pub(crate) fn runtime_error(&self, message: &str) -> LuaError {
        LuaError::Message((self.position(0) + message).into())
    }

    /// Completes the error with which the running library function ends.
    #[cold]
    pub(super) fn locate(&self, error: LuaError) -> LuaError {
        let LuaError::Failure(message) = error else { return error };
        LuaError::Message((self.position(1) + &message).into())
    }

    /// What a script gets when it catches an error.
    pub fn error_value(&mut self, error: LuaError) -> Val {
        match error {
            LuaError::Failure(text) | LuaError::Message(text) => Val::Str(self.heap.strings.intern(text.as_bytes())),
            LuaError::Raised(value) => value,
            LuaError::Yield => unreachable!("only the call that has resumed a coroutine sees it yield"),
        }
    }

    /// The error for an operand of the wrong type, which may be in this slot.
    #[cold]
    pub(super) fn operand_error(&self, action: &str, operand: Val, slot: Option<usize>) -> LuaError {
        let variable = self.frames.last().zip(slot).and_then(|(frame, slot)| {
            let (prototype, register) = (self.prototype(frame)?, slot.checked_sub(frame.base)?);
            (register < prototype.register_count.into()).then(|| self.variable(prototype, frame.pc - 1, register))?
        });
        let type_name = operand.type_name();
        self.runtime_error(&match variable {
            Some((kind, name)) => format!("attempt to {action} {kind} '{name}' (a {type_name} value)"),
            None => format!("attempt to {action} a {type_name} value"),
        })
    }

    #[cold]
    pub(super) fn order_error(&self, left: Val, right: Val) -> LuaError {
        self.runtime_error(&match (left.type_name(), right.type_name()) {
            (left, right) if left == right => format!("attempt to compare two {left} values"),
            (left, right) => format!("attempt to compare {left} with {right}"),
        })
    }

    /// The error for argument `n` of the running library function.
    #[cold]
    pub(crate) fn arg_error(&self, n: usize, problem: &str) -> LuaError {
        failure(match self.called_variable() {
            Some(("method", name)) if n == 1 => format!("calling '{name}' on bad self ({problem})"),
            Some(("method", name)) => format!("bad argument #{} to '{name}' ({problem})", n as i64 - 1),
            Some((_, name)) => format!("bad argument #{n} to '{name}' ({problem})"),
            None => format!("bad argument #{n} to '?' ({problem})"),
        })
    }

    #[cold]
    pub(crate) fn type_error(&self, n: usize, expected: &str) -> LuaError {
        let found = self.arguments().get(n - 1).map_or("no value", |argument| argument.val().type_name());
        self.arg_error(n, &format!("{expected} expected, got {found}"))
    }

    /// The variable through which a script has called the running library function.
    fn called_variable(&self) -> Option<(&'static str, String)> {
        let [.., caller, _] = &self.frames[..] else { return None };
        let (prototype, pc) = (self.prototype(caller)?, caller.pc - 1);
        let instruction = Instruction(prototype.code[pc]);
        let is_call = matches!(instruction.operation(), op::CALL | op::TAIL_CALL | op::ITERATE);
        is_call.then(|| self.variable(prototype, pc, instruction.a()))?
    }

    /// The kind and name of the variable whose value a register has at an instruction.
    fn variable(&self, prototype: &Prototype, pc: usize, register: usize) -> Option<(&'static str, String)> {
        let mut locals = prototype.locals.iter().filter(|local| (local.start_pc..local.end_pc).contains(&(pc as u32)));
        if let Some(local) = locals.nth(register) {
            return Some(("local", local.name.clone()));
        }
        let constant = |number: Option<usize>| match number.and_then(|number| prototype.constants[number].string()) {
            Some(name) => String::from_utf8_lossy(self.heap.strings.get(name)).into_owned(),
            None => "?".to_owned(),
        };
        let writer = last_writer(prototype, pc, register)?;
        match writer.operation() {
            op::GET_GLOBAL => Some(("global", constant(Some(writer.bx())))),
            op::GET_TABLE => Some(("field", constant(writer.c().checked_sub(FIRST_CONSTANT)))),
            op::GET_METHOD => Some(("method", constant(writer.c().checked_sub(FIRST_CONSTANT)))),
            op::GET_UPVALUE => Some(("upvalue", prototype.upvalue_names.get(writer.b())?.clone())),
            op::MOVE if writer.b() < writer.a() => self.variable(prototype, pc, writer.b()),
            _ => None,
        }
    }
}

/// The last instruction before `end` that changes a register, if every forward jump is taken.
fn last_writer(prototype: &Prototype, end: usize, register: usize) -> Option<Instruction> {
    let (mut writer, mut pc) = (None, 0);
    while pc < end {
        let instruction = Instruction(prototype.code[pc]);
        let (operation, a) = (instruction.operation(), instruction.a());
        pc += 1;
        let writes = match operation {
            op::LOAD_NIL => (a..=instruction.b()).contains(&register),
            op::GET_METHOD => (a..=a + 1).contains(&register),
            op::CALL | op::TAIL_CALL => register >= a,
            op::ITERATE => register >= a + 2,
            op::SET_GLOBAL | op::SET_UPVALUE | op::SET_TABLE | op::SET_LIST => false,
            op::JUMP..=op::LESS_OR_EQUAL | op::RETURN | op::CLOSE => false,
            _ => register == a,
        };
        if writes {
            writer = Some(instruction);
        }
        pc = match operation {
            op::JUMP | op::FOR_PREPARE if (pc..=end).contains(&instruction.target(pc)) => instruction.target(pc),
            op::SET_LIST => pc + usize::from(instruction.c() == 0),
            op::CLOSURE => pc + usize::from(prototype.inner[instruction.bx()].upvalue_count),
            _ => pc,
        };
    }
    writer
}
