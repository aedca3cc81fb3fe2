//! The shell: runs commands interactively or from a script. It works with any cluster. In `demo`,
//! it can also kill and start nodes.
//!
//! A script stops at the first command that fails and exits with its code. An interactive session
//! continues.
//!
//! | module | job |
//! | --- | --- |
//! | `help`, `lines` | explains commands; reads the input |
//! | `step`, `script`, `prompt` | parses a command; splits a script; shows the prompt |

mod help;
mod lines;
pub(crate) mod prompt;
mod script;
mod step;

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use crate::commands::engine_operating::{rollback, upgrade};
use crate::commands::scan::Keys;
use crate::commands::{ask, decide, leader, show};
use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::node::local::nodes::Nodes;
use crate::output::{Output, json, print_error, reply};
use crate::remote::session;
use crate::remote::value::{self, Found};
use crate::terminal::one_line;
use crate::units;
use clap::Args;
use lines::Lines;
use outboard_client::{Client, Reply};
use outboard_interchange::encoding::show;
use prompt::Prompt;
use script::Line;
use serde_json::{Value, json};
use step::Step;

/// Maximum number of keys that a scan in the shell shows. `outboard scan` has no such limit.
const SCAN_KEYS_MAX: usize = 1_000;

/// Flags of `shell`.
#[derive(Args, Debug)]
pub(crate) struct ShellArgs {
    /// Run these commands, separated by ; or newlines, and stop at the first error
    #[arg(long, value_name = "SCRIPT")]
    exec: Option<String>,
}

pub(crate) async fn run(global: &Global, args: ShellArgs, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let mut shell = Shell { client, global, nodes: None, prompt: Prompt::new("outboard> ") };
    let ended = match args.exec {
        Some(script) => shell.run_script(&script, out).await,
        None => shell.run_input(out).await,
    };
    shell.client.close().await;
    ended
}

/// A shell session.
pub(crate) struct Shell<'a> {
    pub(crate) client: Client,
    pub(crate) global: &'a Global,
    /// The nodes of the demo, which can be killed and started; `None` outside of a demo.
    pub(crate) nodes: Option<&'a mut Nodes>,
    pub(crate) prompt: Prompt,
}

/// The result of a command.
struct StepOutput {
    text: Vec<u8>,
    document: Value,
    /// Whether to show how long the command took.
    timed: bool,
}

/// Compares a reply with the expected one. Spaces and line breaks between words don't matter. The
/// type of a number can be written as in the scripts of the SDK: `(integer) 1`.
fn check(line: &Line, reply: &[u8]) -> Result<(), CliError> {
    let Some(expected) = &line.expected else { return Ok(()) };
    let expected = expected.iter().map(Vec::as_slice).filter(|word| *word != b"(integer)");
    if reply.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).eq(expected) {
        return Ok(());
    }
    Err(CliError::new(Code::UnexpectedReply, format!("the reply is {}", show(reply))))
}

