//! Keys that are saved and loaded in steps: RDB.LOAD, exports for RDB files, DUMP and RESTORE.

mod scrolls;

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use redis_rdb::module::TypeId;
use redis_rdb::payload;

use super::transfer::copy;
use crate::harness::{Dice, Value, assert_nothing_is_left};

/// What a scroll holds.
#[derive(Clone)]
struct Model {
    link: u8,
    texts: Vec<Vec<u8>>,
}

impl Model {
    fn random(dice: &mut Dice, lengths: &[u64]) -> Model {
        let count = dice.below(5);
        let link = 1 + dice.below(12) as u8;
        let mut text = |_| {
            let (length, factor) = (dice.pick(lengths), dice.below(1 << 20));
            (0..length).map(|at| ((at * factor) >> 9) as u8).collect()
        };
        Model { link, texts: (0..count).map(&mut text).collect() }
    }

    /// The fields that a module of Redis would save.
    fn fields(&self, key: &str, link: u8) -> Vec<u8> {
        let string = |bytes: &[u8]| match bytes.len() {
            length @ ..64 => [&[5, length as u8], bytes].concat(),
            length @ ..16_384 => [&[5, 0x40 | (length >> 8) as u8, length as u8], bytes].concat(),
            length => [&[5, 0x80], &(length as u32).to_be_bytes()[..], bytes].concat(),
        };
        let texts: Vec<u8> = self.texts.iter().flat_map(|text| string(text)).collect();
        let numbers = [2, link, 2, self.texts.len() as u8];
        [&string(key.as_bytes())[..], &numbers, &texts, &[4], &0.5f64.to_le_bytes()].concat()
    }

    /// Writes the scroll with commands, in parts of random lengths.
    fn write(&self, dice: &mut Dice, engine: &mut TestEngine, key: &str) {
        assert_eq!(engine.run(&format!("LINK {key} {}", self.link)), "OK");
        for (number, text) in self.texts.iter().enumerate() {
            for part in cut(dice, text, &[1, 90, 5_000, 60_000]) {
                call(engine, &[b"WRITE", key.as_bytes(), number.to_string().as_bytes(), part]);
            }
        }
    }

    fn is_in(&self, engine: &mut TestEngine, key: &str) -> bool {
        let words = [self.link.to_string().into()].into_iter().chain(self.texts.clone());
        call(engine, &[b"READ", key.as_bytes()]).elements() == words.map(Value::Bulk).collect::<Vec<_>>()
    }
}

fn engine() -> TestEngine {
    run_script(&scrolls::ENGINE, ".limits full")
}

fn call(engine: &mut TestEngine, words: &[&[u8]]) -> Value {
    Value::parse(&engine.call(words).unwrap_or_else(|error| panic!("{}: {error}", words[0].escape_ascii())))
}

/// Cuts bytes into at least one piece. A piece has less than one of the bounds, or as much.
fn cut<'a>(dice: &mut Dice, mut bytes: &'a [u8], bounds: &[u64]) -> Vec<&'a [u8]> {
    let mut pieces = Vec::new();
    while pieces.is_empty() || !bytes.is_empty() {
        let bound = dice.pick(bounds);
        let (piece, rest) = bytes.split_at(bytes.len().min(dice.below(bound + 1) as usize));
        pieces.push(piece);
        bytes = rest;
    }
    pieces
}

fn load(engine: &mut TestEngine, number: usize, end: &str, bytes: &[u8]) -> Result<(), String> {
    let head = format!("RDB.LOAD k scroll-01 2 {number} {end}");
    engine.call(&head.split(' ').map(str::as_bytes).chain([bytes]).collect::<Vec<_>>()).map(drop)
}

fn sealed(fields: &[u8]) -> Vec<u8> {
    payload::of_module(TypeId::new(b"scroll-01", 2).expect("a valid name"), fields)
}

/// Returns the key, the kind and the last word of each piece of an export for an RDB file.
fn export(engine: &mut TestEngine, scope: &str, prefix: &str) -> Vec<[Vec<u8>; 3]> {
    let (mut cursor, mut pieces) = (b"rdb".to_vec(), Vec::new());
    loop {
        let page = call(engine, &[b"HOUSEKEEPING-EXPORT", scope.as_bytes(), prefix.as_bytes(), &cursor]);
        for piece in page.elements()[1].elements() {
            let [_, key, kind, _, _, _, _, words] = piece.elements() else { panic!("a piece has eight fields") };
            pieces.push([key, kind, words.elements().last().expect("a word")].map(|word| word.bytes().to_vec()));
        }
        let Value::Bulk(next) = &page.elements()[0] else { return pieces };
        cursor.clone_from(next);
    }
}

