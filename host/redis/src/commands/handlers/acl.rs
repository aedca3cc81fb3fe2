//! The subcommands of ACL that show something. None shows a hash, and a user with key patterns sees
//! only itself. `tasks/acl.rs` changes users, and first asks the leader for the current ones.

use super::{docs, fields};
use crate::access::credentials::Credentials;
use crate::access::directory::Directory;
use crate::access::passwords::{hex, random};
use crate::access::user::{DEFAULT, User};
use crate::commands::context::call::Call;
use crate::commands::context::errors::{NOT_AN_INTEGER, wrong_arguments};
use crate::commands::context::expected::ReplyKind;
use crate::commands::engine::catalog::Commands;
use crate::commands::spec::Spec;
use crate::features::acl_log::{AclLog, Entry};
use crate::protocol::request::integer;
use crate::replies::admission::Concurrency;
use crate::state::jobs::AclJob;
use crate::state::shared::SharedState;
use bytes::Bytes;
use outboard_access::{Access, Categories, Dialect, Limits};
use outboard_resp::{Protocol, Writer};
use outboard_wire::audit::{Action, Category, Outcome};
use std::time::SystemTime;

/// Maximum size of a password from GENPASS, in bits.
const PASSWORD_BITS_MAX: usize = 4_096;

/// Who asks, and what it can ask about.
pub(crate) struct Asker<'a> {
    pub(crate) credentials: &'a Credentials,
    pub(crate) log: &'a AclLog,
    pub(crate) commands: &'a Commands,
    /// `None` for an admin of the cluster.
    pub(crate) user: Option<&'a User>,
    pub(crate) protocol: Protocol,
}

impl Asker<'_> {
    /// Returns the user with this name, if the asker may see it.
    pub(crate) fn find<'a>(&self, users: &'a Directory, name: &[u8]) -> Option<&'a User> {
        users.get(name).map(AsRef::as_ref).filter(|user| self.sees(user))
    }

    fn sees(&self, other: &User) -> bool {
        self.user.is_none_or(|user| user.name == other.name || user.sees_others())
    }
}

/// Hands a subcommand to the task.
pub(crate) fn start(call: &mut Call<'_>, arguments: Vec<Bytes>) {
    let ticket = call.expect(ReplyKind::Write, Concurrency::Alone, 0);
    let user = call.session.user.clone().expect("ACL needs a login");
    let (protocol, database) = (call.session.protocol, call.session.database);
    call.listener.jobs.acl.push(AclJob { ticket, user, actor: call.actor(), protocol, database, arguments });
}

/// Answers with what this node knows.
pub(crate) fn answer(call: &mut Call<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let (user, protocol) = (call.session.user.as_deref(), call.session.protocol);
    let SharedState { credentials, acl_log, .. } = &*call.listener.shared;
    show(&Asker { credentials, log: acl_log, commands: call.commands, user, protocol }, arguments, writer);
    call.audit(reset_of_log(arguments), Outcome::Done);
}

/// Returns the action for the audit trail if this subcommand is LOG RESET.
pub(crate) fn reset_of_log(arguments: &[Bytes]) -> Option<Action> {
    let [_, subcommand, word] = arguments else { return None };
    let is_reset = subcommand.eq_ignore_ascii_case(b"log") && word.eq_ignore_ascii_case(b"reset");
    is_reset.then(|| Action::new(Category::Settings, "ACL LOG RESET"))
}

pub(crate) fn cat(call: &Call<'_>, table: &'static [Spec], arguments: &[Bytes], writer: &mut Writer<'_>) {
    categories(call.commands, table, arguments, writer);
}

/// Answers GENPASS, GETUSER, LIST, LOG, USERS or WHOAMI.
pub(crate) fn show(asker: &Asker<'_>, arguments: &[Bytes], writer: &mut Writer<'_>) {
    let users = asker.credentials.users();
    let visible = || users.all().filter(|user| asker.sees(user));
    match (&arguments[1].to_ascii_lowercase()[..], &arguments[2..]) {
        (b"genpass", [] | [_]) => generate_password(arguments.get(2), writer),
        (b"getuser", [name]) => match asker.find(&users, name) {
            Some(user) => write_user(user, writer),
            None => writer.nil(),
        },
        (b"list", []) => write_all(visible().map(|user| line(user)).collect(), writer),
        (b"log", [] | [_]) => log(asker, arguments.get(2), writer),
        (b"users", []) => write_all(visible().map(|user| &user.name).collect(), writer),
        (b"whoami", []) => writer.bulk(asker.user.map_or(DEFAULT, |user| &user.name)),
        _ => writer.error(wrong_arguments("ACL", &arguments[1])),
    }
}

