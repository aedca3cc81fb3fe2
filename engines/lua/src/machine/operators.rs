//! The operators for all types of operands: with conversions, metamethods and errors.
//!
//! Where a function takes the slot of an operand, an error names the variable in it.

use super::library::READ_ONLY;
use super::prototype::op;
use super::strings::Event;
use super::table::{Absent, TableRef};
use super::value::{Val, Word};
use super::{Lua, Outcome};
use crate::numbers;

/// The longest chain of tables through `__index` or `__newindex`.
const CHAIN_MAX: usize = 100;

#[inline(always)]
pub(super) fn modulo(left: f64, right: f64) -> f64 {
    left - (left / right).floor() * right
}

/// The result of an arithmetic operation for numbers. A negation ignores the right one.
pub(crate) fn calculate(operation: u32, left: f64, right: f64) -> f64 {
    match operation {
        op::ADD => left + right,
        op::SUBTRACT => left - right,
        op::MULTIPLY => left * right,
        op::DIVIDE => left / right,
        op::MODULO => modulo(left, right),
        op::POWER => left.powf(right),
        _ => -left,
    }
}

impl Lua {
    /// The value of a number, or of a string that spells one.
    #[inline(always)]
    pub fn number(&self, value: Val) -> Option<f64> {
        if let Val::Str(string) = value { numbers::parse(self.heap.strings.get(string)) } else { value.as_number() }
    }

    /// A field of a table's metatable, or nil.
    pub(super) fn metamethod(&self, value: Val, event: Event) -> Val {
        let Val::Table(table) = value else { return Val::Nil };
        let Some(metatable) = self.heap.tables[table].metatable else { return Val::Nil };
        self.heap.tables[metatable].field(event.name(), &self.heap.strings)
    }

    /// `object[key]`. An error names the variable in this slot of the stack.
    pub fn index(&mut self, mut object: Val, key: Val, mut slot: Option<usize>) -> Outcome<Val> {
        for _ in 0..CHAIN_MAX {
            let table = if let Val::Table(table) = object {
                table
            } else if let Val::Str(_) = object {
                self.string_methods
            } else {
                return Err(self.operand_error("index", object, slot));
            };
            let value = self.raw_get(table, key);
            if !value.is_nil() {
                return Ok(value);
            }
            if table == self.globals {
                return Err(self.missing_global(key));
            }
            let method = self.metamethod(object, Event::Index);
            if method.is_nil() {
                return Ok(Val::Nil);
            } else if let Val::Function(_) = method {
                return self.call(method, &[object, key]);
            }
            (object, slot) = (method, None);
        }
        Err(self.runtime_error("loop in gettable"))
    }

    /// `object[key] = value`.
    pub(super) fn assign(&mut self, mut object: Val, key: Val, value: Val, mut slot: Option<usize>) -> Outcome<()> {
        for _ in 0..CHAIN_MAX {
            let Val::Table(table) = object else { return Err(self.operand_error("index", object, slot)) };
            self.check_writable(table)?;
            let (old, method) = (self.raw_get(table, key), self.metamethod(object, Event::NewIndex));
            if !old.is_nil() || method.is_nil() {
                return self.set(table, key, value);
            }
            // Lua checks the key and makes room for it before it looks for the metamethod.
            self.set(table, key, Val::Nil)?;
            if let Val::Function(_) = method {
                return self.call(method, &[object, key, value]).map(drop);
            }
            (object, slot) = (method, None);
        }
        Err(self.runtime_error("loop in settable"))
    }

    pub(crate) fn check_writable(&self, table: TableRef) -> Outcome<()> {
        if self.heap.tables[table].is_library() { Err(self.runtime_error(READ_ONLY)) } else { Ok(()) }
    }

    /// Sets a key without regard to the metatable.
    #[inline(always)]
    pub fn set(&mut self, table: TableRef, key: Val, value: Val) -> Outcome<()> {
        if key.is_nil() {
            return Err(self.runtime_error("table index is nil"));
        } else if key.as_number().is_some_and(f64::is_nan) {
            return Err(self.runtime_error("table index is NaN"));
        }
        if self.heap.tables[table].absent == Absent::Spilled {
            // The new value replaces the record of the key.
            self.raw_get(table, key);
        }
        self.heap.set(table, key.into(), value.into());
        Ok(())
    }

