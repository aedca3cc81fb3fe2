//! The subcommands of `engine` for authors, which work on a project on this machine.
//!
//! | module | job |
//! | --- | --- |
//! | `new`, `add`, `build`, `test`, `dev` | the subcommands |
//! | `stack` | builds and installs the engine `redis-stack` |
//! | `project` | finds a project and builds it |
//! | `cargo` | resolves dependencies, and refuses our crates from a registry |
//! | `language` | the tools of each language |
//! | `sdk` | unpacks the SDK into a project |
//! | `declaration` | edits an `engine!` |
//! | `manifest` | edits a `Cargo.toml` |
//! | `undo` | restores files after a failure |

pub(crate) mod add;
pub(crate) mod build;
mod cargo;
mod declaration;
pub(crate) mod dev;
mod language;
mod manifest;
pub(crate) mod new;
mod project;
pub(crate) mod sdk;
mod stack;
pub(crate) mod test;
mod undo;
