//! The subcommands of `engine` for authors, which work on a project on this machine.
//!
//! | module | job |
//! | --- | --- |
//! | `new`, `add`, `build`, `test`, `dev` | the subcommands |
//! | `stack` | builds and installs the engine `redis-stack` |
//! | `project` | finds a project and builds it |
//! | `language` | the tools of each language |
//! | `sdk` | unpacks the SDK into a project |
//! | `cargo` | resolves dependencies, and refuses our crates from a registry |
//! | `manifest`, `declaration` | edit a `Cargo.toml` and an `engine!` |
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
