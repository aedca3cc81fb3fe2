//! Writes the rows of declared tables, many in one command.
//!
//! One command is in flight at a time, so rows arrive in the order of their lines: the last row
//! with a key stays, and of two with the same value in a unique index, the second is refused.

use std::collections::VecDeque;

use super::error::{ImportError, Misfit};
use super::layouts::Layouts;
use super::pipeline::Target;
use super::sink::{Origin, RowLine};
use super::tally::Tally;
use super::view::with_view;
use crate::encoding::show;
use crate::rows::NamedTable;
use bytes::Bytes;
use outboard_client::{Client, ClientError, Reply};
use outboard_wire::hooks::{HookCall, ImportedRow};
use outboard_wire::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use outboard_wire::tables::TablesInfo;

/// Maximum number of rows in one write, so that it delays no other client.
const WRITE_ROWS_MAX: usize = 256;
/// A write with several rows has at most this size, in bytes.
const WRITE_BYTES: usize = 128 << 10;
/// Maximum size of a stored value, in bytes.
const STORED_BYTES_MAX: usize = VALUE_BYTES_MAX + 256;

/// A row that waits for its write.
struct Record {
    line: u64,
    /// The position of its table in [`Rows::tables`].
    table: usize,
    key: Bytes,
    value: Bytes,
}

#[derive(Default)]
pub(super) struct Rows {
    /// The tables of the cluster, or why it takes no rows. It is asked at the first row.
    tables: Option<Result<Vec<NamedTable>, &'static str>>,
    layouts: Option<Layouts>,
    /// The layout and the part of the last row, which fit each other.
    checked: Option<(Origin, Option<u32>)>,
    has_noted_no_number: bool,
    last_line: u64,
    waiting: Vec<Record>,
    waiting_bytes: usize,
}

