//! The way of a command from its words to its reply. Only this module calls the handlers of the
//! table.
//!
//! | module | job |
//! | --- | --- |
//! | `acl` | what a subcommand of ACL has to do, for a client or an admin |
//! | `active` | keeps the catalog of one thread up to date |
//! | `execute` | checks a command, and runs it or sends it to the node |
//! | `prepare` | decides whether a command may start now |
//! | `respond` | turns a response into the reply |
//! | `exec` | runs the commands of a transaction |
//! | `answer` | calls a handler for its reply, if necessary after a command of the engine |
//! | `rights` | judges a command by its user, if necessary after asking the leader for the users |
//! | `early` | decides which commands need not wait for the start of the node |
//! | `parse` | finds a command, and checks its number of arguments |

pub(crate) mod acl;
pub(crate) mod active;
mod answer;
pub(crate) mod early;
mod exec;
pub(crate) mod execute;
pub(crate) mod parse;
pub(crate) mod prepare;
pub(crate) mod respond;
mod rights;
