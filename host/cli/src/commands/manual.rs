//! `completions` and `man`: shell completions and manual pages, generated from the command line's
//! definition.

use std::path::PathBuf;

use crate::error::{CliError, unwritable};
use crate::hint::hint;
use crate::output::Output;
use clap::{Args, Command, ValueEnum};
use clap_complete::Shell;

const PROGRAM: &str = "outboard";

/// Flags of `completions`.
#[derive(Args, Debug)]
pub(crate) struct CompletionsArgs {
    /// The shell
    shell: ShellName,
}

/// The shells for which there are completions.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(crate) enum ShellName {
    /// For ~/.local/share/bash-completion/completions/outboard
    Bash,
    /// For a file _outboard in a directory of $fpath
    Zsh,
    /// For ~/.config/fish/completions/outboard.fish
    Fish,
}

/// Flags of `man`.
#[derive(Args, Debug)]
pub(crate) struct ManArgs {
    /// Write the pages of all commands to this directory, such as /usr/local/share/man/man1
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

pub(crate) fn completions(args: &CompletionsArgs, mut program: Command, out: &mut Output) -> Result<(), CliError> {
    let shell = match args.shell {
        ShellName::Bash => Shell::Bash,
        ShellName::Zsh => Shell::Zsh,
        ShellName::Fish => Shell::Fish,
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, PROGRAM, &mut script);
    out.bytes(&script)?;
    out.flush()
}

pub(crate) fn man(args: &ManArgs, program: Command, out: &mut Output) -> Result<(), CliError> {
    let Some(dir) = &args.out else {
        let mut page = Vec::new();
        clap_mangen::Man::new(program).render(&mut page).expect("memory can be written to");
        out.bytes(&page)?;
        return out.flush();
    };
    let written = std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(program, dir));
    written.map_err(|error| unwritable(dir, &error))?;
    hint!("the manual pages are in {}; try: man -l {}", dir.display(), dir.join("outboard.1").display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::args::Cli;
    use clap::CommandFactory;

    #[test]
    fn every_command_has_a_manual_page() {
        let folder = tempfile::tempdir().expect("a directory");
        let mut out = Output::stdout(crate::output::Format::Text);
        man(&ManArgs { out: Some(folder.path().join("man1")) }, Cli::command(), &mut out).expect("written");
        for page in ["outboard.1", "outboard-start.1", "outboard-member-address.1"] {
            let text = std::fs::read_to_string(folder.path().join("man1").join(page)).expect(page);
            assert!(text.contains(".SH SYNOPSIS"), "{page}");
        }
    }
}
