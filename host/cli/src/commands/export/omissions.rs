//! Finds what an export leaves out, before it writes anything.

use crate::error::CliError;
use crate::remote::tables;
use outboard_client::TablesView;
use outboard_interchange::export;
use outboard_interchange::loss::{LeftOut, Loss};
use outboard_interchange::parts::Part;
use outboard_interchange::search::{self, SearchIndex, Selection};
use outboard_interchange::timers::Listed;
use outboard_wire::tables::TimerScan;

/// What the cluster has, and the file lacks.
#[derive(Default)]
pub(super) struct Omissions {
    /// What needs `--allow-loss`.
    pub(super) lost: Vec<LeftOut>,
    /// What the user has selected away.
    pub(super) unselected: Vec<String>,
    /// The lines with which redis-cli creates the search indexes that were left out.
    pub(super) index_commands: Vec<String>,
}

impl Omissions {
    /// Returns the search indexes that the file can hold, and keeps the commands for the others.
    pub(super) fn sort_indexes(&mut self, indexes: Selection, format: export::Format) -> Vec<SearchIndex> {
        let Selection { mut within, wider, unreadable } = indexes;
        let title = |index: &SearchIndex| search::title(&index.name, index.database);
        if format != export::Format::Jsonl {
            for index in within.drain(..) {
                let what = format!("{}, because an RDB export has no search indexes", title(&index));
                self.lost.push(Loss::Indexes.of(what));
                self.index_commands.extend(index.script());
            }
        }
        for index in wider {
            self.unselected.push(format!("{}, because it also covers keys without the prefix", title(&index)));
            self.index_commands.extend(index.script());
        }
        self.lost.extend(unreadable.into_iter().map(|what| Loss::Indexes.of(what)));
        within
    }
}

/// Whether a view has a timer that a full export would carry.
pub(super) async fn has_timers(view: &mut TablesView, parts: &[Part]) -> Result<bool, CliError> {
    view.scan_timers(TimerScan::ALL).await?;
    let scanned = tables::take_all(view, (false, parts.to_vec()), |(has_timers, parts), key, value| {
        *has_timers |= Listed::decode(parts, key, value)?.is_exported();
        Ok(())
    });
    Ok(scanned.await?.0)
}
