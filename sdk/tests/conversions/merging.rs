//! Merged records depend only on the current pieces, however the host divides their changes.

use outboard_test_support::{Tier, both_tiers};
use std::collections::{BTreeMap, BTreeSet};

use outboard_sdk::testing::{MemoryTables, TestEngine};
use outboard_sdk::{Change, Conversion, Converted, Pieces, Random, ReadTables, Record, Result, Tables, indexed};

use super::engine;

/// The layout `whole/1`: user -> `name|tag|tag...`, an index by name, and the number of users.
const USERS: u32 = 0;
const BY_NAME: u32 = 1;
const COUNT: u32 = 2;
/// The layout `split/1`: user -> name, and user and position -> tag. Only here can a name be
/// followed by `+` and a remark.
const NAMES: u32 = USERS;
const TAGS: u32 = indexed(3);
/// Where the SDK keeps its notes.
const NOTES: u32 = 999_999_999;

fn split(user: Record, converted: &mut Converted) -> Result<()> {
    let mut fields = user.value.split(|byte| *byte == b'|');
    converted.put(NAMES, user.key.clone(), fields.next().unwrap_or_default());
    for (position, tag) in (b'0'..).zip(fields) {
        converted.put(TAGS, [&user.key[..], &[position]].concat(), tag);
    }
    Ok(())
}

fn user_of(piece: &Record) -> Result<Vec<u8>> {
    Ok(piece.key[..piece.key.len() - usize::from(piece.table == TAGS)].to_vec())
}

fn without_remark(name: &[u8]) -> &[u8] {
    name.split(|byte| *byte == b'+').next().unwrap_or_default()
}

fn join(pieces: &Pieces, converted: &mut Converted) -> Result<()> {
    let name = without_remark(pieces.value(NAMES).unwrap_or_default());
    let tags = pieces.records().iter().filter(|piece| piece.table == TAGS).map(|tag| &tag.value[..]);
    converted.put(USERS, pieces.key(), [name].into_iter().chain(tags).collect::<Vec<_>>().join(&b'|'));
    converted.put(BY_NAME, [name, b"/", pieces.key()].concat(), "");
    converted.count(COUNT, "", 1);
    Ok(())
}

engine!(merges_back, "split/1", "whole/1" => {
    forward: { USERS => split, [BY_NAME, COUNT] => rebuilt },
    back: { [NAMES, TAGS] => merge(USERS, join, user_of) },
});
engine!(merges_forward, "whole/1", "split/1" => {
    forward: { [NAMES, TAGS] => altered(merge(USERS, join, user_of)) },
    back: { USERS => split, [BY_NAME, COUNT] => rebuilt },
});
engine!(one_way, "whole/1", "split/1" => { forward: { [NAMES, TAGS] => merge(USERS, join, user_of) } });
engine!(plain, "split/1");

type Records = BTreeMap<(u32, Vec<u8>), Vec<u8>>;

fn all(tables: &MemoryTables) -> Records {
    tables.records().map(|(table, key, value)| ((table, key.to_vec()), value.to_vec())).collect()
}

fn without_notes(mut records: Records) -> Records {
    records.retain(|(table, _), _| *table != NOTES);
    records
}

/// The merged tables, computed without the SDK.
fn model(pieces: &Records) -> Records {
    let users: BTreeSet<&[u8]> = pieces.keys().map(|(_, key)| &key[..1]).collect();
    let mut merged = Records::new();
    for user in &users {
        let mut value = pieces.get(&(NAMES, user.to_vec())).map_or(&[][..], |name| without_remark(name)).to_vec();
        merged.insert((BY_NAME, [&value[..], b"/", user].concat()), Vec::new());
        for (_, tag) in pieces.iter().filter(|((table, key), _)| *table == TAGS && key.starts_with(user)) {
            value.extend([&b"|"[..], tag].concat());
        }
        merged.insert((USERS, user.to_vec()), value);
    }
    if !users.is_empty() {
        merged.insert((COUNT, Vec::new()), (users.len() as u64).to_le_bytes().to_vec());
    }
    merged
}

