//! Reads what a real RediSearch has saved and replied, and the other encodings of its definitions.

use super::*;
use outboard_client::Reply;
use redis_rdb::module::Field;
use redis_rdb::read::{File, Record};

/// The commands that RediSearch 2.10.20 has run, its snapshot, and its replies to FT.INFO.
const COMMANDS: &str = include_str!("../../../../tests/fixtures/exports/redisearch-2.10.txt");
const SNAPSHOT: &[u8] = include_bytes!("../../../../tests/fixtures/exports/redisearch-2.10.rdb");
const INFOS: &[u8] = include_bytes!("../../../../tests/fixtures/exports/redisearch-2.10.resp");

fn commands(mut all: Vec<Definition>) -> String {
    all.sort_by_key(|definition| definition.name.clone());
    all.into_iter().map(|definition| definition.into_index(None).script()[1..].join("\n") + "\n").collect()
}

fn saved(encoding: u16, fields: &[u8]) -> Result<String, Unreadable> {
    let mut all = Vec::new();
    let read = read_saved(encoding, fields, &mut |definition| all.push(definition));
    assert!(read.is_ok() || all.is_empty(), "nothing of damaged data is passed on");
    read.map(|()| commands(all))
}

/// Encodes numbers, fractions, and texts with their zero byte.
fn fields(words: &str) -> Vec<u8> {
    let mut fields = Vec::new();
    for word in words.split_whitespace() {
        let text = format!("{word}\0");
        let number = word.parse().map(Field::Integer).or_else(|_| word.parse().map(Field::Double));
        number.unwrap_or(Field::String(text.as_bytes())).append(&mut fields);
    }
    fields
}

#[test]
fn a_snapshot_gives_the_commands_that_have_created_its_indexes() {
    let mut bytes = SNAPSHOT;
    let mut file = File::open(&mut bytes).unwrap();
    let (encoding, fields) = loop {
        if let Record::ModuleData(id, Ok(fields)) = file.record().unwrap()
            && id.name() == RDB_TYPE
        {
            break (id.version(), fields);
        }
    };
    assert_eq!(saved(encoding, &fields).unwrap(), COMMANDS);
    assert!((0..fields.len()).all(|length| saved(encoding, &fields[..length]).is_err()));
    assert_eq!(saved(encoding, &[&fields[..], b"\x02\0"].concat()), Err(Unreadable::Form));
    assert_eq!(saved(28, &fields), Err(Unreadable::Encoding(28)));
}

#[test]
fn ft_info_gives_the_same_commands_as_far_as_it_shows_them() {
    let infos = Reply::parse(&INFOS.into()).unwrap().into_array().unwrap();
    assert!(infos.iter().all(is_of_redisearch));
    let hidden = [" TEMPORARY 99999", " PHONETIC dm:en", " EF_RUNTIME 30", "FT.ALIASADD near vectors\n"];
    let expected = hidden.iter().fold(COMMANDS.replace("HNSW 12", "HNSW 10"), |text, words| text.replace(words, ""));
    assert_eq!(commands(infos.iter().map(|info| Definition::from_info(info).unwrap()).collect()), expected);
}

#[test]
fn each_encoding_has_its_own_fields_for_vectors() {
    let flat = "FLAT 6 DIM 3 DISTANCE_METRIC IP TYPE FLOAT32";
    let hnsw = "HNSW 8 DIM 3 DISTANCE_METRIC L2 M 8 TYPE FLOAT64";
    let vamana = "SVS-VAMANA 16 COMPRESSION LVQ4x8 CONSTRUCTION_WINDOW_SIZE 90 DIM 3 DISTANCE_METRIC L2 \
        GRAPH_MAX_DEGREE 32 SEARCH_WINDOW_SIZE 9 TRAINING_THRESHOLD 2000 TYPE FLOAT32";
    for (encodings, vector, expected) in [
        (20..=20, "0 0 3 1 99 1024", flat),
        (21..=24, "0 0 3 1 0 99 1024", flat),
        (25..=27, "0 0 3 1 0", flat),
        (20..=20, "1 1 3 0 99 8 200 10", hnsw),
        (21..=21, "1 1 3 0 0 99 8 200 10", hnsw),
        (22..=24, "2 1 0 1 3 0 0 99 8 200 10", hnsw),
        (25..=26, "2 1 0 1 3 0 0 8 200 10 0.01", hnsw),
        (27..=27, "2 1 0 1 3 0 0 8 200 10 0.01 1", hnsw),
        (25..=27, "2 3 2000 0 3 0 0 2052 32 90 0 9 0.01", vamana),
    ] {
        for encoding in encodings {
            let indexes_all = if encoding >= 24 { "0" } else { "" };
            // The tag of a JSON document has the zero byte as its separator.
            let before = fields(&format!("1 i 83 2 v 1 $.v 16 0 0 12 {vector} $.t 0 8 0 0 6"));
            let after = fields(&format!("JSON 1 a: 0 0 0 0 1.0 0 {indexes_all} 0 0"));
            let expected = format!("FT.CREATE i ON JSON PREFIX 1 a: SCHEMA $.v AS v VECTOR {expected} $.t TAG\n");
            assert_eq!(saved(encoding, &[&before[..], b"\x05\x01\0", &after].concat()), Ok(expected), "{encoding}");
        }
    }
}

#[test]
fn an_unknown_option_is_not_skipped() {
    let unknown = |name: &str| Err(Unreadable::Option(name.to_owned()));
    assert_eq!(saved(23, &fields("1 i 83 1 n 0 2 1024 0 HASH 1 a: 0 0 0 0 1.0 0 0 0")), unknown("in bit 10"));
    assert_eq!(saved(23, &fields("1 i 83 1 n 0 2 0 0 HASH 1 a: 0 0 0 0 1.0 99 0 0")), unknown("LANGUAGE 99"));
    let info = |attribute: &str| {
        let text = format!("*4 +index_name +i +attributes *1 {attribute} ").replace(' ', "\r\n");
        Definition::from_info(&Reply::parse(&text.into()).unwrap()).map(|index| commands(vec![index]))
    };
    assert_eq!(info("*3 +type +TAG +FOLDED"), unknown("FOLDED"));
    assert_eq!(info("%2 +type +TAG +flags *1 +FOLDED"), unknown("FOLDED"));
    assert_eq!(info("*2 +type +VECTOR"), Err(Unreadable::Vector));
}
