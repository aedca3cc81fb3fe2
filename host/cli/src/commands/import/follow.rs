//! `import --follow`: shows the steps of a move, and learns from the user when to switch.

use std::cell::{Cell, RefCell};
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::bar::Bar;
use super::flags::FollowArgs;
use super::report;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::signals::{self, Signals};
use crate::output::Output;
use crate::units::{self, thousands};
use outboard_interchange::import::{self, FollowOptions, Lag, Moved, Operator, Redis, Step, Switched, Target};
use rustix::termios::{self, QueueSelector};
use serde_json::{Value, json};
use tokio::signal::unix::SignalKind;

/// Without a terminal, text has a line for every this many reports of the lag.
const LAGS_PER_LINE: u64 = 10;
const FOREGROUND_POLL: Duration = Duration::from_millis(200);

pub(super) async fn run(
    redis: Redis,
    target: &Target,
    args: &FollowArgs,
    bar: Arc<Bar>,
    out: &mut Output,
) -> Result<(), CliError> {
    let (mut stop, mut hangup) = (Signals::new()?, signals::listen(SignalKind::hangup())?);
    let mut request = signals::listen(SignalKind::user_defined1())?;
    let wants_switch = Arc::new(AtomicBool::new(args.switch));
    let wish = wants_switch.clone();
    tokio::spawn(async move { request.recv().await.map(|()| wish.store(true, Ordering::Relaxed)) });
    let console = Console {
        address: redis.address(),
        bar: &bar,
        out: RefCell::new(out),
        wants_switch,
        step: Cell::new(Step::Receiving),
        lags: Cell::new(0),
        reads_terminal: Cell::new(false),
    };
    let (options, began) = (FollowOptions { may_replace: args.replace, hold: args.hold }, Instant::now());
    let interrupted = || {
        let message = "interrupted before the switch; the source is unchanged and remains the one to use";
        Err(CliError::new(Code::Other, message).help("to begin again, add --replace"))
    };
    let moved = tokio::select! {
        moved = import::follow(redis, target, options, bar.clone(), &console) => moved.map_err(CliError::from),
        () = stop.next() => interrupted(),
        // `nohup` cannot protect a program that handles this signal, so only a terminal counts.
        _ = hangup.recv(), if io::stdin().is_terminal() => interrupted(),
    };
    bar.line.finish_and_clear();
    match moved? {
        Moved::Switched(switched) => console.finish(switched, args.hold),
        Moved::Checked(tally) => {
            report::print(&tally, began.elapsed(), true, &mut console.out.borrow_mut())?;
            report::exit_status(&tally)
        }
    }
}

struct Console<'a> {
    address: String,
    bar: &'a Bar,
    out: RefCell<&'a mut Output>,
    wants_switch: Arc<AtomicBool>,
    step: Cell<Step>,
    /// The number of reports of the lag so far.
    lags: Cell<u64>,
    reads_terminal: Cell<bool>,
}

impl Console<'_> {
    /// Prints a step. A reader that has gone away does not end the move.
    fn print(&self, name: &str, text: &str, document: &Value) {
        let mut out = self.out.borrow_mut();
        let print = || out.event([format!("{name:10} {text}")], document).and_then(|()| out.flush());
        if let Err(error) = self.bar.line.suspend(print) {
            tracing::warn!("cannot print a step: {}", error.message);
        }
    }

    fn how_to_switch(&self) -> String {
        if self.reads_terminal.get() {
            "press Enter to switch".to_owned()
        } else {
            format!("to switch: kill -USR1 {}", std::process::id())
        }
    }

    fn finish(&self, switched: Switched, hold: Duration) -> Result<(), CliError> {
        let Switched { keys, outlined, copied_again, left_out, pause } = switched;
        let (address, time) = (&self.address, units::short(pause));
        let document = json!({
            "$type": "import_switched",
            "keys": keys,
            "compared_by_length": outlined,
            "copied_again": copied_again,
            "left_out": left_out,
            "pause_ms": pause.as_millis() as u64,
            "hold_ms": hold.as_millis() as u64,
        });
        self.print(
            "compared",
            &format!("{} keys are equal after {time}; move your clients now", thousands(keys)),
            &document,
        );
        if outlined > 0 {
            hint!("large keys that were still changing, and were compared by length: {}", thousands(outlined));
        }
        hint!(
            "{address} stays paused for {}; shut it down before then. To go on with it instead, send it CLIENT UNPAUSE",
            humantime::format_duration(hold)
        );
        if left_out > 0 {
            let message = "all keys are equal and the writers are paused, but what is named above was left out";
            return Err(CliError::new(Code::ImportIncomplete, message).help("outboard explain OB1012"));
        }
        Ok(())
    }
}

