//! Native tests of the module, in an engine that also has the JSON module.

mod costs;
mod cursors;
mod dropping;
mod earlier_layouts;
mod elements;
mod hybrid;
mod languages;
mod large;
mod lifecycle;
mod model;
mod neighbors;
mod parsers;
mod patterns;
mod programs;
mod refusals;
mod reviews;
mod revived;
mod stored;
mod vectors;

use outboard_sdk::Protocol;
use outboard_sdk::testing::{TestEngine, run_scripts, show};
use redis_commands as redis;

outboard_sdk::engine! {
    name: "both", version: "0.1.0", extends: redis::ENGINE, modules: [outboard_json::MODULE, outboard_search::MODULE],
}

/// Returns the integers and strings of a reply, without its structure.
fn flat(mut reply: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    while let Some(end) = reply.windows(2).position(|pair| pair == b"\r\n") {
        let (sign, line) = (reply[0], String::from_utf8_lossy(&reply[1..end]).into_owned());
        reply = &reply[end + 2..];
        match sign {
            b'$' => {
                let length: usize = line.parse().expect("a length");
                values.push(String::from_utf8_lossy(&reply[..length]).into_owned());
                reply = &reply[length + 2..];
            }
            b':' | b'+' | b',' | b'-' => values.push(line),
            _ => {}
        }
    }
    values
}

#[track_caller]
fn call(engine: &mut TestEngine, words: &[&str]) -> Vec<String> {
    flat(&engine.call(words).unwrap_or_else(|error| panic!("{error} from {words:.200?}")))
}

fn resp2_engine() -> TestEngine {
    let mut engine = TestEngine::new(&ENGINE);
    engine.context_mut().protocol = Protocol::Resp2;
    engine
}

#[test]
fn the_commands_reply_as_the_scripts_say() {
    run_scripts(&ENGINE, "tests/scripts");
}

/// Each line of the table has the arguments of a search, and the count and keys of its reply.
#[test]
fn queries_mean_what_they_do_in_redisearch() {
    check_table("FT.SEARCH", &["NOCONTENT"], include_str!("meanings.table"));
}

#[test]
fn aggregations_mean_what_they_do_in_redisearch() {
    check_table("FT.AGGREGATE", &[], include_str!("aggregates.table"));
}

fn check_table(command: &str, first_options: &[&str], table: &str) {
    let mut engine = resp2_engine();
    include_str!("meanings.setup").lines().for_each(|command| assert!(!engine.run(command).contains("error")));
    let cases = table.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let failure = |line: &str| {
        let (arguments, expected) = line.rsplit_once(" => ").expect("a case has a result");
        let (query, options) = arguments.split_once(" // ").unwrap_or((arguments, ""));
        let words =
            [&[command, "i", query.trim()], first_options].concat().into_iter().chain(options.split_whitespace());
        let found = engine.call(&words.collect::<Vec<_>>()).map_or_else(|error| error, |reply| flat(&reply).join(" "));
        let fits = expected.strip_suffix("...").map_or(found == expected, |start| found.starts_with(start));
        (!fits).then(|| format!("{line}\n    but: {found}"))
    };
    let failures: Vec<String> = cases.filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn generated_queries_find_what_redisearch_has_found() {
    let mut engine = resp2_engine();
    let (setup, cases) = include_str!("recorded.table").split_once("\n\n").expect("two parts");
    setup.lines().skip(3).for_each(|command| assert!(!engine.run(command).contains("error"), "{command}"));
    let options = r"NOCONTENT,LIMIT,0,99,PARAMS,12,p,Red,n,5,w,the,x,a\-b,e,an\@ex\.com,s,New York";
    for case in cases.lines() {
        let [dialect, expected, query] = case.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{case}") };
        let words = ["FT.SEARCH", "i", query, "DIALECT", dialect].into_iter().chain(options.split(','));
        let mut keys = call(&mut engine, &words.collect::<Vec<_>>()).split_off(1);
        keys.sort();
        assert_eq!(keys.iter().map(|key| &key[1..]).collect::<String>(), expected.replace('-', ""), "{case}");
    }
}

#[test]
fn replies_have_the_forms_of_both_protocols() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TAG SORTABLE");
    engine.run("HSET k g x");
    let mut reply = |protocol, words: &[&str]| {
        engine.context_mut().protocol = protocol;
        String::from_utf8_lossy(&engine.call(words).expect("a reply")).replace("\r\n", " ")
    };
    assert_eq!(reply(Protocol::Resp2, &["FT.SEARCH", "i", "*"]), "*3 :1 $1 k %1 $1 g $1 x ");
    assert_eq!(reply(Protocol::Resp2, &["FT.SEARCH", "i", "*", "RETURN", "0"]), "*2 :1 $1 k ");
    assert_eq!(
        reply(Protocol::Resp3, &["FT.SEARCH", "i", "*"]),
        "%5 +attributes *0 +format +STRING +results *1 %3 +id $1 k +extra_attributes %1 $1 g $1 x +values *0 \
         +total_results :1 +warning *0 "
    );
    let attribute = "+identifier $1 g +attribute $1 g +type +TAG +SEPARATOR $1 ,";
    assert!(reply(Protocol::Resp2, &["FT.INFO", "i"]).contains(&format!("*1 *9 {attribute} +SORTABLE +num_docs :1 ")));
    assert!(reply(Protocol::Resp3, &["FT.INFO", "i"]).contains(&format!("*1 %5 {attribute} +flags *1 +SORTABLE ")));
}