fn below(random: &mut Random, bound: usize) -> usize {
    (random.next_u64() % bound as u64) as usize
}

/// Changes, adds and removes some pieces, or all pieces of a user.
fn mutated(pieces: &Records, random: &mut Random) -> Records {
    let mut pieces = pieces.clone();
    let count = [1, 3, 20][below(random, 3)];
    for _ in 0..count {
        let user = b'a' + below(random, 4) as u8;
        let place = match below(random, 3) {
            0 => (NAMES, vec![user]),
            _ => (TAGS, vec![user, b'0' + below(random, 4) as u8]),
        };
        let value = ["", "x", "longer", "x+remark", "+"][below(random, 5)];
        match below(random, 10) {
            0 => pieces.retain(|(_, key), _| key[0] != user),
            1..4 => drop(pieces.remove(&place)),
            _ => drop(pieces.insert(place, value.into())),
        }
    }
    pieces
}

fn changes(before: &Records, after: &Records) -> Vec<Change> {
    let places: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let change = |place @ (table, key): &(u32, Vec<u8>)| Change {
        table: *table,
        key: key.clone(),
        before: before.get(place).cloned(),
        after: after.get(place).cloned(),
    };
    places.into_iter().map(change).filter(|change| change.before != change.after).collect()
}

/// Applies changes in a random order and in calls of random sizes.
fn apply(conversion: &Conversion, mut changes: Vec<Change>, tables: &mut MemoryTables, random: &mut Random) {
    while !changes.is_empty() {
        let count = changes.len().min(1 + below(random, 5));
        let call = (0..count).map(|_| changes.swap_remove(below(random, changes.len()))).collect();
        conversion.apply(call, tables).expect("all pieces can be merged");
        tables.keep();
    }
}

fn at_once(conversion: &Conversion, records: &Records) -> MemoryTables {
    let mut tables = MemoryTables::default();
    conversion.apply(changes(&Records::new(), records), &mut tables).expect("all records can be converted");
    tables
}

fn changes_in_any_calls_have_the_result_of_merging_all_pieces_at_once(tier: Tier) {
    let merges =
        [&merges_back::ENGINE.conversions[1], &merges_forward::ENGINE.conversions[0], &one_way::ENGINE.conversions[0]];
    for seed in 0..tier.pick(30, 300) {
        let (merge, random) = (merges[seed as usize % 3], &mut Random::new(seed));
        let (mut pieces, mut tables) = (Records::new(), MemoryTables::default());
        for step in 0..30 {
            let next = mutated(&pieces, random);
            apply(merge, changes(&pieces, &next), &mut tables, random);
            pieces = next;
            assert_eq!(without_notes(all(&tables)), model(&pieces), "seed {seed}, step {step}");
            assert_eq!(all(&tables), all(&at_once(merge, &pieces)), "seed {seed}, step {step}");
        }
        apply(merge, changes(&pieces, &Records::new()), &mut tables, random);
        assert!(tables.is_empty(), "seed {seed}");
    }
}
both_tiers!(changes_in_any_calls_have_the_result_of_merging_all_pieces_at_once);

#[test]
fn the_way_back_continues_on_the_tables_of_the_old_engine() {
    let [split, merge] = merges_back::ENGINE.conversions else { panic!("it has both directions") };
    for seed in 0..100 {
        let random = &mut Random::new(seed);
        let old = model(&mutated(&mutated(&Records::new(), random), random));
        let mut pieces = all(&at_once(split, &old));
        assert_eq!(all(&at_once(merge, &pieces)), old, "seed {seed}: complete pieces need no notes");
        let mut tables = MemoryTables::default();
        old.iter().for_each(|((table, key), value)| tables.put(*table, key, value));
        for step in 0..10 {
            let next = mutated(&pieces, random);
            apply(merge, changes(&pieces, &next), &mut tables, random);
            pieces = next;
            assert_eq!(without_notes(all(&tables)), model(&pieces), "seed {seed}, step {step}");
        }
    }
}

