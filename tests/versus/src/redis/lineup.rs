//! The flags that choose the servers of a run and name their programs.

use super::peer::{LEASE_FLAG, Peer};
use crate::outboard;
use anyhow::{Result, bail, ensure};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(crate) const FLAGS: [&str; 6] = ["--outboard", "--against", "--valkey", "--kvrocks", "--raft-kv", "--peers"];
pub(crate) const USAGE: &str =
    "[--outboard PATH] [--against [NAME=]PATH]… [--valkey DIR] [--kvrocks PATH] [--peers lease,valkey,…]";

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
            "--against" => other_build(value)?,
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

    /// Returns the chosen servers, and builds Outboard if no flag names it. `implied` lists the
    /// servers that need no flag: redis-server, Outboard with a lease, and the variants of Valkey.
    pub(crate) fn programs(&self, implied: &[Peer]) -> Result<BTreeMap<Peer, PathBuf>> {
        let mut programs = self.programs.clone();
        let outboard = programs.remove(&Peer::Outboard).map_or_else(outboard::build, Ok)?;
        for &peer in implied {
            if peer != peer.plain() {
                programs.extend(self.programs.get(&peer.plain()).map(|program| (peer, program.clone())));
            } else if peer != Peer::Leased {
                programs.insert(peer, "redis-server".into());
            } else if outboard::has_start_flag(&outboard, LEASE_FLAG)? {
                programs.insert(peer, outboard.clone());
            } else {
                let is_chosen = self.chosen.iter().flatten().any(|name| name == peer.name());
                ensure!(!is_chosen, "{} lacks {LEASE_FLAG}; remove lease from --peers", outboard.display());
            }
        }
        programs.insert(Peer::Outboard, outboard);
        if let Some(chosen) = &self.chosen {
            let mut names: Vec<&str> = programs.keys().map(|peer| peer.name()).collect();
            names.dedup();
            if let Some(name) = chosen.iter().find(|name| !names.contains(&name.as_str())) {
                bail!("there is no peer {name}; give its path, or choose from {}", names.join(", "));
            }
            programs.retain(|peer, _| *peer == Peer::Outboard || chosen.iter().any(|name| name == peer.name()));
        }
        Ok(programs)
    }
}

/// Reads the value of `--against`.
pub(crate) fn other_build(value: &str) -> Result<(Peer, PathBuf)> {
    let Some((name, path)) = value.split_once('=').filter(|(name, _)| !name.contains('/')) else {
        return Ok((Peer::UNNAMED, value.into()));
    };
    ensure!(name != Peer::Leased.name(), "a build can't have the name {name}, because another server has it");
    Ok((Peer::named(name), path.into()))
}

/// The flags that choose the published servers, with placeholders for their paths.
pub(crate) fn flags(programs: &BTreeMap<Peer, PathBuf>) -> String {
    let peers: Vec<Peer> = programs.keys().copied().filter(|it| *it == it.plain() && *it != Peer::UNNAMED).collect();
    let listed = peers.iter().filter(|peer| **peer != Peer::Outboard || peers.len() == 1);
    let names: Vec<&str> = listed.map(|peer| peer.name()).collect();
    format!("--peers {}{}", names.join(","), peers.iter().copied().map(path_flag).collect::<String>())
}

/// The flag with the path of a published server, after a space; nothing if it needs no path.
pub(crate) fn path_flag(peer: Peer) -> String {
    match peer {
        Peer::UNNAMED => String::new(),
        Peer::OtherBuild(_) => format!(" --against {}=PATH", peer.name()),
        Peer::Valkey => " --valkey DIR".to_owned(),
        Peer::Kvrocks | Peer::RaftKv => format!(" --{} PATH", peer.name()),
        _ => String::new(),
    }
}
