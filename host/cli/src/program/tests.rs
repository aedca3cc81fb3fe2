//! Generates the reference of the command line, of a node's settings and of the error codes.

use super::args::command;
use crate::error::Code;
use crate::node::config::KEYS;
use clap::{Arg, Command};
use outboard_test_support::{assert_generated, read, table};

#[test]
fn the_reference_has_every_command_and_flag() {
    let mut program = command().disable_help_subcommand(true).disable_help_flag(true);
    program.build();
    assert_generated("cli.md", "overview", &overview(&program));
    assert_generated("cli.md", "global", &arguments(program.get_arguments()));
    assert_generated("cli.md", "commands", &sections(&program, "##"));
}

#[test]
fn the_reference_has_every_setting_of_a_node() {
    let program = command();
    let start = program.find_subcommand("start").expect("start is a command");
    let rows = KEYS.map(|key| {
        let flag = start.get_arguments().find(|flag| flag.get_long() == Some(key.name)).expect("a key is a flag");
        let (help, default) = help_and_default(flag);
        let default = if default.is_empty() { key.default.to_owned() } else { default };
        [format!("`{}`", key.name), format!("`--{}`<br>`{}`", key.name, key.environment), default, help]
    });
    assert_generated("settings.md", "node", &table(["key", "flag and variable", "default", "description"], rows));
}

#[test]
fn the_reference_has_every_error_code_and_exit_code() {
    let page = read("host/docs/reference/errors.md");
    let section = |code: Code| {
        let (name, title, exit) = (code.text(), code.title(), code.exit());
        assert!(page.contains(&format!("\n| {exit} |")), "errors.md lacks the exit code {exit}");
        format!("\n### {name}: {title}\n\nExit code {exit}. {}\n", code.explanation())
    };
    assert_generated("errors.md", "codes", &Code::all().map(section).collect::<String>());
}

/// The visible subcommands, each with its full name.
fn children(command: &Command) -> impl Iterator<Item = (&str, &Command)> {
    command.get_subcommands().filter(|it| !it.is_hide_set()).map(|it| (it.get_bin_name().expect("it is built"), it))
}

fn overview(program: &Command) -> String {
    let row = |(name, command): (&str, &Command)| {
        [format!("[`{name}`](#{})", name.replace(' ', "-")), command.get_about().expect(name).to_string()]
    };
    table(["command", "purpose"], children(program).map(row))
}

fn sections(parent: &Command, level: &str) -> String {
    let section = |(name, command): (&str, &Command)| {
        let about = command.get_long_about().or(command.get_about()).expect(name);
        let usage = command.clone().render_usage().to_string().replace("Usage: ", "");
        let own = arguments(command.get_arguments().filter(|it| !it.is_global_set()));
        let examples = command.get_after_help().map(|text| format!("\n\n{text}")).unwrap_or_default();
        format!("\n{level} {name}\n\n{about}\n\n```text\n{usage}{examples}\n```\n{own}{}", sections(command, "###"))
    };
    children(parent).map(section).collect()
}

fn arguments<'a>(all: impl Iterator<Item = &'a Arg>) -> String {
    let row = |argument: &Arg| {
        let short = argument.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
        let variable = argument.get_env().map(|name| format!("<br>`{}`", name.display())).unwrap_or_default();
        let (help, default) = help_and_default(argument);
        [format!("{short}`{argument}`{variable}"), default, help]
    };
    let rows: Vec<_> = all.filter(|it| !it.is_hide_set()).map(row).collect();
    if rows.is_empty() { String::new() } else { format!("\n{}", table(["argument", "default", "description"], rows)) }
}

/// A default that the command computes is part of the help, as `[default: …]`.
fn help_and_default(argument: &Arg) -> (String, String) {
    let text = argument.get_long_help().or(argument.get_help()).expect("it has a help").to_string();
    let (help, rest) = text.split_once(" [default: ").unwrap_or((&text, "]"));
    let (default, more) = rest.rsplit_once(']').expect("the bracket is closed");
    let (mut help, mut default) = ([help, more].concat().replace("\n\n", "<br>"), default.to_owned());
    if argument.get_action().takes_values() {
        default.extend(argument.get_default_values().iter().map(|value| value.to_string_lossy()));
        for value in argument.get_possible_values().iter().filter(|it| !it.is_hide_set()) {
            let meaning = value.get_help().map(|text| format!(": {text}")).unwrap_or_default();
            help += &format!("<br>`{}`{meaning}", value.get_name());
        }
    }
    (help, default)
}
