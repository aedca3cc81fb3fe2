//! Checks timers when their lines arrive, and writes them after everything else, because a timer
//! that is due runs at once. Meanwhile they wait in a temporary file.
//!
//! An export has its timers first, so a timer that the engine cannot run stops the import before it
//! has written anything. So does a timer that is due, unless the user has allowed it to run again.

use outboard_wire::level::Feature;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use super::collector::now_ms;
use super::error::{ImportError, Misfit};
use super::layouts::Layouts;
use super::pipeline::Target;
use super::sink::TimerLine;
use super::tally::Tally;
use super::view::with_view;
use crate::encoding::show;
use crate::loss::Loss;
use crate::parts::Part;
use crate::timers::Listed;
use outboard_client::{Client, ClientError, TablesView};
use outboard_wire::command::EngineRecord;
use outboard_wire::tables::{TablesDetails, TimerScan};
use outboard_wire::timers::{EDIT_BYTES, EDIT_TIMERS_MAX, NewTimer, Timer, TimerEdit};
use xxhash_rust::xxh3::xxh3_128_with_seed;

const EARLIER_RELEASE: &str = "timers need format level 6; upgrade the program of all nodes";

/// Which timers of the input are imported.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum WantedTimers {
    /// All. A timer that the engine cannot run stops the import.
    All,
    /// Those that are not due yet. No earlier import can have run them.
    Future,
    /// Those that the engine can run. The others count as refused.
    Runnable,
    /// None.
    None,
}

#[derive(Default)]
pub(super) struct Timers {
    /// The engine, or why the cluster takes no timers. It is asked at the first timer.
    engine: Option<Result<Engine, &'static str>>,
    waiting: Option<BufWriter<File>>,
    count: u64,
    skipped: u64,
    /// The number of timers that were due, and that the cluster did not have.
    due: u64,
}

struct Engine {
    record: EngineRecord,
    details: TablesDetails,
    layouts: Layouts,
    present: Present,
}

/// A timer that waits for the end of the input.
struct Kept {
    line: u64,
    timer: NewTimer,
    /// Whether the cluster had the same timer when the first one was read.
    is_present: bool,
}

impl Timers {
    pub(super) async fn add(
        &mut self,
        line: u64,
        TimerLine { origin, has_database, mut timer }: TimerLine,
        target: &Target,
        tally: &mut Tally,
    ) -> Result<(), ImportError> {
        if target.timers == WantedTimers::None {
            self.skipped += 1;
            return Ok(());
        }
        let Some(client) = &target.client else {
            if tally.timers == 0 {
                tally.note("a dry run asks no cluster, so it does not check whether an engine can run the timers");
            }
            if timer.at_ms > now_ms() || self.admit_due(line, &timer, target)? {
                tally.timers += 1;
            }
            return Ok(());
        };
        if !has_database {
            timer.database = target.database.unwrap_or(0).into();
        }
        let engine = match &mut self.engine {
            Some(engine) => engine,
            None => self.engine.insert(Engine::of(client, target).await.map_err(|error| stopped(line, error))?),
        };
        let unfit = |misfit| ImportError::unfit(line, misfit);
        let table = match engine {
            Err(why) => Err((*why).to_owned()),
            Ok(engine) => {
                engine.layouts.check_assumed().map_err(unfit)?;
                match engine.layouts.of_timer(&origin).map_err(unfit)? {
                    Some(part) => engine.check(&timer).map(|()| part.timer_table()),
                    None => Err(format!(
                        "it belongs to the layout {}, and the engine has {}; if that is a new name, see --assume-layout",
                        show(origin.name.unwrap_or_default().as_bytes()),
                        engine.record.layout
                    )),
                }
            }
        };
        let misfit = match table {
            Ok(table) => return self.keep(line, table, &timer, target),
            Err(why) => Misfit::Timer { command: title(&timer), why },
        };
        if target.timers != WantedTimers::Runnable {
            return Err(unfit(misfit));
        }
        tally.refuse(line, &misfit.to_string());
        Ok(())
    }

