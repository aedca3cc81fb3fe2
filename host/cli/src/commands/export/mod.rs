//! `export`: writes the timers, rows, search indexes and keys of the cluster to a file or to stdout.
//!
//! `flags` has its flags, and `omissions` finds what the file would lack.

mod flags;
mod omissions;

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::commands::backup;
use crate::error::{CliError, Code, unwritable};
use crate::hint::{self, hint};
use crate::input::global::Global;
use crate::output::new_file::{NewFile, check_plain_name, is_stdout};
use crate::output::{Output, progress};
use crate::remote::download::{download, not_begun};
use crate::remote::{session, tables};
use crate::terminal::printable_json;
use crate::units;
pub(crate) use flags::ExportArgs;
use indicatif::ProgressBar;
use omissions::Omissions;
use outboard_client::{Client, ClientError, TablesView};
use outboard_interchange::ends::Marked;
use outboard_interchange::export::{self, ExportError, Exported};
use outboard_interchange::loss::{Loss, Losses};
use outboard_interchange::parts::Part;
use outboard_interchange::rows::Carried;
use outboard_interchange::search::Selection;
use outboard_interchange::timers::Listed;
use outboard_interchange::types::Types;
use outboard_interchange::unfinished;
use outboard_wire::tables::{TableScan, TimerScan};
use serde_json::json;

const FILE_BUFFER_BYTES: usize = 256 << 10;

pub(crate) async fn run(global: &Global, args: &ExportArgs, out: &mut Output) -> Result<(), CliError> {
    let (file, format) = (&args.file, args.format()?);
    let prefix = if args.prefix.is_empty() { Vec::new() } else { args.encoding.read(&args.prefix)? };
    check_plain_name(file, "run set -o pipefail; outboard export - | age -r age1… -o FILE.new && mv FILE.new FILE")?;
    let target = NewFile::create(file)?;
    let client = session::connect(global).await?;
    let types = match Types::of(&client, global.timeout).await {
        // The node says which role an export needs.
        Err(ClientError::Forbidden(_)) => Types::Strings,
        types => types.map_err(|error| not_begun(error).with_context("nothing was exported"))?,
    };
    if global.database.is_some_and(|database| database != 0) {
        // This fails if the engine has no such database.
        client.command(["EXISTS", ""]).idempotent(true).incidental(true).await?;
    }
    let bar = progress::transfer("export", None);
    let written =
        write(global, &client, types, prefix, format, args.loss.kinds(), Lines::new(file, target, format, &bar)).await;
    bar.finish_and_clear();
    tables::release(&client).await;
    let Written { keys, rows, timers, libraries, search_indexes, index, time_ms, omissions } = written?;
    let Omissions { lost, unselected, index_commands } = omissions;
    let losses = Losses::from_iter(lost.iter().map(|it| it.kind));
    let left_out: Vec<String> = unselected.into_iter().chain(lost.into_iter().map(|it| it.what)).collect();
    left_out.iter().for_each(|what| hint::say(&format!("left out: {what}")));
    if !index_commands.is_empty() {
        hint::say("to create these search indexes, paste the following lines into redis-cli:");
        index_commands.iter().for_each(|line| hint::say(&format!("  {line}")));
    }
    if !left_out.is_empty() {
        hint!("a backup has everything: outboard backup save FILE");
    }
    let records = keys + rows;
    let of_tables = if rows > 0 { format!(", {} of them in tables,", units::thousands(rows)) } else { String::new() };
    let (count, others) = (units::thousands(records), units::and_others(libraries, search_indexes, timers));
    let text = format!("{}  {count} records{of_tables}{others} at index {index}", file.display());
    let document = json!({
        "$type": "exported",
        "file": file.display().to_string(),
        "records": records,
        "rows": rows,
        "timers": timers,
        "libraries": libraries,
        "search_indexes": search_indexes,
        "index": index,
        "time_ms": time_ms,
        "left_out": left_out,
        "losses": losses.names(),
        "index_commands": index_commands,
    });
    out.report_file(file, &[text], document)
}

/// What an export has written.
#[derive(Default)]
struct Written {
    keys: u64,
    timers: u64,
    rows: u64,
    libraries: u64,
    search_indexes: u64,
    index: u64,
    time_ms: u64,
    omissions: Omissions,
}

