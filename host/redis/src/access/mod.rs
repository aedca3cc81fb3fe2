//! Who may use the listener, and the limits for clients that have not shown it yet.
//!
//! | file | job |
//! | --- | --- |
//! | `credentials` | the certificate and the users in use, and their replacements |
//! | `logins` | the thread that checks passwords |
//! | `newcomers` | connections without a login, which give way to others |
//! | `users` | the users file |
//! | `patterns` | the keys and channels of a user |
//! | `rules` | the commands of a user |
//! | `source` | the address by which these limits are counted |

pub(crate) mod credentials;
pub(crate) mod logins;
pub(crate) mod newcomers;
pub(crate) mod patterns;
pub(crate) mod rules;
pub(crate) mod source;
pub(crate) mod users;
