//! The subcommands of `engine` for authors, which work on a project on this machine.
//!
//! | module | job |
//! | --- | --- |
//! | `new`, `build`, `test`, `dev` | the subcommands |
//! | `stack` | builds and installs the engine `redis-stack` |
//! | `project` | finds a project and builds it |
//! | `language` | the tools of each language |
//! | `sdk` | unpacks the SDK into a project |

pub(crate) mod build;
pub(crate) mod dev;
mod language;
pub(crate) mod new;
mod project;
pub(crate) mod sdk;
mod stack;
pub(crate) mod test;