impl Operator for Console<'_> {
    fn on_step(&self, step: Step) {
        let address = &self.address;
        self.step.set(step);
        match step {
            Step::Receiving => self.bar.show("waiting", format!("for a snapshot of {address}")),
            Step::Copying => self.bar.show_bytes("copying"),
            Step::Copied { keys, elapsed } => {
                let document =
                    json!({ "$type": "import_copied", "keys": keys, "elapsed_ms": elapsed.as_millis() as u64 });
                self.print("copied", &format!("{} keys in {}", thousands(keys), units::short(elapsed)), &document);
                self.bar.show("catching up", String::new());
            }
            Step::Following => {
                self.print("following", &format!("the changes of {address}"), &json!({ "$type": "import_following" }));
                if !self.wants_switch() && io::stdin().is_terminal() && !self.reads_terminal.replace(true) {
                    let wants_switch = self.wants_switch.clone();
                    thread::spawn(move || wants_switch.fetch_or(wait_for_enter(), Ordering::Relaxed));
                }
                self.bar.show("following", self.how_to_switch());
                if !self.wants_switch() && self.bar.line.is_hidden() {
                    hint!("{}", self.how_to_switch());
                }
            }
            Step::Comparing { done, total } => {
                self.bar.show("comparing", format!("{} of {} keys", thousands(done.min(total)), thousands(total)));
            }
            Step::Paused => {
                self.print("paused", &format!("the writers of {address}"), &json!({ "$type": "import_paused" }));
                self.bar.show("comparing", "the last keys".to_owned());
            }
        }
    }

    fn on_lag(&self, Lag { time, writes_per_second }: Lag) {
        let mut document = json!({ "$type": "import_lag", "writes_per_second": writes_per_second });
        let mut text = format!("no connection to {}", self.address);
        if let Some(time) = time {
            document["lag_ms"] = (time.as_millis() as u64).into();
            text = format!("lag {} ms, {} writes/s", thousands(time.as_millis() as u64), thousands(writes_per_second));
        }
        self.lags.set(self.lags.get() + 1);
        if self.out.borrow().format().is_json() {
            self.print("", "", &document);
        } else if self.bar.line.is_hidden() && self.lags.get().is_multiple_of(LAGS_PER_LINE) {
            hint!("{text}");
        }
        match self.step.get() {
            Step::Following => self.bar.show("following", format!("{text}; {}", self.how_to_switch())),
            Step::Copied { .. } => self.bar.show("catching up", text),
            Step::Receiving | Step::Copying | Step::Comparing { .. } | Step::Paused => {}
        }
    }

    fn wants_switch(&self) -> bool {
        self.wants_switch.load(Ordering::Relaxed)
    }
}

/// Returns whether the user has pressed Enter. What was typed before does not count.
fn wait_for_enter() -> bool {
    // The system stops a program that uses the terminal from the background.
    while termios::tcgetpgrp(io::stdin()).is_ok_and(|group| group != rustix::process::getpgrp()) {
        thread::sleep(FOREGROUND_POLL);
    }
    // Only a terminal that is gone refuses this, and then the read fails too.
    termios::tcflush(io::stdin(), QueueSelector::IFlush).ok();
    io::stdin().read_line(&mut String::new()).is_ok_and(|bytes| bytes > 0)
}
