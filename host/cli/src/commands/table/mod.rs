//! `table`: shows the tables that an engine declares, and their rows.
//!
//! | module | job |
//! | --- | --- |
//! | `describe`, `select`, `print` | shows declarations; turns flags into a range; prints rows |

mod describe;
mod print;
mod select;

use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::download::not_begun;
use crate::remote::{session, tables};
use clap::Subcommand;
use outboard_client::{Client, TablesView};
use outboard_interchange::encoding::show;
use outboard_interchange::rows::NamedTable;
use outboard_tables::Shape;
use outboard_wire::tables::TableScan;
use print::Printer;
use select::{Order, ScanArgs, Selection};

/// The subcommands of `table`.
#[derive(Subcommand, Debug)]
pub(crate) enum TableCommand {
    /// List the tables that the engine declares, and those that earlier engines have left
    List,
    /// Show the fields and the indexes of a table
    Describe {
        /// Name of the table, in any case; LAYOUT.TABLE if several have the name
        table: String,
    },
    /// Print rows in the order of their keys or of an index, all as of one moment
    Scan(ScanArgs),
    /// Print the row with a key, or with a value in a unique index
    #[command(after_help = "\
Examples:
  outboard table get orders 7
  outboard table get users --by email ana@example.com
  outboard table get order_ids")]
    Get(Selection),
}

pub(crate) async fn run(global: &Global, command: TableCommand, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let shown = run_with(&client, command, out).await;
    tables::release(&client).await;
    shown
}

async fn run_with(client: &Client, command: TableCommand, out: &mut Output) -> Result<(), CliError> {
    let mut view = client.tables().await.map_err(not_begun)?.ok_or_else(|| {
        CliError::new(Code::Protocol, "the node is of an earlier release, which cannot show tables")
            .help("upgrade the program of the nodes; outboard status shows their versions")
    })?;
    let details = view.details().await?;
    let declared = tables::declared(&view, &tables::parts(&view, details.as_ref()))?;
    if declared.is_empty() {
        let engine = &view.info().engine;
        let message = format!("the engine {} {} does not describe any tables", engine.name, engine.version);
        return Err(CliError::new(Code::UnknownTable, message).help(
            "for keys, use outboard scan; for an engine of your own, declare `tables` in engine!, build it with the \
             current SDK, and upgrade to it",
        ));
    }
    match command {
        TableCommand::List => describe::list(&declared, out),
        TableCommand::Describe { table } => describe::table(find(&declared, &table)?, out),
        TableCommand::Scan(args) => {
            let table = find(&declared, &args.selection.table)?;
            let range = Order::of(table, &args.selection)?.range(&args)?;
            let rows = print_rows(&mut view, table, range, Printer::new(table, out.format(), false)).await?;
            if rows == 0 && !out.format().is_json() {
                hint!("no rows");
            }
            Ok(())
        }
        TableCommand::Get(selection) => {
            let table = find(&declared, &selection.table)?;
            let order = Order::of(table, &selection)?;
            match print_rows(&mut view, table, order.one()?, Printer::new(table, out.format(), true)).await? {
                0 => Err(CliError::new(Code::KeyNotFound, format!("{} has no row with {}", table.name, order.show()))),
                _ => Ok(()),
            }
        }
    }
}

/// Returns the number of rows.
async fn print_rows(
    view: &mut TablesView,
    table: &NamedTable,
    scan: TableScan,
    printer: Printer,
) -> Result<u64, CliError> {
    let engine = &view.info().engine;
    if engine.publishes.is_some() {
        let message = format!("the engine {} keeps its rows in a storage that only it can read", engine.name);
        return Err(CliError::new(Code::EngineFailed, message).help("use its commands: outboard engine inspect"));
    }
    if !table.is_active {
        hint!("{} is left from an earlier engine; {} does not use it", table.name, engine.name);
    }
    let is_counter = table.table.shape == Shape::Counter && scan.limit != Some(0);
    let mut printer = tables::scan(view, scan, printer, |printer, key, value| printer.add(key, value)).await?;
    // A counter has no record until it hands out an id.
    if let Some((key, value)) = table.encode(&[outboard_tables::Value::Unsigned(0)])
        && is_counter
        && printer.rows() == 0
    {
        printer.add(&key, &value)?;
    }
    printer.finish()
}

fn find<'a>(tables: &'a [NamedTable], name: &str) -> Result<&'a NamedTable, CliError> {
    let mut found: Vec<&NamedTable> = tables.iter().filter(|table| table.is_called(name)).collect();
    if found.iter().any(|table| table.is_active) {
        found.retain(|table| table.is_active);
    }
    let shown = show(name.as_bytes());
    match found[..] {
        [table] => Ok(table),
        [] => {
            let names: Vec<String> = tables.iter().flat_map(|table| [table.name.clone(), table.full_name()]).collect();
            let all = format!("the tables are {}", tables.iter().map(|it| &*it.name).collect::<Vec<_>>().join(", "));
            let error = CliError::new(Code::UnknownTable, format!("there is no table {shown}"));
            Err(error.suggest(name, names.iter().map(String::as_str), &all))
        }
        // Two names may differ only in case.
        _ => found.iter().copied().find(|table| table.name == name).ok_or_else(|| {
            let names: Vec<String> = found.iter().map(|table| table.full_name()).collect();
            CliError::new(Code::UnknownTable, format!("several tables are called {shown}"))
                .help(format!("write {}", names.join(" or ")))
        }),
    }
}
