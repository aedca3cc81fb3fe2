//! Who may use the listener, and the limits for clients that have not shown it yet.
//! The crate `outboard-access` has what a user may do.
//!
//! | file | job |
//! | --- | --- |
//! | `credentials` | the certificate and the users in use, and their replacements |
//! | `logins` | the thread that checks passwords |
//! | `newcomers` | connections without a login, which give way to others |
//! | `directory` | the users of the cluster and of the file together |
//! | `revocations` | the users after a restore to an earlier moment |
//! | `file_link` | a user that both the cluster and the file have |
//! | `modifiers` `definition` | how ACL SETUSER changes a user, and how the cluster stores it |
//! | `narrowing` | whether one version of a user allows more than another |
//! | `users` | the users file |
//! | `user` | one user |
//! | `passwords` | the hashes of passwords |
//! | `patterns` | which patterns of keys and channels are valid |
//! | `rules` | which rules for commands are valid, and how one is added |
//! | `names` | which commands and categories a rule can name |
//! | `source` | the address by which these limits are counted |

pub(crate) mod credentials;
pub(crate) mod definition;
pub(crate) mod directory;
mod file_link;
pub(crate) mod logins;
pub(crate) mod modifiers;
pub(crate) mod names;
mod narrowing;
pub(crate) mod newcomers;
pub(crate) mod passwords;
pub(crate) mod patterns;
pub(crate) mod revocations;
pub(crate) mod rules;
pub(crate) mod seen_lines;
pub(crate) mod source;
pub(crate) mod user;
pub(crate) mod users;
