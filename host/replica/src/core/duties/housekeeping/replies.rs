//! The replies of the hooks for background work.

use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::client::Response;
use outboard_wire::hooks::Hook;

/// Maximum length of a text of the engine in a fault, in characters.
const TEXT_CHARS_MAX: usize = 300;

/// What a part says about its work.
#[derive(Default, PartialEq, Debug)]
pub(super) struct Due {
    /// When it is due, in milliseconds since 1970.
    pub(super) at_ms: Option<u64>,
    /// The number of timers.
    pub(super) count: u64,
    pub(super) first: Option<FirstTimer>,
}

/// The timer that runs next.
#[derive(PartialEq, Debug)]
pub(super) struct FirstTimer {
    pub(super) id: Bytes,
    pub(super) command: String,
    /// Why it has last failed.
    pub(super) reason: String,
}

/// Why a response does not say when work is due.
#[derive(PartialEq, Debug)]
pub(super) enum Trouble {
    /// The leader has changed, or the node is stopping.
    NotRun,
    /// The engine has replied something else.
    NoTime(String),
    Rejected(String),
    Failed(String),
}

impl Trouble {
    /// Describes the trouble of a hook as the problem and the detail of a fault. `panic` is the
    /// failure with its message.
    pub(super) fn describe(self, hook: Hook, panic: Option<&str>) -> Option<(String, Option<String>)> {
        match self {
            Trouble::NotRun => None,
            Trouble::NoTime(reply) => Some((format!("{hook} returns neither a time nor nil"), Some(reply))),
            Trouble::Rejected(error) => Some((format!("{hook} returns an error"), Some(error))),
            Trouble::Failed(error) => Some(match panic.filter(|panic| panic.starts_with(&error) && *panic != error) {
                Some(panic) => (format!("{hook} fails"), Some(one_line(panic.as_bytes()))),
                None => (format!("{hook} fails: {error}"), None),
            }),
        }
    }
}

pub(super) fn parse(response: Response, is_of_timers: bool) -> Result<Due, Trouble> {
    if let Response::Rejected(error) = response {
        return Err(Trouble::Rejected(one_line(error.as_bytes())));
    }
    if let Response::Failed(error) = response {
        return Err(Trouble::Failed(error));
    }
    let Response::Reply(bytes) = response else { return Err(Trouble::NotRun) };
    let due =
        |reply| if is_of_timers { timers(reply) } else { Some(Due { at_ms: time_ms(&reply)?, ..Due::default() }) };
    Reply::parse(&bytes).ok().and_then(due).ok_or_else(|| Trouble::NoTime(one_line(bytes.trim_ascii_end())))
}

/// Parses a time or nil.
fn time_ms(reply: &Reply) -> Option<Option<u64>> {
    if let Reply::BigNumber(digits) = reply {
        return str::from_utf8(digits).ok()?.parse().ok().map(Some);
    }
    if reply.is_nil() { Some(None) } else { reply.as_integer()?.try_into().ok().map(Some) }
}

fn timers(reply: Reply) -> Option<Due> {
    let [at_ms, count, first] = <[Reply; 3]>::try_from(reply.into_array()?).ok()?;
    let [id, command, reason] = <[Reply; 3]>::try_from(first.into_array()?).ok()?.map(Reply::into_bytes);
    let first = FirstTimer { id: id?, command: one_line(&command?), reason: one_line(&reason?) };
    let first = Some(first).filter(|first| (1..=TEXT_CHARS_MAX).contains(&first.id.len()));
    Some(Due { at_ms: time_ms(&at_ms)?, count: count.as_integer()?.try_into().ok()?, first })
}

/// The beginning of a text of the engine, without control characters.
pub(super) fn one_line(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * TEXT_CHARS_MAX)]);
    text.chars().take(TEXT_CHARS_MAX).map(|char| if char.is_control() { ' ' } else { char }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nil_and_a_nonnegative_integer_are_valid_times() {
        let time_ms = |reply: &'static str| parse(Response::Reply(reply.into()), false).map(|due| due.at_ms);
        assert_eq!(time_ms(":1700000000000\r\n"), Ok(Some(1_700_000_000_000)));
        assert_eq!(time_ms("(18446744073709551615\r\n"), Ok(Some(u64::MAX)));
        assert_eq!(time_ms("_\r\n"), Ok(None));
        for other in [":-1\r\n", "+OK\r\n", ":7", ""] {
            assert_eq!(time_ms(other), Err(Trouble::NoTime(other.trim_end().to_owned())));
        }
        assert_eq!(time_ms("$2\r\n\x1b7\r\n"), Err(Trouble::NoTime("$2   7".to_owned())));
    }
}