#[test]
fn a_key_is_loaded_wherever_its_fields_are_cut_and_no_command_sees_a_part_of_it() {
    for seed in 0..60 {
        let (dice, engine) = (&mut Dice::new(seed), &mut engine());
        let model = Model::random(dice, &[0, 1, 63, 64, 700, 1_401, 17_000]);
        let fields = model.fields("other", model.link);
        let mut pieces = cut(dice, &fields, &[1, 3, 12, 900, 4_000]);
        pieces.extend(dice.one_in(3).then_some(&[][..]));
        engine.run(dice.pick(&["SET k old", "WRITE k 3 old", "RPUSH k old", "PING"]));
        let old = (engine.run("DUMP k"), export(engine, "ALL", ""));
        let (mut number, mut has_begun_again) = (0, false);
        while number + 1 < pieces.len() {
            load(engine, number, "MORE", pieces[number]).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            number += 1;
            match dice.below(12) {
                0 => {
                    let wrong = dice.pick(&[(number - 1).max(1), number + 1]);
                    if wrong != number {
                        let refusal = format!("ERR the key waits for piece {number}, not for piece {wrong}");
                        assert_eq!(load(engine, wrong, "MORE", pieces[number - 1]), Err(refusal));
                    }
                }
                // The engine starts again, and has nothing but its tables.
                1 => {
                    engine.upgrade(&scrolls::later::ENGINE);
                    engine.rollback();
                }
                2 if !std::mem::replace(&mut has_begun_again, true) => number = 0,
                3 => assert!((engine.run("DUMP k"), export(engine, "ALL", "")) == old, "seed {seed}"),
                _ => {}
            }
        }
        engine.run("PEXPIRE k 5000");
        load(engine, number, "LAST", pieces[number]).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert!(model.is_in(engine, "k"), "seed {seed}");
        assert_eq!(engine.run("PTTL k"), "(integer) -1");
        assert!(load(engine, number.max(1), "LAST", b"").is_err() && model.is_in(engine, "k"));
        assert_nothing_is_left(engine);
    }
}

#[test]
fn keys_travel_in_bounded_pieces_and_are_equal_however_their_parts_divide_them() {
    for seed in 0..6 {
        let (dice, source, target) = (&mut Dice::new(seed), &mut engine(), &mut engine());
        let models = ["a", "b", "c"].map(|key| (key, Model::random(dice, &[0, 5, 3_000, 140_000, 600_000])));
        models.iter().for_each(|(key, model)| model.write(dice, source, key));
        let snapshot = export(source, "ALL", "");
        assert!(snapshot.iter().all(|[_, kind, fields]| kind == b"rdb_value" && fields.len() < 192 << 10));
        for (key, model) in &models {
            let joined = |pieces: &[[Vec<u8>; 3]]| -> Vec<u8> {
                pieces.iter().filter(|[name, ..]| name == key.as_bytes()).flat_map(|it| it[2].clone()).collect()
            };
            assert!(joined(&snapshot) == model.fields(key, model.link), "seed {seed}");
            assert!(joined(&export(source, "KEY", key)) == model.fields(key, 0), "seed {seed}");
            assert!(call(source, &[b"DUMP", key.as_bytes()]).bytes() == sealed(&model.fields(key, 0)), "seed {seed}");

            call(target, &[b"RESTORE", key.as_bytes(), b"0", &sealed(&model.fields("other", model.link))]);
            assert!(model.is_in(target, key), "seed {seed}");
            let mut equals = |model: &Model| {
                call(source, &[b"RDB.EQUALS", key.as_bytes(), &sealed(&model.fields("other", 0))])
                    == Value::parse(b":1\r\n")
            };
            let mut other = model.clone();
            match other.texts.last_mut().and_then(|text| text.last_mut()) {
                Some(byte) => *byte ^= 1,
                None => other.texts.push(Vec::new()),
            }
            assert!(equals(model) && !equals(&other), "seed {seed}");
        }
        // Lines of JSON keep the stored form, which needs no module.
        let (plain, last) = (&mut run_script(&redis_engine::ENGINE, ".limits full"), &mut engine());
        assert!(copy(source, plain).iter().all(|kind| kind.starts_with("module_")));
        copy(plain, last);
        assert!(models.iter().all(|(key, model)| model.is_in(last, key)), "seed {seed}");
    }
}

