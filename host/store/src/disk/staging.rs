//! Tables that are built from a snapshot while it arrives, beside the tables in use.
//!
//! The records come in parts, and each part is added durably or not at all. The database has a file
//! with the name of its snapshot, so it survives a restart, and the transfer continues after its
//! last record. Tests: `tests/store/staging.rs`.

use std::path::Path;

use bytes::Bytes;

use crate::{
    Options, StoreError, Table,
    disk::directory::{BuiltDatabase, DatabaseBuilder},
    disk::meta,
    key,
    store::InstallCheck,
};

/// Incomplete tables. They stay on the disk when this value is dropped.
pub struct Staging {
    builder: DatabaseBuilder,
}

/// Complete tables for [`crate::DiskStore::switch_to`].
pub struct StagedTables(pub(super) BuiltDatabase);

impl Staging {
    /// Opens the database with this number if it belongs to the same snapshot and is intact.
    /// Otherwise replaces it by an empty one.
    pub(super) fn open(
        folder: &Path,
        number: u64,
        options: &Options,
        (id, applied): (u64, u64),
    ) -> Result<Staging, StoreError> {
        let name = format!("{id:016x} {applied}\n");
        if let Some(builder) = DatabaseBuilder::resume(folder, number, options, &name) {
            return Ok(Staging { builder });
        }
        let builder = DatabaseBuilder::start(folder, number, options)?;
        builder.append(&mut std::iter::once(Ok(meta::first_record(applied))))?;
        builder.set_name(Some(&name))?;
        Ok(Staging { builder })
    }

    /// Returns the table and the key of the last record, if there is one.
    pub fn last(&self) -> Option<(Table, Bytes)> {
        key::decode(&self.builder.last_key()?)
    }

    /// Adds sorted records that follow [`Staging::last`], durably. After an error, none of them is
    /// added.
    pub fn append(
        &mut self,
        records: &mut dyn Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError> {
        let mut check = InstallCheck::after(self.builder.last_key());
        self.builder.append(&mut records.map(|record| {
            let (table, key, value) = record?;
            Ok((check.admit(table, &key)?, value))
        }))
    }

    /// Completes the tables.
    pub fn finish(self) -> Result<StagedTables, StoreError> {
        self.builder.set_name(None)?;
        self.builder.append(&mut std::iter::once(Ok(meta::last_record())))?;
        Ok(StagedTables(self.builder.finish()))
    }
}
