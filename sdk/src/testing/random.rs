//! Random sequences of commands against an invariant, and the search for the shortest one that
//! fails.

use std::mem::take;

use super::driver::{Problem, is_unknown};
use super::script::line;
use super::template::Template;
use super::{TestEngine, continue_script, panics};
use crate::engine::Engine;
use crate::random::Random;

/// The environment variable that replaces the seed of every random test.
const SEED_VARIABLE: &str = "ENGINE_TEST_SEED";
/// Maximum number of sequences that are tried in search of a simpler one.
const SHRINK_RUNS_MAX: usize = 5_000;

/// Runs random sequences of commands, and checks an invariant after each command.
///
/// ```should_panic
/// # use outboard_sdk::{Key, Result, Store, Table, View, command};
/// # outboard_sdk::engine! { name: "s", version: "0.1.0", layout: "s/1", commands: [add, stock] }
/// # const STOCK: Table<i64> = Table::new(0);
/// # /// ADD item count -- changes the stock.
/// # #[command(write)]
/// # fn add(store: &mut Store, item: Key, count: i64) -> Result<()> {
/// #     let stock = STOCK.get(store, &item)?.unwrap_or(0);
/// #     Ok(STOCK.put(store, &item, &(stock + count)))
/// # }
/// # /// STOCK item -- the stock.
/// # #[command(read)]
/// # fn stock(store: &View, item: Key) -> Result<i64> { Ok(STOCK.get(store, &item)?.unwrap_or(0)) }
/// # fn main() {
/// use outboard_sdk::testing::RandomTest;
///
/// RandomTest::new(&ENGINE)
///     .setup("ADD nails 5 => OK")
///     .command("ADD {nails|screws} {-9..=9}")
///     .command(".sleep {0..5000}")
///     .check(|engine, _steps| assert!(!engine.run("STOCK nails").contains('-')));
/// # }
/// ```
///
/// If the invariant or the engine panics, or a command exceeds a limit, the test drops commands and
/// simplifies arguments for as long as it still fails. It then panics with the seed and a script
/// that can be saved as a test: here `ADD nails 5 => OK` and `ADD nails -6 => OK`.
///
/// The same seed gives the same sequences. The variable `ENGINE_TEST_SEED` replaces it.
#[must_use = "only `check` runs the test"]
pub struct RandomTest {
    engine: &'static Engine,
    setup: String,
    templates: Vec<Template>,
    seed: u64,
    runs: u64,
    steps: usize,
}

/// A line that a [`RandomTest`] has run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Step {
    /// The command, such as `ADD nails 5`.
    pub command: String,
    /// Its reply, as [`TestEngine::run`] returns it.
    pub reply: String,
}

/// The position of a template, and a choice for each of its parts.
type Drawn = (usize, Vec<i128>);
type Invariant<'a> = &'a dyn Fn(&mut TestEngine, &[Step]);

/// A sequence whose last command fails.
struct Counterexample {
    sequence: Vec<Drawn>,
    steps: Vec<Step>,
    why: String,
}

impl RandomTest {
    /// Creates a test of 200 sequences with 50 commands each, from the seed 0.
    pub fn new(engine: &'static Engine) -> RandomTest {
        RandomTest { engine, setup: String::new(), templates: Vec::new(), seed: 0, runs: 200, steps: 50 }
    }

    /// Sets a script that runs before each sequence.
    pub fn setup(self, script: &str) -> RandomTest {
        RandomTest { setup: script.to_owned(), ..self }
    }

    /// Adds a kind of command: a line of a script without its reply, in which `{a|b}` is one of
    /// these texts and `{1..10}` or `{1..=9}` a number. List the simplest text first. A command
    /// that is added twice is drawn twice as often. That of a client that still waits is left out.
    ///
    /// Panics if a choice is malformed.
    #[track_caller]
    pub fn command(mut self, template: &str) -> RandomTest {
        match Template::parse(template) {
            Ok(template) => self.templates.push(template),
            Err(why) => panic!("{template}: {why}"),
        }
        self
    }

    /// Sets the seed of the first sequence. The next one has the next seed.
    pub fn seed(self, seed: u64) -> RandomTest {
        RandomTest { seed, ..self }
    }

    /// Sets the number of sequences.
    pub fn runs(self, runs: u64) -> RandomTest {
        RandomTest { runs, ..self }
    }

    /// Sets the number of commands in each sequence.
    pub fn steps(self, steps: usize) -> RandomTest {
        RandomTest { steps, ..self }
    }

