//! The latency of writes during backups, and the time of a backup and of its restore.

use super::Settings;
use super::load::{Load, SETS, beside};
use crate::figures::{in_turns, ms};
use crate::outboard::NODES;
use crate::process::{Server, free_ports, output};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

/// `kv` has two records for each key.
pub(super) fn measure(settings: &Settings) -> Result<()> {
    let requests = settings.number("--requests")?;
    let cluster = settings.filled(NODES, "1GiB", settings.number("--keys")?)?;
    let port = cluster.leaders_redis_port()?;
    let file = cluster.folder().join("all.obk");
    let save = |folder: &Path| -> Result<Value> {
        let mut command = cluster.program();
        command.arg("-c").arg(folder.join("admin.toml")).args(["-o", "json", "--timeout", "1m", "backup", "save"]);
        Ok(serde_json::from_slice(&output(command.arg(&file))?)?)
    };
    let keep_saving = |is_done: &AtomicBool| {
        while !is_done.load(Ordering::Relaxed) {
            save(cluster.folder())?;
        }
        Ok(())
    };
    let p99 = || {
        let latencies = Load { clients: 64, pipeline: 1, ..SETS }.run(port, requests)?;
        Ok([ms(latencies[latencies.len() * 99 / 100])])
    };
    let rounds = settings.number("--rounds")? as usize;
    let [[without], [with]] =
        in_turns("p99", rounds, |side| if side == 0 { p99() } else { Ok(beside(keep_saving, p99)?.1) })?;
    println!("p99 of 64 writers: {without:.1} ms, during a backup {with:.1} ms, {:.2} times", with / without);

    let began = Instant::now();
    let saved = save(cluster.folder())?;
    let saving = began.elapsed();
    let new = cluster.folder().join("new");
    let mut restore = cluster.program();
    restore.args(["backup", "restore"]).arg(&file).arg("--data-dir").arg(&new);
    let began = Instant::now();
    output(restore.args(["--listen", &format!("127.0.0.1:{}", free_ports(1)?[0])]))?;
    let restoring = began.elapsed();

    cluster.add_compiled(&new)?;
    let mut start = cluster.program();
    start.args(["start", "--http", "off", "--data-dir"]).arg(&new);
    let _node = Server::start(&mut start, &cluster.folder().join("new.log"))?;
    ensure!(save(&new)?["content"] == saved["content"], "the restored node has other records");
    println!("{} records: saved in {saving:.1?}, restored in {restoring:.1?} with the same hash", saved["records"]);
    Ok(())
}
