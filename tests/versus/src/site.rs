//! The network and the disk that a group of servers gets.

use anyhow::Result;
use std::path::Path;
use std::process::Command;

/// Decides how servers are started and how they reach each other.
pub(crate) trait Site {
    /// The command that starts a server.
    fn command(&self, program: &Path) -> Command;
    /// Returns the port at which other servers reach this UDP port.
    fn udp_route(&self, port: u16) -> Result<u16>;
    /// Returns the port at which other servers reach this TCP port.
    fn tcp_route(&self, port: u16) -> Result<u16>;
}

/// The loopback and the disk as they are.
pub(crate) struct Local;

impl Site for Local {
    fn command(&self, program: &Path) -> Command {
        Command::new(program)
    }

    fn udp_route(&self, port: u16) -> Result<u16> {
        Ok(port)
    }

    fn tcp_route(&self, port: u16) -> Result<u16> {
        Ok(port)
    }
}