fn run(engine: &mut TestEngine, lines: &str) {
    let lines = lines.replace("TAGS", &TAGS.to_string());
    lines.split("; ").for_each(|line| assert_eq!(engine.run(line), "OK"));
}

#[test]
fn a_note_from_before_a_rollback_does_not_bring_back_old_pieces() {
    engine!(old, "whole/1");
    let mut engine = TestEngine::new(&old::ENGINE);
    engine.upgrade(&merges_back::ENGINE);
    run(&mut engine, "PUT 0 a Ana+remark; PUT TAGS b0 red");
    engine.rollback();
    assert_eq!(engine.tables().len(NOTES), 2);
    // One record changes under its note. The other gets a name, which its note says is missing.
    run(&mut engine, "PUT 0 a Al; DEL 1 Ana/a; PUT 1 Al/a \"\"");
    engine.upgrade(&merges_back::ENGINE);
    run(&mut engine, "PUT TAGS a0 blue; PUT 0 b Bo; DEL TAGS b0");
    engine.rollback();
    let users = [b"a", b"b"].map(|user| engine.tables().get(USERS, user));
    assert_eq!(users, [Some(b"Al|blue".to_vec()), Some(b"Bo".to_vec())]);
    assert_eq!(engine.tables().len(NOTES), 0);
}

#[test]
fn an_upgrade_can_merge_and_its_rollback_split() {
    let mut engine = TestEngine::new(&plain::ENGINE);
    run(&mut engine, "PUT 0 a Ana; PUT TAGS a0 red; PUT TAGS a1 blue");
    engine.upgrade(&merges_forward::ENGINE);
    assert_eq!(engine.tables().get(USERS, b"a"), Some(b"Ana|red|blue".to_vec()));
    run(&mut engine, "PUT 0 a Ana|green");
    engine.rollback();
    let expected = [((NAMES, "a"), "Ana"), ((TAGS, "a0"), "green")];
    assert_eq!(all(engine.tables()), expected.map(|((table, key), value)| ((table, key.into()), value.into())).into());
}

fn copy_known(record: Record, converted: &mut Converted) -> Result<()> {
    assert!(record.table <= COUNT);
    converted.put(record.table, record.key, record.value);
    Ok(())
}

#[test]
fn notes_pass_through_a_later_conversion_that_does_not_know_them() {
    engine!(later, "whole/2", "whole/1" => (copy_known, copy_known));
    let mut engine = TestEngine::new(&plain::ENGINE);
    run(&mut engine, "PUT 0 a Ana");
    engine.upgrade(&one_way::ENGINE);
    engine.upgrade(&later::ENGINE);
    assert_eq!((engine.tables().len(USERS), engine.tables().len(NOTES)), (1, 1));
}

#[test]
fn a_merge_must_put_its_record_under_a_key_of_its_own() {
    engine!(forgets, "whole/1", "split/1" => { forward: { NAMES => merge(7, join) } });
    engine!(collides, "whole/1", "split/1" => { forward: { TAGS => merge(USERS, join, user_of) } });
    let pieces = Records::from([((NAMES, b"a".to_vec()), Vec::new()), ((TAGS, b"a0".to_vec()), Vec::new())]);
    for (engine, expected) in [
        (&forgets::ENGINE, "does not put the merged record \"a\" into table 7"),
        (&collides::ENGINE, "gives two records the same key in table 0: \"a\""),
    ] {
        for call_size in [1, 2] {
            let mut tables = MemoryTables::default();
            let changes = changes(&Records::new(), &pieces);
            let result =
                changes.chunks(call_size).try_for_each(|call| engine.conversions[0].apply(call.to_vec(), &mut tables));
            let error = result.expect_err("it is refused").into_text();
            assert!(error.contains(expected), "{error}");
        }
    }
}
