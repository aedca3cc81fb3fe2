//! What a handler may touch.
//!
//! | module | job |
//! | --- | --- |
//! | `sender` | what a command tells the leader and the engine about its user |
//! | `script_reads` | the keys that the scripts of a client with a cache have read |
//! | `call` | the parts of the connection and the listener, and the ways to reply |
//! | `session` | the state of a connection that commands change |
//! | `expected` | what a connection remembers about a command in progress |
//! | `errors` | the errors that several commands share |

pub(crate) mod call;
pub(crate) mod errors;
pub(crate) mod expected;
pub(crate) mod script_reads;
pub(crate) mod sender;
pub(crate) mod session;