    /// Returns whether a timer that is due runs. Nothing tells whether it has run before.
    fn admit_due(&mut self, line: u64, timer: &Timer, target: &Target) -> Result<bool, ImportError> {
        self.due += 1;
        if target.timers == WantedTimers::Future {
            return Ok(false);
        }
        match target.allowed.lacks([Loss::RepeatedTimers].into_iter().collect()) {
            Some(needed) => Err(ImportError::unfit(line, Misfit::DueTimer { command: title(timer), needed })),
            None => Ok(true),
        }
    }

    /// A timer that was neither due nor present when the cluster was asked cannot have run there.
    fn keep(&mut self, line: u64, table: u32, timer: &Timer, target: &Target) -> Result<(), ImportError> {
        let Some(Ok(Engine { present, .. })) = &mut self.engine else {
            unreachable!("the engine has checked the timer")
        };
        let is_present = present.take(table, timer);
        if !is_present && timer.at_ms <= present.time_ms && !self.admit_due(line, timer, target)? {
            return Ok(());
        }

        let file = match &mut self.waiting {
            Some(file) => file,
            None => self.waiting.insert(BufWriter::new(tempfile::tempfile().map_err(not_kept)?)),
        };
        let value = timer.encode();
        let numbers = [line, table.into(), timer.at_ms, is_present.into(), value.len() as u64];
        self.count += 1;
        file.write_all(numbers.map(u64::to_le_bytes).as_flattened())
            .and_then(|()| file.write_all(&value))
            .map_err(not_kept)
    }

    /// Writes the timers in the order of their lines.
    pub(super) async fn finish(self, target: &Target, tally: &mut Tally) -> Result<(), ImportError> {
        if self.skipped > 0 {
            tally.note(&format!("timers that were skipped as requested: {}", self.skipped));
        }
        if self.due > 0 {
            let fate = if target.timers == WantedTimers::Future { "they were skipped" } else { "they run at once" };
            tally.note(&format!("timers that are already due: {}; {fate}", self.due));
        }
        let (Some(client), Some(Ok(engine)), Some(file)) = (&target.client, self.engine, self.waiting) else {
            return Ok(());
        };
        if tally.refused > 0 && target.timers != WantedTimers::Runnable && !target.allowed.contains(Loss::Records) {
            tally.note(&format!(
                "timers that were held back, because they may need the skipped lines: {}; correct these and repeat the \
                 import, or add --timers runnable",
                self.count
            ));
            return Ok(());
        }
        let mut file = BufReader::new(file.into_inner().map_err(|error| not_kept(error.into_error()))?);
        file.rewind().map_err(not_kept)?;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for number in 1..=self.count {
            let Kept { line, timer, is_present } = read(&mut file).map_err(not_kept)?;
            // A timer with a name replaces that of an earlier line, but not itself when it may have run.
            let is_named = || Timer::from_value(timer.at_ms, &timer.value).is_some_and(|it| it.name.is_some());
            let is_far = timer.at_ms > now_ms().max(engine.present.time_ms) + target.timeout.as_millis() as u64;
            if is_present && !(is_far && is_named()) {
                tally.add_timers(1, timer.value.len());
            } else {
                bytes += timer.value.len();
                batch.push(timer);
            }
            if batch.len() == EDIT_TIMERS_MAX || bytes >= EDIT_BYTES || number == self.count && !batch.is_empty() {
                let count = batch.len() as u64;
                let edit = TimerEdit::Add { engine: engine.record.digest, timers: std::mem::take(&mut batch) };
                client.edit_timers(edit, target.timeout).await.map_err(|error| stopped(line, error))?;
                tally.add_timers(count, std::mem::take(&mut bytes));
            }
        }
        Ok(())
    }
}

fn title(timer: &Timer) -> String {
    show(timer.command().first().map_or(&[], Vec::as_slice))
}

/// Reads what [`Timers::keep`] has written.
fn read(file: &mut impl Read) -> io::Result<Kept> {
    let mut numbers = [[0; 8]; 5];
    file.read_exact(numbers.as_flattened_mut())?;
    let [line, table, at_ms, is_present, length] = numbers.map(u64::from_le_bytes);
    let mut value = vec![0; length as usize];
    file.read_exact(&mut value)?;
    Ok(Kept { line, timer: NewTimer { table: table as u32, at_ms, value: value.into() }, is_present: is_present == 1 })
}