    /// A negation has its operand twice.
    pub(super) fn arithmetic(&mut self, operation: u32, operands: [Val; 2], slots: [Option<usize>; 2]) -> Outcome<Val> {
        let event = match operation {
            op::ADD => Event::Add,
            op::SUBTRACT => Event::Subtract,
            op::MULTIPLY => Event::Multiply,
            op::DIVIDE => Event::Divide,
            op::MODULO => Event::Modulo,
            op::POWER => Event::Power,
            _ => Event::Negate,
        };
        let culprit = match (self.number(operands[0]), self.number(operands[1])) {
            (Some(left), Some(right)) => return Ok(Val::Num(calculate(operation, left, right))),
            (left, _) => usize::from(left.is_some()),
        };
        let result = self.call_either(event, operands)?;
        result.ok_or_else(|| self.operand_error("perform arithmetic on", operands[culprit], slots[culprit]))
    }

    /// Calls the metamethod of the first operand that has one.
    fn call_either(&mut self, event: Event, operands: [Val; 2]) -> Outcome<Option<Val>> {
        let method = operands.into_iter().map(|it| self.metamethod(it, event)).find(|method| !method.is_nil());
        method.map(|method| self.call(method, &operands)).transpose()
    }

    /// Calls a metamethod that both operands share.
    fn call_shared(&mut self, event: Event, left: Val, right: Val) -> Outcome<Option<bool>> {
        let method = self.metamethod(left, event);
        if method.is_nil() || method != self.metamethod(right, event) {
            return Ok(None);
        }
        Ok(Some(self.call(method, &[left, right])?.is_truthy()))
    }

    pub(super) fn equals(&mut self, left: Val, right: Val) -> Outcome<bool> {
        Ok(left == right || self.call_shared(Event::Equal, left, right)? == Some(true))
    }

    #[inline(always)]
    pub(crate) fn is_less(&mut self, left: Val, right: Val) -> Outcome<bool> {
        match (left, right) {
            (Val::Num(left), Val::Num(right)) => Ok(left < right),
            (Val::Str(left), Val::Str(right)) => Ok(self.heap.strings.order(left, right).is_lt()),
            _ => self.call_shared(Event::Less, left, right)?.ok_or_else(|| self.order_error(left, right)),
        }
    }

    pub(super) fn is_less_or_equal(&mut self, left: Val, right: Val) -> Outcome<bool> {
        match (left, right) {
            (Val::Num(left), Val::Num(right)) => Ok(left <= right),
            (Val::Str(left), Val::Str(right)) => Ok(self.heap.strings.order(left, right).is_le()),
            _ => match self.call_shared(Event::LessOrEqual, left, right)? {
                Some(holds) => Ok(holds),
                None => {
                    Ok(!self.call_shared(Event::Less, right, left)?.ok_or_else(|| self.order_error(left, right))?)
                }
            },
        }
    }

    /// Joins the values of these slots and those in between, from the right.
    #[inline(never)]
    pub(super) fn concatenate(&mut self, first: usize, mut last: usize) -> Outcome<Word> {
        while last > first {
            let (operands, strings) = (&self.stack[first..last + 1], &mut self.heap.strings);
            let (mut count, mut length) = (0usize, 0usize);
            for word in operands.iter().rev() {
                length = length.saturating_add(match word.string() {
                    Some(string) => strings.get(string).len(),
                    None if word.is_number() => numbers::TEXT_BYTES_MAX,
                    None => break,
                });
                count = count.wrapping_add(1);
            }
            if count < 2 {
                last -= 1;
                self.stack[last] = self.call_concat_method(last)?.into();
                continue;
            }
            let mut joined = Vec::with_capacity(length);
            for word in &operands[operands.len() - count..] {
                match word.string() {
                    Some(string) => joined.extend_from_slice(strings.get(string)),
                    None => numbers::write_general(word.float(), numbers::DIGITS, &mut joined),
                }
            }
            last -= count - 1;
            self.stack[last] = Val::Str(strings.adopt(joined)).into();
        }
        Ok(self.stack[first])
    }

    /// Joins the values of a slot and the next one, of which one is neither a string nor a number.
    #[cold]
    fn call_concat_method(&mut self, slot: usize) -> Outcome<Val> {
        let operands = [self.stack[slot].val(), self.stack[slot + 1].val()];
        let culprit = usize::from(matches!(operands[0], Val::Str(_) | Val::Num(_)));
        let result = self.call_either(Event::Concat, operands)?;
        result.ok_or_else(|| self.operand_error("concatenate", operands[culprit], Some(slot + culprit)))
    }
}
