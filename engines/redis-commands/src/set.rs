//! Commands.

use outboard_sdk::{Command, commands};

pub(crate) const COMMANDS: &[Command] = commands![];