impl Engine {
    async fn of(client: &Client, target: &Target) -> Result<Result<Engine, &'static str>, ClientError> {
        let read = |mut view: TablesView| async move {
            let details = view.details().await?.filter(|details| Feature::TimerEdits.is_in(details.format_level));
            Ok(details.map(|details| (view.info().engine.clone(), details)))
        };
        let Some((record, details)) = with_view(client, target.timeout, read).await?.flatten() else {
            return Ok(Err(EARLIER_RELEASE));
        };
        client.check_timer_permission().await?;
        if record.publishes.is_some() {
            return Ok(Err("the engine keeps its timers in a storage of its own"));
        }

        let present = with_view(client, target.timeout, |view| Present::of(view, &details)).await?;
        let layouts = Layouts::new(&record, &target.assumed_layouts);
        Ok(present.map(|present| Engine { record, details, layouts, present }).ok_or(EARLIER_RELEASE))
    }

    /// The error says why the engine cannot run this timer.
    fn check(&self, timer: &Timer) -> Result<(), String> {
        let (details, words, limits) = (&self.details, timer.command(), timer.limits());
        let named = |count| {
            let name = String::from_utf8(words.get(..count)?.join(&b'|')).ok()?;
            details.writes.get(&name.to_ascii_uppercase()).filter(|_| !words[0].contains(&b'|'))
        };
        let given = words.len().saturating_sub(1) as u32;
        let why = match named(1).or_else(|| named(2)) {
            _ if !details.runs_timers => "runs no timers".to_owned(),
            None => "has no such command that writes".to_owned(),
            Some((min, max)) if given < *min || max.is_some_and(|max| given > max) => {
                format!("takes another number of arguments than {given} for it")
            }
            _ if timer.database >= details.databases => format!("has no database {}", timer.database),
            _ if limits.patterns.is_some() && !details.checks_patterns => "cannot check its key patterns".to_owned(),
            _ if limits.rules.is_some() && !details.checks_rules => "cannot check its rules".to_owned(),
            Some(_) => return Ok(()),
        };
        Err(format!("{} {} {why}", self.record.name, self.record.version))
    }
}

/// The timers that the cluster already has. Each stands for one equal line, so a repeated import adds
/// only those that are missing.
struct Present {
    /// Sorted hashes. The lowest bit is set once a line has matched.
    hashes: Vec<u128>,
    time_ms: u64,
}

impl Present {
    async fn of(mut view: TablesView, details: &TablesDetails) -> Result<Present, ClientError> {
        let (parts, mut hashes) = (Part::all(&view.info().engine, &details.layouts), Vec::new());
        view.scan_timers(TimerScan::ALL).await?;
        while let Some(page) = view.next().await? {
            for (key, value) in page {
                let Listed { id, timer, .. } = Listed::decode(&parts, &key, &value)?;
                hashes.push(Present::hashes(id.table, timer)[usize::from(id.is_failed)]);
            }
        }
        hashes.sort_unstable();
        // The log's time stands still while nothing is written.
        Ok(Present { hashes, time_ms: view.info().time_ms.max(now_ms()) })
    }

    /// The hashes of a timer while it is pending, and after it has failed, which changes its time.
    fn hashes(table: u32, Timer { at_ms, database, name, words, .. }: Timer) -> [u128; 2] {
        let content = Timer { database, name, words, ..Timer::default() }.encode();
        let failed = xxh3_128_with_seed(&content, table.into());
        [xxh3_128_with_seed(&failed.to_le_bytes(), at_ms) & !1, failed & !1]
    }

    fn take(&mut self, table: u32, timer: &Timer) -> bool {
        let (has_failed, is_due) = (timer.failures > 0, timer.at_ms <= self.time_ms);
        let [pending, failed] = Present::hashes(table, timer.clone());
        !has_failed && self.take_hash(pending) || (has_failed || is_due) && self.take_hash(failed)
    }

    /// Marks the last of equal hashes, which keeps them sorted.
    fn take_hash(&mut self, hash: u128) -> bool {
        let end = self.hashes.partition_point(|other| *other <= hash);
        self.hashes[..end].last_mut().filter(|last| **last == hash).map(|last| *last |= 1).is_some()
    }
}

fn not_kept(error: io::Error) -> ImportError {
    ImportError::KeepTimers(tempfile::env::temp_dir(), error)
}

fn stopped(at: u64, source: ClientError) -> ImportError {
    ImportError::Stopped { unit: "line", at, source }
}
