//! The variables that are visible at a point of the source, and the upvalues that functions need.

use super::tree::{Register, Varargs, Variable};
use super::{Result, SyntaxError};
use crate::machine::StringRef;

/// The most local variables that a function has at a time, as in Lua.
const LOCALS_MAX: usize = 200;
/// The most variables of other functions that a function uses, as in Lua.
const UPVALUES_MAX: usize = 60;

#[derive(Default)]
pub(super) struct Scopes {
    /// The functions that have begun and not ended, from the outermost on.
    functions: Vec<FunctionScope>,
    /// The innermost declaration of each name, by the index of its string.
    visible: Vec<Option<Declaration>>,
}

pub(super) struct FunctionScope {
    /// 0 for a chunk.
    first_line: u32,
    locals: Vec<Local>,
    /// Each with the variable of the enclosing function that it stands for.
    pub(super) upvalues: Vec<(StringRef, Variable)>,
    pub(super) varargs: Varargs,
    /// The first register of the body of each loop that has not ended.
    pub(super) loops: Vec<Register>,
}

#[derive(Copy, Clone)]
struct Declaration {
    function: usize,
    register: Register,
}

struct Local {
    name: StringRef,
    shadowed: Option<Declaration>,
    is_captured: bool,
}

impl FunctionScope {
    #[cold]
    fn limit_error(&self, limit: usize, things: &str, line: u32) -> Box<SyntaxError> {
        let problem = match self.first_line {
            0 => format!("main function has more than {limit} {things}"),
            first => format!("function at line {first} has more than {limit} {things}"),
        };
        SyntaxError::new(line, problem)
    }

    /// The register of the next local variable.
    pub(super) fn next_register(&self) -> Register {
        self.locals.len()
    }

    /// Fails unless this many further local variables are allowed.
    pub(super) fn check_room(&self, count: usize, line: u32) -> Result {
        if self.locals.len() + count > LOCALS_MAX {
            return Err(self.limit_error(LOCALS_MAX, "local variables", line));
        }
        Ok(())
    }

    /// Whether a closure so far uses one of the variables from this register on.
    pub(super) fn is_captured(&self, first: Register) -> bool {
        self.locals[first..].iter().any(|local| local.is_captured)
    }
}

impl Scopes {
    /// The innermost function.
    pub(super) fn function(&mut self) -> &mut FunctionScope {
        self.functions.last_mut().expect("a chunk is a function")
    }

    pub(super) fn begin_function(&mut self, first_line: u32, varargs: Varargs) {
        self.functions.push(FunctionScope { first_line, locals: vec![], upvalues: vec![], varargs, loops: vec![] });
    }

    pub(super) fn end_function(&mut self) -> FunctionScope {
        self.end_variables(0);
        self.functions.pop().expect("a function has begun")
    }

    pub(super) fn declare(&mut self, names: &[StringRef]) {
        for &name in names {
            let own = Declaration { function: self.functions.len() - 1, register: self.function().next_register() };
            self.visible.resize(self.visible.len().max(name.0 as usize + 1), None);
            let shadowed = self.visible[name.0 as usize].replace(own);
            self.function().locals.push(Local { name, shadowed, is_captured: false });
        }
    }

    /// Ends the scope of the variables from this register on.
    pub(super) fn end_variables(&mut self, first: Register) {
        let function = self.functions.last_mut().expect("a chunk is a function");
        for local in function.locals.drain(first..).rev() {
            self.visible[local.name.0 as usize] = local.shadowed;
        }
    }

    /// Returns `None` for a global.
    pub(super) fn resolve(&mut self, name: StringRef, line: u32) -> Result<Option<Variable>> {
        let Some(&Some(Declaration { function, register })) = self.visible.get(name.0 as usize) else {
            return Ok(None);
        };
        let (owner, inner) = self.functions[function..].split_first_mut().expect("the variable is visible");
        owner.locals[register].is_captured |= !inner.is_empty();
        // While a function lasts, a name means the same variable of the functions around it.
        let captured = inner.iter().enumerate().rev().find_map(|(at, function)| {
            Some((at + 1, Variable::Upvalue(function.upvalues.iter().position(|(known, _)| *known == name)?)))
        });
        let (first_without, mut variable) = captured.unwrap_or((0, Variable::Local(register)));
        for function in &mut inner[first_without..] {
            if function.upvalues.len() == UPVALUES_MAX {
                return Err(function.limit_error(UPVALUES_MAX, "upvalues", line));
            }
            function.upvalues.push((name, variable));
            variable = Variable::Upvalue(function.upvalues.len() - 1);
        }
        Ok(Some(variable))
    }
}