impl Shell<'_> {
    /// Runs all commands of a script and stops at the first error.
    pub(crate) async fn run_script(&mut self, script: &str, out: &mut Output) -> Result<(), CliError> {
        let lines = script::split(script)
            .map_err(|what| CliError::new(Code::Usage, format!("the script is invalid: {what}")))?;
        for line in lines {
            let failed = |error: CliError| error.with_context(&format!("`{}` failed", line.shown()));
            if !self.run_line(&line, true, out).await.map_err(failed)? {
                break;
            }
        }
        Ok(())
    }

    /// Runs commands from stdin. Input from a terminal is an interactive session; any other input
    /// is a script that is read line by line.
    pub(crate) async fn run_input(&mut self, out: &mut Output) -> Result<(), CliError> {
        let is_script = !std::io::stdin().is_terminal();
        let mut lines = if is_script { Lines::plain() } else { Lines::terminal(self.prompt.clone()) };
        let mut number = 0;
        while let Some(text) = lines.next().await? {
            number += 1;
            match self.run_text(&text, is_script, out).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) if is_script => return Err(error.with_context(&format!("line {number}"))),
                Err(error) => print_error(&error, out.format(), self.global.quiet),
            }
        }
        Ok(())
    }

    async fn run_text(&mut self, text: &str, is_script: bool, out: &mut Output) -> Result<bool, CliError> {
        for line in &script::split(text).map_err(|what| CliError::new(Code::Usage, what))? {
            if !self.run_line(line, is_script, out).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Runs a command and prints the result. Returns false if the command ends the session.
    async fn run_line(&mut self, line: &Line, is_script: bool, out: &mut Output) -> Result<bool, CliError> {
        let is_json = out.format().is_json();
        if is_script && !is_json {
            out.data(format!("{}{}", self.prompt.text, line.shown()))?;
            out.flush()?;
        }
        let step = Step::parse(&line.words)?;
        if step == Step::Quit {
            return Ok(false);
        }
        let began = Instant::now();
        let output = match self.run_step(&step, is_script && line.expected.is_none()).await {
            // The script can expect an error of the engine: `=> (error) ERR no such item`.
            Err(error) if error.code == Code::Rejected && line.expected.is_some() => {
                StepOutput::plain(&format!("(error) {}", error.message), Value::Null)
            }
            Err(error) if error.code == Code::Rejected && line.is_long_put() && error.help.is_none() => {
                return Err(error.help("the words after the value are options; put a value with spaces in quotes"));
            }
            result => result?,
        };
        let took = began.elapsed();
        check(line, &output.text)?;
        if is_json {
            let us = took.as_micros() as u64;
            out.item(&json!({ "$type": "step", "step": line.shown(), "elapsed_us": us, "answer": output.document }))?;
        } else {
            out.data(timed(output.text, output.timed.then_some(took)))?;
        }
        out.flush()?;
        Ok(true)
    }

    async fn run_step(&mut self, step: &Step, is_script: bool) -> Result<StepOutput, CliError> {
        match step {
            Step::Help => Ok(StepOutput::plain(step::HELP.trim_end(), Value::Null)),
            Step::HelpOn(words) => {
                let commands = self.client.engine_commands().await?;
                match help::lines(&words[1..], &commands) {
                    // The engine may have topics of its own.
                    Err(_) if commands.iter().any(|command| command.name.split('|').next() == Some("HELP")) => {
                        Ok(StepOutput::of(&self.client.command(words).await?))
                    }
                    lines => lines.map(|lines| StepOutput::lines(&lines, json!(lines))),
                }
            }
            Step::Quit => Ok(StepOutput::plain("", Value::Null)),
            Step::Status => {
                let (status, details) = ask::status::collect(&self.client, async || self.client.status().await).await?;
                Ok(StepOutput::lines(&show::status::text(&status, &details), show::status::document(&status, &details)))
            }
            Step::Kill(node) => {
                let client = self.client.clone();
                let killed = self.nodes()?.kill(&client, node).await?;
                Ok(StepOutput::plain(&killed.text(), killed.document()))
            }
            Step::Start(node) => {
                let client = self.client.clone();
                let started = self.nodes()?.start_again(&client, node).await?;
                Ok(StepOutput::plain(&started.text(), started.document()))
            }
            Step::Upgrade(target, options) => {
                // An upgrade needs every voter, so start the nodes that were killed.
                let client = self.client.clone();
                if let Some(nodes) = self.nodes.as_deref_mut() {
                    for name in nodes.stopped() {
                        eprintln!("an upgrade needs every voter: {}", nodes.start_again(&client, &name).await?.text());
                    }
                }
                let switch = upgrade::switch(&self.client, target, options).await?;
                switch.check()?;
                Ok(StepOutput::plain(&show::upgrade::text(&switch), show::upgrade::document(&switch)))
            }
            Step::Rollback(allowed) => {
                let options = decide::rollback::Options { allow_loss: allowed.clone(), ..Default::default() };
                let (switch, _) = rollback::rollback(&self.client, &options).await?;
                Ok(StepOutput::plain(&show::changes::return_text(switch.as_ref()), Value::Null))
            }
            Step::Transfer(to) => {
                let (line, document) = leader::transfer(&self.client, to.as_deref()).await?;
                Ok(StepOutput::plain(&line, document))
            }
            Step::Scan(prefix) => self.scan(prefix).await,
            Step::Get(key) => {
                let reply = match value::read(&self.client, key).await? {
                    Found::Plain(reply) => reply,
                    Found::Collection(collection) => {
                        return Ok(StepOutput::plain(&collection.summary(), collection.document()));
                    }
                };
                if is_script && reply.is_nil() {
                    return Err(CliError::new(Code::KeyNotFound, format!("the key {} does not exist", show(key))));
                }
                Ok(StepOutput::of(&reply))
            }
            Step::Call(command) => Ok(StepOutput::of(&self.client.command(command).may_wait(true).await?)),
        }
    }

    async fn scan(&self, prefix: &[u8]) -> Result<StepOutput, CliError> {
        let mut walk = Keys::new(self.client.clone(), prefix);
        let mut keys = Vec::new();
        while keys.len() < SCAN_KEYS_MAX
            && let Some(page) = walk.page().await?
        {
            keys.extend(page);
        }
        keys.truncate(SCAN_KEYS_MAX);
        let text = if keys.is_empty() { b"(no keys)".to_vec() } else { keys.join(&b'\n') };
        let document = keys.iter().map(|key| json::bytes(key)).collect();
        Ok(StepOutput { text, document, timed: true })
    }

    fn nodes(&mut self) -> Result<&mut Nodes, CliError> {
        let none =
            || CliError::new(Code::Usage, ":kill and :start work only in the shell of a demo").help("outboard demo");
        self.nodes.as_deref_mut().ok_or_else(none)
    }
}

impl StepOutput {
    fn plain(text: &str, document: Value) -> StepOutput {
        StepOutput { text: text.as_bytes().to_vec(), document, timed: false }
    }

    /// Lines that may quote an engine or a client.
    fn lines(lines: &[String], document: Value) -> StepOutput {
        StepOutput::plain(&lines.iter().map(|line| one_line(line)).collect::<Vec<_>>().join("\n"), document)
    }

    fn of(reply: &Reply) -> StepOutput {
        StepOutput { text: reply::text(reply), document: reply::value(reply), timed: true }
    }
}

/// Appends the duration to an answer: `OK  0.9 ms`, or on a separate line if the answer has several
/// lines.
fn timed(mut text: Vec<u8>, took: Option<Duration>) -> Vec<u8> {
    if let Some(took) = took {
        let took = units::short(took);
        let is_long = text.contains(&b'\n');
        text.extend_from_slice(if is_long { format!("\n({took})") } else { format!("  {took}") }.as_bytes());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_duration_is_shown_after_a_short_reply_and_below_a_long_one() {
        let took = Some(Duration::from_micros(900));
        assert_eq!(timed(b"OK".to_vec(), took), b"OK  0.9 ms");
        assert_eq!(timed(b"a\nb".to_vec(), took), b"a\nb\n(0.9 ms)");
        assert_eq!(timed(b"n1".to_vec(), None), b"n1");
    }
}
