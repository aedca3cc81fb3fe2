//! The text format of the log: `TIME LEVEL message name=value …`, one line for each event.
//!
//! Messages and values can contain text from engines, clients and stored keys. Whichever event
//! carries such a text, it can add neither a line nor a field, and no terminal executes it.

use crate::terminal::one_line;
use std::fmt;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::field::{RecordFields, VisitOutput};
use tracing_subscriber::fmt::format::{DefaultVisitor, Format, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The target of the events that an engine writes.
pub(super) const ENGINE_TARGET: &str = "outboard::engine";

/// Formats an event. The message of an engine follows its target, so that it cannot pass for one of
/// the node.
pub(super) struct Line;

impl<S: Subscriber + for<'a> LookupSpan<'a>> FormatEvent<S, Fields> for Line {
    fn format_event(&self, context: &FmtContext<'_, S, Fields>, writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let is_of_engine = event.metadata().target() == ENGINE_TARGET;
        Format::default().with_target(is_of_engine).format_event(context, writer, event)
    }
}

/// Formats the message and the other fields of an event.
pub(super) struct Fields;

impl<'a> FormatFields<'a> for Fields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'a>, fields: R) -> fmt::Result {
        let mut visitor = Escaping(DefaultVisitor::new(writer, true));
        fields.record(&mut visitor);
        visitor.0.finish()
    }
}

/// Escapes each field, and leaves their layout and colours to the usual visitor.
struct Escaping<'a>(DefaultVisitor<'a>);

impl Escaping<'_> {
    fn record(&mut self, field: &Field, text: &str, is_quoted: bool) {
        if is_quoted {
            let text = text.replace('\\', r"\\").replace('"', r#"\""#);
            self.0.record_debug(field, &format_args!("\"{}\"", one_line(&text)));
        } else {
            self.0.record_debug(field, &format_args!("{}", one_line(text)));
        }
    }
}

impl Visit for Escaping<'_> {
    fn record_str(&mut self, field: &Field, text: &str) {
        self.record(field, text, field.name() != "message" || resembles_a_field(text));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        let is_one_word = !text.is_empty() && !text.contains(char::is_whitespace);
        self.record(field, &text, resembles_a_field(&text) || field.name() != "message" && !is_one_word);
    }
}

/// Whether a text without quotes could be read as a field, or could hide the fields after it.
fn resembles_a_field(text: &str) -> bool {
    text.contains(['=', '"'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Seek};
    use std::sync::Arc;

    /// The log that `events` writes, without the time of the first line.
    fn logged(events: impl FnOnce()) -> String {
        let mut file = Arc::new(tempfile::tempfile().expect("a file"));
        let log = tracing_subscriber::fmt().with_ansi(false).with_writer(file.clone());
        tracing::subscriber::with_default(log.fmt_fields(Fields).event_format(Line).finish(), events);
        let mut text = String::new();
        file.rewind().and_then(|()| file.read_to_string(&mut text)).expect("readable");
        text.split_once(' ').expect("a line begins with its time").1.trim().to_owned()
    }

    #[test]
    fn ordinary_text_of_any_script_stays_as_it_is() {
        let name = "हिन्दी 🙂";
        let line = logged(|| tracing::info!(term = 7, leader = %"n1", name, "Žluť in C:\\data"));
        assert_eq!(line, r#"INFO Žluť in C:\data term=7 leader=n1 name="हिन्दी 🙂""#);
    }

    #[test]
    fn no_kind_of_field_passes_a_control_character_on() {
        let text = "a\n\r\x1b\u{9b}\u{2028}\u{2029}\u{202e}";
        let error = std::io::Error::other(text);
        let error: &dyn std::error::Error = &error;
        let line = logged(|| tracing::warn!(string = text, display = %text, error, "{text}"));
        let shown = r"a\n\r\x1b\u{9b}\u{2028}\u{2029}\u{202e}";
        assert_eq!(line, format!(r#"WARN {shown} string="{shown}" display="{shown}" error="{shown}""#));
    }

    #[test]
    fn a_text_cannot_add_a_field() {
        let text = r#"x\" peer=n2"#;
        let line = logged(|| tracing::warn!(string = text, display = %text, "{text}"));
        let shown = r#""x\\\" peer=n2""#;
        assert_eq!(line, format!("WARN {shown} string={shown} display={shown}"));
    }

    #[test]
    fn the_message_of_an_engine_is_marked() {
        let line = logged(|| tracing::info!(target: "outboard::engine", engine = "kv", "leader changed"));
        assert_eq!(line, r#"INFO outboard::engine: leader changed engine="kv""#);
    }
}