#[test]
fn documents_are_returned_whole_or_in_part() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE j ON JSON SCHEMA $.a AS a TAG $.n[*] AS n NUMERIC $.b AS b TAG");
    engine.run("FT.CREATE h SCHEMA size AS n NUMERIC");
    let document = r#"{"z":{"y":1,"x":null},"a":"é\"","n":[9007199254740993,2],"b":false}"#;
    call(&mut engine, &["JSON.SET", "d", "$", document]);
    engine.run("HSET k name Ana size 7");
    let mut search = |words: &str| {
        let words: Vec<&str> = ["FT.SEARCH"].into_iter().chain(words.split(' ')).collect();
        call(&mut engine, &words)[2..].join(" ")
    };
    assert_eq!(search("j *"), format!("$ {document}"));
    assert_eq!(search("j * DIALECT 3"), format!("$ [{document}]"));
    assert_eq!(search("j * SORTBY n"), format!("n 9007199254740993 $ {document}"));
    assert_eq!(search("j * RETURN 8 a b $.z AS part $.nothing nothing $n"), r#"a é" b 0 part {"y":1,"x":null}"#);
    assert_eq!(search("j * RETURN 1 n DIALECT 3"), "n [9007199254740993,2]");
    assert_eq!(search("h *"), "name Ana size 7");
    assert_eq!(search("h * RETURN 5 n name AS who nothing"), "n 7 who Ana");
}

#[test]
fn a_document_that_does_not_fit_is_stored_and_counted_as_a_failure() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE h SCHEMA n NUMERIC");
    engine.run("FT.CREATE j ON JSON SCHEMA $.g AS g TAG");
    assert_eq!([engine.run("HSET k n 1"), engine.run("HSET k n many")], ["(integer) 1", "(integer) 0"]);
    call(&mut engine, &["JSON.SET", "d", "$", r#"{"g":{}}"#]);
    for (index, reason) in
        [("h", "Invalid numeric value: 'many' in field `n`"), ("j", "the TAG field `g` has an object")]
    {
        let info = call(&mut engine, &["FT.INFO", index]).join(" ");
        assert!(
            info.contains("num_docs 0") && info.contains("hash_indexing_failures 1") && info.contains(reason),
            "{info}"
        );
        assert_eq!(call(&mut engine, &["FT.SEARCH", index, "*"]), ["0"]);
    }
    engine.run("HSET k n 2");
    assert_eq!(call(&mut engine, &["FT.SEARCH", "h", "*", "NOCONTENT"]), ["1", "k"]);
}

#[test]
fn a_hexadecimal_integer_fits_a_numeric_field() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA n NUMERIC");
    for number in ["0x1F", "-0X10", "20", "0x", "0x-1"] {
        call(&mut engine, &["HSET", number, "n", number]);
    }
    let found = call(&mut engine, &["FT.SEARCH", "i", "@n:[-16 31]", "NOCONTENT", "SORTBY", "n"]);
    assert_eq!(found, ["3", "-0X10", "20", "0x1F"]);
}

#[test]
fn a_search_waits_for_its_index_or_fails() {
    let mut engine = resp2_engine();
    engine.run(".repeat 900 HSET k{n} n {n}");
    engine.run("FT.CREATE i SCHEMA n NUMERIC");
    assert!(call(&mut engine, &["FT.INFO", "i"]).join(" ").contains("indexing 1"));
    for command in ["FT.SEARCH i *", "FT.DROPINDEX i DD"] {
        assert!(engine.run(command).starts_with("(error) TRYAGAIN the index i is catching up"), "{command}");
    }
    assert_eq!(engine.run("@ana FT.SEARCH i * LIMIT 0 0"), "(waits)");
    engine.sleep_ms(1);
    assert_eq!(engine.run("@ana"), show(b"*1\r\n:900\r\n"));
    assert!(call(&mut engine, &["FT.INFO", "i"]).join(" ").contains("indexing 0 percent_indexed 1 "));
}

#[test]
fn an_index_of_json_needs_that_module() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i ON JSON PREFIX 1 a SCHEMA $.g TAG");
    engine.run("JSON.SET a1 $ {}");
    engine.run("JSON.SET b $ {}");
    engine.upgrade(&outboard_search::ENGINE);
    for command in ["FT.CREATE j ON JSON SCHEMA $.g TAG", "FT.SEARCH i *", "RENAME b a2"] {
        assert!(engine.run(command).contains("ON JSON needs the module json"), "{command}");
    }
    assert_eq!([engine.run("SET a3 text"), engine.run("DEL a1")], ["OK", "(integer) 1"]);
    engine.rollback();
    engine.run("RENAME b a2");
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "*", "NOCONTENT"]), ["1", "a2"]);
    assert!(engine.run("FT.CREATE j ON JSON SCHEMA $.[ TAG").starts_with("(error)"));
}
