//! What the next entry may use: the cluster's limits, and whether it has a grant or is deferred.
//!
//! A write first runs with a small part of the fuel. If it exceeds a limit, it is *deferred*, and so
//! are all writes behind it until a `Resume`. The leader then proposes the long one after a `Grant`,
//! and nothing behind it. So no client's write is committed and then waits for another's long one,
//! and each client's writes keep their order.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::entry_limits::{EntryLimits, Limit, LimitChange, LimitSetting};
use serde::{Deserialize, Serialize};

/// The key in [`HEAD`]. It must sort behind that of the origin, which a snapshot sends first.
const KEY: &[u8] = b"limits";

/// The replicated state that decides how much an entry may use.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Allowance {
    /// The limits; `None` until an entry has set them.
    pub setting: Option<LimitSetting>,
    /// Whether writes are deferred.
    pub is_deferring: bool,
    /// Index of the last entry that was granted the whole fuel.
    pub granted: u64,
}

impl Allowance {
    pub(super) fn load(view: &dyn View) -> Result<Allowance, StoreError> {
        view.get(HEAD, KEY)?.map_or(Ok(Allowance::default()), |bytes| decode_record("limits of entries", &bytes))
    }

    pub(crate) fn save(&self, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, HEAD, KEY, encode_record(self))
    }

    /// Writes the chosen limits of a backup into the tables of a new cluster. The other limits follow
    /// the memory of its members.
    pub fn restore(chosen: &[(Limit, u64)], txn: &mut Transaction) -> Result<(), StoreError> {
        let mut setting = None;
        for &(limit, value) in chosen {
            setting = Some(LimitChange::Choose(limit, value).applied_to(setting.as_ref()));
        }
        if setting.is_some() { Allowance { setting, ..Allowance::default() }.save(txn) } else { Ok(()) }
    }

    /// The limits that an admin has chosen.
    pub fn chosen(&self) -> Vec<(Limit, u64)> {
        let Some(LimitSetting { limits, chosen }) = &self.setting else { return Vec::new() };
        chosen.iter().map(|limit| (*limit, limits.get(*limit))).collect()
    }

    /// The limits; `None` until an entry has set them.
    pub fn limits(&self) -> Option<EntryLimits> {
        self.setting.as_ref().map(|setting| setting.limits)
    }

    /// Whether members with more memory would raise a limit.
    pub(crate) fn is_reduced(&self) -> bool {
        let Some(setting) = &self.setting else { return false };
        let defaults = EntryLimits::default().with(Limit::Fuel, setting.limits.get(Limit::Fuel));
        LimitChange::Fit(defaults).applied_to(Some(setting)) != *setting
    }

    /// The limits of the entry with this index.
    pub(crate) fn limits_at(&self, index: u64) -> Option<EntryLimits> {
        self.limits().map(|limits| if index == self.granted { limits } else { limits.short() })
    }

    /// Whether the entry with this index is deferred if it exceeds a limit.
    pub(crate) fn defers_at(&self, index: u64) -> bool {
        self.setting.is_some() && index != self.granted
    }
}
