//! Upgrades from `redis` to an engine that can follow only `kv`. They are two changes: to `kv`, and
//! from there to the new engine. If the cluster refuses the second, it returns to `redis`.

use super::changes::{BY_OPERATOR, cancel};
use super::component;
use super::removed::CommandChanges;
use super::upgrade::{self, Options, Switch};
use super::{plan, push};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use outboard_client::Client;
use outboard_wire::command::{EngineRecord, Layout};

/// The embedded engine in the middle.
pub(super) const VIA: &str = "kv";

/// Whether `old` is `redis`, or another engine with its layout, and the way to `new` leads to that
/// of `kv`. The change then fails at the first key that is not a string of database 0.
pub(super) fn keeps_only_strings(old: &EngineRecord, new: &EngineRecord) -> bool {
    old.layout == Layout::new("redis", 1) && (new.layout == Layout::new(VIA, 1) || is_needed(old, new))
}

/// Whether `new` can follow `old` only by way of `kv`.
pub(super) fn is_needed(old: &EngineRecord, new: &EngineRecord) -> bool {
    // Only layouts and conversions matter here, so the engine need not be compiled.
    let via = EngineRecord { layout: Layout::new(VIA, 1), reads: Vec::new(), converts: Vec::new(), ..old.clone() };
    let can_follow = |old: &EngineRecord, new: &EngineRecord| new.can_use(&old.layout) || plan::converts(old, new);
    old.layout == Layout::new("redis", 1) && !can_follow(old, new) && can_follow(old, &via) && can_follow(&via, new)
}

/// Makes both changes.
pub(super) async fn switch(
    client: &Client,
    global: &Global,
    (old, new): (&EngineRecord, &EngineRecord),
    options: &Options,
) -> Result<Switch, CliError> {
    if let Some(commands) = CommandChanges::of_staged(client, new).await? {
        commands.check(new, &options.allow_removed)?;
    }
    hint!("{} cannot follow {} directly, so the cluster changes to {VIA} first", new.title(), old.title());
    let via = push::push(client, global, component::named(VIA)?).await?.engine;
    // The tables that the operator gives up are those of the second change.
    let first = Options { allow_loss: Vec::new(), ..options.clone() };
    let first = upgrade::switch_to(client, global, (old, &via), &first).await?;
    first.check()?;
    hint!("{}", first.text());
    let error = match upgrade::switch_to(client, global, (&via, new), options).await {
        Ok(second) => return Ok(second.after(first)),
        Err(error) => error,
    };
    let (old_title, again) = (old.title(), format!("outboard engine upgrade {}", old.digest.short()));
    // After any other error, the second change may still be in progress.
    if !matches!(error.code, Code::UpgradeRefused | Code::EngineFailed | Code::NotConfirmed) {
        let error = error.with_context(&format!("the cluster has changed to {VIA}, but the next step has not ended"));
        return Err(error.help(format!("see outboard engine status; repeat the command, or return with: {again}")));
    }
    Err(match go_back(client, global, (&via, old)).await {
        Ok(()) => {
            error.with_context(&format!("the cluster runs {old_title} again, because the step from {VIA} failed"))
        }
        Err(why) => error
            .with_context(&format!("the cluster runs {VIA}, because the step from there failed"))
            .help(format!("return to {old_title} with: {again}; the first attempt failed: {}", why.message)),
    })
}

/// Returns to the engine before `kv`. A second change that has begun has ended the rollback of the
/// first, so the tables are then converted again.
async fn go_back(client: &Client, global: &Global, (via, old): (&EngineRecord, &EngineRecord)) -> Result<(), CliError> {
    let changes = client.engine_changes().await?;
    if changes.last().is_some_and(|change| change.is_reversible() && change.from.engine.digest == old.digest) {
        cancel(client, None, BY_OPERATOR).await?;
        return Ok(());
    }
    upgrade::switch_to(client, global, (via, old), &Options::default()).await?.check()
}
