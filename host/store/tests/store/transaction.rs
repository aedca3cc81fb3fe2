//! A transaction reads the command's own writes first, then those of the batch, then the view,
//! whichever layer holds a record.

use outboard_store::{
    Change, KEY_BYTES_MAX, MemoryStore, RECORD_BYTES, SCAN_PAGE_BYTES_MAX, SCAN_RECORD_BYTES, Store, StoreError, Table,
    Transaction,
};
use proptest::{collection::vec, option, prelude::*};

use crate::{Map, commit, contents, expected_scan, open};

const TABLE: Table = Table::engine(1, 1);
const NEIGHBOUR: Table = Table::engine(1, 2);

fn key() -> impl Strategy<Value = Vec<u8>> {
    vec(0..4u8, 0..3)
}

type Writes = Vec<(Table, Vec<u8>, Option<Vec<u8>>)>;

fn writes() -> impl Strategy<Value = Writes> {
    vec(
        (prop_oneof![4 => Just(TABLE), 1 => Just(NEIGHBOUR)], key(), option::weighted(0.6, vec(any::<u8>(), 0..3))),
        0..12,
    )
}

fn write(transaction: &mut Transaction, map: &mut Map, writes: &Writes) {
    for (table, key, value) in writes {
        match value {
            Some(value) => {
                transaction.put(*table, key, value.clone()).expect("a short key");
                map.insert((*table, key.clone()), value.clone());
            }
            None => {
                let found = map.remove(&(*table, key.clone())).is_some();
                assert_eq!(transaction.delete(*table, key).expect("deletes"), found);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn reads_see_the_writes_of_the_command_then_of_the_batch_then_of_the_view(
        stored in writes(),
        kept in vec(writes(), 0..3),
        discarded in writes(),
        command in writes(),
        (start, end, limit) in (key(), option::of(key()), 0..8usize),
    ) {
        let store = MemoryStore::new();
        let mut map = Map::new();
        let mut base = Transaction::new(store.view());
        write(&mut base, &mut map, &stored);
        base.commit_command();
        store.commit(base.into_batch(1)).expect("commits");

        let mut transaction = Transaction::new(store.view());
        for command in &kept {
            write(&mut transaction, &mut map, command);
            transaction.commit_command();
        }
        write(&mut transaction, &mut map.clone(), &discarded);
        transaction.rollback_command();
        let before_command = map.clone();
        write(&mut transaction, &mut map, &command);

        for reverse in [false, true] {
            for limit in [limit, usize::MAX] {
                let (found, _) = transaction.scan(TABLE, &start, end.as_deref(), limit, reverse).expect("scans");
                prop_assert_eq!(found, expected_scan(&map, TABLE, &start, end.as_deref(), limit, reverse));
            }
        }
        for (table, key, _) in stored.iter().chain(kept.iter().flatten()).chain(&discarded).chain(&command) {
            let found = transaction.get(*table, key).expect("gets").map(|value| value.to_vec());
            prop_assert_eq!(found.as_ref(), map.get(&(*table, key.clone())));
        }

        let mut after = before_command.clone();
        let mut last = None;
        for (table, key, value) in transaction.command_writes() {
            prop_assert!(last < Some((table, key.to_vec())), "writes are sorted, with one write per key");
            last = Some((table, key.to_vec()));
            match value {
                Some(value) => after.insert((table, key.to_vec()), value.to_vec()),
                None => after.remove(&(table, key.to_vec())),
            };
        }
        prop_assert_eq!(&after, &map, "the command's writes describe all of its changes");
        let mut after = before_command;
        let changes = transaction.command_changes(|_, _| true, usize::MAX).expect("reads").expect("no limit");
        for Change { table, key, before, after: value } in changes {
            prop_assert!(before != value, "a change changes something");
            let place = (table, key.to_vec());
            let before = before.map(|before| before.to_vec());
            prop_assert_eq!(after.get(&place), before.as_ref());
            match value {
                Some(value) => after.insert(place, value.to_vec()),
                None => after.remove(&place),
            };
        }
        prop_assert_eq!(&after, &map);
        let limit = limit.max(1);
        let found = transaction.records_between((TABLE, &start), Table(NEIGHBOUR.0 + 1), limit, usize::MAX);
        let found = found.expect("scans").into_iter();
let found = found.map(|(table, key, value)| ((table, key.to_vec()), value.to_vec()));
        let expected = map.iter().filter(|((table, key), _)| (*table, key) >= (TABLE, &start)).take(limit);
        prop_assert_eq!(found.collect::<Vec<_>>(), expected.map(|(k, v)| (k.clone(), v.clone())).collect::<Vec<_>>());

        transaction.commit_command();
        store.commit(transaction.into_batch(2)).expect("commits");
        prop_assert_eq!(contents(store.view()), map);
    }

    /// The values have all sizes, and there are enough scans to sort all writes.
    #[test]
    fn both_layers_follow_any_sequence_of_writes_scans_savepoints_and_rollbacks(
        steps in vec((0..24u8, key(), option::weighted(0.7, 0..13u32)), 0..400),
    ) {
        type Layer = std::collections::BTreeMap<Vec<u8>, Option<Vec<u8>>>;
        let mut transaction = Transaction::new(MemoryStore::new().view());
        let (mut kept, mut command, mut saved) = (Layer::new(), Layer::new(), None);
        let ends_commands = steps.len() % 2 == 0;
        for (action, key, size) in steps {
            match action {
                0 if ends_commands => {
                    transaction.commit_command();
                    kept.append(&mut command);
                    saved = None;
                }
                1 if ends_commands => {
                    transaction.rollback_command();
                    (command, saved) = (Layer::new(), None);
                }
                2 | 3 => {
                    transaction.set_savepoint();
                    saved = Some(command.clone());
                }
                4 | 5 if saved.is_some() => {
                    transaction.rollback_to_savepoint();
                    command = saved.take().expect("there is one");
                }
                6..12 => {
                    let all: Layer = kept.clone().into_iter().chain(command.clone()).collect();
                    let map: Map = all.into_iter().filter_map(|(key, value)| Some(((TABLE, key), value?))).collect();
                    let reverse = action % 2 == 0;
                    let (found, passed) = transaction.scan(TABLE, &key, None, usize::MAX, reverse).expect("scans");
                    prop_assert_eq!(found, expected_scan(&map, TABLE, &key, None, usize::MAX, reverse));
                    prop_assert_eq!(passed, command.range(key.clone()..).filter(|(_, value)| value.is_none()).count());
                }
                _ => {
                    let value = size.map(|size| vec![action; (1 << size) - 1]);
                    let was_written = transaction.write(TABLE, &key, value.as_deref()).expect("a short key");
                    prop_assert_eq!(was_written, command.insert(key.clone(), value).is_some());
                }
            }
            let mut found = None;
            let is_written = transaction.read(TABLE, &key, &mut |value| found = Some(value.to_vec())).expect("reads");
            prop_assert_eq!(found.as_deref(), command.get(&key).or(kept.get(&key)).and_then(Option::as_deref));
            prop_assert_eq!(is_written, command.contains_key(&key));
            let writes = command.iter().map(|(key, value)| (TABLE, &key[..], value.as_deref()));
            prop_assert!(transaction.command_writes().eq(writes));
            let bytes = |layer: &Layer| -> usize {
                layer.iter().map(|(key, value)| 72 + key.len() + value.as_ref().map_or(0, Vec::len)).sum()
            };
            prop_assert_eq!(transaction.command_bytes(), bytes(&command));
            prop_assert_eq!((transaction.batch_bytes(), transaction.batch_len()), (bytes(&kept), kept.len()));
        }
    }

    #[test]
    fn a_command_s_writes_do_not_depend_on_how_batches_are_cut(earlier in vec(writes(), 1..4), command in writes()) {
        let run = |commit_each: bool| {
            let store = MemoryStore::new();
            let mut map = Map::new();
            let mut transaction = Transaction::new(store.view());
            for (applied, writes) in (1..).zip(&earlier) {
                write(&mut transaction, &mut map, writes);
                transaction.commit_command();
                if commit_each {
                    store.commit(transaction.into_batch(applied)).expect("commits");
                    transaction = Transaction::new(store.view());
                }
            }
            write(&mut transaction, &mut map, &command);
            let own = |(table, key, value): (Table, &[u8], Option<&[u8]>)| {
                (table, key.to_vec(), value.map(<[u8]>::to_vec))
            };
            (transaction.command_bytes(), transaction.command_writes().map(own).collect::<Vec<_>>())
        };
        prop_assert_eq!(run(true), run(false));
    }
}

#[test]
fn deleting_what_is_not_there_is_no_write() {
    let mut transaction = Transaction::new(MemoryStore::new().view());
    assert!(!transaction.delete(TABLE, b"absent").expect("deletes"));
    assert_eq!((transaction.command_bytes(), transaction.command_writes().count()), (0, 0));
}

#[test]
fn sizes_follow_keeping_and_discarding() {
    let mut transaction = Transaction::new(MemoryStore::new().view());
    transaction.put(TABLE, b"a", vec![0; 100]).expect("a short key");
    let bytes = transaction.command_bytes();
    assert!(bytes > 100);
    transaction.rollback_command();
    assert_eq!((transaction.command_bytes(), transaction.batch_bytes()), (0, 0));
    transaction.put(TABLE, b"a", vec![0; 100]).expect("a short key");
    transaction.commit_command();
    assert_eq!((transaction.command_bytes(), transaction.batch_bytes()), (0, bytes));
}

#[test]
fn every_put_and_every_removal_is_a_change_and_nothing_else_is() {
    let mut transaction = Transaction::new(MemoryStore::new().view());
    let mut changes = Vec::new();
    transaction.put(TABLE, b"a", "1").expect("a short key");
    changes.push(transaction.changes());
    transaction.put(TABLE, b"a", "1").expect("a short key");
    changes.push(transaction.changes());
    assert!(!transaction.delete(TABLE, b"b").expect("deletes"));
    changes.push(transaction.changes());
    assert!(transaction.delete(TABLE, b"a").expect("deletes"));
    changes.push(transaction.changes());
    assert_eq!(changes, [1, 2, 2, 3]);
}

#[test]
fn a_scan_counts_the_removals_of_its_command_that_it_skips_in_every_layer() {
    let passed = |commit: bool| {
        let store = MemoryStore::new();
        let mut transaction = Transaction::new(store.view());
        for n in 0..10 {
            transaction.put(TABLE, &[n], "v").expect("a short key");
        }
        transaction.commit_command();
        assert!(transaction.delete(TABLE, &[0]).expect("deletes"));
        transaction.commit_command();
        if commit {
            store.commit(transaction.into_batch(1)).expect("commits");
            transaction = Transaction::new(store.view());
        }
        (1..5).for_each(|n| transaction.remove(TABLE, &[n]).expect("a short key"));
        let scan = |limit, reverse| transaction.scan(TABLE, b"", None, limit, reverse).expect("scans");
        [scan(1, false), scan(5, true), scan(6, true)].map(|(page, passed)| (page.len(), passed))
    };
    assert_eq!(passed(false), [(1, 4), (5, 0), (5, 4)]);
    assert_eq!(passed(true), passed(false));
}

#[test]
fn a_page_is_cut_at_the_same_record_whichever_layer_holds_it() {
    let value = vec![7; SCAN_PAGE_BYTES_MAX / 8 - SCAN_RECORD_BYTES];
    let page_of = |stored: std::ops::Range<u8>, batch: std::ops::Range<u8>, command: std::ops::Range<u8>| {
        let store = MemoryStore::new();
        for n in stored {
            commit(&store, 1, &[(TABLE, &[n], Some(&value))]);
        }
        let mut transaction = Transaction::new(store.view());
        for n in batch {
            transaction.put(TABLE, &[n], value.clone()).expect("a short key");
            transaction.commit_command();
        }
        for n in command {
            transaction.put(TABLE, &[n], value.clone()).expect("a short key");
        }
        let (page, _) = transaction.scan(TABLE, b"", None, usize::MAX, false).expect("scans");
        assert_eq!(store.view().get(TABLE, &[99]).expect("gets"), None);
        page.len()
    };
    let layers = [page_of(0..20, 0..0, 0..0), page_of(0..7, 7..14, 14..20), page_of(0..0, 0..0, 0..20)];
    assert_eq!(layers, [7, 7, 7]);
}

#[test]
fn the_longest_key_is_stored_and_a_longer_one_is_refused_by_both_stores() {
    let folder = tempfile::tempdir().expect("a directory");
    let disk = open(&folder.path().join("tables"));
    let memory = MemoryStore::new();
    for store in [&disk as &dyn Store, &memory] {
        let mut transaction = Transaction::new(store.view());
        let refused = transaction.put(TABLE, &vec![1; KEY_BYTES_MAX + 1], "v");
        assert!(matches!(refused, Err(StoreError::KeyTooLong { bytes }) if bytes == KEY_BYTES_MAX + 1), "{refused:?}");
        transaction.put(TABLE, &vec![1; KEY_BYTES_MAX], "v").expect("a key that fits");
        // A key that is too long cannot exist.
        assert!(!transaction.delete(TABLE, &vec![1; KEY_BYTES_MAX + 1]).expect("deletes"));
        transaction.commit_command();
        store.commit(transaction.into_batch(1)).expect("commits");
        let found = store.view().get(TABLE, &vec![1; KEY_BYTES_MAX]).expect("gets");
        assert_eq!(found.as_deref(), Some(&b"v"[..]));
        assert_eq!(store.view().get(TABLE, &vec![1; KEY_BYTES_MAX + 1]).expect("gets"), None);
        let long = vec![1; KEY_BYTES_MAX * 2];
        assert_eq!(store.view().scan(TABLE, &long, None, 9, true).expect("scans"), vec![]);
        assert_eq!(store.view().scan(TABLE, b"", Some(&long), 9, true).expect("scans").len(), 1);
    }
}

#[test]
#[should_panic(expected = "kept or discarded")]
fn making_a_batch_before_a_command_is_committed_or_rolled_back_panics() {
    let mut transaction = Transaction::new(MemoryStore::new().view());
    transaction.put(TABLE, b"a", "1").expect("a short key");
    transaction.into_batch(1);
}

#[test]
fn growth_is_what_a_command_adds_beyond_what_it_replaces_and_deletes() {
    let store = MemoryStore::new();
    commit(&store, 1, &[(TABLE, b"stored", Some(&[0; 100])), (TABLE, b"long", Some(&[0; 5_000]))]);
    let mut transaction = Transaction::new(store.view());
    let record = |key: &str, value: usize| (RECORD_BYTES + size_of::<u64>() + key.len() + value) as u64;
    let growth = |transaction: &Transaction| transaction.command_growth().expect("memory");

    assert_eq!(growth(&transaction), 0);
    transaction.put(TABLE, b"new", vec![0; 10]).expect("a short key");
    assert_eq!(growth(&transaction), record("new", 10));
    transaction.put(TABLE, b"stored", vec![0; 107]).expect("a short key");
    assert_eq!(growth(&transaction), record("new", 10) + 7);
    transaction.delete(TABLE, b"long").expect("deletes");
    assert_eq!(growth(&transaction), 0, "the command removes more than it adds");
    transaction.rollback_command();

    // The writes of the batch count as existing records.
    transaction.put(TABLE, b"new", vec![0; 10]).expect("a short key");
    transaction.commit_command();
    transaction.put(TABLE, b"new", vec![0; 11]).expect("a short key");
    assert_eq!(growth(&transaction), 1);
    transaction.delete(TABLE, b"new").expect("deletes");
    assert_eq!(growth(&transaction), 0);
}

#[test]
fn a_rollback_to_a_savepoint_keeps_the_earlier_writes_of_the_command() {
    let store = outboard_store::MemoryStore::new();
    let table = Table::engine(1, 0);
    let mut txn = Transaction::new(store.view());
    txn.put(table, b"a", "1").expect("a short key");
    let bytes = txn.command_bytes();
    txn.set_savepoint();
    txn.put(table, b"a", "22").expect("a short key");
    txn.remove(table, b"a").expect("a short key");
    txn.put(table, b"b", "3").expect("a short key");
    txn.rollback_to_savepoint();
    assert_eq!(txn.command_writes().collect::<Vec<_>>(), [(table, &b"a"[..], Some(&b"1"[..]))]);
    assert_eq!(txn.command_bytes(), bytes);
}
