//! Random queries, and what they mean for a document. It shares no code with the module.

mod distances;

use outboard_sdk::{Map, Random};

use super::spaces::{self, TARGETS};
use distances::Closeness;
pub(crate) use distances::edits;

/// The values of each field: the tags `g` and `c`, the number `n`, the texts `t` and `u`, the place
/// `p` and the vector `v`.
pub(super) type Document = Map<String, Vec<String>>;

/// Words and their stems.
const WORDS: [(&str, &str); 9] = [
    ("run", "run"),
    ("running", "run"),
    ("runs", "run"),
    ("cat", "cat"),
    ("cats", "cat"),
    ("dog", "dog"),
    ("éclair", "éclair"),
    ("x1", "x1"),
    ("ponies", "poni"),
];

pub(super) fn pick<T: Clone>(random: &mut Random, all: &[T]) -> T {
    all[random.below(all.len() as u64) as usize].clone()
}

pub(super) fn word(random: &mut Random) -> &'static str {
    pick(random, &WORDS).0
}

pub(super) fn stem(word: &str) -> &str {
    WORDS.iter().find(|(known, _)| *known == word).map_or(word, |(_, stem)| stem)
}

pub(super) fn words(text: &str) -> Vec<String> {
    text.split([' ', '.']).filter(|word| !["", "the"].contains(word)).map(str::to_lowercase).collect()
}

/// Some tags are common, some rare, and some longer than an index stores them.
pub(super) fn tag(random: &mut Random) -> String {
    match random.below(12) {
        0..=4 => "Common".to_owned(),
        5..=7 => pick(random, &["red", "Red", "a-b c", "reddish"]).to_owned(),
        8 => format!("{}{}", "long".repeat(260), pick(random, &["red", "x"])),
        _ => format!("r{}", random.below(150)),
    }
}

/// Returns a number in quarters.
pub(super) fn quarters(random: &mut Random) -> i128 {
    match random.below(10) {
        0 => 4 * (i128::from(i64::MAX) - i128::from(random.below(3))),
        1..=3 => 4 * i128::from(random.below(3)),
        _ => i128::from(random.below(800)) - 200,
    }
}

pub(super) fn number_text(quarters: i128) -> String {
    if quarters % 4 == 0 { (quarters / 4).to_string() } else { (quarters as f64 / 4.0).to_string() }
}

pub(super) fn parse_quarters(text: &str) -> Option<i128> {
    text.parse::<i128>().map(|whole| 4 * whole).ok().or_else(|| Some((text.parse::<f64>().ok()? * 4.0) as i128))
}