    /// Runs the test. `invariant` receives the engine and the steps since the setup, and panics if
    /// something is wrong. It should only read, because its commands are not part of the script.
    #[track_caller]
    pub fn check(self, invariant: impl Fn(&mut TestEngine, &[Step])) {
        assert!(!self.templates.is_empty(), "a random test needs at least one `command`");
        let engine = self.start();
        for line in self.templates.iter().map(|template| template.line(&template.simplest())) {
            assert!(!is_unknown(&engine, &line), "{} has no command for {line}", self.engine.name);
        }
        let first = match std::env::var(SEED_VARIABLE) {
            Ok(text) => text.parse().unwrap_or_else(|_| panic!("{SEED_VARIABLE} must be a number, not {text:?}")),
            Err(_) => self.seed,
        };
        for seed in (0..self.runs).map(|run| first.wrapping_add(run)) {
            let found = panics::quietly(|| Some(self.shrink(self.run(&self.draw(seed), &invariant)?, &invariant)));
            let Some(Counterexample { sequence, steps, why }) = found else { continue };
            // Prints the engine's log, and a backtrace if one is wanted.
            self.run(&sequence, &invariant);
            let setup = self.setup.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned);
            let lines: Vec<_> = setup.chain(steps.iter().map(|step| line(&step.command, &step.reply))).collect();
            panic!("with {SEED_VARIABLE}={seed}, this script fails:\n\n{}\n\n{why}", lines.join("\n"));
        }
    }

    #[track_caller]
    fn start(&self) -> TestEngine {
        let mut engine = TestEngine::new(self.engine);
        continue_script(&mut engine, &self.setup);
        engine
    }

    fn draw(&self, seed: u64) -> Vec<Drawn> {
        let mut random = Random::new(seed);
        let draw = |_| {
            let template = random.below(self.templates.len() as u64) as usize;
            (template, self.templates[template].draw(&mut random))
        };
        (0..self.steps).map(draw).collect()
    }

    /// Runs a sequence up to its first failure.
    fn run(&self, sequence: &[Drawn], invariant: Invariant<'_>) -> Option<Counterexample> {
        let mut engine = self.start();
        let (mut done, mut steps) = (Vec::new(), Vec::new());
        let mut sequence = sequence.iter();
        let mut why = violation(&mut engine, &steps, invariant);
        while why.is_none() {
            let drawn = sequence.next()?;
            let command = self.templates[drawn.0].line(&drawn.1);
            let (reply, problem) = match engine.step(&command) {
                Ok(reply) => (reply, None),
                Err(Problem::Busy(_)) => continue,
                // The saved script must fail until the engine is repaired.
                Err(problem) => ("?".to_owned(), Some(problem.into_text())),
            };
            done.push(drawn.clone());
            steps.push(Step { command, reply });
            let compare = |engine: &mut TestEngine| engine.drive(|driver, engine| driver.compare_derived(engine, true));
            let problem = problem.or_else(|| compare(&mut engine).err().map(Problem::into_text));
            why = problem.or_else(|| violation(&mut engine, &steps, invariant));
        }
        why.map(|why| Counterexample { sequence: done, steps, why })
    }

    /// Makes a failing sequence shorter and its choices simpler, until neither succeeds.
    fn shrink(&self, mut best: Counterexample, invariant: Invariant<'_>) -> Counterexample {
        let mut runs_left = SHRINK_RUNS_MAX;
        loop {
            let simpler = shorter(&best.sequence).chain(self.simpler(&best.sequence));
            let found = simpler.take(runs_left).inspect(|_| runs_left -= 1).find_map(|next| self.run(&next, invariant));
            match found {
                Some(found) => best = found,
                None => return best,
            }
        }
    }

    /// The sequences in which one choice is nearer to the simplest one, the largest steps first.
    fn simpler<'a>(&'a self, sequence: &'a [Drawn]) -> impl Iterator<Item = Vec<Drawn>> + 'a {
        sequence.iter().enumerate().flat_map(move |(step, (template, choices))| {
            let distances = choices.iter().zip(self.templates[*template].simplest()).map(|(now, best)| now - best);
            distances.enumerate().flat_map(move |(part, distance)| {
                halves(distance).map(move |by| {
                    let mut next = sequence.to_vec();
                    next[step].1[part] -= by;
                    next
                })
            })
        })
    }
}

/// The sequences that lack some consecutive commands, the shortest first; then those that lack two
/// distant ones, such as a MULTI and its EXEC.
fn shorter(sequence: &[Drawn]) -> impl Iterator<Item = Vec<Drawn>> {
    let count = sequence.len();
    let blocks = halves(count as i128).map(|length| length as usize).flat_map(move |length| {
        let without = move |start: usize| [&sequence[..start], &sequence[count.min(start + length)..]].concat();
        (0..count).step_by(length).map(without)
    });
    // There are too many pairs in a long sequence.
    let pairs = (0..count).filter(move |_| count <= 12).flat_map(move |last| {
        (0..last).map(move |first| [&sequence[..first], &sequence[first + 1..last], &sequence[last + 1..]].concat())
    });
    blocks.chain(pairs)
}

/// A number, its half, and so on, without zero.
fn halves(number: i128) -> impl Iterator<Item = i128> {
    std::iter::successors(Some(number), |number| Some(number / 2)).take_while(|number| *number != 0)
}

/// Checks the invariant as another client, which is in no transaction and wakes nobody.
fn violation(engine: &mut TestEngine, steps: &[Step], invariant: Invariant<'_>) -> Option<String> {
    let (clients, context) = (take(&mut engine.driver.clients), engine.driver.context);
    let checked = panics::catch(|| invariant(engine, steps));
    (engine.driver.clients, engine.driver.context) = (clients, context);
    checked.err().map(|panic| format!("the invariant does not hold: {}", panic.into_text()))
}