#[test]
fn damaged_fields_are_refused_and_change_nothing() {
    let (dice, engine, mut refused) = (&mut Dice::new(1), &mut engine(), 0);
    for _ in 0..600 {
        let mut fields = Model::random(dice, &[0, 2, 70]).fields("k", 1);
        let at = dice.below(fields.len() as u64) as usize;
        match dice.below(4) {
            0 => fields.truncate(at),
            1 => fields.extend([2, 1]),
            _ => fields[at] ^= 1 << dice.below(8),
        }
        let is_valid = engine.call(&[b"RESTORE", &b"whole"[..], b"0", &sealed(&fields), b"REPLACE"]).is_ok();
        let pieces = cut(dice, &fields, &[9]);
        let is_loaded = pieces.iter().enumerate().all(|(number, piece)| {
            let before = engine.run("MEMORY USAGE k");
            let result = load(engine, number, if number + 1 < pieces.len() { "MORE" } else { "LAST" }, piece);
            assert!(result.is_ok() || engine.run("MEMORY USAGE k") == before);
            result.is_ok()
        });
        // RESTORE also reads the older code of signed numbers.
        assert!(is_loaded == is_valid || fields.get(at) == Some(&1), "{}", fields.escape_ascii());
        assert!(!is_loaded || engine.run("READ k") == engine.run("READ whole"));
        refused += usize::from(!is_loaded);
    }
    assert!((300..590).contains(&refused), "{refused}");
}

#[test]
fn only_the_engine_that_has_begun_a_key_continues_it() {
    let mut engine = engine();
    continue_script(
        &mut engine,
        r#"
        RDB.TYPES STEPS                       => 1) "scroll-01"
        RDB.LOAD k scroll-02 2 0 MORE x       => (error) ERR this engine has no module that loads the type scroll-02 in pieces
        RDB.LOAD k scroll-01 2 0 SOME x       => (error) ERR syntax error
        RDB.LOAD gone scroll-01 2 7 LAST x    => (error) ERR the earlier pieces are gone, after a flush or a pause of 10 minutes; import the key again
        HOUSEKEEPING-IMPORT k module_value rdb-loading 1 0 x => (error) ERR Bad data format
        RDB.LOAD k scroll-01 2 0 MORE ""      => OK
        IMPORT.ADD k 0 1 module_parts rdb-loading 1 0 a b => (error) ERR Bad data format
        IMPORT.COMMIT k 0 1                   => (error) ERR the last piece of the value is missing
        "#,
    );
    let other = "ERR another engine or another value has begun this key; import it again";
    assert_eq!(engine.run("RDB.LOAD k scroll-01 1 1 MORE x"), format!("(error) {other}"));
    engine.upgrade(&scrolls::later::ENGINE);
    assert_eq!(load(&mut engine, 1, "MORE", b""), Err(other.to_owned()));

    // A key whose name never ends would need all of its pieces at once.
    load(&mut engine, 0, "MORE", b"\x05\x80\x7f\0\0\0").expect("it may go on");
    let refusal = load(&mut engine, 1, "MORE", &vec![0; 16 << 20]).expect_err("it is too long");
    assert!(refusal.contains("more than 16 MiB"), "{refusal}");
}

#[test]
fn a_key_that_redis_cannot_represent_travels_as_it_is_stored() {
    let mut engine = engine();
    continue_script(&mut engine, "WRITE k 0 text => OK\nLINK k 13 => OK");
    let kinds: Vec<Vec<u8>> = export(&mut engine, "ALL", "").into_iter().map(|[_, kind, _]| kind).collect();
    assert_eq!(kinds, [b"module_value", b"module_parts"]);
    let payload = call(&mut engine, &[b"DUMP", b"k"]).bytes().to_vec();
    call(&mut engine, &[b"RESTORE", b"copy", b"0", &payload]);
    assert_eq!(engine.run("READ copy"), engine.run("READ k"));
    assert_eq!(call(&mut engine, &[b"RDB.EQUALS", b"copy", &payload]), Value::parse(b":1\r\n"));
}

#[test]
fn dump_refuses_a_huge_key_at_once_and_its_export_ends_if_it_changes() {
    let mut engine = engine();
    engine.run("CLAIM k 1000000000000");
    assert!(engine.run("DUMP k").contains("too large for RESTORE"));
    let page = call(&mut engine, &[b"HOUSEKEEPING-EXPORT", b"KEY", b"k", b"rdb"]);
    let next = [b"HOUSEKEEPING-EXPORT", &b"KEY"[..], b"k", page.elements()[0].bytes()];
    assert!(engine.call(&next).is_ok());
    engine.run("CLAIM k 5");
    assert_eq!(engine.call(&next), Err("ERR invalid cursor: the key has changed".to_owned()));
}
