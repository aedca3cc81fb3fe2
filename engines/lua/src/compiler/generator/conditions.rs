//! Turns comparisons, `and`, `or` and `not` into jumps.

use super::Generator;
use crate::compiler::Result;
use crate::compiler::assembler::Label;
use crate::compiler::tree::{Chain, Expression, Kind, Register, Relation};
use crate::machine::op;

/// Where the code continues if an expression has a certain truth.
struct Exit {
    when: bool,
    label: Label,
    /// The register in which the code at the label expects the value of the expression.
    target: Option<Register>,
    /// Code that first puts `when` into the target, if a comparison or a `not` has asked for it.
    detour: Option<Label>,
}

impl Generator<'_> {
    /// Jumps if the truth of an expression is `when`.
    pub(super) fn jump_if(&mut self, expression: &Expression, when: bool, label: Label) -> Result {
        self.branch(expression, &mut Exit { when, label, target: None, detour: None })
    }

    /// Takes the exit, or else continues with the next instruction. `top` stays as it is.
    fn branch(&mut self, expression: &Expression, exit: &mut Exit) -> Result {
        let base = self.top;
        match &expression.kind {
            Kind::Constant(value) if value.is_truthy() != exit.when => {}
            Kind::Constant(value) => {
                match exit.target {
                    Some(target) => self.load(*value, target)?,
                    // It can be the first zero of the function.
                    None if value.is_number() => _ = self.code.constant(*value),
                    None => {}
                }
                self.code.jump(exit.label);
            }
            Kind::Not(operand) => {
                let label = self.label_for_boolean(exit);
                self.jump_if(operand, !exit.when, label)?;
            }
            Kind::Comparison(chain) => {
                let label = self.label_for_boolean(exit);
                self.compare(chain, exit.when, label)?;
            }
            Kind::Logical { stops_at, operands } if *stops_at == exit.when => {
                operands.iter().try_for_each(|operand| self.branch(operand, exit))?;
            }
            Kind::Logical { stops_at, operands } => {
                let ((last, others), after) = (operands.split_last().expect("it has operands"), self.code.label());
                others.iter().try_for_each(|operand| self.jump_if(operand, *stops_at, after))?;
                self.branch(last, exit)?;
                self.code.bind(after);
            }
            _ => {
                let value = self.register(expression)?;
                match exit.target.filter(|target| *target != value) {
                    Some(target) => self.code.emit(op::TEST_AND_SET, target, value, exit.when.into()),
                    None => self.code.emit(op::TEST, value, 0, exit.when.into()),
                }
                self.code.jump(exit.label);
            }
        }
        self.top = base;
        Ok(())
    }

    /// The label by which a boolean that is in no register takes an exit.
    fn label_for_boolean(&mut self, exit: &mut Exit) -> Label {
        if exit.target.is_some() { *exit.detour.get_or_insert_with(|| self.code.label()) } else { exit.label }
    }

    /// Jumps if the result of the last comparison is `when`.
    #[inline(never)]
    fn compare(&mut self, Chain { first, links }: &Chain<Relation>, when: bool, label: Label) -> Result {
        let base = self.top;
        let mut left = self.operand(first)?;
        for (at, link) in links.iter().enumerate() {
            let right = self.operand(&link.operand)?;
            let (operation, expected, one, other) = match link.operator {
                Relation::Equal => (op::EQUAL, when, left, right),
                Relation::Unequal => (op::EQUAL, !when, left, right),
                Relation::Less => (op::LESS, when, left, right),
                Relation::LessOrEqual => (op::LESS_OR_EQUAL, when, left, right),
                Relation::Greater => (op::LESS, when, right, left),
                Relation::GreaterOrEqual => (op::LESS_OR_EQUAL, when, right, left),
            };
            self.code.line = link.line;
            self.code.emit(operation, expected.into(), one, other);
            if at + 1 < links.len() {
                let taken = self.code.label();
                self.code.jump(taken);
                self.load_outcome(taken, when, base);
                self.set_top(base + 1)?;
                left = base;
            }
        }
        self.code.jump(label);
        Ok(())
    }

    /// Sets the target to `when` for the jumps to a label, and else to the opposite.
    fn load_outcome(&mut self, taken: Label, when: bool, target: Register) {
        const SKIP_NEXT: usize = 1;
        self.code.emit(op::LOAD_BOOL, target, (!when).into(), SKIP_NEXT);
        self.code.bind(taken);
        self.code.emit(op::LOAD_BOOL, target, when.into(), 0);
    }

    #[inline(never)]
    pub(super) fn compute_truth(&mut self, expression: &Expression, target: Register) -> Result {
        let taken = self.code.label();
        self.jump_if(expression, true, taken)?;
        self.load_outcome(taken, true, target);
        Ok(())
    }

    #[inline(never)]
    pub(super) fn compute_logical(&mut self, stops_at: bool, operands: &[Expression], target: Register) -> Result {
        let (last, others) = operands.split_last().expect("it has operands");
        let mut exit = Exit { when: stops_at, label: self.code.label(), target: Some(target), detour: None };
        others.iter().try_for_each(|operand| self.branch(operand, &mut exit))?;
        match (exit.detour, &last.kind) {
            (None, _) => self.compute(last, target)?,
            (Some(detour), Kind::Comparison(_)) => {
                self.jump_if(last, stops_at, detour)?;
                self.load_outcome(detour, stops_at, target);
            }
            (Some(detour), _) => {
                self.compute(last, target)?;
                self.code.jump(exit.label);
                self.code.bind(detour);
                self.code.emit(op::LOAD_BOOL, target, stops_at.into(), 0);
            }
        }
        self.code.bind(exit.label);
        Ok(())
    }
}