/// Answers CAT.
pub(crate) fn categories(commands: &Commands, table: &'static [Spec], arguments: &[Bytes], writer: &mut Writer<'_>) {
    match &arguments[2..] {
        [] => {
            let of_modules = commands.modules().iter().filter_map(|it| commands.module_category(it.name.as_bytes()));
            let of_redis = Categories::ALL.names().map(str::to_owned);
            write_all(of_redis.chain(of_modules.map(|module| module.name.clone())).collect(), writer);
        }
        [name] => match docs::names_in(name, commands, table) {
            Some(names) => write_all(names, writer),
            None => writer.error([b"ERR Unknown category '", &name[..name.len().min(128)], b"'"].concat()),
        },
        _ => writer.error(wrong_arguments("ACL", &arguments[1])),
    }
}

fn write_all(texts: Vec<impl AsRef<[u8]>>, writer: &mut Writer<'_>) {
    writer.array(texts.len());
    texts.iter().for_each(|text| writer.bulk(text));
}

fn generate_password(bits: Option<&Bytes>, writer: &mut Writer<'_>) {
    let Some(bits) = bits.map_or(Some(256), |bits| integer(bits)) else { return writer.error(NOT_AN_INTEGER) };
    match usize::try_from(bits) {
        Ok(bits @ 1..=PASSWORD_BITS_MAX) => {
            writer.bulk(&hex(&random::<{ PASSWORD_BITS_MAX / 8 }>())[..bits.div_ceil(4)])
        }
        Ok(_) | Err(_) => writer.error(format!(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to \
             {PASSWORD_BITS_MAX}"
        )),
    }
}

fn flags(user: &User) -> Vec<&'static str> {
    [if user.is_on { "on" } else { "off" }].into_iter().chain(user.needs_no_password.then_some("nopass")).collect()
}

fn keys(rights: &Limits) -> String {
    rights.keys.as_ref().map_or_else(|| "~*".to_owned(), ToString::to_string)
}

fn channels(rights: &Limits) -> String {
    let globs = rights.channel_patterns().map_or_else(|| vec!["*"], |own| own.globs(Access::BOTH).collect());
    globs.iter().map(|glob| format!("&{glob}")).collect::<Vec<_>>().join(" ")
}

/// Describes the commands of a user. One from a users file gets the nearest rules of Redis.
fn commands(Limits { is_reader, keys, rules, .. }: &Limits) -> String {
    match is_reader {
        true if rules.allow_all() => "-@all +@read".to_owned(),
        true => format!("{rules} -@write -@admin"),
        false if keys.is_some() && rules.dialect() == Dialect::Classes => format!("{rules} -@admin"),
        false => rules.to_string(),
    }
}

fn line(user: &User) -> String {
    let (rights, flags) = (&user.rights, flags(user).join(" "));
    let reset = if rights.channel_patterns().is_some() { "resetchannels" } else { "" };
    let words = ["user", &user.name, &flags, &keys(rights), reset, &channels(rights), &commands(rights)];
    words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

fn write_user(user: &User, writer: &mut Writer<'_>) {
    let (rights, flags) = (&user.rights, flags(user));
    writer.map(6);
    writer.bulk("flags");
    writer.set(flags.len());
    flags.iter().for_each(|flag| writer.bulk(flag));
    writer.bulk("passwords");
    write_all(user.passwords.iter().map(|password| password.id().to_string()).collect(), writer);
    fields::texts(writer, &[("commands", commands(rights)), ("keys", keys(rights)), ("channels", channels(rights))]);
    writer.bulk("selectors");
    writer.array(0);
}

fn log(asker: &Asker<'_>, argument: Option<&Bytes>, writer: &mut Writer<'_>) {
    let log = asker.log;
    if argument.is_some_and(|word| word.eq_ignore_ascii_case(b"reset")) {
        log.reset();
        return writer.ok();
    }
    let Some(count) = argument.map_or(Some(10), |count| integer(count)) else { return writer.error(NOT_AN_INTEGER) };
    let entries = log.latest(usize::try_from(count).unwrap_or(0));
    writer.array(entries.len());
    for Entry { denied, id, count, first, last, client } in entries {
        let ms = |time: SystemTime| time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        let age = format!("{:.3}", last.elapsed().unwrap_or_default().as_secs_f64());
        writer.map(10);
        fields::numbers(writer, &[("count", count.cast_signed())]);
        fields::texts(writer, &[("reason", denied.reason.name()), ("context", denied.context)]);
        fields::texts(writer, &[("object", &denied.object[..]), ("username", denied.user.as_bytes())]);
        writer.bulk("age-seconds");
        match asker.protocol {
            Protocol::Resp2 => writer.bulk(age),
            Protocol::Resp3 => writer.raw(format!(",{age}\r\n").as_bytes()),
        }
        fields::texts(writer, &[("client-info", client)]);
        let times = [("timestamp-created", ms(first)), ("timestamp-last-updated", ms(last))];
        fields::numbers(writer, &[("entry-id", id.cast_signed())]);
        fields::numbers(writer, &times);
    }
}
