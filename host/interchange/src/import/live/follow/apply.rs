//! Applies the source's changes to the cluster, in their order.
//!
//! A batch of changes is one transaction, and only one is under way. It has a request id, so it
//! takes effect once, also if the leader changes. A change that the cluster refuses is named, and
//! its keys become stale.

use std::collections::HashSet;

use super::changes::{Change, Changes, Fault};
use super::effect::{NoDatabase, Reach, Write};
use super::indexes;
use super::libraries::Libraries;
use super::source::on_thread;
use super::state::Following;
use super::usage::is_unknown_syntax;
use crate::import::collector::now_ms;
use crate::import::error::{ImportError, Obstacle};
use crate::import::indexes::apply;
use crate::import::sink::{Omission, lock};
use crate::import::tally::NAMED_MAX;
use crate::loss::Loss;
use crate::search;
use outboard_client::ClientError;
use outboard_wire::client::in_transaction;

/// What has to follow a change.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Next {
    Change,
    Snapshot,
}

pub(super) struct Applier<'a> {
    state: &'a Following<'a>,
    /// The commands of the engine, without subcommands.
    commands: HashSet<String>,
    /// The commands that were named as refused.
    named: HashSet<String>,
}

impl Applier<'_> {
    /// Returns when a change cannot be followed without a new snapshot.
    pub(super) async fn run(state: &Following<'_>, mut changes: Changes) -> Result<(), ImportError> {
        let commands = state.client.engine_commands().await.unwrap_or_default();
        let commands =
            commands.iter().filter_map(|command| command.name.split('|').next()).map(str::to_owned).collect();
        let mut applier = Applier { state, commands, named: HashSet::new() };
        let mut limits = state.limit.subscribe();
        loop {
            let batch;
            (batch, changes) = on_thread(move || (changes.batch(), changes)).await;
            let mut batch = batch.map_err(|fault| match fault {
                Fault::Read(error) => state.source.access.failure(&error),
                Fault::Database(NoDatabase(number)) => state.source.access.obstacle(Obstacle::Database(number)),
            })?;
            let writes: usize = batch.changes.iter().map(|(_, change)| change.len()).sum();
            state.writes.set(state.writes.get() + writes as u64);
            while state.backlog.applied() < batch.offset {
                let limit = limits.wait_for(|limit| limit.is_none_or(|offset| offset > state.backlog.applied())).await;
                let end = limit.expect("the state has the sender").unwrap_or(u64::MAX).min(batch.offset);
                let count = batch.changes.partition_point(|(offset, _)| *offset <= end);
                let changes = batch.changes.drain(..count).map(|(_, change)| change).collect();
                if applier.apply(changes).await? == Next::Snapshot {
                    return Ok(());
                }
                state.backlog.set_applied(end);
            }
        }
    }

    /// A change of the libraries goes alone, because its commands depend on those in the cluster. So
    /// does a change of search indexes, so that it keeps its turn if its commands are sent again.
    async fn apply(&mut self, mut changes: Vec<Change>) -> Result<Next, ImportError> {
        let Following { client, target, libraries, .. } = self.state;
        let goes_alone = |write: &Write| write.reach == Reach::Libraries || indexes::is_change(&write.name);
        while let Some(at) = changes.iter().position(|change| change.iter().any(goes_alone)) {
            if self.apply_together(changes.drain(..at).collect()).await? == Next::Snapshot {
                return Ok(Next::Snapshot);
            }
            Libraries::refresh(libraries, client, target.timeout).await?;
            let change = lock(libraries).translate(changes.remove(0));
            lock(libraries).conflicts.drain(..).for_each(|what| self.leave_out(Loss::Functions, &what));
            if self.apply_together(vec![change]).await? == Next::Snapshot {
                return Ok(Next::Snapshot);
            }
            Libraries::refresh(libraries, client, target.timeout).await?;
        }
        self.apply_together(changes).await
    }

    async fn apply_together(&mut self, changes: Vec<Change>) -> Result<Next, ImportError> {
        let mut sendable = Vec::with_capacity(changes.len());
        for change in changes {
            match change.iter().find_map(|write| Some((write, self.hindrance(write)?))) {
                Some((write, why)) if self.give_up(&change, &write.name, why).await? == Next::Snapshot => {
                    return Ok(Next::Snapshot);
                }
                Some(_) => {}
                None => sendable.push(change),
            }
        }
        // A refusal has changed nothing, so halves are tried until it is down to one change.
        let mut waiting = vec![sendable];
        while let Some(mut changes) = waiting.pop() {
            self.drop_writes_of_stale_keys(&mut changes);
            let why = match self.send(&changes).await {
                Ok(()) => continue,
                Err(ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_))
                    if changes.len() > 1 =>
                {
                    let later = changes.split_off(changes.len() / 2);
                    waiting.extend([later, changes]);
                    continue;
                }
                Err(ClientError::Rejected(why)) if is_unknown_syntax(&why) => {
                    self.count_as_missing(&changes, &why);
                    why
                }
                Err(
                    ClientError::Rejected(why)
                    | ClientError::Failed(why)
                    | ClientError::Invalid(why)
                    | ClientError::Unknown(why),
                ) => why,
                Err(error) => return Err(error.into()),
            };
            for change in &changes {
                let name = if let [write] = &change[..] { &write.name } else { "a transaction" };
                if self.give_up(change, name, &why).await? == Next::Snapshot {
                    return Ok(Next::Snapshot);
                }
            }
        }
        Ok(Next::Change)
    }

    /// Counts the write that the cluster has refused for its syntax. The error names its index.
    fn count_as_missing(&self, changes: &[Change], why: &str) {
        let writes = || changes.iter().flatten();
        let named = writes().enumerate().find(|(index, _)| why.ends_with(&in_transaction(*index)));
        if let Some(write) = named.map(|(_, write)| write).or_else(|| writes().next()) {
            lock(self.state.seen).usage.on_unknown_syntax(&write.name);
        }
    }

    /// Why a write is not even tried.
    fn hindrance(&self, write: &Write) -> Option<&'static str> {
        if write.words.is_none() {
            Some("it is too large, or it involves a database that is not followed")
        } else {
            (!self.commands.is_empty() && !self.commands.contains(&write.name)).then_some("the engine lacks it")
        }
    }

    fn drop_writes_of_stale_keys(&self, changes: &mut Vec<Change>) {
        let mut marks = self.state.marks.borrow_mut();
        changes.retain_mut(|change| {
            change
                .retain(|write| !(write.keys().iter().any(|place| marks.stale.contains(place)) && marks.spoil(write)));
            !change.is_empty()
        });
    }

    async fn send(&self, changes: &[Change]) -> Result<(), ClientError> {
        if changes.is_empty() {
            return Ok(());
        }
        let mut transaction = self.state.client.transaction().timeout(self.state.target.timeout);
        for write in changes.iter().flatten() {
            transaction = transaction.select(write.database).command_bytes(write.words.clone().unwrap_or_default());
        }
        let replies = transaction.await?;
        let (mut marks, mut deadlines) = (self.state.marks.borrow_mut(), lock(&self.state.deadlines));
        let now_ms = now_ms();
        for (write, reply) in changes.iter().flatten().zip(replies) {
            marks.on_applied(write, &reply, deadlines.on_write(write, &reply, now_ms), now_ms);
        }
        Ok(())
    }

    /// Drops a change, and arranges for its effect to be copied. `name` is its command.
    async fn give_up(&mut self, change: &Change, name: &str, why: &str) -> Result<Next, ClientError> {
        let Following { marks, progress, .. } = self.state;
        if change.iter().any(|write| write.reach == Reach::Everything) {
            progress.on_note(&format!("the copy begins again, because {name} cannot be applied: {why}"));
            return Ok(Next::Snapshot);
        }
        for write in change {
            marks.borrow_mut().spoil(write);
            if indexes::is_change(&write.name) {
                self.change_index(write, why).await?;
            }
        }
        if change.iter().any(|write| write.reach == Reach::Libraries) {
            self.leave_out(Loss::Functions, &format!("a change of the function libraries: {why}"));
        } else if !change.iter().all(|write| indexes::is_change(&write.name))
            && self.named.len() < NAMED_MAX as usize
            && self.named.insert(name.to_owned())
        {
            progress.on_note(&format!("the keys of {name} are copied again, because it cannot be applied: {why}"));
        }
        Ok(Next::Change)
    }

    /// Sends a command for a search index alone, after its change was dropped for the reason `why`.
    async fn change_index(&self, write: &Write, why: &str) -> Result<(), ClientError> {
        let Following { client, target, tally, .. } = self.state;
        let what = |why: &str| format!("a change of a search index, by {}: {why}", write.name);
        let Some(words) = &write.words else {
            self.leave_out(Loss::Indexes, &what(why));
            return Ok(());
        };
        if let Err(why) = apply(&client.select(write.database), words, target.timeout).await? {
            let script = search::script(write.database, std::slice::from_ref(words));
            tally.borrow_mut().leave_out(Omission::Index { what: what(&why), script });
        }
        Ok(())
    }

    fn leave_out(&self, kind: Loss, what: &str) {
        self.state.tally.borrow_mut().leave_out(Omission::Other(kind.of(what)));
    }
}
