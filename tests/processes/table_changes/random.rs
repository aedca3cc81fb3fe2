//! Changes an engine's declaration at random. Every upgrade and rollback must be refused, or keep
//! the meaning of every row.
//!
//! Tables, fields and variants have an identity that the cluster does not know, and the expected
//! rows refer only to that. `TABLE_SEEDS=100..200` runs other seeds.

#![allow(clippy::print_stdout, reason = "a failure shows the steps that led to it")]

use crate::OUTBOARD;
use outboard_client::{Client, ClientError, Reply};
use outboard_raft::SplitMix64;
use outboard_tables::{Description, Field, INDEX_TABLES, Index, Part, Record, Rows, Shape, Table, Type, Value};
use outboard_tables::{Encoding, ValueType, range_of};
use outboard_tests::{Cluster, runtime};
use outboard_wire::table_change::TablePlanRequest;
use std::collections::BTreeMap;
use std::time::Duration;

const STEPS: usize = 40;
const NUMBERS: u64 = 6;

/// What an author has declared.
#[derive(Clone, Debug)]
struct Declaration {
    extension: Option<String>,
    tables: Vec<Declared>,
}

#[derive(Clone, Debug)]
struct Declared {
    id: u64,
    name: String,
    number: u32,
    /// Otherwise the table has values of the type of its first column.
    has_rows: bool,
    columns: Vec<Column>,
}

#[derive(Clone, Debug)]
struct Column {
    id: u64,
    name: String,
    is_signed: bool,
    is_optional: bool,
    /// If there are any, the column is an enum with these variants.
    variants: Vec<i64>,
    default: Option<i64>,
    is_indexed: bool,
}

/// The rows of each table by their key. A row has a number or none for each column.
type Meaning = BTreeMap<u64, BTreeMap<u8, BTreeMap<u64, Option<i64>>>>;

impl Column {
    fn kind(&self) -> Type {
        let kind = match &self.variants[..] {
            [] => Type::Integer { is_signed: self.is_signed, bytes: 8 },
            variants => Type::Enum(variants.iter().map(|id| (format!("V{id}"), Vec::new())).collect()),
        };
        if self.is_optional { Type::Option(Box::new(kind)) } else { kind }
    }

    /// `None` if the column cannot hold this.
    fn value(&self, meaning: Option<i64>) -> Option<Value> {
        let Some(number) = meaning else { return self.is_optional.then_some(Value::Option(None)) };
        let value = match (&self.variants[..], self.is_signed) {
            ([], true) => Value::Signed(number.into()),
            ([], false) => Value::Unsigned(number.try_into().ok()?),
            (variants, _) => Value::Variant(variants.iter().position(|id| *id == number)? as u8, Vec::new()),
        };
        Some(if self.is_optional { Value::Option(Some(Box::new(value))) } else { value })
    }

    fn encoded(&self, meaning: Option<i64>) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        self.kind().encode(&self.value(meaning)?, Encoding::Compact, &mut bytes).map(|()| bytes)
    }
}

impl Declaration {
    fn first(&self) -> u32 {
        self.extension.as_deref().map_or(0, range_of)
    }

    fn table(&self, Declared { name, number, has_rows, columns, .. }: &Declared) -> Table {
        let key = Field {
            name: "id".into(),
            kind: Type::Integer { is_signed: false, bytes: 1 },
            is_key: true,
            default: None,
        };
        let field = |column: &Column| Field {
            name: column.name.clone(),
            kind: column.kind(),
            is_key: false,
            default: column.default.and_then(|default| column.encoded(Some(default))),
        };
        let indexes = columns.iter().zip(1..).filter(|(column, _)| column.is_indexed).map(|(column, at)| Index {
            name: format!("by_{}", column.name),
            fields: vec![(at, column.is_optional)],
            is_unique: false,
        });
        let rows = Rows {
            hash: 0,
            fields: [key].into_iter().chain(columns.iter().map(field)).collect(),
            indexes: indexes.collect(),
        };
        let shape = match has_rows {
            true => Shape::Rows(Rows { hash: rows.derived_hash(), ..rows }),
            false => Shape::Values(ValueType::Number(Type::Integer { is_signed: columns[0].is_signed, bytes: 8 })),
        };
        Table { name: name.clone(), number: self.first() + number, shape, is_left: false }
    }

