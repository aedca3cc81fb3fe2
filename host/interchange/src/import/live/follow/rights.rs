//! Tries the commands that a move needs at the source, without changing anything there.

use std::io::{self, ErrorKind};
use std::time::Duration;

use super::effect::Databases;
use crate::import::live::access::Access;
use crate::import::live::info::Database;
use crate::import::live::server::{Server, Value};
use crate::import::live::unseen::FOREIGN_KEY;

/// The ACL rules for the user at the source.
pub const RIGHTS: &str =
    "~* +@read +select +info +psync +replconf +client|pause +client|unpause +pubsub|numsub +failover";

/// The commands with which keys are compared and copied again. `?` stands for the key.
const READS: [&str; 26] = [
    "SCAN 0 COUNT 1",
    "TYPE ?",
    "EXISTS ?",
    "PEXPIRETIME ?",
    "PTTL ?",
    "STRLEN ?",
    "GET ?",
    "GETRANGE ? 0 0",
    "LLEN ?",
    "LRANGE ? 0 0",
    "SCARD ?",
    "SSCAN ? 0",
    "SMISMEMBER ? member",
    "HLEN ?",
    "HSCAN ? 0",
    "HMGET ? field",
    "HPEXPIRETIME ? FIELDS 1 field",
    "ZCARD ?",
    "ZSCAN ? 0",
    "ZMSCORE ? member",
    "XLEN ?",
    "XRANGE ? - +",
    "XPENDING ? group",
    "XINFO STREAM ?",
    "XINFO GROUPS ?",
    "XINFO CONSUMERS ? group",
];
/// A server that needs longer for a command that a pause blocks counts as paused.
const PAUSED_AFTER: Duration = Duration::from_secs(2);

/// Returns the rules that the user lacks. `listed` are the databases that have keys.
pub(super) fn lacking(access: &Access, databases: Databases, listed: &[Database]) -> io::Result<Vec<String>> {
    let (mut server, mut rules) = (access.connect(&access.url.address)?, Vec::new());
    let selected: Vec<u64> = match databases {
        Databases::All => [0].into_iter().chain(listed.iter().map(|database| database.number)).collect(),
        Databases::One { source, .. } => (source > 0).then_some(source).into_iter().collect(),
    };
    let selections: Vec<String> = selected.iter().map(|number| format!("SELECT {number}")).collect();
    for line in selections.iter().map(String::as_str).chain(READS) {
        let reply = server.ask(line.split(' ').map(|word| if word == "?" { FOREIGN_KEY } else { word }))?;
        rules.extend(rule_against(&reply, line).filter(|rule| !rules.contains(rule)));
    }
    rules.extend(try_unpause(server)?.and_then(|reply| rule_against(&reply, "CLIENT UNPAUSE")));
    Ok(rules)
}

/// Whether the user may abort a FAILOVER. A server checks the right first, and then refuses this
/// syntax.
pub(super) fn may_abort_failover(server: &mut Server) -> io::Result<bool> {
    Ok(server.ask(["FAILOVER", "ONLY-CHECKING-THE-RIGHT"])?.denial().is_none())
}

/// Sends CLIENT UNPAUSE only if it ends no pause, such as that of an earlier move. It waits behind
/// PFCOUNT, which only reads but is blocked by a pause, and is dropped with the connection.
fn try_unpause(mut server: Server) -> io::Result<Option<Value>> {
    server.set_read_timeout(PAUSED_AFTER)?;
    let mut attempt = || {
        if server.ask(["PFCOUNT", FOREIGN_KEY])?.to_number().is_none() {
            return Ok(None);
        }
        server.send(["PFCOUNT", FOREIGN_KEY]);
        server.send(["CLIENT", "UNPAUSE"]);
        server.receive().and_then(|_| server.receive()).map(Some)
    };
    match attempt() {
        Err(error) if [ErrorKind::WouldBlock, ErrorKind::TimedOut].contains(&error.kind()) => Ok(None),
        result => result,
    }
}

/// The rule without which the command in this line gets this reply. Servers give one code to all
/// denials, so only the text tells them apart.
fn rule_against(reply: &Value, line: &str) -> Option<String> {
    let why = reply.denial()?;
    Some(if why.contains(" to run ") {
        let words = if line.starts_with("XINFO") || line.starts_with("CLIENT") { 2 } else { 1 };
        format!("+{}", line.split(' ').take(words).collect::<Vec<_>>().join("|").to_ascii_lowercase())
    } else if why.contains("database") {
        "alldbs".to_owned()
    } else {
        "~*".to_owned()
    })
}
