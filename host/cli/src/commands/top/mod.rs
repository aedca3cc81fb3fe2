//! `top`: the status page of a node in the terminal, with the same data.
//!
//! | module | job |
//! | --- | --- |
//! | `screen` | arranges the parts, and draws the charts |
//! | `figures`, `nodes` | the data and the clients; the table of the nodes |
//! | `fields` | reads the data of the page |

mod fields;
mod figures;
mod nodes;
mod screen;

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use crate::error::{CliError, Code};
use crate::input::address;
use crate::input::global::Global;
use crate::node::http;
use crate::output::Output;
use clap::Args;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyModifiers};
use serde_json::Value;

const UPDATE_EVERY: Duration = Duration::from_secs(2);
/// Maximum time for one update. No key is read meanwhile, and a failed update is tried again.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(5);

/// Arguments of `top`.
#[derive(Args, Debug)]
pub(crate) struct TopArgs {
    /// Address or URL of the node's status page
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:9410", value_parser = address::page)]
    page: String,
}

pub(crate) async fn run(global: &Global, args: &TopArgs, out: &mut Output) -> Result<(), CliError> {
    let view = http::view(&args.page, global.timeout).await?;
    if out.format().is_json() {
        return out.document(&view);
    }
    if !std::io::stdout().is_terminal() {
        return Err(CliError::new(Code::Usage, "top needs a terminal").help("outboard top -o json"));
    }
    let mut terminal = ratatui::init();
    let ended = show(&mut terminal, &args.page, view).await;
    ratatui::restore();
    ended.map_err(|error| CliError::new(Code::Other, format!("cannot use the terminal: {error}")))
}

/// Updates the screen until the user leaves with q, Esc or Ctrl-C.
async fn show(terminal: &mut DefaultTerminal, page: &str, mut view: Value) -> std::io::Result<()> {
    let mut failure = None;
    loop {
        let next = Instant::now() + UPDATE_EVERY;
        loop {
            terminal.draw(|frame| screen::draw(frame, &view, failure.as_deref()))?;
            // Nothing else runs on this thread, so waiting for a key may block it.
            if !event::poll(next.saturating_duration_since(Instant::now()))? {
                break;
            }
            if let Event::Key(key) = event::read()?
                && is_exit(key)
            {
                return Ok(());
            }
        }
        match http::view(page, UPDATE_TIMEOUT).await {
            Ok(new) => (view, failure) = (new, None),
            Err(error) => failure = Some(error.message),
        }
    }
}

fn is_exit(key: KeyEvent) -> bool {
    let is_interrupt = key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL);
    is_interrupt || matches!(key.code, KeyCode::Char('q') | KeyCode::Esc)
}
