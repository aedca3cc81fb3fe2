//! The flags that choose the servers of a run and name their programs.

use super::peer::{LEASE_FLAG, Peer};
use crate::flags::Flags;
use crate::outboard;
use anyhow::{Result, bail, ensure};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The flags for the servers that `redis`, `distant` and `large` have in common.
pub(crate) const USAGE: &str = "--outboard <path> --against <[name=]path> --kvrocks <path> --peers <lease,valkey,…>";

/// Returns the chosen servers, and builds Outboard if no flag names it. `implied` lists the
/// servers that need no flag: redis-server, Outboard with a lease, and the variants of Valkey.
pub(crate) fn programs(flags: &Flags, implied: &[Peer]) -> Result<BTreeMap<Peer, PathBuf>> {
    let mut programs: BTreeMap<Peer, PathBuf> = BTreeMap::new();
    for value in flags.all("--against") {
        let (peer, program) = other_build(value)?;
        ensure!(programs.insert(peer, program).is_none(), "--against names the server {} twice", peer.name());
    }
    programs.extend(flags.path("--valkey").map(|folder| (Peer::Valkey, folder.join("valkey-server"))));
    programs.extend(flags.path("--kvrocks").map(|program| (Peer::Kvrocks, program)));
    programs.extend(flags.path("--raft-kv").map(|program| (Peer::RaftKv, program)));
    let chosen: Option<Vec<&str>> = flags.get("--peers").map(|names| names.split(',').collect());
    let outboard = outboard::program(flags)?;
    for &peer in implied {
        if peer != peer.plain() {
            let variant = programs.get(&peer.plain()).map(|program| (peer, program.clone()));
            programs.extend(variant);
        } else if peer != Peer::Leased {
            programs.insert(peer, "redis-server".into());
        } else if outboard::has_start_flag(&outboard, LEASE_FLAG)? {
            programs.insert(peer, outboard.clone());
        } else {
            let is_chosen = chosen.as_ref().is_some_and(|names| names.contains(&peer.name()));
            ensure!(!is_chosen, "{} lacks {LEASE_FLAG}; remove lease from --peers", outboard.display());
        }
    }
    programs.insert(Peer::Outboard, outboard);
    if let Some(chosen) = chosen {
        let mut names: Vec<&str> = programs.keys().map(|peer| peer.name()).collect();
        names.dedup();
        if let Some(name) = chosen.iter().copied().find(|name| !names.contains(name)) {
            bail!("there is no peer {name}; give its path, or choose from {}", names.join(", "));
        }
        programs.retain(|peer, _| *peer == Peer::Outboard || chosen.contains(&peer.name()));
    }
    Ok(programs)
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
