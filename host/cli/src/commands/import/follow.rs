//! `import --follow`: shows the steps of a move, and learns from the user when to switch.

use std::cell::{Cell, RefCell};
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::bar::Bar;
use super::flags::FollowArgs;
use super::{findings, report};
use crate::component::admission;
use crate::error::{CliError, Code};
use crate::hint::{self, hint};
use crate::input::signals::{self, Signals};
use crate::output::Output;
use crate::units::{self, thousands};
use outboard_interchange::import::{
    self, AfterRefusal, Findings, FollowOptions, ImportError, Lag, MissingCommand, Moved, Operator, Redis, Stage, Step,
    Switched, Target,
};
use outboard_interchange::loss::Losses;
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
    let commands = commands_of_cluster(target).await?;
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
        has_pressed_enter: Arc::default(),
        findings: RefCell::default(),
        step: Cell::new(Step::Receiving),
        lags: Cell::new(0),
        reads_terminal: Cell::new(false),
    };
    // Without --switch, the user sees the missing commands before choosing to switch.
    let refuses_missing_commands = args.switch && !args.allow_missing_commands;
    let options =
        FollowOptions { may_replace: args.replace, hold: args.hold, commands: &commands, refuses_missing_commands };
    let began = Instant::now();
    let interrupted = || {
        let state = if console.findings.borrow().has_hanging_failover {
            "a FAILOVER still blocks the writers of the source"
        } else {
            "the source is unchanged and remains the one to use"
        };
        let message = format!("interrupted before the switch; {state}");
        Err(CliError::new(Code::Other, message).help("to begin again, add --replace"))
    };
    let moved = tokio::select! {
        moved = import::follow(redis, target, options, bar.clone(), &console) => {
            moved.map_err(|error| console.explain(error))
        }
        () = stop.next() => interrupted(),
        // `nohup` cannot protect a program that handles this signal, so only a terminal counts.
        _ = hangup.recv(), if io::stdin().is_terminal() => interrupted(),
    };
    bar.line.finish_and_clear();
    let moved = moved.map_err(|error| {
        if !console.findings.borrow().has_hanging_failover {
            return error;
        }
        let address = &console.address;
        error.help(format!("send FAILOVER ABORT to {address}, whose writers wait; to begin again, add --replace"))
    });
    match moved? {
        Moved::Switched(switched) => console.finish(switched, args.hold, target.allowed),
        Moved::Checked { tally, refusal } => {
            let fields = findings::fields(&console.findings.borrow());
            report::print(&tally, began.elapsed(), true, fields, &mut console.out.borrow_mut())?;
            match refusal {
                Some(refusal) if args.switch => return Err(refusal.into()),
                Some(refusal) => hint::warn(&[refusal.to_string()]),
                None => {}
            }
            report::exit_status(&tally, target.allowed)
        }
    }
}

/// The commands of the listener, and those of the cluster's engine or else of the default engine.
pub(super) async fn commands_of_cluster(target: &Target) -> Result<Vec<String>, CliError> {
    // The nodes of early releases do not list their commands.
    let listed = if let Some(client) = &target.client { client.engine_commands().await.ok() } else { None };
    let of_engine: Vec<String> = match listed {
        Some(commands) => commands.into_iter().map(|command| command.name).collect(),
        None => {
            let admitted = tokio::task::spawn_blocking(|| admission::admit_apart(outboard_embedded::REDIS, "redis"));
            let commands = admitted.await.expect("checking an engine doesn't panic")?.0.inspection().commands;
            commands.into_iter().map(|(name, ..)| name).collect()
        }
    };
    Ok(of_engine.into_iter().chain(outboard_redis::listener_commands().map(str::to_owned)).collect())
}

