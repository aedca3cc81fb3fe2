//! What a node needs around it in this process: its settings, its data directory, its listeners,
//! and the service manager.

pub(crate) mod cluster_file;
pub(crate) mod config;
pub(crate) mod footprint;
pub(crate) mod http;
pub(crate) mod local;
pub(crate) mod memory;
pub(crate) mod new_node;
pub(crate) mod owner;
pub(crate) mod redis;
pub(crate) mod redis_args;
pub(crate) mod redis_serving;
mod redis_sockets;
pub(crate) mod reload;
pub(crate) mod supervisor;
mod watched_files;
