//! Joins the commands of a base and its modules at compile time, and runs the hooks that several
//! of them have.

use super::stack::Stack;
use super::text::refuse;
use super::{Module, TableRange};
use crate::args::Args;
use crate::call::{AnyReply, FromReply};
use crate::engine::{Command, Handler, NameIndex};
use crate::error::{Error, Result};
use crate::guest::ExportedEngine;
use crate::hooks::name;
use crate::reply::encode;
use crate::store::{Store, View};

/// A list of up to `N` commands.
pub struct Commands<const N: usize> {
    slots: [Command; N],
    count: usize,
}

impl<const N: usize> Commands<N> {
    /// The commands.
    pub const fn as_slice(&self) -> &[Command] {
        self.slots.split_at(self.count).0
    }
}

/// Who has the command in a slot.
#[derive(Copy, Clone)]
enum Owner {
    Base,
    /// The position in [`Stack::ADDED`].
    Added(usize),
    /// The command has given way to another one.
    Nobody,
}

/// Returns the commands of the base, and then those of the added parts. Refuses a command that
/// clients could not tell from that of another part.
pub const fn commands<S: Stack, const N: usize>() -> Commands<N> {
    let base = S::Base::ENGINE;
    assert!(
        S::Base::IS_LIBRARY || !cfg!(target_family = "wasm"),
        "the extended engine exports a component itself; make it a `module!` and list it in `modules`, or add \
         `outboard-library = []` to its [features] and depend on it with that feature"
    );
    assert!(base.storage.is_none(), "an engine with a `storage` cannot be extended");
    assert!(!base.commands.is_empty(), "an engine without commands cannot be extended");
    let (mut slots, mut owners, mut index) = ([base.commands[0]; N], [Owner::Base; N], NameIndex::EMPTY);
    let mut filled = 0;
    while filled < base.commands.len() {
        slots[filled] = base.commands[filled];
        index.add(filled, slots[filled].code);
        filled += 1;
    }
    let mut position = 0;
    while position < S::ADDED.len() {
        let module = S::ADDED[position];
        let mut own = module.commands;
        'own: while let [command, rest @ ..] = own {
            own = rest;
            let mut similar = index.last_like(command.code);
            while let Some(at) = similar {
                similar = index.before(at);
                let other = slots[at];
                match owners[at] {
                    _ if !hides(other.name, command.name) && !hides(command.name, other.name) => {}
                    Owner::Nobody => {}
                    Owner::Added(owner) if owner == position => {}
                    Owner::Base if is_replaceable(S::Base::REPLACEABLE, &other) => owners[at] = Owner::Nobody,
                    _ if is_shared(command) => {
                        let is_alike = command.writes() == other.writes();
                        assert!(is_alike, "HOUSEKEEPING and HOUSEKEEPING-WATCH write, and the other shared hooks read");
                        slots[at].run =
                            if other.writes() { Handler::Write(write_all::<S>) } else { Handler::Read(read_all::<S>) };
                        continue 'own;
                    }
                    Owner::Base => clash("the extended engine", &other, module, command),
                    Owner::Added(owner) => clash(S::ADDED[owner].name(), &other, module, command),
                }
            }
            let run = if command.writes() { Handler::Write(module.write) } else { Handler::Read(module.read) };
            (slots[filled], owners[filled]) = (Command { run, ..*command }, Owner::Added(position));
            index.add(filled, command.code);
            filled += 1;
        }
        position += 1;
    }
    let (mut count, mut at) = (0, 0);
    while at < filled {
        slots[count] = slots[at];
        (count, at) = (count + !matches!(owners[at], Owner::Nobody) as usize, at + 1);
    }
    Commands { slots, count }
}

const fn clash(owner: &str, taken: &Command, module: &Module, command: &Command) -> ! {
    refuse(&[
        owner,
        " already has the command ",
        taken.name,
        "; give ",
        command.name,
        " of ",
        module.name(),
        " another name",
    ])
}

/// Whether several parts can have this hook, and it then runs in all of them.
const fn is_shared(command: &Command) -> bool {
    let given = command.name;
    given.eq_ignore_ascii_case(name::RUN)
        || given.eq_ignore_ascii_case(name::DUE)
        || given.eq_ignore_ascii_case(name::WATCH)
        || given.eq_ignore_ascii_case(name::CHECK)
        || given.eq_ignore_ascii_case(name::DELETED)
}

const fn is_replaceable(mut names: &[&str], of_base: &Command) -> bool {
    while let [name, rest @ ..] = names
        && !hides(name, of_base.name)
    {
        names = rest;
    }
    !names.is_empty()
}

/// Whether `other` is the same name, or that of a subcommand of `name`.
const fn hides(name: &str, other: &str) -> bool {
    match other.as_bytes().split_at_checked(name.len()) {
        Some((start, [] | [b'|', ..])) => start.eq_ignore_ascii_case(name.as_bytes()),
        Some(_) | None => false,
    }
}

/// The handlers of a shared hook: that of the part with the tables `only`, or else all.
fn handlers<S: Stack>(name: &str, only: Option<TableRange>, of: fn(&Module) -> Handler) -> Vec<Handler> {
    let added = || S::ADDED.iter().filter(|module| module.has_command(name));
    let base =
        const { S::Base::ENGINE.commands }.iter().find(|command| command.name == name).map(|command| command.run);
    match only.map(|only| added().find(|module| module.tables == only)) {
        Some(Some(module)) => vec![of(module)],
        Some(None) => base.into_iter().collect(),
        None => base.into_iter().chain(added().map(|module| of(module))).collect(),
    }
}

/// The handler of a shared hook that writes.
fn write_all<S: Stack>(store: &mut Store<'_>, args: Args) -> Result<Vec<u8>> {
    let handlers = handlers::<S>(args.command(), store.scope().only_part(), |module| Handler::Write(module.write));
    earliest(handlers, |handler| {
        let Handler::Write(run) = handler else { unreachable!("a hook writes in all parts or in none") };
        run(store, args.duplicate())
    })
}

/// The handler of a shared hook that reads.
fn read_all<S: Stack>(view: &View<'_>, args: Args) -> Result<Vec<u8>> {
    let handlers = handlers::<S>(args.command(), view.scope().only_part(), |module| Handler::Read(module.read));
    let run = |handler| {
        let Handler::Read(run) = handler else { unreachable!("a hook reads in all parts or in none") };
        run(view, args.duplicate())
    };
    if args.command() == name::CHECK {
        return handlers.into_iter().try_fold(Vec::new(), |_, handler| run(handler));
    }
    earliest(handlers, run)
}

/// Runs the handlers, and returns the earliest of their times.
fn earliest(handlers: Vec<Handler>, mut run: impl FnMut(Handler) -> Result<Vec<u8>>) -> Result<Vec<u8>> {
    const NO_TIME: Error = Error::constant("ERR housekeeping must return a time in milliseconds since 1970, or nil");
    if let [only] = handlers[..] {
        return run(only);
    }
    let mut times = Vec::new();
    for handler in handlers {
        times.extend(Option::<u64>::from_reply(AnyReply::parse(&run(handler)?)?).ok_or(NO_TIME)?);
    }
    Ok(encode(&times.into_iter().min()))
}