pub(super) enum Query {
    All,
    /// A field, a value, and whether a star stands before and after it.
    Value(&'static str, String, bool, bool),
    Phrase(&'static str, String),
    /// A field, a word, and the number of edits.
    Fuzzy(&'static str, String, usize),
    /// The bounds, and whether each is left out.
    Range([(i128, bool); 2]),
    Missing,
    /// A place and a radius in kilometers.
    Circle(String, f64),
    /// A metric, the number of a target, and a radius.
    Near(&'static str, usize, f32),
    Not(Box<Query>),
    Optional(Box<Query>),
    Halved(Box<Query>),
    And(Vec<Query>),
    Or(Vec<Query>),
    /// An intersection with `$slop` and `$inorder`.
    Close(Vec<Query>, Closeness),
    /// An intersection or a union that is written in pairs, and whether these nest to the left.
    Nested(Box<Query>, bool),
}

/// It can have stop words anywhere, and the same word twice.
fn phrase(random: &mut Random) -> Query {
    let mut text = pick(random, &["", "the "]).to_owned();
    text += word(random);
    for _ in 0..pick(random, &[0, 1, 1, 1, 2]) {
        text += pick(random, &[" ", " the ", " the the "]);
        text += word(random);
    }
    Query::Phrase(pick(random, &["t", "u"]), text)
}

fn fuzzy(random: &mut Random) -> Query {
    let mut letters: Vec<char> = word(random).chars().collect();
    for _ in 0..random.below(3) {
        let start = random.below(letters.len() as u64) as usize;
        let end = start + usize::from(letters.len() > 1 && random.below(3) > 0);
        letters.splice(start..end, pick(random, &["", "a", "é", "n"]).chars());
    }
    Query::Fuzzy(pick(random, &["t", "u"]), letters.into_iter().collect(), 1 + random.below(3) as usize)
}

fn close(random: &mut Random, depth: u32, metric: Option<&'static str>) -> Query {
    let plain = |random: &mut Random| Query::Value(pick(random, &["t", "t", "u"]), word(random).into(), false, false);
    let mut members = Vec::new();
    for _ in 0..pick(random, &[2, 2, 3]) {
        members.push(match random.below(7) {
            0 | 1 => plain(random),
            2 => fuzzy(random),
            3 => Query::Value("t", pick(random, &["n", "s"]).into(), true, random.below(2) == 0),
            4 => Query::Or(vec![plain(random), plain(random), phrase(random)]),
            // An intersection would join the outer one, and a union keeps it apart.
            _ => Query::Or(vec![plain(random), Query::random(random, depth - 1, metric)]),
        });
    }
    Query::Close(members, Closeness { slop: pick(random, &[-1, 0, 0, 1, 2, 99]), is_in_order: random.below(2) == 0 })
}

/// It has more parentheses inside each other than a query has levels.
fn nested(random: &mut Random, depth: u32, metric: Option<&'static str>) -> Query {
    let is_union = random.below(2) == 0;
    let mut members = Vec::new();
    for _ in 0..270 {
        let number = 4 * i128::from(random.below(3_000));
        let rare = Query::Range([(number, false); 2]);
        members.push(if is_union { rare } else { Query::Not(Box::new(rare)) });
    }
    members.insert(random.below(270) as usize, Query::random(random, depth - 1, metric));
    let whole = if is_union { Query::Or(members) } else { Query::And(members) };
    Query::Nested(Box::new(whole), random.below(2) == 0)
}

/// The words of a field that resemble a word.
pub(super) fn similar(document: &Document, field: &str, sought: &str, edits_max: usize) -> Vec<String> {
    let all = document.get(field).into_iter().flatten().flat_map(|text| words(text));
    all.filter(|word| edits(word, sought) <= edits_max).collect()
}

impl Query {
    /// Without a metric, the index has no places and vectors.
    pub(super) fn random(random: &mut Random, depth: u32, metric: Option<&'static str>) -> Query {
        match (metric, random.below(12)) {
            (Some(_), 0) => return Query::Circle(spaces::center(random), pick(random, &[1.0, 130.0, 900.0, 15_000.0])),
            (Some(metric), 1) => {
                let radius = spaces::distance(metric, TARGETS[0], &spaces::vector(random)).abs() * 0.7;
                return Query::Near(metric, random.below(2) as usize, radius);
            }
            _ => {}
        }
        let several =
            |random: &mut Random| (0..2 + random.below(2)).map(|_| Query::random(random, depth - 1, metric)).collect();
        match random.below(if depth == 0 { 15 } else { 39 }) {
            0 => Query::All,
            1 => Query::Missing,
            2 => phrase(random),
            3..=5 => {
                let mut bounds = [(); 2].map(|()| (quarters(random), random.below(2) == 0));
                bounds.sort();
                Query::Range(bounds)
            }
            6..=12 => {
                let field = pick(random, &["g", "g", "c", "t", "u"]);
                let value: Vec<char> =
                    if field < "t" { tag(random) } else { word(random).to_owned() }.chars().collect();
                let [before, after] = [(); 2].map(|()| random.below(5) == 0);
                let start = usize::from(before && value.len() > 2);
                let end = value.len() - usize::from(after && value.len() > start + 1);
                Query::Value(field, value[start..end].iter().collect(), before, after)
            }
            13 | 14 => fuzzy(random),
            15 | 30 | 31 => Query::Not(Box::new(Query::random(random, depth - 1, metric))),
            16..=21 => Query::And(several(random)),
            22 | 23 => Query::Optional(Box::new(Query::random(random, depth - 1, metric))),
            24 | 25 => Query::Halved(Box::new(Query::And(several(random)))),
            32..=37 => close(random, depth, metric),
            38 => nested(random, depth, metric),
            _ => Query::Or(several(random)),
        }
    }

    pub(super) fn text(&self) -> String {
        let joined = |all: &[Query], by| all.iter().map(|it| format!("({})", it.text())).collect::<Vec<_>>().join(by);
        match self {
            Query::All => "*".to_owned(),
            Query::Value(field, value, before, after) => {
                let [before, after] = [before, after].map(|has_star| if *has_star { "*" } else { "" });
                let value = format!("{before}{}{after}", value.replace('-', "\\-").replace(' ', "\\ "));
                if *field < "t" { format!("@{field}:{{{value}}}") } else { format!("@{field}:{value}") }
            }
            Query::Phrase(field, text) => format!("@{field}:\"{text}\""),
            Query::Fuzzy(field, word, edits) => format!("@{field}:{0}{word}{0}", "%".repeat(*edits)),
            Query::Close(all, Closeness { slop, is_in_order }) => {
                format!("({})=>{{$slop: {slop}; $inorder: {is_in_order}}}", joined(all, " "))
            }
            Query::Nested(whole, leans_left) => {
                let (Query::And(all) | Query::Or(all)) = &**whole else { unreachable!("it has members") };
                let operator = if matches!(**whole, Query::Or(_)) { " | " } else { " " };
                let clauses: Vec<String> = all.iter().map(|member| format!("({})", member.text())).collect();
                crate::programs::nested(&clauses, operator, *leans_left)
            }
            Query::Range(bounds) => {
                let bounds =
                    bounds.map(|(at, is_open)| format!("{}{}", if is_open { "(" } else { "" }, number_text(at)));
                format!("@n:[{}]", bounds.join(" "))
            }
            Query::Circle(center, km) => format!("@p:[{} {km} km]", center.replace(',', " ")),
            Query::Near(_, target, radius) => format!("@v:[VECTOR_RANGE {radius} ${target}]"),
            Query::Missing => "ismissing(@c)".to_owned(),
            Query::Not(query) => format!("-({})", query.text()),
            Query::Optional(query) => format!("~({})", query.text()),
            Query::Halved(query) => format!("({})=>{{$weight: 0.5}}", query.text()),
            Query::And(all) => joined(all, " "),
            Query::Or(all) => joined(all, "|"),
        }
    }

    pub(super) fn matches(&self, document: &Document) -> bool {
        let values = |field: &str| document.get(field).into_iter().flatten();
        match self {
            Query::All | Query::Optional(_) => true,
            Query::Halved(query) | Query::Nested(query, _) => query.matches(document),
            Query::Value(field, wanted, before, after) => {
                let folded = |text: &str| if *field == "c" { text.to_owned() } else { text.to_lowercase() };
                let parts = |text: &String| match *field {
                    "g" | "c" => text.split(',').map(|tag| folded(tag.trim())).collect(),
                    _ => words(text),
                };
                let wanted = folded(wanted);
                values(field).flat_map(parts).any(|value| match (before, after) {
                    (false, false) if *field == "t" => stem(&value) == stem(&wanted),
                    (false, false) => value == wanted,
                    (false, true) => value.starts_with(&wanted),
                    (true, false) => value.ends_with(&wanted),
                    (true, true) => value.contains(&wanted),
                })
            }
            Query::Phrase(field, phrase) => {
                let phrase = words(phrase);
                values(field).any(|text| words(text).windows(phrase.len()).any(|part| part == phrase))
            }
            Query::Fuzzy(field, word, edits) => !similar(document, field, word, *edits).is_empty(),
            Query::Close(all, closeness) => {
                all.iter().all(|query| query.matches(document)) && closeness.holds(all, document)
            }
            Query::Range([(low, without_low), (high, without_high)]) => {
                let range = low + i128::from(*without_low)..=high - i128::from(*without_high);
                values("n").filter_map(|text| parse_quarters(text)).any(|number| range.contains(&number))
            }
            Query::Circle(center, km) => values("p").any(|place| spaces::kilometers(center, place) <= *km),
            Query::Near(metric, target, radius) => {
                values("v").any(|it| spaces::distance(metric, TARGETS[*target], it) <= *radius)
            }
            Query::Missing => values("c").next().is_none(),
            Query::Not(query) => !query.matches(document),
            Query::And(all) => all.iter().all(|query| query.matches(document)),
            Query::Or(all) => all.iter().any(|query| query.matches(document)),
        }
    }
}
