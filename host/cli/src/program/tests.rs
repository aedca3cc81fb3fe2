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
    assert_generated("cli.md", "commands", &sections(&program, "##", &settings(&program)));
}

#[test]
fn the_reference_has_every_setting_of_a_node() {
    let mut program = command();
    program.build();
    let rows = KEYS.into_iter().zip(settings(&program)).map(|(key, flag)| {
        let (help, default) = help_and_default(flag);
        let default = if default.is_empty() { key.default.to_owned() } else { default };
        // The page states the usual name of a variable once.
        let is_usual = key.environment == format!("OUTBOARD_{}", key.name.to_uppercase().replace('-', "_"));
        let variable = if is_usual { String::new() } else { format!("<br>`{}`", key.environment) };
        [format!("`{flag}`{variable}"), default, help]
    });
    assert_generated("settings.md", "node", &table(["flag", "default", "description"], rows));
}

#[test]
fn the_reference_has_every_error_code_and_exit_code() {
    let page = read("host/docs/reference/errors.md");
    let section = |code: Code| {
        let (name, title, exit) = (code.text(), code.title(), code.exit());
        assert!(page.contains(&format!("\n| {exit} |")), "errors.md lacks the exit code {exit}");
        format!("\n### {name}: {title}\n\n{}\n", code.explanation())
    };
    assert_generated("errors.md", "codes", &Code::all().map(section).collect::<String>());
}

/// The flags of `outboard start` that are settings of a node, in the order of their keys.
fn settings(program: &Command) -> Vec<&Arg> {
    let start = program.find_subcommand("start").expect("start is a command");
    let flag = |name| start.get_arguments().find(|flag| flag.get_long() == Some(name)).expect("a key is a flag");
    KEYS.iter().map(|key| flag(key.name)).collect()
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

fn sections(parent: &Command, level: &str, settings: &[&Arg]) -> String {
    let mut text = String::new();
    for (name, command) in children(parent) {
        let about = command.get_long_about().or(command.get_about()).expect(name);
        text += &format!("\n{level} {name}\n");
        // The overview already describes a group of commands, whose sections follow.
        if level != "##" || !command.has_subcommands() {
            text += &format!("\n{about}\n{}", usage(name, command));
        }
        let mut own = Vec::from_iter(command.get_arguments().filter(|it| !it.is_global_set()));
        if settings.iter().all(|setting| own.iter().any(|argument| argument.get_long() == setting.get_long())) {
            text += "\nThis command accepts all [node settings](settings.md#node-settings) as flags.\n";
            // A flag keeps its row if this command describes it differently.
            own.retain(|argument| !settings.iter().any(|setting| row(setting) == row(argument)));
        }
        text += &arguments(own.into_iter());
        text += &sections(command, "###", settings);
    }
    text
}

/// The usage and the examples, or nothing if they would only repeat the heading and the arguments.
fn usage(name: &str, command: &Command) -> String {
    let usage = command.clone().render_usage().to_string().replace("Usage: ", "");
    let examples = command.get_after_help().map(|text| format!("\n\n{text}")).unwrap_or_default();
    let positionals: String = command.get_positionals().map(|argument| format!(" {argument}")).collect();
    let is_plain = usage.trim_end_matches(" <COMMAND>") == format!("{name} [OPTIONS]{positionals}");
    if is_plain && examples.is_empty() { String::new() } else { format!("\n```text\n{usage}{examples}\n```\n") }
}

fn arguments<'a>(all: impl Iterator<Item = &'a Arg>) -> String {
    let rows: Vec<_> = all.filter(|it| !it.is_hide_set()).map(row).collect();
    if rows.is_empty() {
        return String::new();
    }
    let text = if rows.iter().all(|[_, default, _]| default.is_empty()) {
        table(["argument", "description"], rows.into_iter().map(|[argument, _, help]| [argument, help]))
    } else {
        table(["argument", "default", "description"], rows)
    };
    format!("\n{text}")
}

/// The spelling of an argument, its default and its description.
fn row(argument: &Arg) -> [String; 3] {
    let short = argument.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    let variable = argument.get_env().map(|name| format!("<br>`{}`", name.display())).unwrap_or_default();
    let (help, default) = help_and_default(argument);
    [format!("{short}`{argument}`{variable}"), default, help]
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