impl Rows {
    pub(super) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) async fn add(
        &mut self,
        line: u64,
        row: RowLine,
        target: &Target,
        tally: &mut Tally,
    ) -> Result<(), ImportError> {
        let Some(client) = &target.client else {
            if self.tables.replace(Ok(Vec::new())).is_none() {
                tally.note("a dry run asks no cluster, so it does not compare rows with the tables of an engine");
            }
            if !row.is_announcement() {
                tally.add_row(row.bytes());
            }
            return Ok(());
        };
        if self.tables.is_none() {
            self.tables = Some(self.ask(client, target).await.map_err(|source| stopped(line, source))?);
        }
        self.last_line = line;
        let found = self.find(&row, target);
        let first = found.as_ref().ok().map(|at| self.tables()[*at].first);
        self.check_layout(&row.origin, first, target, tally).map_err(|misfit| ImportError::unfit(line, misfit))?;
        if row.is_announcement() {
            return Ok(());
        }
        let record = match found.and_then(|at| self.record(line, at, &row, target)) {
            Ok(record) => record,
            Err(what) => {
                tally.refuse(line, &what);
                return Ok(());
            }
        };
        let bytes = record.key.len() + record.value.len();
        let is_other_part = |last: &Record| self.table(last).first != self.table(&record).first;
        let is_full = self.waiting.len() == WRITE_ROWS_MAX || self.waiting_bytes + bytes > WRITE_BYTES;
        if is_full || self.waiting.last().is_some_and(is_other_part) {
            self.flush(target, tally).await?;
        }
        self.waiting_bytes += bytes;
        self.waiting.push(record);
        Ok(())
    }

    /// Writes the rows that wait.
    pub(super) async fn flush(&mut self, target: &Target, tally: &mut Tally) -> Result<(), ImportError> {
        let Some(client) = target.client.as_ref().filter(|_| self.is_waiting()) else { return Ok(()) };
        let (client, waiting) = (client.select(0), std::mem::take(&mut self.waiting));
        self.waiting_bytes = 0;
        let mut batches = VecDeque::from([&waiting[..]]);
        while let Some(batch) = batches.pop_front() {
            let refused = match client.command_bytes(self.command(batch)).timeout(target.timeout).send().await {
                Ok(reply) => refusals(reply).ok_or_else(|| {
                    stopped(batch[0].line, ClientError::Protocol("the reply to a write of rows is unknown".to_owned()))
                })?,
                // One row may be to blame, or all together may exceed a limit.
                Err(ClientError::Failed(_) | ClientError::Invalid(_)) if batch.len() > 1 => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    batches.push_front(second);
                    batches.push_front(first);
                    continue;
                }
                Err(error @ (ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_))) => {
                    let why = match error.unknown_command() {
                        Some(_) => "the engine cannot import rows; build it with the current SDK".to_owned(),
                        None => error.to_string(),
                    };
                    (0..batch.len()).map(|position| (position, why.clone())).collect()
                }
                Err(source) => return Err(stopped(batch[0].line, source)),
            };
            for (position, record) in batch.iter().enumerate() {
                match refused.iter().find(|(at, _)| *at == position) {
                    Some((_, why)) => {
                        let row = self.table(record).table.show_record(&record.key);
                        tally.refuse(record.line, &format!("{row}: {why}"));
                    }
                    None => tally.add_row(record.key.len() + record.value.len()),
                }
            }
        }
        Ok(())
    }

    async fn ask(
        &mut self,
        client: &Client,
        target: &Target,
    ) -> Result<Result<Vec<NamedTable>, &'static str>, ClientError> {
        let Some(info) = info(client, target).await? else {
            return Ok(Err("the node is of an earlier release, which cannot import rows; upgrade its program"));
        };
        let description = info.description.parse().map_err(|error| ClientError::Protocol(format!("{error}")))?;
        self.layouts = Some(Layouts::new(&info.engine, &target.assumed_layouts));
        Ok(Ok(NamedTable::all(&description, &info.engine)))
    }

    fn check_layout(
        &mut self,
        origin: &Origin,
        first: Option<u32>,
        target: &Target,
        tally: &Tally,
    ) -> Result<(), Misfit> {
        let is_checked = self.checked.as_ref().is_some_and(|last| (&last.0, last.1) == (origin, first));
        let Some(layouts) = self.layouts.as_ref().filter(|_| !is_checked) else { return Ok(()) };
        layouts.check_assumed()?;
        layouts.check_rows(origin, first)?;
        let is_open = origin.name.is_some() && origin.number.is_none() && target.assumed_layouts.is_empty();
        if is_open && !std::mem::replace(&mut self.has_noted_no_number, true) {
            tally.note("the rows do not have the number of their layout; it must not be later than that of the engine");
        }
        self.checked = Some((origin.clone(), first));
        Ok(())
    }

    /// Fails if an upgrade or a rollback has converted the tables since the rows were checked.
    pub(super) async fn check_engine(&self, target: &Target) -> Result<(), ImportError> {
        let Some((client, layouts)) = target.client.as_ref().zip(self.layouts.as_ref()) else { return Ok(()) };
        let info = info(client, target).await.map_err(|source| stopped(self.last_line, source))?;
        let Some(info) = info else { return Ok(()) };
        let (old, new) = (&layouts.engine.layout, &info.engine);
        if new.can_use(old) { Ok(()) } else { Err(ImportError::LayoutChanged(old.clone(), new.layout.clone())) }
    }

    fn tables(&self) -> &[NamedTable] {
        self.tables.as_ref().and_then(|tables| tables.as_deref().ok()).unwrap_or_default()
    }

    fn table(&self, record: &Record) -> &NamedTable {
        &self.tables()[record.table]
    }

    fn record(&self, line: u64, at: usize, row: &RowLine, target: &Target) -> Result<Record, String> {
        let table = &self.tables()[at];
        let read = table.record_from_json(row.row.as_deref(), row.stored.as_deref(), target.nearest);
        let (key, value) = read.map_err(|invalid| format!("{}: {invalid}", table.name))?;
        if key.len() > KEY_BYTES_MAX || value.len() > STORED_BYTES_MAX {
            let row = table.table.show_record(&key);
            return Err(format!("{row} is too large: a key has less than 64 KiB, and a row at most 1 MiB"));
        }
        Ok(Record { line, table: at, key: key.into(), value: value.into() })
    }

    /// The position of the table that a line names. Its layout matters only among several.
    fn find(&self, row: &RowLine, target: &Target) -> Result<usize, String> {
        let (tables, name) = (self.tables(), || show(row.table.as_bytes()));
        if let Some(Err(why)) = &self.tables {
            return Err(format!("{}: {why}", name()));
        }
        let mut found: Vec<usize> = (0..tables.len()).filter(|at| tables[*at].is_called(&row.table)).collect();
        let preferences: [&dyn Fn(&NamedTable) -> bool; 3] =
            [&|table| table.is_active, &|table| row.origin.name.as_ref() == Some(&table.layout), &|table| {
                table.table.name == row.table
            }];
        for is_preferred in preferences {
            if found.len() > 1 && found.iter().any(|at| is_preferred(&tables[*at])) {
                found.retain(|at| is_preferred(&tables[*at]));
            }
        }
        match found[..] {
            [at, ..] if !tables[at].is_active => Err(format!(
                "the table {} is left from an earlier engine; upgrade to an engine that declares it",
                tables[at].full_name()
            )),
            [at] => Ok(at),
            [] => {
                let names: Vec<&str> = tables.iter().filter(|it| it.is_active).map(|it| &*it.name).collect();
                let help = (target.nearest)(&name(), &names)
                    .map_or_else(|| "see: outboard table list".to_owned(), |it| format!("did you mean {it}?"));
                Err(format!("the engine has no table {}; {help}", name()))
            }
            _ => {
                let names: Vec<String> = found.iter().map(|at| tables[*at].full_name()).collect();
                Err(format!("several tables are called {}; write {}", name(), names.join(" or ")))
            }
        }
    }

    fn command(&self, batch: &[Record]) -> Vec<Bytes> {
        let rows = batch.iter().map(|record| {
            let value = record.value.split_at(record.value.len().min(VALUE_BYTES_MAX)).into();
            ImportedRow { table: &self.table(record).table.name, key: &record.key, value }
        });
        HookCall::ImportRows { first: self.table(&batch[0]).first, rows: rows.collect() }.words()
    }
}

async fn info(client: &Client, target: &Target) -> Result<Option<TablesInfo>, ClientError> {
    with_view(client, target.timeout, |view| async move { Ok(view.info().clone()) }).await
}

/// The position and the error of each row that the engine has refused.
fn refusals(reply: Reply) -> Option<Vec<(usize, String)>> {
    let refusal = |pair: Reply| {
        let [position, why] = <[Reply; 2]>::try_from(pair.into_array()?).ok()?;
        Some((usize::try_from(position.as_integer()?).ok()?, String::from_utf8_lossy(why.as_bytes()?).into_owned()))
    };
    reply.into_array()?.into_iter().map(refusal).collect()
}

fn stopped(at: u64, source: ClientError) -> ImportError {
    ImportError::Stopped { unit: "line", at, source }
}
