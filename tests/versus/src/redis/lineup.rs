//! The flags that choose the servers of a run and name their programs.

use super::peer::Peer;
use crate::outboard;
use anyhow::{Result, bail, ensure};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};

pub(crate) const FLAGS: [&str; 6] = ["--outboard", "--against", "--valkey", "--kvrocks", "--raft-kv", "--peers"];
pub(crate) const USAGE: &str =
    "[--outboard PATH] [--against [NAME=]PATH]… [--valkey DIR] [--kvrocks PATH] [--peers valkey,redis-sync,…]";

/// The values of [`FLAGS`].
#[derive(Default, Debug)]
pub(crate) struct Lineup {
    programs: BTreeMap<Peer, PathBuf>,
    /// Names of the servers that run beside Outboard; `None` for all.
    chosen: Option<Vec<String>>,
}

impl Lineup {
    pub(crate) fn set(&mut self, flag: &str, value: &str) -> Result<()> {
        let (peer, program) = match flag {
            "--outboard" => (Peer::Outboard, value.into()),
            "--against" => match value.split_once('=') {
                Some((name, path)) if !name.contains('/') => (Peer::named(name), path.into()),
                _ => (Peer::UNNAMED, value.into()),
            },
            "--valkey" => (Peer::Valkey, Path::new(value).join("valkey-server")),
            "--kvrocks" => (Peer::Kvrocks, value.into()),
            "--raft-kv" => (Peer::RaftKv, value.into()),
            "--peers" => {
                self.chosen = Some(value.split(',').map(str::to_owned).collect());
                return Ok(());
            }
            _ => bail!("unknown argument {flag}"),
        };
        ensure!(self.programs.insert(peer, program).is_none(), "{flag} names the server {} twice", peer.name());
        Ok(())
    }

    pub(super) fn valkey_benchmark(&self) -> Option<PathBuf> {
        self.programs.get(&Peer::Valkey).map(|server| server.with_file_name("valkey-benchmark"))
    }

    /// Returns the chosen servers, and builds Outboard if no flag names it. `redis` lists the
    /// configurations of redis-server, which need no flag.
    pub(crate) fn programs(&self, redis: &[Peer]) -> Result<BTreeMap<Peer, PathBuf>> {
        let mut programs = self.programs.clone();
        programs.extend(redis.iter().map(|peer| (*peer, "redis-server".into())));
        if let Entry::Vacant(entry) = programs.entry(Peer::Outboard) {
            entry.insert(outboard::build()?);
        }
        if let Some(chosen) = &self.chosen {
            let names: Vec<&str> = programs.keys().map(|peer| peer.name()).collect();
            if let Some(name) = chosen.iter().find(|name| !names.contains(&name.as_str())) {
                bail!("there is no peer {name}; give its path, or choose from {}", names.join(", "));
            }
            programs.retain(|peer, _| *peer == Peer::Outboard || chosen.iter().any(|name| name == peer.name()));
        }
        Ok(programs)
    }
}

/// The flags that choose these servers, with placeholders for their paths.
pub(crate) fn flags(peers: &[Peer]) -> String {
    let listed = peers.iter().filter(|peer| **peer != Peer::Outboard || peers.len() == 1);
    let names: Vec<&str> = listed.map(|peer| peer.name()).collect();
    let paths = peers.iter().map(|peer| match *peer {
        Peer::UNNAMED => " --against PATH".to_owned(),
        Peer::Earlier(_) => format!(" --against {}=PATH", peer.name()),
        Peer::Valkey => " --valkey DIR".to_owned(),
        Peer::Kvrocks | Peer::RaftKv => format!(" --{} PATH", peer.name()),
        Peer::Outboard | Peer::RedisSynced | Peer::Redis => String::new(),
    });
    format!("--peers {}{}", names.join(","), paths.collect::<String>())
}
