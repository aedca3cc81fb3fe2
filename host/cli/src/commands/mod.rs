//! The commands, each with its flags. Those that judge a cluster are sequences of steps from `ask`,
//! `decide` and `show`; `status` is the shortest example. In the tables here and in the folders
//! below, a module uses only those of later rows.
//!
//! | module | job |
//! | --- | --- |
//! | `engine` | lists the subcommands of `engine` |
//! | `kubernetes` | the two Jobs of the Helm chart |
//! | `engine_authoring` | for authors: `engine new`, `add`, `build`, `test` and `dev` |
//! | `demo` | a cluster in this process, with a shell |
//! | `shell` | runs commands from a terminal or a script |
//! | `engine_operating` | for operators: `engine upgrade`, `rollback`, `push` and the others |
//! | `data`, `scan`, `watch`, `table`, `timer`, `trigger`, `import`, `export`, `bench` | work with data |
//! | `status`, `top`, `debug`, `limits`, `queues`, `time`, `leader`, `member`, `client`, `audit` | manage a cluster |
//! | `standby` | moves a cluster to another region |
//! | `join`, `cluster`, `recover`, `config`, `redis` | set up nodes |
//! | `start` | runs a node |
//! | `discovery` | how nodes with a shared secret find their cluster, and replace their old members |
//! | `token` | join tokens, also for the modules above |
//! | `backup` | backups and archives, also those of `start` |
//! | `explain`, `manual`, `precompile` | need no cluster |
//! | `ask`, `show` | requests that print nothing; text and JSON that ask nothing |
//! | `decide` | pure verdicts on the answers of a cluster |

mod ask;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod bench;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod config;
pub(crate) mod data;
pub(crate) mod debug;
mod decide;
pub(crate) mod demo;
mod discovery;
pub(crate) mod engine;
pub(crate) mod engine_authoring;
mod engine_operating;
pub(crate) mod explain;
pub(crate) mod export;
pub(crate) mod import;
pub(crate) mod join;
pub(crate) mod kubernetes;
pub(crate) mod leader;
pub(crate) mod limits;
pub(crate) mod manual;
pub(crate) mod member;
pub(crate) mod precompile;
pub(crate) mod queues;
pub(crate) mod recover;
pub(crate) mod redis;
pub(crate) mod scan;
pub(crate) mod shell;
mod show;
pub(crate) mod standby;
pub(crate) mod start;
pub(crate) mod status;
pub(crate) mod table;
pub(crate) mod time;
pub(crate) mod timer;
pub(crate) mod token;
pub(crate) mod top;
pub(crate) mod trigger;
pub(crate) mod watch;
