//! `table.sort`: a quicksort with the median of three as its pivot.
//!
//! It is not stable. It makes the same comparisons as Lua 5.1, so equal elements end in the same
//! order as in Lua 5.1.

use crate::api::{Lua, Outcome, TableRef, Val, Word, failure};

pub(super) fn sort(lua: &mut Lua) -> Outcome {
    let table = lua.whole_table()?;
    let order = if lua.argument(2).is_nil() { None } else { Some(lua.function_at(2)?) };
    // The second slot holds the function, and the third keeps the pivot from the collector.
    lua.truncate(2);
    (lua.argument_count()..3).for_each(|_| lua.push(Val::Nil));
    let length = lua.table(table).length();
    lua.heap.tables[table].is_changed = true;
    Sorter { lua, table, order }.sort(1, length)?;
    Ok(0)
}

struct Sorter<'a> {
    lua: &'a mut Lua,
    table: TableRef,
    order: Option<Val>,
}

impl Sorter<'_> {
    /// Sorts the elements from `low` up to and including `high`.
    fn sort(&mut self, mut low: i64, mut high: i64) -> Outcome<()> {
        while low < high {
            let middle = (low + high) / 2;
            self.put_in_order(low, high)?;
            if middle > low && !self.put_in_order(low, middle)? {
                self.put_in_order(middle, high)?;
            }
            if high - low <= 2 {
                break;
            }
            let pivot = self.partition(low, middle, high)?;
            // Only the shorter side recurses, so the depth is logarithmic.
            if pivot - low < high - pivot {
                self.sort(low, pivot - 1)?;
                low = pivot + 1;
            } else {
                self.sort(pivot + 1, high)?;
                high = pivot - 1;
            }
        }
        Ok(())
    }

    /// Returns whether it has swapped the elements.
    fn put_in_order(&mut self, first: i64, second: i64) -> Outcome<bool> {
        let are_reversed = self.is_less(self.element(second), self.element(first))?;
        if are_reversed {
            self.swap(first, second);
        }
        Ok(are_reversed)
    }

    /// Divides the elements by the one in the middle, and returns where that one ends.
    fn partition(&mut self, low: i64, middle: i64, high: i64) -> Outcome<i64> {
        let pivot = self.element(middle);
        self.lua.arguments_mut()[2] = pivot;
        self.swap(middle, high - 1);
        let invalid = || Err(failure("invalid order function for sorting"));
        let (mut left, mut right) = (low, high - 1);
        loop {
            left += 1;
            while self.is_less(self.element(left), pivot)? {
                if left > high {
                    return invalid();
                }
                left += 1;
            }
            right -= 1;
            while self.is_less(pivot, self.element(right))? {
                if right < low {
                    return invalid();
                }
                right -= 1;
            }
            if right < left {
                self.swap(high - 1, left);
                return Ok(left);
            }
            self.swap(left, right);
        }
    }

    #[inline(always)]
    fn element(&self, index: i64) -> Word {
        self.lua.table(self.table).element(index)
    }

    fn swap(&mut self, one: i64, other: i64) {
        let array = &mut self.lua.heap.tables[self.table].array;
        if one.min(other) >= 1 && one.max(other) <= array.len() as i64 {
            return array.swap(one as usize - 1, other as usize - 1);
        }
        let (first, second) = (self.element(one), self.element(other));
        self.lua.set_element(self.table, one, second);
        self.lua.set_element(self.table, other, first);
    }

    #[inline(always)]
    fn is_less(&mut self, left: Word, right: Word) -> Outcome<bool> {
        match self.order {
            Some(order) => Ok(self.lua.call(order, &[left.val(), right.val()])?.is_truthy()),
            None if left.float() < right.float() => Ok(true),
            None if left.float() >= right.float() => Ok(false),
            None => self.lua.is_less(left.val(), right.val()),
        }
    }
}
