//! JSON, CSV and TSV as programs and people save them, gzip, and the input that is refused.

use super::{gzip, save};
use crate::OUTBOARD;
use crate::redis::finding::{items, text};
use outboard_tests::{Cluster, CommandResult, Redis, Reply, wait_for};

type Records = Vec<(String, String)>;

const USERS: &[(&str, &str)] = &[("user/1", "Ana"), ("user/2", "Zoë")];
const LINES: &str = "{\"key\":\"user/1\",\"value\":\"Ana\"}\n{\"key\":\"user/2\",\"value\":\"Zoë\"}\n";
const TSV: &str = "user/1\tAna\nuser/2\tZoë\n";
const CSV: &str = "key,value\nuser/1,Ana\nuser/2,Zoë\n";
const ETCD: &str = r#"{"header":{"cluster_id":16106825104956938189,"revision":3},"kvs":[
{"key":"dXNlci8x","create_revision":2,"mod_revision":2,"version":1,"value":"QW5h"},
{"key":"dXNlci8y","create_revision":3,"mod_revision":3,"version":1,"value":"Wm/Dqw=="}],"count":2}"#;

struct Importer {
    cluster: Cluster,
    client: Redis,
}

impl Importer {
    fn start() -> Importer {
        let cluster = Cluster::start_with_redis(OUTBOARD, 1);
        Importer { client: cluster.redis_client(1), cluster }
    }

    /// Imports into an empty cluster. `line` is the name of the file or `-`, and then flags.
    fn import(&mut self, line: &str, content: impl AsRef<[u8]>) -> (CommandResult, Records) {
        wait_for("an empty cluster", || (self.client.call(["FLUSHALL"]) == Reply::ok()).then_some(()));
        let (name, flags) = line.split_once(' ').unwrap_or((line, ""));
        let (path, input) = if name == "-" {
            (name.to_owned(), content.as_ref())
        } else {
            (save(&self.cluster, name, content.as_ref()), &[][..])
        };
        let result = self.cluster.run_with_input(["import", &path].into_iter().chain(flags.split_whitespace()), input);
        let keys = items(self.client.call(["KEYS", "*"]));
        let record = |key: String| (key.clone(), text(&self.client.call(["GET", &key])));
        (result, keys.iter().map(text).map(record).collect())
    }

