//! The tables that the node stores for an engine.

use crate::conversion::Change;
use crate::engine::Layout;
use crate::returns::Undo;
use crate::store::{Head, Pair, ReadTables, Tables};
use crate::waiting::Wait;

#[cfg(not(target_family = "wasm"))]
use crate::testing::lent;

/// The tables that the node stores for this engine. Commands receive a [`Store`](crate::Store) or a
/// [`View`](crate::View) instead; only a [`Storage`](crate::Storage) and callbacks that can't be
/// given a store need this type. The tables are accessible while a command runs. A timer does not
/// see these writes, so one that makes them and then fails has to panic, or write to its store too.
#[derive(Copy, Clone, Debug)]
pub struct HostTables;

#[cfg(target_family = "wasm")]
mod node {
    use super::*;
    use crate::bindings::outboard::engine::{changes, returns, tables, types, waiting};
    use crate::buffer::{self, Queued, queue};
    use crate::guest::{packed, unpacked};

    impl ReadTables for HostTables {
        fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
            buffer::get(table, key, false)
        }

        fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
            let packed = tables::scan(table, start, end, limit, reverse);
            let mut parts = unpacked(&packed);
            std::iter::from_fn(|| Some((parts.next()?, parts.next()?))).collect()
        }

        fn count(&self, table: u32) -> u64 {
            tables::count(table)
        }

        fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
            let (keys, next) = tables::list_keys(table, position, limit);
            (unpacked(&keys).collect(), next)
        }

        fn wait(&self, wait: Wait) {
            waiting::wait(&packed(&wait.keys), &wait.class, wait.timeout_ms, &packed(&wait.retry));
        }

        fn get_counted(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
            buffer::get(table, key, true)
        }

        fn get_head(&self, table: u32, key: &[u8]) -> Option<Head> {
            buffer::head(table, key)
        }

        fn count_lookups(&self, hits: i8, misses: i8) {
            if !queue(Queued::CountLookups, 0, &[hits as u8, misses as u8], &[]) {
                tables::count_lookups(hits, misses);
            }
        }
    }

    impl Tables for HostTables {
        fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
            if !queue(Queued::Put, table, key, value) {
                tables::put(table, key, value);
            }
        }

        fn delete(&mut self, table: u32, key: &[u8]) -> bool {
            tables::delete(table, key)
        }

        fn remove(&mut self, table: u32, key: &[u8]) {
            if !queue(Queued::Remove, table, key, &[]) {
                tables::remove(table, key);
            }
        }

        fn changed(&mut self, key: &[u8]) {
            changes::report_key(key);
        }

        fn clear(&mut self, table: u32) {
            tables::clear(table);
        }

        fn swap(&mut self, one: u32, other: u32) {
            tables::swap(one, other);
        }

        fn notify(&mut self, database: u32, event: &str, key: &[u8]) {
            if !queue(Queued::Report, database, key, event.as_bytes()) {
                changes::report(database, key, event);
            }
        }

        fn notify_all(&mut self, database: u32) {
            changes::report_all(database);
        }

        fn audit(&mut self, database: u32, words: &[Vec<u8>]) {
            changes::audit(database, &packed(words));
        }

        fn publish(&mut self, channel: &[u8], text: &[u8]) {
            changes::publish(channel, text);
        }

        fn subscribers(&self, channel: &[u8]) -> u64 {
            changes::subscribers(channel)
        }

        fn wake(&mut self, database: u32, key: &[u8], count: u32) {
            if !queue(Queued::Wake, database, key, &count.to_le_bytes()) {
                waiting::wake(database, key, count);
            }
        }

        fn declare_return(&mut self, database: u32, key: &[u8], command: &Undo) {
            if !queue(Queued::DeclareReturn, database, key, command.packed()) {
                returns::declare(database, key, command.packed());
            }
        }

        fn cancel_returns(&mut self, database: u32, key: Option<&[u8]>) {
            if !key.is_some_and(|key| queue(Queued::CancelReturns, database, key, &[])) {
                returns::cancel(database, key);
            }
        }

        fn report_layout(&mut self, layout: Layout) {
            changes::report_layout(&crate::guest::layout(layout));
        }

        fn record_changed(&mut self, change: Change) {
            let Change { table, key, before, after } = change;
            changes::report_record(&types::Change { table, key, before, after });
        }
    }
}

#[cfg(not(target_family = "wasm"))]
impl ReadTables for HostTables {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        lent(|tables| tables.get(table, key))
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        lent(|tables| tables.scan(table, start, end, limit, reverse))
    }

    fn count(&self, table: u32) -> u64 {
        lent(|tables| tables.count(table))
    }

    fn list_keys(&self, table: u32, position: u64, limit: u32) -> (Vec<Vec<u8>>, Option<u64>) {
        lent(|tables| tables.list_keys(table, position, limit))
    }

    fn wait(&self, wait: Wait) {
        lent(|tables| tables.wait(wait));
    }

    fn get_head(&self, table: u32, key: &[u8]) -> Option<Head> {
        lent(|tables| tables.head(table, key))
    }
}

#[cfg(not(target_family = "wasm"))]
impl Tables for HostTables {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        lent(|tables| tables.put(table, key, value));
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        lent(|tables| tables.delete(table, key))
    }

    fn remove(&mut self, table: u32, key: &[u8]) {
        lent(|tables| tables.remove(table, key));
    }

    fn changed(&mut self, key: &[u8]) {
        lent(|tables| tables.changed(key));
    }

    fn clear(&mut self, table: u32) {
        lent(|tables| tables.clear(table));
    }

    fn swap(&mut self, one: u32, other: u32) {
        lent(|tables| tables.swap(one, other));
    }

    fn notify(&mut self, database: u32, event: &str, key: &[u8]) {
        lent(|tables| tables.notify(database, event, key));
    }

    fn notify_all(&mut self, database: u32) {
        lent(|tables| tables.notify_all(database));
    }

    fn audit(&mut self, database: u32, words: &[Vec<u8>]) {
        lent(|tables| tables.audit(database, words));
    }

    fn publish(&mut self, channel: &[u8], text: &[u8]) {
        lent(|tables| tables.publish(channel, text));
    }

    fn wake(&mut self, database: u32, key: &[u8], count: u32) {
        lent(|tables| tables.wake(database, key, count));
    }

    fn declare_return(&mut self, database: u32, key: &[u8], command: &Undo) {
        lent(|tables| tables.declare_return(database, key, command));
    }

    fn cancel_returns(&mut self, database: u32, _: Option<&[u8]>) {
        lent(|tables| tables.cancel_returns(database));
    }

    fn report_layout(&mut self, layout: Layout) {
        lent(|tables| tables.report_layout(layout));
    }

    fn record_changed(&mut self, change: Change) {
        lent(|tables| tables.record_changed(change));
    }
}