    fn component(&self) -> Vec<u8> {
        let name = self.extension.clone().unwrap_or_else(|| "any".to_owned());
        let tables = self.tables.iter().map(|table| self.table(table)).collect();
        let part = Part { name, first: self.first(), commands: vec!["PUT".into()], tables, converts: Vec::new() };
        let layout = self.extension.as_ref().map_or("any".to_owned(), |name| format!("any/1+{name}"));
        outboard_test_engines::declaring(&layout, &Description { parts: vec![part] }.to_string())
    }

    /// The records of a row. Panics if the table cannot hold it.
    fn records(&self, declared: &Declared, key: u8, row: &BTreeMap<u64, Option<i64>>) -> Vec<Record> {
        let table = self.table(declared);
        let lost = || panic!("{declared:?} cannot hold {row:?}");
        let Some(rows) = table.rows() else {
            let column = Column { is_optional: false, variants: Vec::new(), ..declared.columns[0].clone() };
            let value = row.get(&declared.id).and_then(|meaning| column.encoded(*meaning));
            return value.map_or_else(lost, |value| vec![(table.number, vec![key], value)]);
        };
        let values = declared.columns.iter().map(|column| column.value(*row.get(&column.id)?));
        let values: Option<Vec<Value>> = [Some(Value::Unsigned(key.into()))].into_iter().chain(values).collect();
        values.and_then(|values| rows.encode(table.number, &values)).unwrap_or_else(lost)
    }
}

struct Dice {
    random: SplitMix64,
    last_id: u64,
}

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.random.below(limit as u64) as usize
    }

    fn id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn column(&mut self) -> Column {
        let variants = (0..self.below(2) * 2).map(|_| self.id() as i64).collect::<Vec<_>>();
        let (id, default) = (self.id(), (self.below(2) == 0).then(|| variants.first().copied().unwrap_or(7)));
        let [is_signed, is_optional, is_indexed] = [(); 3].map(|()| self.below(2) == 0);
        Column { id, name: format!("f{id}"), is_signed, is_optional, variants, default, is_indexed }
    }

    fn table(&mut self, number: u32) -> Declared {
        let id = self.id();
        Declared {
            id,
            name: format!("T{id}"),
            number,
            has_rows: self.below(4) > 0,
            columns: vec![self.column(), self.column()],
        }
    }

    fn row(&mut self, table: &Declared) -> BTreeMap<u64, Option<i64>> {
        if !table.has_rows {
            return [(table.id, Some(if table.columns[0].is_signed { -42 } else { 42 }))].into();
        }
        let mut meaning = |column: &Column| match &column.variants[..] {
            _ if column.is_optional && self.below(3) == 0 => None,
            [] => Some(self.below(50) as i64 - if column.is_signed { 40 } else { 0 }),
            variants => Some(variants[self.below(variants.len())]),
        };
        table.columns.iter().map(|column| (column.id, meaning(column))).collect()
    }

    fn change(&mut self, declaration: &mut Declaration) {
        let tables = &mut declaration.tables;
        let number = self.random.below(NUMBERS) as u32;
        let (at, taken) = (self.below(tables.len()), tables.iter().position(|table| table.number == number));
        let (column, fresh) = (self.below(tables[at].columns.len()), self.id());
        match self.below(17) {
            0 => tables[at].name = format!("T{fresh}"),
            1 => {
                let old = std::mem::replace(&mut tables[at].number, number);
                taken.into_iter().filter(|other| *other != at).for_each(|other| tables[other].number = old);
            }
            2 | 3 if taken.is_none() => tables.push(self.table(number)),
            3 => tables[at] = Declared { columns: tables[at].columns.clone(), ..self.table(tables[at].number) },
            4 if tables.len() > 1 => drop(tables.remove(at)),
            5 => tables[at].has_rows ^= true,
            6 => tables[at].columns[column].is_signed ^= true,
            7 => tables[at].columns[column].is_optional ^= true,
            8 => tables[at].columns[column].name = format!("f{fresh}"),
            9 => tables[at].columns.reverse(),
            10 if tables[at].columns.len() > 1 => drop(tables[at].columns.remove(column)),
            11 => tables[at].columns[column].variants.reverse(),
            12 => tables[at].columns[column].variants.push(fresh as i64),
            13 => tables[at].columns[column].is_indexed ^= true,
            14 if declaration.extension.is_some() => declaration.extension = Some(format!("e{fresh}")),
            _ if tables[at].columns.len() < 5 => tables[at].columns.insert(column, self.column()),
            _ => {}
        }
    }
}

