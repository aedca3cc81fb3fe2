//! What a command says about its user: the user's name and limits.

use super::call::Call;
use super::session::Session;
use crate::access::directory::Proof;
use crate::commands::engine::catalog::Commands;
use crate::commands::engine::guards;
use crate::features::guards::Refusal;
use bytes::Bytes;
use outboard_wire::context::Context;
use outboard_wire::invocation::{OwnedInvocation, Preamble};
use outboard_wire::level::Feature;
use outboard_wire::manifest::runs_script;
use outboard_wire::permission::{self, with_refusal};
use outboard_wire::sender::{Caller, Login, Sender, SentLimits};

/// Returns a command of the engine or a PUBLISH, with its context and its sender.
#[inline]
pub(crate) fn invocation(call: &mut Call<'_>, context: Context, words: Vec<Bytes>) -> OwnedInvocation {
    OwnedInvocation { preamble: preamble(call, context, &words), words }
}

/// Returns the context and the sender of such a command.
#[inline]
pub(crate) fn preamble(call: &mut Call<'_>, context: Context, words: &[Bytes]) -> Preamble {
    let commands = call.commands;
    let refusal = call.listener.refusal(call.now).filter(|_| runs_script(&words[0]) && commands.checks_rules());
    let enforced = enforced_command(call.session, commands, words, refusal);
    // Only the forms of earlier levels depend on the command.
    let place = enforced.map(|place| if Feature::WholeLimits.is_in(commands.format_level) { 0 } else { place });
    let content = (context, commands.number, place, refusal);
    match &call.session.last_preamble {
        Some((last, preamble)) if *last == content => preamble.clone(),
        _ => {
            let preamble = build(call.session, commands, context, enforced, refusal);
            call.session.last_preamble.insert((content, preamble)).1.clone()
        }
    }
}

/// Returns the index of a command in the manifest, if the engine has to enforce limits for it.
#[inline]
fn enforced_command(
    session: &Session,
    commands: &Commands,
    words: &[Bytes],
    refusal: Option<Refusal>,
) -> Option<usize> {
    let limits = &session.user.as_ref()?.rights;
    if refusal.is_none() && !limits.hide_names() && (limits.rules.allow_all() || !runs_script(&words[0])) {
        return None;
    }
    let (place, _) = commands.spec_of(words)?;
    (refusal.is_some() || commands.judge.as_ref()?.must_enforce(limits, place)).then_some(place)
}

#[inline(never)]
fn build(
    session: &mut Session,
    commands: &Commands,
    context: Context,
    enforced: Option<usize>,
    refusal: Option<Refusal>,
) -> Preamble {
    let user = session.user.clone().expect("a command for the engine needs a login");
    if session.limits_text.as_ref().is_none_or(|(catalog, _)| *catalog != commands.number) {
        let judge = commands.judge.as_ref().filter(|_| !user.rights.are_none());
        session.limits_text = Some((commands.number, judge.and_then(|judge| judge.text_for_engine(&user.rights))));
    }
    let own = session.limits_text.as_ref().and_then(|(_, text)| text.as_deref());
    let text = with_refusal(own, refusal.map(|refusal| guards::word(refusal, commands)).as_deref());
    let name = user.name.as_bytes();
    if Feature::WholeLimits.is_in(commands.format_level) {
        let login = Login {
            name,
            revision: session.revision,
            epoch: user.epoch as u32,
            is_stored: user.stored.is_some(),
            has_logged_in: session.proof != Proof::None,
            has_password: session.proof.is_secret(),
            limits: None,
        };
        return permission::preamble(context, login, text.as_deref(), enforced.is_some());
    }
    let spec = enforced.and_then(|place| commands.engine_command(place));
    let mut split =
        text.zip(spec).map(|(text, spec)| SentLimits::Whole(&text).split(spec.name.as_bytes(), spec.writes));
    split.iter_mut().filter(|_| !commands.checks_rules()).for_each(|split| split.rules = None);
    let of_timers = own.filter(|_| Feature::LimitedCallers.is_in(commands.format_level));
    let of_timers = of_timers.map(|own| SentLimits::Whole(own.as_bytes()).split_for_timers());
    let user = Feature::Senders.is_in(commands.format_level).then_some(Caller::User(name));
    let limited =
        of_timers.as_ref().and_then(SentLimits::of_split).map(|it| Sender { limits: Some(it), caller: user }.encode());
    let caller = limited.as_deref().map(Caller::Limited).or(user);
    Preamble::new(context, Sender { limits: split.as_ref().and_then(SentLimits::of_split), caller })
}