struct Console<'a> {
    address: String,
    bar: &'a Bar,
    out: RefCell<&'a mut Output>,
    /// Whether a flag or a signal has asked for the switch.
    wants_switch: Arc<AtomicBool>,
    has_pressed_enter: Arc<AtomicBool>,
    findings: RefCell<Findings>,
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

    /// Adds the way out for a source that was lost after the copy had begun.
    fn explain(&self, error: ImportError) -> CliError {
        let has_begun = self.step.get() != Step::Receiving || self.lags.get() > 0;
        let is_lost = has_begun && matches!(error, ImportError::Redis { stage: Stage::Read, .. });
        let help = "do not move your clients; begin again with --replace, and give --from the address of the server \
                    that is the primary now";
        CliError::from(error).help_if(is_lost, help)
    }

    fn with_findings(&self, document: Value) -> Value {
        report::joined(document, findings::fields(&self.findings.borrow()))
    }

    fn how_to_switch(&self) -> String {
        if self.reads_terminal.get() {
            "press Enter to switch".to_owned()
        } else {
            format!("to switch: kill -USR1 {}", std::process::id())
        }
    }

    fn finish(&self, switched: Switched, hold: Duration, allowed: Losses) -> Result<(), CliError> {
        let Switched { keys, copied_again, left_out, losses, index_commands, pause } = switched;
        let (address, time) = (&self.address, units::short(pause));
        let document = json!({
            "$type": "import_switched",
            "keys": keys,
            // Every key is compared by its content. The field stays for existing scripts.
            "compared_by_length": 0,
            "copied_again": copied_again,
            "left_out": left_out,
            "losses": losses.names(),
            "index_commands": index_commands,
            "pause_ms": pause.as_millis() as u64,
            "hold_ms": hold.as_millis() as u64,
        });
        let findings = self.findings.borrow();
        let needed = findings.missing_commands.iter().filter(|command| !command.is_administration);
        let advice = match &needed.map(MissingCommand::title).collect::<Vec<_>>()[..] {
            [] => "move your clients now".to_owned(),
            names => format!("move your clients only if they can do without {}", names.join(", ")),
        };
        let text = format!("{} keys are equal after {time}; {advice}", thousands(keys));
        self.print("compared", &text, &self.with_findings(document));
        hint::warn(&findings::summary(address, &findings));
        let next = if findings.other_databases.is_empty() {
            "shut it down before then. To go on with it instead, send it CLIENT UNPAUSE"
        } else {
            "once your clients have moved, send it CLIENT UNPAUSE for the writers of its other databases"
        };
        hint!("{address} stays paused for {}; {next}", humantime::format_duration(hold));
        if let Some(needed) = allowed.lacks(losses) {
            let message = "all keys are equal and the writers are paused, but what is named above was left out";
            let help = format!("outboard explain OB1012; with --allow-loss {needed}, this would have been a success");
            return Err(CliError::new(Code::ImportIncomplete, message).help(help));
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
                let document = self.with_findings(json!({ "$type": "import_following" }));
                self.print("following", &format!("the changes of {address}"), &document);
                if !self.wants_switch() && io::stdin().is_terminal() && !self.reads_terminal.replace(true) {
                    let has_pressed_enter = self.has_pressed_enter.clone();
                    thread::spawn(move || has_pressed_enter.store(wait_for_enter(), Ordering::Relaxed));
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
            self.print("", "", &self.with_findings(document));
        } else if self.bar.line.is_hidden() && self.lags.get().is_multiple_of(LAGS_PER_LINE) {
            hint!("{text}");
        }
        match self.step.get() {
            Step::Following => self.bar.show("following", format!("{text}; {}", self.how_to_switch())),
            Step::Copied { .. } => self.bar.show("catching up", text),
            Step::Receiving | Step::Copying | Step::Comparing { .. } | Step::Paused => {}
        }
    }

    fn on_findings(&self, findings: Findings) {
        let news = findings::news(&self.address, &self.findings.borrow(), &findings);
        if !news.is_empty() {
            self.bar.line.suspend(|| hint::warn(&news));
        }
        self.findings.replace(findings);
    }

    /// A script waits for the exit code, but a user at a terminal can try again with the same copy.
    fn on_refusal(&self, refusal: ImportError) -> AfterRefusal {
        if self.wants_switch.load(Ordering::Relaxed) {
            return AfterRefusal::Fail(refusal);
        }
        let CliError { message, help, .. } = refusal.into();
        self.bar.line.suspend(|| [message].iter().chain(&help).for_each(|line| hint::say(line)));
        self.has_pressed_enter.store(false, Ordering::Relaxed);
        self.reads_terminal.set(false);
        AfterRefusal::Follow
    }

    fn wants_switch(&self) -> bool {
        self.wants_switch.load(Ordering::Relaxed) || self.has_pressed_enter.load(Ordering::Relaxed)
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