struct Run {
    client: Client,
    dice: Dice,
    running: Declaration,
    meaning: Meaning,
}

impl Run {
    async fn write(&mut self) {
        for table in &self.running.tables {
            let rows = self.meaning.entry(table.id).or_default();
            // Some tables stay empty, or become so.
            let is_emptied = self.dice.below(3) == 0;
            let keys: Vec<u8> =
                if is_emptied { rows.keys().copied().collect() } else { vec![self.dice.below(5) as u8] };
            for key in keys {
                let (mut commands, row) = (Vec::new(), (!is_emptied).then(|| self.dice.row(table)));
                for (number, key, _) in rows.remove(&key).iter().flat_map(|old| self.running.records(table, key, old)) {
                    commands.push(vec![b"REMOVE".to_vec(), number.to_string().into(), key]);
                }
                for (number, key, value) in row.iter().flat_map(|row| self.running.records(table, key, row)) {
                    commands.push(vec![b"PUT".to_vec(), number.to_string().into(), key, value]);
                }
                rows.extend(row.map(|row| (key, row)));
                commands
                    .iter()
                    .fold(self.client.transaction(), |all, command| all.command(command))
                    .send()
                    .await
                    .expect("the write succeeds");
            }
        }
    }

    /// The cluster has changed to another declaration.
    async fn changed_to(&mut self, next: Declaration, is_rollback: bool) {
        for table in &self.running.tables {
            let rows = self.meaning.entry(table.id).or_default();
            let Some(same) = next.tables.iter().find(|same| same.id == table.id) else {
                assert!(is_rollback || rows.is_empty(), "{table:?} is gone");
                continue;
            };
            for row in rows.values_mut().filter(|_| same.has_rows) {
                let is_kept = |id: &u64| same.columns.iter().any(|column| column.id == *id);
                assert!(is_rollback || row.keys().all(is_kept), "{table:?} has lost a field");
                row.retain(|id, _| is_kept(id));
                for column in &same.columns {
                    row.entry(column.id).or_insert(column.default.filter(|it| column.value(Some(*it)).is_some()));
                }
            }
        }
        self.running = next;
        for table in &self.running.tables {
            let rows = self.meaning.entry(table.id).or_default().iter();
            let mut expected: Vec<Record> =
                rows.flat_map(|(key, row)| self.running.records(table, *key, row)).collect();
            expected.sort();
            let mut found = Vec::new();
            for number in [0, INDEX_TABLES].map(|shift| self.running.first() + table.number + shift) {
                let Ok(Reply::Array(words)) = self.client.command(["LIST", &number.to_string()]).await else {
                    panic!("a list")
                };
                let bytes =
                    |word: &Reply| if let Reply::Bytes(bytes) = word { bytes.to_vec() } else { panic!("{word:?}") };
                found.extend(words.chunks(2).map(|pair| (number, bytes(&pair[0]), bytes(&pair[1]))));
            }
            assert_eq!(found, expected, "{table:?}");
        }
    }

