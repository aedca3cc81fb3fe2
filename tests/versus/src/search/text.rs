//! Times changes and sorted pages in an index of text. A round inserts as many documents as it
//! removes.

use super::index::PIPELINE;
use super::node::Node;
use super::options::Options;
use crate::figures::{markdown, median, ms, rounded};
use crate::random::Random;
use crate::redis::protocol::words;
use anyhow::{Context, Result, ensure};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const WORDS: usize = 50;
const VOCABULARY: f64 = 50_000.0;
/// Number of documents that a round replaces, deletes one by one, and lets expire.
const CHANGES: usize = 1_000;
/// Number of keys in the large DEL.
const DEL_KEYS: usize = 2_000;
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(120);
/// A node is idle if it uses at most a twentieth of a core for this long. Its background work can
/// pause for a second.
const IDLE_TIME: Duration = Duration::from_secs(2);

/// The mean cost of an operation.
#[derive(Debug)]
struct Cost {
    elapsed_ms: f64,
    cpu_ms: f64,
}

type Step = fn(&mut Corpus) -> Result<Cost>;

/// The name of each row, the number of inserts to compare it with, and its measurement.
const ROWS: [(&str, Option<usize>, Step); 8] = [
    ("Inserting a document", Some(1), |corpus| corpus.insert(2 * CHANGES + DEL_KEYS)),
    ("Replacing a document", Some(1), Corpus::replace),
    ("Deleting a document", Some(1), Corpus::delete),
    ("Expiring a document", Some(1), Corpus::expire),
    ("One `DEL` of 2,000 keys", Some(DEL_KEYS), Corpus::delete_at_once),
    ("`@ts:[x +inf] SORTBY ts`, 1 % match", None, |corpus| corpus.page(1, "")),
    ("`@ts:[x +inf] SORTBY ts`, 50 % match", None, |corpus| corpus.page(50, "")),
    ("The same with `WITHOUTCOUNT`", None, |corpus| corpus.page(50, " WITHOUTCOUNT")),
];

pub(super) fn measure(options: &Options) -> Result<String> {
    let node = Node::start(options, &options.engine, "body TEXT ts NUMERIC SORTABLE")?;
    let mut corpus = Corpus { node, random: Random::default(), ids: Vec::new(), next_id: 0 };
    eprintln!("wrote {} documents, each at {:.2?}", options.documents, corpus.insert(options.documents)?);
    let mut rounds = Vec::new();
    for round in 1..=options.rounds {
        let costs = ROWS.iter().map(|(_, _, step)| step(&mut corpus)).collect::<Result<Vec<Cost>>>()?;
        eprintln!("round {round}  text: {costs:.2?}");
        rounds.push(costs);
    }
    let cpu_ms = |row: usize| median(rounds.iter().map(|costs| costs[row].cpu_ms).collect());
    let rows = ROWS.into_iter().enumerate().map(|(row, (name, inserts, _))| {
        let elapsed_ms = median(rounds.iter().map(|costs| costs[row].elapsed_ms).collect());
        let ratio = inserts.map_or_else(String::new, |count| format!("{:.2}", cpu_ms(row) / cpu_ms(0) / count as f64));
        // Queries run on other threads.
        let cpu = inserts.map_or_else(String::new, |_| format!("{:.2}", cpu_ms(row)));
        vec![name.to_owned(), format!("{elapsed_ms:.2}"), cpu, ratio]
    });
    let title = format!("{} documents", rounded(options.documents as f64));
    Ok(markdown(&[&title, "Elapsed, ms", "CPU time, ms", "CPU time against inserting"], rows))
}

struct Corpus {
    node: Node,
    random: Random,
    /// The documents that exist. A document's `ts` is its id.
    ids: Vec<usize>,
    next_id: usize,
}

impl Corpus {
    fn insert(&mut self, count: usize) -> Result<Cost> {
        self.next_id += count;
        self.write((self.next_id - count..self.next_id).collect())
    }

    fn replace(&mut self) -> Result<Cost> {
        let ids = self.take(CHANGES);
        self.write(ids)
    }

    fn delete(&mut self) -> Result<Cost> {
        let ids = self.take(CHANGES);
        self.run(ids.iter().map(|id| words(&format!("DEL item:{id}"))).collect())
    }

