//! Decides whether a record that differs after a conversion there and back counts as lost.

use super::round_trip::ZERO;
use outboard_sandbox::{Component, Fate};
use outboard_tables::Passage;
use outboard_wire::command::{Conversion, Layout};
use outboard_wire::conversion_check::LossKind;
use std::collections::BTreeMap;

/// The released engines with the layout `kv/1` cannot declare what their tables 1 to 4 are: a count
/// and an index that follow from the keys, expiries that may be outdated, and a sweep position.
const KV_EXCEPTIONS: [(u32, Fate); 4] =
    [(1, Fate::Rebuilt), (2, Fate::Dropped), (3, Fate::Rebuilt), (4, Fate::Dropped)];

/// `redis` has four tables for each of its databases.
const REDIS_DATABASE_TABLES: u32 = 4 * 16;

/// Whether a dropped table holds nothing that a client has written. Released engines declare as
/// dropped the positions of sweeps and the parts of deleted values.
pub(super) fn is_bookkeeping(layout: &Layout, table: u32) -> bool {
    let is_of_redis = (layout.name.as_str(), layout.number) == ("redis", 1) && table < REDIS_DATABASE_TABLES;
    is_of_redis || Exceptions::of_layout(layout).is_dropped(table)
}

/// The tables of a conversion's source that it does not keep as they are.
#[derive(Clone)]
pub(crate) struct Exceptions {
    tables: BTreeMap<u32, Fate>,
    /// False for an engine of an earlier contract.
    can_be_declared: bool,
}

impl Exceptions {
    /// The exceptions that hold for all engines with this layout.
    pub(crate) fn of_layout(layout: &Layout) -> Exceptions {
        let is_kv = matches!((layout.name.as_str(), layout.number), ("kv" | "kv-basic", 1));
        Exceptions { tables: KV_EXCEPTIONS.into_iter().filter(|_| is_kv).collect(), can_be_declared: true }
    }

    /// The exceptions of a conversion that this component makes, or that needs none.
    pub(crate) fn of(component: Option<&Component>, conversion: &Conversion) -> Exceptions {
        let declared = component.map(|component| component.exceptions(conversion));
        let mut tables = declared.flatten().cloned().unwrap_or_default();
        tables.extend(Exceptions::of_layout(&conversion.source).tables);
        Exceptions { tables, can_be_declared: declared != Some(None) }
    }

    /// The exceptions of a conversion that the cluster makes itself.
    pub(crate) fn of_passage(passage: &Passage) -> Exceptions {
        let fate = |(table, is_rebuilt)| (table, if is_rebuilt { Fate::Rebuilt } else { Fate::Dropped });
        Exceptions { tables: passage.exceptions().map(fate).collect(), can_be_declared: true }
    }

    /// The same, except that no record may change.
    pub(crate) fn exact(&self) -> Exceptions {
        let mut tables = self.tables.clone();
        tables.retain(|_, fate| *fate != Fate::Altered);
        Exceptions { tables, can_be_declared: true }
    }

    /// Whether the records of a table may come back with other values, as far as is known.
    pub(crate) fn may_change(&self, table: u32) -> bool {
        self.tables.get(&table).map_or(!self.can_be_declared, |fate| *fate == Fate::Altered)
    }

    /// Whether the records of a table need not come back.
    pub(crate) fn is_dropped(&self, table: u32) -> bool {
        self.tables.get(&table) == Some(&Fate::Dropped)
    }

    /// Whether an engine has declared that it gives up records of a table, or parts of them.
    pub(crate) fn gives_up(&self, table: u32) -> bool {
        matches!(self.tables.get(&table), Some(Fate::Dropped | Fate::Altered))
    }

    /// Whether a conversion need not produce anything for the records of a table.
    pub(crate) fn is_ignored(&self, table: u32) -> bool {
        matches!(self.tables.get(&table), Some(Fate::Dropped | Fate::Rebuilt))
    }

    /// Compares the value of a record with the one that has come back.
    pub(crate) fn judge(&self, table: u32, value: Option<&[u8]>, came_back: Option<&[u8]>) -> Option<LossKind> {
        if value == came_back {
            return None;
        }
        let kind = match (self.tables.get(&table), value, came_back) {
            (Some(Fate::Dropped), ..) => return None,
            // A conversion stores no counter that is 0.
            (Some(Fate::Rebuilt), Some(value), None) if value == ZERO => return None,
            (_, _, None) => return Some(LossKind::Missing),
            (Some(Fate::Altered), ..) => return None,
            (_, None, Some(_)) => LossKind::Added,
            (_, Some(_), Some(_)) => LossKind::Changed,
        };
        Some(if self.can_be_declared { kind } else { LossKind::Unexplained })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declaration_excuses_only_what_it_names() {
        let tables = [(1, Fate::Rebuilt), (2, Fate::Altered), (3, Fate::Dropped)].into();
        let exceptions = Exceptions { tables, can_be_declared: true };
        let (one, other, zero) = (Some(&b"one"[..]), Some(&b"other"[..]), Some(&[0; 8][..]));
        let judged = |exceptions: &Exceptions, table| {
            [(one, one), (one, None), (zero, None), (one, other), (None, one)]
                .map(|(value, came_back)| exceptions.judge(table, value, came_back))
        };
        let [missing, changed, added, unexplained] =
            [LossKind::Missing, LossKind::Changed, LossKind::Added, LossKind::Unexplained].map(Some);
        assert_eq!(judged(&exceptions, 0), [None, missing, missing, changed, added]);
        assert_eq!(judged(&exceptions, 1), [None, missing, None, changed, added]);
        assert_eq!(judged(&exceptions, 2), [None, missing, missing, None, None]);
        assert_eq!(judged(&exceptions, 3), [None; 5]);
        let earlier = Exceptions { can_be_declared: false, ..exceptions };
        assert_eq!(judged(&earlier, 0), [None, missing, missing, unexplained, unexplained]);
    }
}