    #[track_caller]
    fn expect(&mut self, line: &str, content: impl AsRef<[u8]>, exit: i32, expected: &[(&str, &str)]) -> CommandResult {
        let (result, records) = self.import(line, content);
        let records: Vec<_> = records.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(records, expected, "{result}");
        result.assert_exit(exit)
    }
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn every_format_is_read_with_any_mark_encoding_line_end_and_gzip() {
    let mut importer = Importer::start();
    let array = format!("[\n  {}\n]\n", LINES.trim().replace('\n', ",\n  "));
    for (name, text) in [("a.TXT", TSV), ("a.CSV", CSV), ("a", LINES), ("a.txt", &array), ("a.json", ETCD)] {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for content in [text.into(), text.replace('\n', "\r").into(), utf16(text), utf16(&windows), windows.into()] {
            importer.expect(name, content, 0, USERS);
        }
        importer.expect(&format!("{name}.GZ"), gzip(&utf16(text)), 0, USERS);
        let stdin = if text == CSV { "- --format csv" } else { "-" };
        importer.expect(stdin, text, 0, USERS);
        // Joined gzip files are one.
        importer.expect(stdin, [gzip(&text.as_bytes()[..9]), gzip(&text.as_bytes()[9..])].concat(), 0, USERS);
    }
}

#[test]
fn tsv_from_a_spreadsheet_is_answered_with_the_flags_that_read_it() {
    let mut importer = Importer::start();
    let expected = [("a", "say \"hi\""), ("b", "2")];
    for (sheet, line) in [
        ("Key\tValue\texpires_ms\r\na\t\"say \"\"hi\"\"\"\t4102444800000\r\nb\t2\t\r\n", "line 1"),
        ("Stock\t\t\nnote\tvalue\tkey\nx\t\"say \"\"hi\"\"\"\ta\ny\t2\tb\n", "line 2"),
        ("b\t2\na\t\"say \"\"hi\"\"\"\n", "line 2"),
    ] {
        let (result, records) = importer.import("a.tsv", sheet);
        assert_eq!(records.is_empty(), sheet.to_lowercase().contains("key"), "a header is no record");
        result.assert_stderr([line, "--format csv --separator '\\t'"]);
        importer.expect("a.tsv --format csv --separator \\t --allow-loss fields", sheet, 0, &expected);
        let expiry = if line == "line 1" { 4_102_444_800_000 } else { -1 };
        assert_eq!(importer.client.call(["PEXPIRETIME", "a"]), Reply::Integer(expiry));
    }
    let json = [("a", "{\"id\":\"1\"}")];
    assert_eq!(importer.expect("a.tsv", "a\t{\"id\":\"1\"}\n", 0, &json).stderr, "");
}

#[test]
fn tsv_and_an_explicit_separator_are_read_literally() {
    let mut importer = Importer::start();
    let literal = [("\"a\"", " \"1\"\t2\r3"), ("key", "value"), ("{user}:1", "\0\u{1}")];
    importer
        .expect("- --format tsv", "key\tvalue\n\"a\"\t \"1\"\t2\r3\n\n{user}:1\t\0\u{1}\n", 0, &literal)
        .assert_stderr(["--format csv"]);
    let sheet = [("Title", ""), ("a", "1\t2"), ("value", "key")];
    let notes = ["line 1 is imported as it is", "line 2 has an empty value", "line 3 has further tabs"];
    importer.expect("a.tsv --format tsv", "value\tkey\nTitle\t\na\t1\t2\n", 0, &sheet).assert_stderr(notes);
    importer.expect("-", "{user}:1\tAna\n", 0, &[("{user}:1", "Ana")]);
    importer.expect("-", "{\"id\":1}\tAna\n", 0, &[("{\"id\":1}", "Ana")]);
    importer.expect("-", "REDIS0011\tAna\n", 0, &[("REDIS0011", "Ana")]);
    importer.expect("a.csv --separator ,", "key,value\n\"a,b\",c\n", 0, &[("\"a", "b\",c"), ("key", "value")]);
    importer.expect("-", CSV, 1, &[]).assert_stderr(["line 1", "--format csv"]);
    let long = format!("\tno key\n{}\tv\nk\t{}\n{TSV}", "k".repeat(65_528), "v".repeat(2 << 20));
    importer.expect("-", long, 1, USERS).assert_stderr([
        "line 1: the key is empty",
        "a key is longer",
        "k: a value is longer than 1048576 bytes",
    ]);
}

#[test]
fn csv_is_read_as_spreadsheets_save_it() {
    let mut importer = Importer::start();
    let quoted = [("a,b", "say \"hi\""), ("lines", "1\r\n2"), ("user/1", "Silva, Ana")];
    importer.expect(
        "a.csv",
        "key,value\r\nuser/1,\"Silva, Ana\"\r\n\"a,b\",\"say \"\"hi\"\"\"\r\nlines,\"1\r\n2\"",
        0,
        &quoted,
    );
    importer.expect("a.csv", "a;1,5\nb;2\n", 0, &[("a", "1,5"), ("b", "2")]).assert_stderr(["--header"]);
    importer.expect("a.csv", "a,\"1;5\"\nb,\n", 0, &[("a", "1;5"), ("b", "")]);
    for (line, content) in [
        ("a.csv", "Key;Value\nuser/1;Ana\nuser/2;Zoë"),
        ("-", "sep=|\nuser/1|Ana\nuser/2|Zoë\n"),
        ("a.csv", TSV),
        ("a.csv --allow-loss fields", "Users,,\n,,\nvalue,note,key\nAna,,user/1,\n,,\nZoë,new,user/2\n"),
        ("a.csv", "key, value\nuser/1, \"Ana\"\nuser/2, Zoë \n"),
        ("a.csv", "key,value\nuser/1,Ana\n\u{feff}key,value\nuser/2,Zoë\n"),
        ("a.csv --header", "id,name\nuser/1,Ana\nuser/2,Zoë\n"),
        ("- --format csv --separator :", "user/1:\"Ana\"\nuser/2:Zoë\n"),
    ] {
        importer.expect(line, content, 0, USERS);
    }
    importer.expect("a.csv --no-header", "key,value\n", 0, &[("key", "value")]);
    importer.expect("a.csv", "key,value,Expires Ms\na,1,4.102444800123E+12\n", 0, &[("a", "1")]);
    assert_eq!(importer.client.call(["PEXPIRETIME", "a"]), Reply::Integer(4_102_444_800_123));
}

#[test]
fn json_records_may_span_lines_and_an_invalid_one_spares_the_others() {
    let mut importer = Importer::start();
    let indented = "{\n  \"Value\": \"Ana\",\n  \"Key\": {\n    \"utf8\": \"user/1\"\n  }\n}\n";
    let second = "{\"key\":\"user/2\",\"value\":{\"base64\":\"Wm/Dqw==\"}}\n";
    importer.expect("-", [indented, second].concat(), 0, USERS);
    importer.expect(
        "-",
        r#"[{"key":7,"value":1.50},{"key":"}\"","value":true},]"#,
        0,
        &[("7", "1.50"), ("}\"", "true")],
    );
    importer.expect("-", "[]", 0, &[]);
    for (invalid, what) in [
        ("{\"key\":\"a\",\"val\n", "a string does not end"),
        ("{\"key\":\"a\",\n", "invalid JSON"),
        ("{\"key\":\"a\",\"value\":\n", "ends too early"),
        ("{\"key\":\"a\",\"value\":{\"utf8\":\n", "ends too early"),
        ("{\n  \"key\": \"a\"\n  \"value\": {\n    \"key\": \"b\", \"value\": \"1\"\n  }\n}\n", "lines 7 to 12"),
        ("{\"key\":\"a\"}\n", "\"value\" is missing"),
        ("{\"key\":\"a\",\"value\":null}\n", "expected a string"),
        ("{\"key\":\"a\",\"key\":\"b\",\"value\":\"1\"}\n", "occurs twice"),
        ("{\"$type\":\"list\",\"key\":\"a\",\"elements\":[\"a\",2]}\n", "element 2"),
        ("{\"$type\":\"tree\",\"key\":\"a\",\"elements\":[]}\n", "\"$type\""),
        ("{\"$type\":\"set\",\"key\":\"a\",\"elements\":[],\"database\":256}\n", "\"database\""),
        ("{\"$type\":\"zset\",\"key\":\"a\",\"elements\":[{\"score\":\"nan\",\"member\":\"m\"}]}\n", "\"score\""),
        ("{\"$type\":\"stream\",\"key\":\"a\",\"last_id\":\"1\",\"elements\":[]}\n", "\"last_id\""),
        ("nonsense\n", "expected an object"),
    ] {
        importer.expect("-", [indented, invalid, second].concat(), 1, USERS).assert_stderr(["line 7: ", what]);
    }
    importer
        .expect("-", r#"[{"key":"a","value":"1"},5,{"key":"b","#, 1, &[("a", "1")])
        .assert_stderr(["record 2", "ends too early"]);
}

#[test]
fn a_known_field_of_another_type_is_understood_or_refused() {
    let cluster = crate::redis::engine::cluster(1);
    let mut importer = Importer { client: cluster.redis_client(1), cluster };
    let record = |database: &str| format!(r#"{{"key":"a","value":"1","database":{database}}}"#);
    let etcd = r#"{"key":"YQ==","value":"MQ==","create_revision":2,"mod_revision":2,"database":"1"}"#;
    let typed = r#"{"$type":"string","key":"a","content":"1","Database":"1"}"#;
    for content in
        ["1", "\"1\"", "\" 1 \"", "1.0", "\"01\""].map(record).into_iter().chain([etcd, typed].map(From::from))
    {
        assert_eq!(importer.expect("-", &content, 0, &[]).stderr, "", "{content}");
        assert_eq!(importer.cluster.run(["get", "a", "--database", "1"]).ok().text(), "1", "{content}");
    }
    for database in ["null", "\"\""] {
        assert_eq!(importer.expect("-", record(database), 0, &[("a", "1")]).stderr, "");
    }
    for database in ["true", "[1]", "{\"utf8\":\"1\"}", "\"db1\"", "\"n/a\"", "\"1.5\"", "-1", "\"256\""] {
        importer.expect("-", record(database), 1, &[]).assert_stderr(["\"database\" is", "the number of a database"]);
    }
    let hash = |kind: &str, rest: &str| {
        format!(r#"{{"$type":"{kind}","key":"h","elements":[{{"field":"f","value":"1",{rest}}}]}}"#)
    };
    for (name, content, what) in [
        ("-", hash("hash", r#""expires_ms":4102444800000"#), "\"expiring_hash\""),
        ("-", hash("expiring_hash", r#""expires_ms":4102444800"#), "looks like seconds"),
        ("-", hash("expiring_hash", r#""ttl":60"#), "\"ttl\""),
        ("-", r#"{"header":{},"kvs":{"key":"YQ=="}}"#.to_owned(), "\"kvs\" is not an array"),
        ("-", r#"{"header":{},"kvs":[],"count":"many"}"#.to_owned(), "\"count\" is many"),
        ("-", r#"{"header":{},"value":"1"}"#.to_owned(), "\"key\" is missing"),
        ("a.csv", "key,value,database\na,1,one\n".to_owned(), "\"database\" is one"),
        ("a.csv", "key,value,database,database\na,1,1,0\n".to_owned(), "\"database\" differ"),
    ] {
        importer.expect(name, content, 1, &[]).assert_stderr([what]);
    }
    importer
        .cluster
        .run_with_input(["import", "-"], hash("expiring_hash", r#""Expires_ms":"4102444800000""#).as_bytes())
        .ok();
    let expiry = importer.client.call(["HPEXPIRETIME", "h", "FIELDS", "1", "f"]);
    assert_eq!(expiry, Reply::Array(vec![Reply::Integer(4_102_444_800_000)]));
}

#[test]
fn what_a_response_of_etcd_lacks_is_named() {
    let mut importer = Importer::start();
    let item = r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1"#;
    importer.expect("-", r#"{"header":{"revision":1}}"#, 0, &[]);
    importer.expect("-", format!("[{item}}}]"), 0, &[("a", "")]);
    let leased = format!(r#"{{"count":1,"header":{{}},"kvs":[{item},"lease":7587862072907194117}}]}}"#);
    importer.expect("-", leased, 1, &[("a", "")]).assert_stderr(["the lease of a"]);
    let limited = ETCD.replace("\"count\":2", "\"more\":true,\"count\":5");
    importer.expect("-", limited, 1, USERS).assert_stderr(["after the first 2"]);
}

#[test]
fn other_binary_input_and_damaged_gzip_are_refused_before_anything_is_written() {
    let mut importer = Importer::start();
    let backup = importer.cluster.run(["backup", "save", "-"]).ok().stdout;
    let noise: Vec<u8> = (1..3_000u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    let with_lines = |magic: &[u8]| [magic, b"\n", TSV.as_bytes()].concat();
    for (content, help) in [
        (backup, "outboard backup restore"),
        (with_lines(b"PK\x03\x04"), "CSV UTF-8"),
        (with_lines(b"\x28\xb5\x2f\xfd"), "zstd -dc"),
        (with_lines(b"\xfd7zXZ\0"), "xz -dc"),
        (with_lines(b"BZh91AY&SY"), "bzip2 -dc"),
        (with_lines(&[&[b'a'; 257][..], b"ustar\0"].concat()), "tar archive"),
        (noise, "binary data"),
    ] {
        importer.expect("a.csv", gzip(&content), 2, &[]).assert_stderr(["nothing was imported", help]);
        importer.expect("-", &content, 2, &[]).assert_stderr([help]);
        importer.expect("a --format tsv", content, 2, &[]).assert_stderr([help]);
    }
    let mut packed = gzip((0..50_000).map(|n| format!("{n}\t{n}\n")).collect::<String>().as_bytes());
    importer.expect("-", &packed[..packed.len() - 20], 1, &[]).assert_stderr(["nothing was imported", "cut short"]);
    let checksum = packed.len() - 6;
    packed[checksum] ^= 1;
    importer.expect("a.gz", packed, 1, &[]).assert_stderr(["damaged"]);
}
