//! Tests of the resident records without files. A map stands for what the files contain.

use std::collections::BTreeMap;

use outboard_raft::SplitMix64;

use super::*;

const TABLE: Table = Table::engine(1, 0);

type Files = BTreeMap<Vec<u8>, Vec<u8>>;

fn key(name: &[u8]) -> Hashed<'_> {
    Hashed::new(TABLE, name)
}

fn complete(bytes: u64) -> Resident {
    let resident = Resident::new(bytes);
    resident.set(Coverage::Complete);
    resident
}

fn flush(resident: &Resident, writes: &[(Vec<u8>, Option<Vec<u8>>)]) -> Epoch {
    let mut published = None;
    let writes = writes.iter().map(|(name, value)| (key(name), value.as_deref()));
    resident.on_flushed(writes, 0, |epoch| published = Some(epoch));
    published.expect("a flush begins an epoch")
}

fn flush_range(resident: &Resident, names: Range<u32>, value: Option<&[u8]>) -> Epoch {
    flush(resident, &Vec::from_iter(names.map(|name| (name.to_be_bytes().into(), value.map(<[u8]>::to_vec)))))
}

fn get(resident: &Resident, name: &[u8]) -> Found<Vec<u8>> {
    resident.get(key(name), 0, Part::Whole, |_, value| value.to_vec())
}

fn count(resident: &Resident, names: Range<u32>) -> usize {
    names.filter(|name| matches!(get(resident, &name.to_be_bytes()), Found::Value(_))).count()
}

#[test]
fn a_lookup_is_right_or_unknown_whatever_the_sizes_and_the_memory_stays_within_its_bound() {
    for seed in 0..24 {
        let mut random = SplitMix64::new(seed);
        let (bytes, names) = (1 << (10 + random.below(12)), 1 << (4 + random.below(8)));
        let (key_bits, value_bits) = (1 + random.below(12), 1 + random.below(15));
        let name =
            |number: u64| [&number.to_be_bytes()[..], &vec![0; (number.pow(3) % (1 << key_bits)) as usize]].concat();
        let (resident, mut files) = (complete(bytes), Files::new());
        for round in 0..20 {
            let mut writes = Vec::new();
            for _ in 0..random.below(200) {
                let bits = 1 + random.below(value_bits);
                let value = (random.below(4) > 0).then(|| vec![round; random.below(1 << bits) as usize]);
                let name = name(random.below(names));
                files.remove(&name);
                files.extend(value.clone().map(|value| (name.clone(), value)));
                writes.push((name, value));
            }
            let epoch = flush(&resident, &writes);
            for _ in 0..200 {
                let name = name(random.below(names));
                let (part, expected) = ([Part::Whole, Part::Head][random.below(2) as usize], files.get(&name));
                let check = |length: usize, found: &[u8]| {
                    let needed = if part == Part::Whole { length } else { length.min(crate::HEAD_BYTES) };
                    expected.is_some_and(|value| value.len() == length && value[..needed] == found[..needed])
                };
                match resident.get(key(&name), 0, part, check) {
                    Found::Value(is_right) => assert!(is_right, "seed {seed}"),
                    Found::Nothing => assert_eq!(None, expected, "seed {seed}"),
                    Found::Unknown => resident.offer((key(&name), expected.map(Vec::as_slice)), epoch, part),
                }
            }
            resident.measure();
            // The hash table of a shard may just have doubled.
            assert!(resident.bytes.load(Ordering::Relaxed) <= bytes + bytes / 8, "seed {seed}");
        }
    }
}

#[test]
fn records_that_fit_stay_while_their_sizes_change_and_deleted_ones_return_their_memory() {
    let resident = complete(4 << 20);
    for length in [100, 300, 10, 200, 290, 0, 300] {
        flush_range(&resident, 0..8_000, Some(&vec![1; length]));
        assert!(resident.is_complete() && count(&resident, 0..8_000) == 8_000, "with values of {length} bytes");
    }
    assert!(resident.spare_bytes() < 2 << 20);
    flush_range(&resident, 100..8_000, None);
    assert!(resident.spare_bytes() > 3 << 20);
    assert_eq!((count(&resident, 0..8_000), get(&resident, b"never written")), (100, Found::Nothing));
}

#[test]
fn hot_records_stay_while_cold_ones_pass_through() {
    let resident = complete(1 << 20);
    flush_range(&resident, 0..1_000, Some(&[1; 100]));
    for round in 1..30 {
        assert_eq!(count(&resident, 0..1_000), 1_000, "in round {round}");
        flush_range(&resident, round * 2_000..(round + 1) * 2_000, Some(&[2; 100]));
    }
    assert_eq!((count(&resident, 2_000..4_000), count(&resident, 58_000..60_000)), (0, 2_000));
    assert_eq!((resident.spare_bytes(), get(&resident, b"never written")), (0, Found::Unknown));
}

#[test]
fn a_full_shard_takes_a_record_at_its_second_lookup_and_only_from_the_current_files() {
    let resident = Resident::new(1 << 20);
    let old = flush_range(&resident, 0..20_000, Some(&[1; 100]));
    let current = flush(&resident, &[]);
    let offer = |epoch| {
        resident.offer((key(b"new"), Some(&[2; 1_000])), epoch, Part::Whole);
        get(&resident, b"new") != Found::Unknown
    };
    assert_eq!([old, old, current, current].map(offer), [false, false, false, true]);
}

#[test]
fn the_heads_of_ten_times_as_many_values_stay_and_values_return_when_they_are_read() {
    let resident = complete(1 << 20);
    let epoch = (0..10).map(|part| flush_range(&resident, part * 1_000..(part + 1) * 1_000, Some(&[7; 1_000]))).last();
    let head = |name: u32| resident.get(key(&name.to_be_bytes()), 0, Part::Head, |length, bytes| (length, bytes[0]));
    assert!((0..10_000).all(|name| head(name) == Found::Value((1_000, 7))) && head(10_000) == Found::Nothing);
    for name in (5_000..5_100_u32).flat_map(|name| [name; 6]) {
        resident.offer((key(&name.to_be_bytes()), Some(&[7; 1_000])), epoch.expect("a flush"), Part::Whole);
    }
    assert_eq!(count(&resident, 5_000..5_100), 100);
    flush_range(&resident, 6_000..6_050, Some(&[8; 1_000]));
    assert_eq!(count(&resident, 6_000..6_050), 50, "written values stay while others are read");
}

#[test]
fn a_view_from_before_the_end_of_a_flushed_buffer_gets_no_record() {
    let resident = complete(1 << 20);
    resident.on_flushed([(key(b"a"), Some(&b"1"[..]))].into_iter(), 7, drop);
    let found = [6, 7].map(|view| [b"a", b"b"].map(|name| resident.get(key(name), view, Part::Whole, |_, _| ())));
    assert_eq!(found, [[Found::Unknown; 2], [Found::Value(()), Found::Nothing]]);
}

#[test]
fn keys_with_the_same_hash_are_not_taken_for_each_other() {
    let resident = complete(1 << 20);
    let key = |table, key| Hashed { table: Table(table), key, hash: u64::MAX - 7 };
    resident.on_flushed([(key(1, b"a"), Some(&b"1"[..])), (key(2, b"a"), Some(b"2"))].into_iter(), 0, drop);
    let found =
        [key(1, b"a"), key(2, b"a"), key(1, b"a1")].map(|key| resident.get(key, 0, Part::Whole, |_, value| value[0]));
    assert_eq!(found, [Found::Value(b'1'), Found::Value(b'2'), Found::Nothing]);
}
