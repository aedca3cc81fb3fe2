//! `engine rollback`: names what a return to the old engine would lose of the writes since the
//! switch, and returns if the operator accepts that.

use super::changes::{self, BY_OPERATOR, not_ended};
use super::checks;
use super::names::Names;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use clap::Args;
use outboard_client::{Client, ClientError};
use outboard_wire::client::Upgraded;
use outboard_wire::conversion_check::{Losses, NAMED_LOSS_LEVEL, TableName};
use outboard_wire::engine_change::EngineChange;
use serde_json::{Value, json};

/// How often a return is tried while clients keep causing losses with new names.
const ATTEMPTS_MAX: usize = 8;

/// Which losses a return accepts.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Options {
    /// Give up what would not come back of these tables, fields (ORDERS.note) or pending-timers,
    /// separated by commas
    #[arg(long, value_name = "TABLE", value_delimiter = ',', value_parser = crate::input::words::item::<String>)]
    pub(crate) allow_loss: Vec<String>,
    /// Don't return if values would be lost, even in a field that the old engine lacks
    #[arg(long)]
    pub(crate) strict: bool,
    /// Return without a question although such values are lost
    #[arg(short, long, conflicts_with = "strict")]
    pub(crate) yes: bool,
}

pub(super) async fn run(global: &Global, options: &Options, dry_run: bool, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    if let Some(save) = super::dev::undo::last_save(&client).await? {
        return super::dev::undo::run(&client, global, save, (&options.allow_loss, dry_run), out).await;
    }
    if dry_run {
        return plan(&client, options, out).await;
    }
    let (ended, lost) = rollback(&client, options).await?;
    let mut document = changes::end_document(ended.as_ref().map(|ended| [&ended.from, &ended.to]), false);
    document["lost"] = lost;
    if out.format().is_json() { out.document(&document) } else { out.line(changes::ended(ended.as_ref(), false)) }
}

async fn plan(client: &Client, options: &Options, out: &mut Output) -> Result<(), CliError> {
    let refused = |reason: String| CliError::new(Code::UpgradeRefused, reason).help("outboard engine history");
    let change = current(client).await?.ok_or_else(|| refused("no change of the engine is in progress".into()))?;
    let old = change.from.engine.title();
    if let Some(reason) = &change.no_way_back {
        return Err(refused(format!("the cluster cannot return to {old}: {reason}")));
    }
    let price = Price::of(client, &change, options).await?;
    let mut lines = vec![match change.switched {
        Some(_) => format!("would return to {old}"),
        None => "would cancel the change; the old engine keeps running".to_owned(),
    }];
    lines.extend(price.names.describe(&price.losses, |_, _| true).iter().map(|text| format!("would give up: {text}")));
    let mut document = changes::end_document(change.switched.map(|_| [&change.to.engine, &change.from.engine]), false);
    document["lost"] = checks::losses_document(&price.losses, &price.names);
    out.plan_lines(&lines, document)
}

/// Returns to the old engine, or cancels a change before its switch. The document lists what is
/// lost. Also used by the shell.
pub(crate) async fn rollback(client: &Client, options: &Options) -> Result<(Option<Upgraded>, Value), CliError> {
    let Some(change) = current(client).await?.filter(EngineChange::is_reversible) else {
        return Ok((changes::cancel(client, None, BY_OPERATOR).await.map_err(not_ended)?, json!([])));
    };
    let (mut seen, mut attempts) = (Vec::new(), 1..ATTEMPTS_MAX);
    let mut price = Price::of(client, &change, options).await?;
    loop {
        let unseen = price.unseen(&seen);
        checks::confirm(&price.warnings(&unseen), options.yes, "return", "Return to the old engine anyway?").await?;
        seen.extend(unseen.tables.into_keys());
        // The cluster must not remember the permission of a command that fails before this point.
        if price.changes_allowance {
            client.allow_loss(change.id, true, &Vec::from_iter(price.losses.allowed.iter().copied())).await?;
        }
        let ended = match price.is_complete {
            true => client.roll_back(change.id, &seen, BY_OPERATOR).await,
            false => client.end_engine_change(false, BY_OPERATOR).await,
        };
        match ended {
            Ok(ended) => {
                let given_up = price.names.describe(&price.losses, |loss, is_allowed| is_allowed || loss.is_declared());
                given_up.iter().for_each(|text| hint!("given up: {text}"));
                return Ok((ended, checks::losses_document(&price.losses, &price.names)));
            }
            // Clients may have written meanwhile.
            Err(refusal @ ClientError::Refused(_)) => {
                price = Price::of(client, &change, options).await?;
                if price.unseen(&seen).tables.is_empty() || attempts.next().is_none() {
                    return Err(not_ended(refusal));
                }
            }
            Err(error) => return Err(not_ended(error)),
        }
    }
}

async fn current(client: &Client) -> Result<Option<EngineChange>, CliError> {
    Ok(client.engine_changes().await?.pop().filter(|change| change.ended.is_none()))
}

/// What a return would lose.
struct Price {
    names: Names,
    losses: Losses,
    /// Whether the cluster remembers another `--allow-loss`.
    changes_allowance: bool,
    /// Whether the cluster also knows which fields would be lost.
    is_complete: bool,
}

impl Price {
    /// Asks the cluster. Fails if the options do not accept the answer.
    async fn of(client: &Client, change: &EngineChange, options: &Options) -> Result<Price, CliError> {
        let ([_, names], checks, is_complete) =
            tokio::try_join!(Names::of_change(client, change.id), checks::of(client, change.id), async {
                Ok(changes::names_every_loss(client).await?)
            })?;
        let known = checks.unwrap_or_default().rollback;
        let allowed = match change.shares_tables() {
            // No table can lose anything, and their names are not known.
            true => options
                .allow_loss
                .iter()
                .filter_map(|word| word.parse().ok())
                .filter(|it: &TableName| it.is_timers())
                .collect(),
            false => names.resolve(&options.allow_loss)?.into_iter().collect(),
        };
        let price = Price {
            changes_allowance: allowed != known.allowed,
            is_complete,
            losses: Losses { allowed, tables: known.tables },
            names,
        };
        price.check(change, options.strict).map(|()| price)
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
            return Err(refused(reason).help(match self.losses.forbidden().all(|(name, _)| name.is_timers()) {
                true => give_up,
                false => format!("upgrade to {new} with a correct conversion, then run {back}; {give_up}"),
            }));
        }
        if is_strict && !self.is_complete && change.switched.is_some() {
            let message = format!("--strict needs format level {NAMED_LOSS_LEVEL}, which checks fields and timers");
            return Err(CliError::new(Code::UpgradeRefused, message).help("leave out --strict"));
        }
        match &self.warnings(&self.losses)[..] {
            warnings @ [_, ..] if is_strict => Err(refused(warnings.join("; ")).help(give_up)),
            _ => Ok(()),
        }
    }

    fn unseen(&self, seen: &[TableName]) -> Losses {
        let mut losses = self.names.0.covered(&self.losses);
        losses.tables.retain(|name, _| !seen.contains(name));
        losses
    }

    /// The losses that neither the operator nor the engine has named.
    fn warnings(&self, losses: &Losses) -> Vec<String> {
        self.names.describe(losses, |loss, is_allowed| !is_allowed && !loss.is_declared())
    }
}
