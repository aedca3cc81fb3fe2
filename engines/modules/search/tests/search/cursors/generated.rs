//! Random aggregations page through random documents, at rest and while these change.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Map, Random, Set};

use super::client::{begin, finish, words};
use super::padding;
use crate::{flat, resp2_engine};

#[derive(Copy, Clone, PartialEq)]
struct Document {
    /// The order in which the documents were created.
    id: u64,
    group: u64,
    number: u64,
    expires_ms: u64,
}

#[derive(Copy, Clone, PartialEq, Debug)]
enum Kind {
    Streamed,
    Sorted,
    Nearest,
    Grouped,
    SortedGroups,
}

#[derive(Debug)]
struct Aggregation {
    kind: Kind,
    /// The query takes the numbers from this one on.
    lowest: u64,
    /// A filter drops the rows whose value is a multiple of this.
    divisor: u64,
    filters_last: bool,
    is_descending: bool,
    limit: Option<(usize, usize)>,
    /// Whether the rows are so large that neither a buffer nor a batch holds all of them.
    is_padded: bool,
}

/// The key of a document with its number, or the name of a group with its sum.
type Row = (String, u64);

struct World {
    engine: TestEngine,
    random: Random,
    documents: Map<String, Document>,
    last_id: u64,
    keys: u64,
}

impl Aggregation {
    fn random(random: &mut Random, seed: u64, has_limit: bool) -> Aggregation {
        let kinds = [Kind::Streamed, Kind::Sorted, Kind::Nearest, Kind::Grouped, Kind::SortedGroups];
        Aggregation {
            kind: kinds[seed as usize % kinds.len()],
            lowest: [0, 0, 10, 47][random.below(4) as usize],
            divisor: [2, 7, 1_000][random.below(3) as usize],
            filters_last: random.below(2) == 0,
            is_descending: random.below(2) == 0,
            limit: has_limit.then(|| (random.below(40) as usize, random.below(60) as usize)),
            is_padded: seed.is_multiple_of(6),
        }
    }

    fn is_grouped(&self) -> bool {
        matches!(self.kind, Kind::Grouped | Kind::SortedGroups)
    }

    fn is_sorted(&self) -> bool {
        matches!(self.kind, Kind::Sorted | Kind::SortedGroups)
    }

    fn command(&self, cursor_options: &str) -> Vec<Vec<u8>> {
        let mut query = format!("@n:[{} +inf]", self.lowest);
        if self.kind == Kind::Nearest {
            query = format!("({query})=>[KNN 1000 @v $v AS d]");
        }
        let pad = padding(if self.is_padded { 7 } else { 0 });
        let rows = match self.is_grouped() {
            true => format!("{pad} GROUPBY 2 @g @pad REDUCE SUM 1 @n AS sum APPLY @g AS name APPLY @sum AS value"),
            false => format!("{pad} APPLY @__key AS name APPLY @n AS value"),
        };
        let direction = if self.is_descending { "DESC" } else { "ASC" };
        let mut arrange = String::new();
        if self.is_sorted() {
            // The place of a group has the padding already.
            let first = if self.is_grouped() { "2" } else { "4 @pad ASC" };
            arrange = format!("SORTBY {first} @value {direction} MAX 9999");
        }
        if let Some((offset, count)) = self.limit {
            arrange += &format!(" LIMIT {offset} {count}");
        }
        let filter = format!("FILTER @value%{}", self.divisor);
        let steps = if self.filters_last { format!("{arrange} {filter}") } else { format!("{filter} {arrange}") };
        let options = words(&format!("{rows} {steps} APPLY 0 AS pad {cursor_options} DIALECT 2 PARAMS 2 v"));
        [words("FT.AGGREGATE i"), vec![query.into()], options, vec![vec![0; 4]]].concat()
    }

    fn answer(&self, documents: &Map<String, Document>) -> Vec<Row> {
        let mut matches = Vec::from_iter(documents.iter().filter(|(_, it)| it.number >= self.lowest));
        matches.sort_by_key(|(_, document)| document.id);
        let mut rows: Vec<Row> = matches.iter().map(|(key, it)| (key.to_string(), it.number)).collect();
        if self.is_grouped() {
            let mut sums = Map::new();
            for (_, document) in matches {
                *sums.entry(format!("g{}", document.group)).or_default() += document.number;
            }
            rows = sums.into_iter().collect();
        }
        if self.is_sorted() || self.kind == Kind::Nearest {
            rows.sort_by_key(|(_, value)| *value);
        }
        if self.is_sorted() && self.is_descending {
            rows.reverse();
        }
        let is_kept = |(_, value): &Row| !value.is_multiple_of(self.divisor);
        let (offset, count) = self.limit.unwrap_or((0, usize::MAX));
        let arranged = rows.into_iter().filter(|row| self.filters_last || is_kept(row)).skip(offset).take(count);
        arranged.filter(is_kept).collect()
    }
}

fn rows(values: &[String]) -> Vec<Row> {
    let rows = values.windows(4).filter(|four| four[0] == "name");
    rows.map(|four| (four[1].clone(), four[3].parse().expect("a number"))).collect()
}

impl World {
    fn new(seed: u64) -> World {
        let mut engine = resp2_engine();
        engine.run(".limits full");
        engine.run("FT.CREATE i SCHEMA g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2");
        let mut world = World { engine, random: Random::new(seed), documents: Map::new(), last_id: 0, keys: 200 };
        for _ in 0..200 {
            world.write();
        }
        world
    }