    /// Returns whether the cluster has switched.
    async fn upgrade(&mut self, next: &Declaration) -> bool {
        let pushed = self.client.push(next.component().into(), Duration::from_secs(100), |_| {}).await;
        let engine = pushed.expect("the engine is valid").engine;
        let request = TablePlanRequest { engine: Some(engine.clone()), description: None };
        let plan = self.client.table_plan(&request).await.expect("an answer").unwrap_or_default();
        // Only the author knows whether a table was renamed. `--strict` refuses in any case.
        let is_renamed = |doubt: &String| {
            let pairs = self.running.tables.iter().flat_map(|old| next.tables.iter().map(move |new| (old, new)));
            pairs
                .filter(|(old, new)| old.id == new.id)
                .any(|(old, new)| doubt.contains(&format!("of {} become those of {},", old.name, new.name)))
        };
        let is_switched = plan.doubts.iter().all(is_renamed)
            && match self.client.upgrade(&engine.digest.to_string(), None, |_| {}).await {
                Ok(_) => true,
                Err(ClientError::Refused(reason)) => {
                    println!("refused: {reason}");
                    false
                }
                Err(error) => panic!("{error}"),
            };
        // A cluster has room for only so many engines. It keeps those that it uses.
        for staged in self.client.engines().await.expect("a list") {
            self.client.remove_engine(&staged.engine.digest.to_string()).await.unwrap_or_default();
        }
        is_switched
    }
}

/// Returns the numbers of upgrades and rollbacks that were refused and made.
fn run(seed: u64) -> [[usize; 2]; 2] {
    let mut dice = Dice { random: SplitMix64::new(seed), last_id: 0 };
    let running =
        Declaration { extension: (seed % 2 == 1).then(|| "e0".into()), tables: vec![dice.table(0), dice.table(1)] };
    let cluster = Cluster::create(OUTBOARD, 1);
    let file = cluster.folder().join("first.wasm");
    std::fs::write(&file, running.component()).expect("the file can be written");
    let cluster = cluster.with_engine(&file.display().to_string()).started();
    runtime().block_on(async {
        let client = Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
        let (mut run, mut counts) = (Run { client, dice, running, meaning: Meaning::new() }, [[0; 2]; 2]);
        for step in 0..STEPS {
            run.write().await;
            let (old, mut next) = (run.running.clone(), run.running.clone());
            (0..=run.dice.below(2)).for_each(|_| run.dice.change(&mut next));
            println!("seed {seed}, step {step}: {next:?}");
            let is_switched = run.upgrade(&next).await;
            counts[0][usize::from(is_switched)] += 1;
            run.changed_to(if is_switched { next } else { old.clone() }, false).await;
            if is_switched && run.dice.below(2) == 0 {
                run.write().await;
                let ended = run.client.end_engine_change(false, "a test").await;
                println!("rollback: {:?}", ended.as_ref().err());
                counts[1][usize::from(ended.is_ok())] += 1;
                run.changed_to(if ended.is_ok() { old } else { run.running.clone() }, true).await;
            }
        }
        counts
    })
}

#[test]
fn every_upgrade_and_rollback_is_refused_or_keeps_the_meaning_of_every_row() {
    let seeds = std::env::var("TABLE_SEEDS").unwrap_or_else(|_| "0..2".to_owned());
    let [first, end] =
        seeds.split_once("..").map(<[&str; 2]>::from).expect("a range").map(|it| it.parse().expect("a number"));
    let counts: Vec<_> = (first..end).map(run).collect();
    for (step, outcome) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        assert!(counts.iter().any(|counts| counts[step][outcome] > 0), "one outcome never occurs: {counts:?}");
    }
}
