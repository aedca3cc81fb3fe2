//! Converts records from one layout to another, with the export `convert` of an engine. If both
//! layouts are the same, the host copies the records itself.
//!
//! As for commands (see `applier`), a conversion is defined as that of a fresh instance with the
//! full budget of fuel. If it fails on a warm instance, it runs again on a fresh one. The tests are
//! in `tests/conversions.rs`.

use crate::applier::{restore_tables, take_tables};
use crate::component::Component;
use crate::engine_log::EngineLog;
use crate::index;
use crate::instance::{Instance, one_line};
use crate::limits::{Limits, WARM_FUEL_PART, WARM_MEMORY_BYTES_MAX};
use crate::outcome::{CallError, Failure, NodeFault};
use crate::sandbox::Sandbox;
use crate::spares::Spares;
use crate::table_map::{Stored, TableMap};
use outboard_store::{Change, StoreError, Transaction};
use outboard_wire::command::Conversion;
use outboard_wire::engine_log::Source;
use std::sync::Arc;

/// Converts records into the tables of one generation. It owns an instance that runs no commands,
/// so the engine is never opened.
pub struct Converter {
    /// `None` to copy records.
    component: Option<Arc<Component>>,
    generation: u32,
    limits: Limits,
    warm: Option<Box<Instance>>,
    spares: Arc<Spares>,
    log: Arc<EngineLog>,
    placeholder: Option<Transaction>,
    fuel_spent: u64,
    is_out_of_fuel: bool,
}

impl Converter {
    /// Creates a converter whose results go to the tables of `generation`. Without a component, it
    /// copies records.
    pub fn new(sandbox: &Sandbox, component: Option<Arc<Component>>, generation: u32) -> Converter {
        let limits = sandbox.limits().clone();
        Converter {
            component,
            generation,
            limits,
            warm: None,
            spares: sandbox.spares().clone(),
            log: sandbox.engine_log().clone(),
            placeholder: None,
            fuel_spent: 0,
            is_out_of_fuel: false,
        }
    }

    /// Fuel that the last conversion has used on this node.
    pub fn fuel_spent(&self) -> u64 {
        self.fuel_spent
    }

    /// Whether the last conversion has failed because it used up its fuel. This is the same on every
    /// node.
    pub fn is_out_of_fuel(&self) -> bool {
        self.is_out_of_fuel
    }

    /// Applies changes of records in the source layout to the tables. If that succeeds, the writes
    /// are in `txn` and have to be kept. Otherwise it leaves no writes, and the inner error has the
    /// reason, on one line.
    pub fn convert(
        &mut self,
        txn: &mut Transaction,
        conversion: &Conversion,
        changes: &[Change],
    ) -> Result<Result<(), String>, NodeFault> {
        assert!(txn.command_bytes() == 0, "the writes of the last command are kept or discarded before a conversion");
        (self.fuel_spent, self.is_out_of_fuel) = (0, false);
        let Some(component) = self.component.clone() else {
            copy_changes(txn, self.generation, changes)?;
            return Ok(Ok(()));
        };
        if let Some(warm) = self.warm.take()
            && self.run(&component, warm, txn, self.limits.apply_fuel / WARM_FUEL_PART, conversion, changes)?.is_ok()
        {
            return Ok(Ok(()));
        }
        match Instance::start(&component, self.generation, &self.limits) {
            Ok(fresh) => self.run(&component, fresh, txn, self.limits.apply_fuel, conversion, changes),
            Err(CallError::Failure(failure)) => Ok(Err(failure.to_string())),
            Err(CallError::Fault(fault)) => Err(fault),
        }
    }

    fn run(
        &mut self,
        component: &Component,
        mut instance: Box<Instance>,
        txn: &mut Transaction,
        fuel: u64,
        conversion: &Conversion,
        changes: &[Change],
    ) -> Result<Result<(), String>, NodeFault> {
        let tables = take_tables(&mut self.placeholder, txn);
        let (tables, ended) = instance.convert(component, tables, fuel, conversion, changes);
        restore_tables(&mut self.placeholder, txn, tables);
        self.fuel_spent += fuel - instance.fuel_left();
        self.is_out_of_fuel = matches!(ended, Err(CallError::Failure(Failure::OutOfFuel)));
        // A warm instance leaves the verdict to a fresh one, and the caller divides too many
        // changes.
        let counts = fuel == self.limits.apply_fuel && (!self.is_out_of_fuel || changes.len() == 1);
        let diagnosis = instance.take_incident().filter(|_| counts).map(|incident| incident.diagnose(component));
        self.log.add_call(component, &Source::Conversion, instance.take_lines(), diagnosis.as_ref());
        let refused = match ended {
            // The engine may have reacted to the refusal. A fresh instance decides.
            Ok(Ok(())) if fuel < self.limits.apply_fuel && instance.was_refused_memory() => {
                Failure::OutOfMemory.to_string()
            }
            Ok(Ok(())) => {
                if instance.memory_bytes() <= WARM_MEMORY_BYTES_MAX {
                    self.warm = Some(instance);
                }
                return Ok(Ok(()));
            }
            Ok(Err(text)) => one_line(&text),
            Err(CallError::Failure(failure)) => failure.with(instance.take_panic().as_deref()),
            Err(CallError::Fault(fault)) => {
                txn.rollback_command();
                return Err(fault);
            }
        };
        txn.rollback_command();
        Ok(Err(refused))
    }
}

impl Drop for Converter {
    fn drop(&mut self) {
        if let Some(instance) = self.warm.take() {
            self.spares.retire(instance);
        }
    }
}

/// Makes changes in the tables of a generation, as its engine would.
pub fn copy_changes(txn: &mut Transaction, generation: u32, changes: &[Change]) -> Result<(), StoreError> {
    let map = TableMap::load(generation, |table, key| txn.get(table, key))?;
    changes.iter().try_for_each(|change| copy(txn, &map, change))
}

fn copy(txn: &mut Transaction, map: &TableMap, change: &Change) -> Result<(), StoreError> {
    let Stored { table, index } = map.stored(change.table.number());
    let exists = index.is_some() && txn.get(table, &change.key)?.is_some();
    match &change.after {
        Some(value) => txn.put(table, &change.key, value.clone())?,
        None => txn.remove(table, &change.key)?,
    }
    match index {
        Some(index) if !exists && change.after.is_some() => index::add(txn, index, &change.key),
        Some(index) if exists && change.after.is_none() => index::remove(txn, index, &change.key),
        Some(_) | None => Ok(()),
    }
}
