//! What a return to the old engine would lose of the writes since the switch, and whether the
//! operator's flags accept that.

use super::modules::ModuleChange;
use super::names::{Names, key_field_name};
use crate::error::{CliError, Code};
use clap::Args;
use outboard_wire::conversion_check::{Loss, LossKind, Losses, TableName};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::level::Feature;

/// Which losses a return accepts.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Options {
    /// Accept data loss in these tables, fields (ORDERS.note), key types (type:bloom), their
    /// fields (type:bloom.seed) or pending-timers, separated by commas
    #[arg(long, value_name = "TABLE", value_delimiter = ',', value_parser = crate::input::words::item::<String>)]
    pub(crate) allow_loss: Vec<String>,
    /// Don't roll back if values would be lost, even in a field that the old engine lacks
    #[arg(long)]
    pub(crate) strict: bool,
    /// Roll back although values would be lost; without this or a terminal, they must be in --allow-loss
    #[arg(short, long, conflicts_with = "strict")]
    pub(crate) yes: bool,
}

/// Returns the change in progress, unless it cannot be rolled back.
pub(crate) fn reversible(current: Option<EngineChange>) -> Result<EngineChange, CliError> {
    let refused = |reason: String| CliError::new(Code::UpgradeRefused, reason).help("outboard engine history");
    let change = current.ok_or_else(|| refused("no change of the engine is in progress".into()))?;
    if change.no_way_back.is_some() { Err(refused(way_back(&change))) } else { Ok(change) }
}

/// How the cluster can return to the old engine, if it can. Shown after an upgrade.
pub(crate) fn way_back(change: &EngineChange) -> String {
    let old = change.from.engine.title();
    match &change.no_way_back {
        None => format!("for ten minutes, `outboard engine rollback` returns to {old}"),
        Some(reason) => format!("the cluster cannot return to {old}: {reason}"),
    }
}

/// What a return would lose.
#[derive(Default)]
pub(crate) struct Price {
    pub(crate) names: Names,
    pub(crate) losses: Losses,
    /// The modules that it changes; `None` if the nodes cannot tell.
    pub(crate) modules: Option<Vec<ModuleChange>>,
    /// Whether the cluster remembers another `--allow-loss`.
    pub(crate) changes_allowance: bool,
    /// Whether the cluster also knows which fields would be lost.
    pub(crate) is_complete: bool,
}

impl Price {
    /// Replaces what the cluster remembers as allowed. Fails if the options do not accept the rest.
    pub(crate) fn accept(mut self, change: &EngineChange, options: &Options) -> Result<Price, CliError> {
        let numbers = options.allow_loss.iter().filter_map(|word| word.parse().ok().or_else(|| key_field_name(word)));
        let allowed = match change.shares_tables() {
            // No table can lose anything, and their names are not known.
            true => numbers.filter(|name| name.is_timers() || name.is_keys()).collect(),
            false => self.names.resolve(&options.allow_loss)?.into_iter().collect(),
        };
        self.changes_allowance = allowed != self.losses.allowed;
        self.losses.allowed = allowed;
        self.check(change, options.strict).map(|()| self)
    }

    fn check(&self, change: &EngineChange, is_strict: bool) -> Result<(), CliError> {
        let [old, new] = [&change.from, &change.to].map(|side| side.engine.title());
        let refused = |reason: String| {
            let message = format!("the return to {old} would lose data: {reason}; {new} keeps running");
            CliError::new(Code::UpgradeRefused, message)
        };
        let give_up = self.names.give_up(&self.losses);
        if let Some(reason) = self.names.0.refusal(&self.losses) {
            let back = format!("outboard engine upgrade {}", change.from.engine.digest.short());
            // Within one layout, rows change only if entries of their maps merge.
            let is_automatic = change.from.engine.layout == change.to.engine.layout;
            let is_no_mistake = |(name, loss): (TableName, &Loss)| {
                name.is_timers() || name.is_keys() || is_automatic && loss.kind == LossKind::Changed
            };
            return Err(refused(reason).help(match self.losses.forbidden().all(is_no_mistake) {
                true => give_up,
                false => format!("upgrade to {new} with a correct conversion, then run {back}; {give_up}"),
            }));
        }
        if is_strict && !self.is_complete && change.switched.is_some() {
            let message =
                format!("--strict needs format level {}, which checks fields and timers", Feature::NamedLoss.level());
            return Err(CliError::new(Code::UpgradeRefused, message).help("leave out --strict"));
        }
        match &self.warnings(&self.losses)[..] {
            warnings @ [_, ..] if is_strict => Err(refused(warnings.join("; ")).help(give_up)),
            _ => Ok(()),
        }
    }

    pub(crate) fn unseen(&self, seen: &[TableName]) -> Losses {
        let mut losses = self.names.0.covered(&self.losses);
        losses.tables.retain(|name, _| !seen.contains(name));
        losses
    }

    /// The losses that neither the operator nor the engine has named.
    pub(crate) fn warnings(&self, losses: &Losses) -> Vec<String> {
        self.names.describe(losses, |loss, is_allowed| !is_allowed && !loss.is_declared())
    }
}