    fn delete_at_once(&mut self) -> Result<Cost> {
        let keys: String = self.take(DEL_KEYS).iter().map(|id| format!(" item:{id}")).collect();
        self.run(vec![words(&format!("DEL{keys}"))])
    }

    /// Gives documents the same deadline, and measures from then until the node has removed them.
    /// The index may drop them later, so the CPU time counts until the node is idle.
    fn expire(&mut self) -> Result<Cost> {
        let (ids, goal) = (self.take(CHANGES), self.expired_keys()? + CHANGES);
        let lifetime = Duration::from_secs(2);
        let (deadline, unix_time) =
            (Instant::now() + lifetime, SystemTime::now().duration_since(UNIX_EPOCH)? + lifetime);
        self.run(ids.iter().map(|id| words(&format!("PEXPIREAT item:{id} {}", unix_time.as_millis()))).collect())?;
        sleep(deadline.checked_duration_since(Instant::now()).context("the deadline has passed while it was set")?);
        let before_ms = self.node.cpu_ms();
        while self.expired_keys()? < goal {
            ensure!(deadline.elapsed() < EXPIRY_TIMEOUT, "expired keys remain after {EXPIRY_TIMEOUT:?}");
            sleep(Duration::from_millis(10));
        }
        let elapsed_ms = ms(deadline.elapsed()) / CHANGES as f64;
        while self.is_busy() {
            ensure!(deadline.elapsed() < EXPIRY_TIMEOUT, "the node is still busy after {EXPIRY_TIMEOUT:?}");
        }
        Ok(Cost { elapsed_ms, cpu_ms: (self.node.cpu_ms() - before_ms) / CHANGES as f64 })
    }

    fn is_busy(&self) -> bool {
        let before_ms = self.node.cpu_ms();
        sleep(IDLE_TIME);
        self.node.cpu_ms() - before_ms > ms(IDLE_TIME) / 20.0
    }

    fn expired_keys(&mut self) -> Result<usize> {
        let info = self.node.connection.text("INFO stats")?;
        let count = info.lines().find_map(|line| line.strip_prefix("expired_keys:"));
        Ok(count.context("INFO lacks expired_keys")?.parse()?)
    }

    /// Times the first page of the newest documents, which are this share of all.
    fn page(&mut self, percent: usize, option: &str) -> Result<Cost> {
        self.ids.sort_unstable();
        let page = self.ids[self.ids.len() * (100 - percent) / 100..][..10].to_vec();
        let mut command = words(&format!("FT.SEARCH items NOCONTENT SORTBY ts{option}"));
        command.insert(2, format!("@ts:[{} +inf]", page[0]));
        let cost = self.run(vec![command])?;
        let reply = str::from_utf8(self.node.connection.replies())?;
        let found = reply.lines().filter_map(|line| line.strip_prefix("item:")?.parse::<usize>().ok());
        ensure!(found.eq(page.iter().copied()), "the page from {} is wrong: {reply}", page[0]);
        Ok(cost)
    }

    /// Removes random ids from the list.
    fn take(&mut self, count: usize) -> Vec<usize> {
        (0..count).map(|_| self.ids.swap_remove(self.random.below(self.ids.len()))).collect()
    }

    fn write(&mut self, ids: Vec<usize>) -> Result<Cost> {
        let set = |id| {
            // The frequency of a word is about inverse to its rank, as in Zipf's law.
            let body = (0..WORDS).map(|_| format!("w{} ", VOCABULARY.powf(self.random.fraction()) as u32)).collect();
            [words(&format!("HSET item:{id} ts {id} body")), vec![body]].concat()
        };
        let commands = ids.iter().map(set).collect();
        self.ids.extend(ids);
        self.run(commands)
    }

    fn run(&mut self, commands: Vec<Vec<String>>) -> Result<Cost> {
        let (count, before_ms, began) = (commands.len() as f64, self.node.cpu_ms(), Instant::now());
        for pipeline in commands.chunks(PIPELINE) {
            self.node.connection.call(pipeline)?;
        }
        Ok(Cost { elapsed_ms: ms(began.elapsed()) / count, cpu_ms: (self.node.cpu_ms() - before_ms) / count })
    }
}