    fn random_key(&mut self) -> String {
        format!("k{}", self.random.below(self.keys))
    }

    fn write(&mut self) {
        let key = self.random_key();
        let group = self.random.below(self.keys);
        let number = self.random.below(50);
        let command =
            [words(&format!("HSET {key} g g{group} n {number} v")), vec![(number as f32).to_le_bytes().into()]];
        self.engine.call(&command.concat()).expect("a reply");
        self.last_id += 1;
        let document =
            self.documents.entry(key).or_insert(Document { id: self.last_id, group, number, expires_ms: u64::MAX });
        *document = Document { group, number, ..*document };
    }

    fn disturb(&mut self) {
        let key = self.random_key();
        match self.random.below(12) {
            0..4 => self.write(),
            4..6 => {
                self.engine.run(&format!("DEL {key}"));
                self.documents.remove(&key);
            }
            6..8 => {
                self.engine.run(&format!("PEXPIRE {key} 3"));
                self.documents.entry(key).and_modify(|document| document.expires_ms = self.engine.now_ms() + 3);
            }
            // Expired keys stay in the index until they are swept.
            8..10 => self.engine.advance_ms(2),
            10 => self.engine.sleep_ms(2),
            // Another instance of the module takes over, as after a restart.
            _ if self.random.below(8) == 0 => {
                self.engine.upgrade(&outboard_search::ENGINE);
                self.engine.rollback();
            }
            _ => {}
        }
        self.documents.retain(|_, document| document.expires_ms >= self.engine.now_ms());
    }

    /// Returns the rows of all pages, and the model's answer at the time of each read and write.
    fn read_pages(&mut self, aggregation: &Aggregation, changes: u64) -> (Vec<Row>, Vec<Snapshot>) {
        let mut count = 1 + self.random.below(if aggregation.is_padded { 40 } else { 12 });
        let keeps_first_id = self.random.below(2) == 0;
        let mut command = aggregation.command(&format!("WITHCURSOR COUNT {count}"));
        let mut first_id = None;
        let mut all = Vec::new();
        let mut snapshots = vec![self.documents.clone()];
        loop {
            let begun = begin(&mut self.engine, command).expect("a reply");
            for _ in 0..changes {
                self.disturb();
                snapshots.push(self.documents.clone());
            }
            let page = finish(&mut self.engine, begun).expect("a page");
            let rows = rows(&page.values);
            assert!(rows.len() as u64 == count || page.cursor == 0 && (rows.len() as u64) < count, "{page:?}");
            all.extend(rows);
            if page.cursor == 0 {
                return (all, snapshots);
            }
            let first_id = *first_id.get_or_insert(page.cursor);
            command = words(&format!("FT.CURSOR READ i {}", if keeps_first_id { first_id } else { page.cursor }));
            if self.random.below(4) == 0 {
                count = 1 + self.random.below(30);
                command.extend(words(&format!("COUNT {count}")));
            }
        }
    }
}

type Snapshot = Map<String, Document>;

#[test]
fn the_pages_together_are_the_answer_without_a_cursor() {
    for seed in 0..90 {
        let mut world = World::new(seed);
        let aggregation = Aggregation::random(&mut world.random, seed, seed % 4 == 1 || seed % 12 == 6);
        let (paged, _) = world.read_pages(&aggregation, 0);
        assert_eq!(paged, aggregation.answer(&world.documents), "seed {seed}: {aggregation:?}");
        let whole = world.engine.call(&Aggregation { is_padded: false, ..aggregation }.command("")).expect("a reply");
        assert_eq!(paged, rows(&flat(&whole)), "seed {seed}");
    }
}

#[test]
fn no_row_that_stays_is_lost_or_repeated_while_others_change() {
    for seed in 0..90 {
        let mut world = World::new(seed);
        let aggregation = Aggregation::random(&mut world.random, seed, false);
        // The first cursor of an index repeats its read, and so needs several buffers even for few rows.
        let is_first = seed % 5 == 0;
        if !is_first {
            super::open(&mut world.engine, "");
        }
        let (paged, snapshots) = world.read_pages(&aggregation, 4);
        let answers: Vec<Vec<Row>> = snapshots.iter().map(|documents| aggregation.answer(documents)).collect();
        let context = format!("seed {seed}: {aggregation:?}");

        let is_unchanged = |row: &&Row| answers.iter().all(|answer| answer.contains(row));
        let unchanged = Vec::from_iter(answers[0].iter().filter(is_unchanged));
        assert_eq!(Vec::from_iter(paged.iter().filter(is_unchanged)), unchanged, "{context}");

        let ever: Set<&Row> = answers.iter().flatten().collect();
        assert!(paged.iter().all(|row| ever.contains(row)), "{context}");

        // A row can move past the cursor only if the result is sorted, and needs several buffers.
        if !(is_first || aggregation.is_sorted() && aggregation.is_padded) {
            for (name, _) in &answers[0] {
                if answers.iter().all(|answer| answer.iter().any(|(other, _)| other == name)) {
                    assert_eq!(paged.iter().filter(|(other, _)| other == name).count(), 1, "{name}, {context}");
                }
            }
        }
    }
}