/// Writes the timers, the rows and then the keys, all from one view of a node. The search indexes
/// precede the keys, so that they are complete when an import ends.
async fn write(
    global: &Global,
    client: &Client,
    types: Types,
    prefix: Vec<u8>,
    format: export::Format,
    allowed: Losses,
    mut lines: Lines,
) -> Result<Written, CliError> {
    let (file, bar) = (lines.file.clone(), lines.bar.clone());
    let incomplete = |error: CliError| error.with_context("nothing was exported");
    let failed = |error: ClientError| incomplete(not_begun(error));
    let mut view = match client.tables().await {
        // The request for the keys says which role an export needs.
        Err(ClientError::Forbidden(_)) => None,
        view => view.map_err(failed)?,
    };
    let (mut written, is_earlier_release) = (Written::default(), view.is_none());
    if let Some(view) = &mut view {
        let used = view.used().await.map_err(failed)?;
        let details = view.details().await.map_err(failed)?;
        let parts = tables::parts(view, details.as_ref());
        let (info, declared) = (view.info().clone(), tables::declared(view, &parts)?);
        let has_keys = export::has_keys(&info.engine, types);
        let is_rdb = format != export::Format::Jsonl;
        if is_rdb {
            view.prefer_rdb().await.map_err(failed)?;
        }
        let has_only_rows = !is_rdb && !has_keys && !declared.is_empty() && info.engine.publishes.is_none();
        let filter = (!prefix.is_empty()).then_some("--prefix").or(global.database.map(|_| "--database"));
        let only_keys = filter.or(is_rdb.then_some("--format rdb"));
        let mut carried = Carried::of(&info, declared, &used, has_keys, only_keys);
        let mut left_out = std::mem::take(&mut carried.left_out);
        if details.is_none() && std::mem::take(&mut carried.has_timers) {
            left_out.push(Loss::Timers.of("the timers, because the node is of an earlier release"));
        }
        if let Some(flag) = only_keys
            && std::mem::take(&mut carried.has_timers)
            && (filter.is_some() || omissions::has_timers(view, &parts).await.map_err(incomplete)?)
        {
            left_out.push(Loss::Timers.of(format!("the timers, because {flag} selects only keys")));
        }
        let count = details.as_ref().map_or(0, |details| details.databases);
        let databases = (0..=u8::MAX).take(count as usize).filter(|it| global.database.is_none_or(|only| only == *it));
        let searched = databases.clone().filter(|_| carried.has_search);
        let indexes = Selection::of(client, searched, &prefix, global.timeout).await.map_err(failed)?;
        let mut omissions = Omissions::default();
        match filter {
            Some(_) => omissions.unselected.extend(left_out.into_iter().map(|it| it.what)),
            None => omissions.lost = left_out,
        }
        omissions.lost.extend(unfinished::find(client, databases, &prefix, global.timeout).await.map_err(failed)?);
        let indexes = omissions.sort_indexes(indexes, format);
        allowed.admit(&omissions.lost).map_err(|refusal| incomplete(refusal.into()))?;

        // An engine with neither keys nor rows cannot be exported.
        carried.has_timers &= has_keys || has_only_rows;
        lines = tokio::select! {
            lines = lines.add_all(view, carried, parts) => lines.map_err(incomplete)?,
            // This removes the incomplete file.
            _ = async { tokio::signal::ctrl_c().await }, if !is_stdout(&file) => {
                return Err(incomplete(CliError::new(Code::Other, "interrupted")));
            }
        };
        let Lines { rows, timers, .. } = lines;
        indexes.iter().try_for_each(|index| lines.add(&index.to_json().to_string()))?;
        let search_indexes = indexes.len() as u64;
        written =
            Written { rows, timers, search_indexes, index: info.index, time_ms: info.time_ms, omissions, ..written };
        if has_only_rows {
            return finish(&file, lines.into_file()?).map(|()| written);
        }
    }
    let mut target = lines.into_file()?;
    let mut stream = export::request(client, view, types, &prefix, global.database).await.map_err(failed)?;
    let write = move |mut source| {
        export::write(&mut source, types, &prefix, format, allowed, &mut target).map(|done| (done, target))
    };
    let exported = download(&mut stream, &bar, write).await.map_err(incomplete)?;
    let (Exported { records, libraries, index, time_ms, extensions, left_out }, target) =
        exported.map_err(|error| not_exported(&file, error))?;
    let unread = |name| format!("any tables of the extension {name}, because the node is of an earlier release");
    let lost = &mut written.omissions.lost;
    lost.extend(extensions.into_iter().filter(|_| is_earlier_release).map(|name| Loss::Tables.of(unread(name))));
    lost.extend(left_out);
    allowed.admit(lost).map_err(|refusal| incomplete(refusal.into()))?;
    finish(&file, target)?;
    Ok(Written { keys: records, libraries, index, time_ms, ..written })
}

