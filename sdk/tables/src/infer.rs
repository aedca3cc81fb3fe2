//! Describes tables that an engine without a description has written, from the hashes with which
//! their records begin.

use crate::description::{Description, Part, Rows, Shape, Table, first_of};
use crate::plan::Stock;
use crate::types::Type;

/// Only so many of a type's possible additions are tried in all combinations, the last ones.
const ADDITIONS_MAX: usize = 10;

/// Returns `kept` without the tables that its records contradict, and with those that have, or had
/// before additive changes, the type of a table of `new`.
pub(crate) fn completed(kept: &Description, new: &Description, stock: &Stock) -> Description {
    let mut old = kept.clone();
    let has_hash =
        |table: &Table| table.hash().is_none_or(|hash| stock.get(&table.number).is_none_or(|it| *it == Some(hash)));
    old.parts.iter_mut().for_each(|part| part.tables.retain(has_hash));
    for (number, hash) in stock.iter().filter_map(|(number, hash)| Some((*number, (*hash)?))) {
        let Some(part) = new.part(first_of(number)).filter(|_| old.table(number).is_none()) else { continue };
        let known = |table: &&Table| old.part(part.first).is_some_and(|old| old.named(&table.name).is_some());
        // A table has moved only if its own number has no records of its type.
        let may_have_moved =
            |table: &&Table| table.hash() == Some(hash) && stock.get(&table.number) != Some(&Some(hash));
        let in_place =
            part.numbered(number).and_then(|table| Some(Table { shape: earlier(table, hash)?, ..table.clone() }));
        let moved = || part.tables.iter().filter(|table| !known(table)).find(may_have_moved).cloned();
        let Some(table) = in_place.filter(|table| !known(&table)).or_else(moved) else { continue };
        let table = Table { number, ..table };
        match old.parts.iter_mut().find(|old| old.first == part.first) {
            Some(old) => old.tables.push(table),
            None => old.parts.push(Part { tables: vec![table], converts: Vec::new(), ..part.clone() }),
        }
    }
    old
}

#[derive(Copy, Clone)]
enum Addition {
    Index(usize),
    /// One more variant at the end of the enum in this field.
    Variant(usize),
    Field(usize),
}

/// The shape with this hash from which that of a table follows by additive changes.
fn earlier(table: &Table, hash: u32) -> Option<Shape> {
    if table.hash() == Some(hash) {
        return Some(table.shape.clone());
    }
    let rows = table.rows()?;
    let positions = || 0..rows.fields.len();
    let variants =
        |at: usize| if let Type::Enum(variants) = &rows.fields[at].kind { (variants.len() - 1).min(2) } else { 0 };
    let mut additions: Vec<Addition> = positions().flat_map(|at| vec![Addition::Variant(at); variants(at)]).collect();
    additions.extend((0..rows.indexes.len()).map(Addition::Index));
    additions.extend(positions().filter(|at| rows.fields[*at].has_default()).map(Addition::Field));
    let additions = &additions[additions.len().saturating_sub(ADDITIONS_MAX)..];
    let candidates = (1..1_u32 << additions.len()).filter_map(|chosen| {
        without(rows, additions.iter().enumerate().filter(|(at, _)| chosen >> at & 1 == 1).map(|(_, it)| *it))
    });
    candidates.into_iter().find(|rows| rows.derived_hash() == hash).map(|rows| Shape::Rows(Rows { hash, ..rows }))
}

/// Undoes additions, which are in ascending order. Returns `None` if an index needs such a field.
fn without(rows: &Rows, additions: impl DoubleEndedIterator<Item = Addition>) -> Option<Rows> {
    let (mut rows, mut fields) = (rows.clone(), Vec::new());
    for addition in additions.rev() {
        match addition {
            Addition::Index(at) => drop(rows.indexes.remove(at)),
            Addition::Field(at) => fields.push(at),
            Addition::Variant(at) => {
                if let Type::Enum(variants) = &mut rows.fields[at].kind {
                    variants.pop();
                }
            }
        }
    }
    for removed in fields {
        rows.fields.remove(removed);
        for (at, _) in rows.indexes.iter_mut().flat_map(|index| &mut index.fields) {
            *at = Some(*at).filter(|at| *at != removed)? - usize::from(*at > removed);
        }
    }
    // A default may be a variant that is gone.
    rows.fields.iter_mut().for_each(|field| field.default = None);
    Some(rows)
}
