//! `engine rollback`: names what a return to the old engine would lose of the writes since the
//! switch, and returns if the operator accepts that.

use super::changes::not_ended;
use super::{plan, undo};
use crate::commands::ask::changes::BY_OPERATOR;
use crate::commands::decide::rollback::{Options, Price};
use crate::commands::{ask, decide, show};
use crate::error::CliError;
use crate::hint::hint;
use crate::input::confirm;
use crate::output::Output;
use outboard_client::{Client, ClientError};
use outboard_wire::client::Upgraded;
use outboard_wire::engine_change::EngineChange;

/// How often a return is tried while clients keep causing losses with new names.
const ATTEMPTS_MAX: usize = 8;
const QUESTION: &str = "Return to the old engine anyway?";

pub(crate) async fn run(client: &Client, options: &Options, out: &mut Output) -> Result<(), CliError> {
    let (switch, price) = rollback(client, options).await?;
    show::changes::returned(switch.as_ref(), price.as_ref(), out)
}

pub(crate) async fn plan(client: &Client, options: &Options, out: &mut Output) -> Result<(), CliError> {
    ask::engines::await_replay(client).await?;
    if let Some(save) = undo::last_save(client).await? {
        let options = undo::options(client, &options.allow_loss).await?;
        return plan::run(client, &save.from.engine.digest.to_string(), &options, out).await;
    }
    let change = decide::rollback::reversible(ask::changes::current(client).await?)?;
    let price = ask::changes::price(client, &change).await?.accept(&change, options)?;
    show::changes::planned_return(&change, &price, out)
}

/// Returns to the old engine, or cancels a change before its switch. Undoing a save has no price.
pub(crate) async fn rollback(
    client: &Client,
    options: &Options,
) -> Result<(Option<Upgraded>, Option<Price>), CliError> {
    ask::engines::await_replay(client).await?;
    if let Some(save) = undo::last_save(client).await? {
        return Ok((Some(undo::undo(client, save, &options.allow_loss).await?), None));
    }
    let Some(change) = ask::changes::current(client).await?.filter(EngineChange::is_reversible) else {
        return Ok((ask::changes::cancel(client, None, BY_OPERATOR).await.map_err(not_ended)?, Some(Price::default())));
    };
    let (mut seen, mut attempts) = (Vec::new(), 1..ATTEMPTS_MAX);
    let mut price = ask::changes::price(client, &change).await?.accept(&change, options)?;
    loop {
        let unseen = price.unseen(&seen);
        let way_out = price.names.give_up(&price.losses);
        confirm::despite(&price.warnings(&unseen), options.yes, "return", QUESTION, &way_out).await?;
        seen.extend(unseen.tables.into_keys());
        // The cluster must not remember the permission of a command that fails before this point.
        if price.changes_allowance {
            client.allow_loss(change.id, true, &Vec::from_iter(price.losses.allowed.iter().copied())).await?;
        }
        let ended = match price.is_complete {
            true => {
                client.roll_back_with_progress(change.id, &seen, BY_OPERATOR, show::upgrade::converting_keys()).await
            }
            false => client.end_engine_change(false, BY_OPERATOR).await,
        };
        match ended {
            Ok(ended) => {
                let given_up = price.names.describe(&price.losses, |loss, is_allowed| is_allowed || loss.is_declared());
                given_up.iter().for_each(|text| hint!("given up: {text}"));
                super::triggers::report_checks(client).await;
                return Ok((ended, Some(price)));
            }
            // Clients may have written meanwhile.
            Err(refusal @ ClientError::Refused(_)) => {
                price = ask::changes::price(client, &change).await?.accept(&change, options)?;
                if price.unseen(&seen).tables.is_empty() || attempts.next().is_none() {
                    return Err(not_ended(refusal));
                }
            }
            Err(error) => return Err(not_ended(error)),
        }
    }
}
