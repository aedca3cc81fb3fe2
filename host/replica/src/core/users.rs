//! Judges the command of a Redis user again if that user has changed since its listener judged it.
//!
//! A listener may lag, so each command names the revision of the users that it has used. The command
//! then continues with the user's present limits, or fails as if the listener had known them.
//!
//! Invariant: once a change of a user is acknowledged, the leader runs no new command with the rights
//! from before. A read is judged when its node has applied the read index. A write is judged when the
//! leader has applied every committed change of users.

use super::node::NodeState;
use bytes::Bytes;
use outboard_sandbox::Digest;
use outboard_wire::invocation::{Invocation, OwnedInvocation, Preamble};
use outboard_wire::permission::{self, Denied, Judge};
use outboard_wire::redis_users::Account;
use outboard_wire::sender::{Caller, Login, SentLimits};
use outboard_wire::subscribers::Publish;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of users whose definitions stay parsed.
const USERS_KEPT_MAX: usize = 64;

/// Why a user may no longer run a command. The message is the client's error.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unauthorized {
    #[error("NOPERM User {0} was deleted or turned off; nothing was changed")]
    User(String),
    #[error("NOAUTH Authentication required.")]
    Login,
    #[error("{}", .0.error)]
    Right(Box<Denied>),
    #[error("TRYAGAIN this node has no engine; nothing was changed")]
    NoEngine,
}

/// What takes long to find out, for one engine and one revision of the users.
#[derive(Default)]
pub(super) struct UserCheck {
    judge: Option<((Digest, u64), Judge)>,
    /// Each with the text of its limits for the engine.
    users: BTreeMap<String, (Account, Option<String>)>,
}

impl UserCheck {
    /// Returns whether the command has got other limits.
    #[inline]
    pub(super) fn review(&mut self, node: &NodeState, command: &mut OwnedInvocation) -> Result<bool, Unauthorized> {
        let revision = node.control.redis_users.revision;
        let caller = (revision > 0).then(|| command.preamble.caller()).flatten();
        let Some(Caller::Login(encoded)) = caller else { return Ok(false) };
        let login = Login::decode(encoded);
        if login.revision >= revision {
            return Ok(false);
        }
        let preamble = self.judge_again(node, login, command.view())?.filter(|new| *new != command.preamble);
        Ok(preamble.map(|preamble| command.preamble = preamble).is_some())
    }

    /// Returns the preamble with the present limits, if the user is stored and the command exists.
    #[cold]
    fn judge_again(
        &mut self,
        node: &NodeState,
        login: Login<'_>,
        command: Invocation<'_, Bytes>,
    ) -> Result<Option<Preamble>, Unauthorized> {
        let (stored, name) = (&node.control.redis_users, String::from_utf8_lossy(login.name));
        let gone = || Unauthorized::User(name.to_string());
        let Some(definition) = stored.definitions.get(&*name) else {
            return if login.is_stored { Err(gone()) } else { Ok(None) };
        };
        let engine = node.component.as_ref().ok_or(Unauthorized::NoEngine)?;
        let key = (engine.digest(), stored.revision);
        if self.judge.take_if(|(known, _)| *known != key).is_some() || self.users.len() >= USERS_KEPT_MAX {
            self.users.clear();
        }
        let (_, judge) = self.judge.get_or_insert_with(|| (key, Judge::new(Arc::new(engine.manifest().clone()))));
        let (account, text) = self.users.entry(name.to_string()).or_insert_with(|| {
            let account = Account::of(definition);
            let text = judge.text_for_engine(&account.limits);
            (account, text)
        });
        if login.has_logged_in && (!account.is_on || account.epoch as u32 != login.epoch) {
            return Err(gone());
        }
        if !account.is_on || !login.has_password && !account.needs_no_password {
            return Err(Unauthorized::Login);
        }
        let words = command.words;
        let place =
            engine.find(words).and_then(|spec| engine.manifest().commands.iter().position(|it| it.name == spec.name));
        let is_enforced = match (Publish::of(words), place) {
            (Some(_), _) => permission::check_message(&name, &account.limits, &words[1]).map(|()| false),
            (_, Some(place)) => {
                judge.check(&name, &account.limits, place, words).map(|()| judge.must_enforce(&account.limits, place))
            }
            // The engine rejects it.
            (_, None) => return Ok(None),
        };
        let is_enforced = is_enforced.map_err(Unauthorized::Right)?;
        let refusal = command.sender().and_then(|sender| sender.limits).and_then(SentLimits::refusal);
        let text = permission::with_refusal(text.as_deref(), refusal);
        Ok(Some(permission::preamble(command.context(), login, text.as_deref(), is_enforced || refusal.is_some())))
    }
}
