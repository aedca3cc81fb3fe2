//! `engine upgrade`: finds the engine, pushes it if it is a file, checks it, switches the cluster
//! to it, and waits until the nodes have compared their states.

use super::engines::upload;
use crate::commands::ask::changes::BY_OPERATOR;
use crate::commands::decide::checks::{Findings, Options};
use crate::commands::decide::route::{self, VIA};
use crate::commands::decide::tables::TableChanges;
use crate::commands::decide::upgrade::{Switch, keeps_running};
use crate::commands::decide::{self, cluster};
use crate::commands::{ask, show};
use crate::component::file::{self, Component};
use crate::error::{CliError, Code};
use crate::hint::{self, hint};
use crate::input::confirm;
use crate::output::{Output, progress};
use indicatif::ProgressFinish;
use outboard_client::Client;
use outboard_wire::client::EngineInfo;
use outboard_wire::command::EngineRecord;
use tokio::time::Instant;

const QUESTION: &str = "Switch to the new engine anyway?";

pub(crate) async fn run(client: &Client, target: &str, options: &Options, out: &mut Output) -> Result<(), CliError> {
    let switch = switch(client, target, options).await?;
    // A closed pipe must not hide a divergence.
    switch.check().and(out.report([show::upgrade::text(&switch)], show::upgrade::document(&switch)))?;
    if let Some(change) = client.engine_changes().await?.last() {
        hint!("{}", decide::rollback::way_back(change));
        if switch.via.is_some() {
            let old = &switch.upgraded.from;
            hint!("from {VIA}, `outboard engine upgrade {}` returns to {}", old.digest.short(), old.title());
        }
    }
    Ok(())
}

/// The whole upgrade, except for printing its result.
pub(crate) async fn switch(client: &Client, target: &str, options: &Options) -> Result<Switch, CliError> {
    ask::engines::await_replay(client).await?;
    let new = &match find(target, &client.engines().await?)? {
        Target::File(component) => {
            let pushed = upload(client, component).await?;
            ask::engines::check_compiled(client, &pushed.nodes).await?;
            pushed.engine
        }
        Target::Staged(engine) => engine,
    };
    let old = &ask::engines::running(client).await?;
    compare_versions(old, new);
    let switched = match route::needs_detour(old, new) {
        true => detour(client, [old, new], options).await,
        false => change(client, [old, new], options).await,
    };
    switched.map_err(|error| error.outcome_shown_by("engine status"))
}

/// An engine that `FILE|DIGEST|NAME` refers to.
pub(super) enum Target {
    File(Component),
    Staged(EngineRecord),
}

/// Finds an engine: first among the built-in engines, then as a file, then among the staged engines
/// by digest or name. The cluster may have a built-in engine that is missing on this machine.
pub(super) fn find(text: &str, staged: &[EngineInfo]) -> Result<Target, CliError> {
    match file::built_in(text) {
        Some(Ok(component)) => return Ok(Target::File(component)),
        Some(Err(missing)) => return cluster::find_staged(text, staged)?.map(Target::Staged).ok_or(missing),
        None => {}
    }
    let file = crate::input::home::expand(text.into());
    if file.is_file() {
        return file::from_file(&file).map(Target::File);
    }
    let names = file::built_in_names().chain(staged.iter().map(|info| info.engine.name.as_str()));
    cluster::find_staged(text, staged)?.map(Target::Staged).ok_or_else(|| file::no_such_engine(text, names))
}

/// Tells how the versions of two engines differ, and returns the warnings.
pub(super) fn compare_versions(old: &EngineRecord, new: &EngineRecord) -> Vec<String> {
    let (notes, warnings) = decide::versions::compare(old, new);
    notes.iter().for_each(|note| hint!("{note}"));
    hint::warn(&warnings);
    warnings
}

/// Makes one change, to an engine that the cluster has.
async fn change(client: &Client, [old, new]: [&EngineRecord; 2], options: &Options) -> Result<Switch, CliError> {
    // Once a change begins, the previous one can no longer be rolled back, so this comes first.
    let commands = ask::engines::commands(client, new).await?;
    let tables = TableChanges::new(ask::engines::tables(client, new, None).await?, &options.allow_loss)?;
    // Nodes that cannot list the commands of an engine do not have it ready.
    let modules = if commands.is_some() { ask::engines::modules(client, [old, new], None).await } else { None };
    if options.shows_steps && old.digest != new.digest {
        show::upgrade::differences([old, new], (commands.as_ref(), modules.as_deref()), &tables);
    }
    hint::warn(&decide::modules::warnings(modules.as_deref()));
    commands.iter().for_each(|commands| hint::warn(&commands.shadowed));
    tables.check(options.strict).map_err(|error| keeps_running(error, old))?;
    commands.iter().try_for_each(|commands| commands.check(new, &options.allow_removed))?;
    hint::warn(&tables.plan.unchecked);
    let (mut id, mut findings) = (None, Findings::new(tables, options));
    if findings.are_needed(old, new) {
        id = Some(explained(client, new, convert(client, new, options, &mut findings).await).await?);
        let approved = async {
            confirm::despite(&findings.check(options)?, options.yes, "switch", QUESTION, &findings.way_out()).await
        };
        let approved = approved.await;
        // A client may have begun to use a command meanwhile.
        let now = ask::engines::commands(client, new).await?;
        if let Err(error) = approved.and(now.map_or(Ok(()), |commands| commands.check(new, &options.allow_removed))) {
            ask::changes::cancel(client, id, &error.message).await?;
            return Err(keeps_running(error, old));
        }
    }
    let upgraded = client.upgrade(&new.digest.to_string(), id, show::upgrade::converting_keys()).await;
    let upgraded = explained(client, new, upgraded.map_err(CliError::from)).await?;
    let status = ask::changes::settle(client, &upgraded).await;
    super::triggers::report_checks(client).await;
    decide::upgrade::check_kept(&client.engine_changes().await.unwrap_or_default(), &upgraded)?;
    Ok(Switch { upgraded, via: None, status, commands, modules, findings })
}

