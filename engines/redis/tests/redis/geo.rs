//! Places.

use crate::harness::{self, Dice, Step};

const COMMANDS: &[&str] = &[
    "GEOADD <key> [NX|XX] [CH|XX] <point>,<member>...",
    "GEOPOS|GEOHASH <key> [<member>]...",
    "GEODIST <key> <member> <member> [<unit>]",
    "GEORADIUS|GEORADIUS_RO <key> <point> <size> <unit> [<option>]... [STORE,out|STOREDIST,out]",
    "GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO <key> <member> <size> <unit> [<option>]... [STORE,out]",
    "GEOSEARCH <key> <from> <by> [<option>]...",
    "GEOSEARCH <key> <from>|<by> <from>|<by> [<from>|<by>] ASC COUNT 3",
    "GEOSEARCHSTORE out <key> <from> <by> [<option>] [STOREDIST]",
    "ZRANGE a|out 0 -1",
];

fn sequence(dice: &mut Dice) -> Vec<Step> {
    // Places differ in their distances, because Redis leaves the order of equal ones open.
    let (longitude, latitude) = dice.pick(&[("13", "52"), ("179", "-70"), ("-179", "84"), ("-0", "0")]);
    let point = format!("{longitude}.<0..999999>,{latitude}.<0..999999>|{longitude}.<0..999999>,1.<0..999999>");
    let names = [
        ("key", "a|a|a|a|a|a|a|missing|string"),
        ("point", &point),
        ("member", "m<0..40>"),
        ("size", "0|<1..200>|<1..200>|<1..30000>"),
        ("unit", "m|km|km|KM|ft|mi"),
        ("option", "WITHDIST|WITHHASH|WITHCOORD|ASC|DESC|COUNT,<0..5>|COUNT,3,ANY"),
        ("from", "FROMMEMBER,<member>|FROMLONLAT,<point>"),
        ("by", "BYRADIUS,<size>,<unit>|BYBOX,<size>,<size>,<unit>"),
    ];
    let mut steps = vec![Step::line("SET string 1")];
    for number in 0..dice.pick(&[10, 150]) {
        steps.push(dice.step(&format!("GEOADD a <point> m{number}"), &names));
    }
    steps.extend((0..120).map(|_| {
        let mut step = dice.step_of(COMMANDS, &names);
        // Redis quotes the command's name in some errors, and the engine has it in lower case.
        step.words[0].make_ascii_lowercase();
        dice.spoil(step, 8)
    }));
    steps
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_commands_are_answered_as_by_redis() {
    harness::compare(16, sequence);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_edges_of_the_map_and_foreign_scores_are_answered_as_by_redis() {
    harness::compare_lines(
        "GEOADD k 180 85.05112878 a -180 -85.05112878 b 0 0 c 179.9 0 d
         GEOADD k 180.1 0 e
         GEOADD k 0 -inf e
         ZADD k -5 negative 1.5 fraction
         ZRANGE k 0 -1 WITHSCORES
         GEOPOS k a b c d negative fraction
         GEOHASH k a b c d negative fraction
         GEODIST k a b km
         GEORADIUS k -179.9 0 50 km WITHDIST
         GEORADIUS k 0 0 inf km ASC",
    );
}
