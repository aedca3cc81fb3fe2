//! Logging to stderr. By default, a node logs from level INFO and a client only errors.

mod flood;
mod text;

use clap::ValueEnum;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::layer;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The format of log lines.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, ValueEnum)]
pub(crate) enum LogFormat {
    /// Readable text
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

/// Starts logging. `node` is the log format of a node, and `None` for all other commands.
/// `OUTBOARD_LOG` (`info,outboard_net=debug`) overrides the flags. With `hides_engine`, the
/// engine's lines are left out, because the command shows them itself.
pub(crate) fn start(node: Option<LogFormat>, hides_engine: bool, verbose: u8, quiet: bool) {
    let format = node.unwrap_or_default();
    let usual = targets(level(node.is_some(), verbose, quiet), verbose);
    let usual = if hides_engine { usual.with_target("outboard::engine", LevelFilter::OFF) } else { usual };
    let requested = std::env::var("OUTBOARD_LOG").ok().map(|directives| directives.parse::<Targets>());
    let (filter, error) = match requested {
        Some(Ok(filter)) => (with_parts_of_node(&filter), None),
        Some(Err(error)) => (usual, Some(error)),
        None => (usual, None),
    };
    // That library logs the signed URLs of an object store, which are credentials.
    let filter = filter.with_target("ureq", LevelFilter::OFF);
    let registry = tracing_subscriber::registry().with(flood::EngineErrors::default()).with(filter);
    let layer = layer().with_writer(std::io::stderr);
    let started = match format {
        LogFormat::Text => {
            registry.with(layer.with_ansi(is_coloured()).fmt_fields(text::Fields).event_format(text::Line)).try_init()
        }
        LogFormat::Json => registry.with(layer.json().flatten_event(true)).try_init(),
    };
    // This fails only if logging was already started in this process. The first settings then
    // apply.
    started.ok();
    if let Some(error) = error {
        tracing::error!("OUTBOARD_LOG is not valid and is ignored: {error} (example: info,outboard_net=debug)");
    }
}

/// Returns the filter for a log level. Other libraries log only warnings and errors, unless
/// `--verbose` is given twice.
fn targets(ours: LevelFilter, verbose: u8) -> Targets {
    let theirs = if verbose > 1 { ours } else { ours.min(LevelFilter::WARN) };
    // A filter matches all targets that start with it, so this covers all crates of Outboard.
    Targets::new().with_default(theirs).with_target("outboard", ours)
}

/// Lets the directives for `outboard_node` also cover the other two crates of a node, unless these
/// have their own.
fn with_parts_of_node(filter: &Targets) -> Targets {
    let of_node = filter.iter().filter_map(|(target, level)| Some((target.strip_prefix("outboard_node")?, level)));
    let parts = of_node
        .flat_map(|(rest, level)| ["outboard_replica", "outboard_state"].map(|name| (format!("{name}{rest}"), level)));
    filter.clone().with_targets(parts).with_targets(filter.clone())
}

fn level(is_node: bool, verbose: u8, quiet: bool) -> LevelFilter {
    const LEVELS: [LevelFilter; 5] =
        [LevelFilter::ERROR, LevelFilter::WARN, LevelFilter::INFO, LevelFilter::DEBUG, LevelFilter::TRACE];
    let usual = if is_node { 2 } else { 0 };
    let wanted = if quiet { 0 } else { usual + usize::from(verbose) };
    LEVELS[wanted.min(LEVELS.len() - 1)]
}

fn is_coloured() -> bool {
    use std::io::IsTerminal;
    std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_libraries_log_less_than_the_crates_of_outboard() {
        for (ours, verbose, expected) in [
            (LevelFilter::INFO, 0, "warn,outboard=info"),
            (LevelFilter::ERROR, 0, "error,outboard=error"),
            (LevelFilter::TRACE, 2, "trace,outboard=trace"),
        ] {
            assert_eq!(targets(ours, verbose), expected.parse().expect("a valid filter"));
            assert!(targets(ours, verbose).would_enable("outboard_node::core", &tracing::Level::ERROR));
        }
    }

    #[test]
    fn a_directive_for_the_node_covers_all_its_crates() {
        let shows = |directives: &str, target| {
            with_parts_of_node(&directives.parse().expect("a valid filter"))
                .would_enable(target, &tracing::Level::DEBUG)
        };
        assert!(shows("warn,outboard_node=debug", "outboard_state::control"));
        assert!(shows("warn,outboard_node::core=debug", "outboard_replica::core::commands"));
        assert!(!shows("warn,outboard_node::core=debug", "outboard_replica::pacing"));
        assert!(!shows("outboard_node=debug,outboard_state=warn", "outboard_state::control"));
    }

    #[test]
    fn a_node_logs_more_than_a_client() {
        assert_eq!(level(true, 0, false), LevelFilter::INFO);
        assert_eq!(level(false, 0, false), LevelFilter::ERROR);
        assert_eq!(level(false, 1, false), LevelFilter::WARN);
        assert_eq!(level(true, 9, false), LevelFilter::TRACE);
        assert_eq!(level(true, 0, true), LevelFilter::ERROR);
    }
}