/// Ends an export that is complete.
fn finish(file: &Path, target: Marked<NewFile>) -> Result<(), CliError> {
    target.finish().map_err(|error| not_exported(file, ExportError::Write(error)))?.finish()
}

/// Writes the lines of timers and rows.
struct Lines {
    file: PathBuf,
    target: BufWriter<Marked<NewFile>>,
    bar: ProgressBar,
    timers: u64,
    rows: u64,
}

impl Lines {
    fn new(file: &Path, target: NewFile, format: export::Format, bar: &ProgressBar) -> Lines {
        let target = BufWriter::with_capacity(FILE_BUFFER_BYTES, Marked::new(target, format == export::Format::Jsonl));
        Lines { file: file.to_owned(), target, bar: bar.clone(), timers: 0, rows: 0 }
    }

    fn add(&mut self, line: &str) -> Result<(), CliError> {
        let written = writeln!(self.target, "{}", printable_json(line));
        written.map_err(|error| not_exported(&self.file, ExportError::Write(error)))
    }

    async fn add_all(mut self, view: &mut TablesView, carried: Carried, parts: Vec<Part>) -> Result<Lines, CliError> {
        carried.layout_lines().iter().try_for_each(|line| self.add(line))?;
        if carried.has_timers {
            view.scan_timers(TimerScan::ALL).await?;
            (self, _) = tables::take_all(view, (self, parts), |(lines, parts), key, value| {
                lines.bar.inc((key.len() + value.len()) as u64);
                let listed = Listed::decode(parts, key, value)?;
                if !listed.is_exported() {
                    return Ok(());
                }
                lines.timers += 1;
                lines.add(&listed.to_json().to_string())
            })
            .await?;
        }
        for table in carried.tables {
            let whole = TableScan { table: table.table.number, ..TableScan::default() };
            (self, _) = tables::scan(view, whole, (self, table), |(lines, table), key, value| {
                lines.rows += 1;
                lines.bar.inc((key.len() + value.len()) as u64);
                lines.add(&table.to_json(key, value))
            })
            .await?;
        }
        Ok(self)
    }

    fn into_file(self) -> Result<Marked<NewFile>, CliError> {
        self.target.into_inner().map_err(|error| not_exported(&self.file, ExportError::Write(error.into_error())))
    }
}

fn not_exported(file: &Path, error: ExportError) -> CliError {
    match error {
        ExportError::Layout { .. } => CliError::new(Code::EngineFailed, error.to_string())
            .help("outboard scan --values -o jsonl, or: outboard backup save FILE; or declare `tables` in engine!"),
        ExportError::FieldExpiries(_) => CliError::new(Code::Usage, format!("nothing was exported: {error}"))
            .help("name the server that loads the file: --target redis-7.4, redis-8.8 or valkey-9"),
        ExportError::DisputedLength(_) => CliError::new(Code::Usage, format!("nothing was exported: {error}"))
            .help("name the server that loads the file: --target redis-7.2, redis-8.6, redis-8.8 or valkey-9"),
        ExportError::NotAllowed(refusal) => CliError::from(refusal).with_context("nothing was exported"),
        ExportError::Form(error) => error.into(),
        ExportError::Backup(error) => backup::file::unusable(file, error),
        ExportError::Write(error) if is_stdout(file) && error.kind() == io::ErrorKind::BrokenPipe => {
            CliError::new(Code::WriteFile, "the export is incomplete, because its reader has closed the pipe")
        }
        ExportError::Write(error) => unwritable(file, &error),
    }
}