/// Begins a change, waits for its conversion and its checks, and returns its number.
async fn convert(client: &Client, new: &EngineRecord, options: &Options, into: &mut Findings) -> Result<u64, CliError> {
    let (began, bar) = (Instant::now(), progress::bar(None).with_finish(ProgressFinish::AndClear));
    bar.set_style(progress::style("converted {msg}   {per_sec}   {elapsed}"));
    let id = client.try_engine(&new.digest.to_string(), |now| show::upgrade::converting(&bar, now)).await?;
    let conversion_time = began.elapsed();
    bar.set_style(progress::style("{msg}   {elapsed}"));
    ask::changes::await_checks(client, (new, id), options, into, |now| show::upgrade::checking(&bar, now)).await?;
    bar.finish_and_clear();
    if options.shows_steps {
        show::upgrade::findings(into, conversion_time);
    }
    Ok(id)
}

/// Adds to a refusal of the cluster what its history says about it.
async fn explained<T>(client: &Client, new: &EngineRecord, result: Result<T, CliError>) -> Result<T, CliError> {
    let Err(refusal @ CliError { code: Code::UpgradeRefused, .. }) = result else { return result };
    Err(decide::upgrade::explain(refusal, &client.engine_changes().await.unwrap_or_default(), new))
}

/// Makes both changes of a detour. If the cluster refuses the second, it returns to the old engine.
async fn detour(client: &Client, [old, new]: [&EngineRecord; 2], options: &Options) -> Result<Switch, CliError> {
    if let Some(commands) = ask::engines::commands(client, new).await? {
        commands.check(new, &options.allow_removed)?;
    }
    hint!("{} cannot follow {} directly, so the cluster changes to {VIA} first", new.title(), old.title());
    let via = upload(client, file::named(VIA)?).await?.engine;
    // The tables that the operator gives up are those of the second change.
    let first = Options { allow_loss: Vec::new(), ..options.clone() };
    let first = change(client, [old, &via], &first).await?;
    first.check()?;
    hint!("{}", show::upgrade::text(&first));
    let error = match change(client, [&via, new], options).await {
        Ok(second) => return Ok(second.after(first)),
        Err(error) => error,
    };
    let (old_title, again) = (old.title(), format!("outboard engine upgrade {}", old.digest.short()));
    // After any other error, the second change may still be in progress.
    if !matches!(error.code, Code::UpgradeRefused | Code::EngineFailed | Code::NotConfirmed) {
        let error = error.with_context(&format!("the cluster has changed to {VIA}, but the next step has not ended"));
        return Err(error.help(format!("see outboard engine status; repeat the command, or return with: {again}")));
    }
    Err(match go_back(client, &via, old).await {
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
async fn go_back(client: &Client, via: &EngineRecord, old: &EngineRecord) -> Result<(), CliError> {
    let changes = client.engine_changes().await?;
    if changes.last().is_some_and(|change| change.is_reversible() && change.from.engine.digest == old.digest) {
        ask::changes::cancel(client, None, BY_OPERATOR).await?;
        return Ok(());
    }
    change(client, [via, old], &Options::default()).await?.check()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status::tests::engine;

    fn staged() -> Vec<EngineInfo> {
        [("my-kv", "0.1.0", 0xaa), ("my-kv", "0.2.0", 0xbb), ("visits", "1.0.0", 0xcc)]
            .map(|(name, version, digest)| EngineInfo {
                engine: engine(name, version, digest),
                active: false,
                nodes: vec![],
            })
            .to_vec()
    }

    fn found(text: &str) -> Result<String, CliError> {
        find(text, &staged()).map(|target| match target {
            Target::File(component) => component.source,
            Target::Staged(engine) => engine.title(),
        })
    }

    #[test]
    fn an_engine_is_named_by_digest_name_or_title() {
        assert_eq!(found("BBBB").expect("staged"), "my-kv 0.2.0");
        assert_eq!(found("visits").expect("staged"), "visits 1.0.0");
        assert_eq!(found("my-kv 0.1.0").expect("staged"), "my-kv 0.1.0");
        assert_eq!(found("kv").expect("embedded"), "embedded");
    }

    #[test]
    fn a_name_that_matches_no_engine_or_several_is_rejected() {
        assert_eq!(found("dddd").expect_err("none").code, Code::EngineNotFound);
        assert_eq!(found("my-kv").expect_err("two").code, Code::UnknownEngine);
        assert_eq!(found("visist").expect_err("none").help.as_deref(), Some("did you mean visits?"));
    }
}
