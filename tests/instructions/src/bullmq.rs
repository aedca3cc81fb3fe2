//! The commands that BullMQ sends for `tests/clients/node/bullmq_rate.mjs`, with the scripts of its
//! installed package. A job is one script that adds it, and one that completes it and takes the next.

use crate::machine::{START_MS, Words};
use anyhow::{Context, Result};
use bytes::Bytes;
use std::path::Path;

const PREFIX: &str = "bull:rate:";
/// The number of jobs that the worker holds. As many wait.
const ACTIVE_JOBS: usize = 50;

const ADD_KEYS: &str = "wait paused meta id completed delayed active events marker";
const WORKER_KEYS: &str = "wait active prioritized events stalled limiter delayed paused meta pc";

/// Options in MessagePack.
const ADD_OPTIONS: &[u8] = b"\xde\x00\x02\xa8attempts\x00\xb0removeOnComplete\xc3";
const WORKER_OPTIONS: &[u8] = b"\xde\x00\x0b\xa5token\xd9\x2600000000-0000-4000-8000-000000000000:1\xa4name\xc0\
    \xa8keepJobs\xde\x00\x01\xa5count\x00\xa7limiter\xc0\xaclockDuration\xcd\x75\x30\xa8attempts\x00\
    \xaemaxMetricsSize\xa0\xa4fpof\xc2\xa4cpof\xc2\xa4idof\xc2\xa4rdof\xc2";

pub(crate) struct Queue {
    add: Script,
    take: Script,
    finish: Script,
    completed: u64,
}

impl Queue {
    pub(crate) fn new(package: &Path) -> Result<Queue> {
        let [add, take, finish] =
            ["addStandardJob-9", "moveToActive-11", "moveToFinished-14"].map(|name| Script::read(package, name));
        Ok(Queue { add: add?, take: take?, finish: finish?, completed: 0 })
    }

    /// Loads the scripts, adds jobs, and takes half of them.
    pub(crate) fn start(&self) -> Vec<Words> {
        let load = |script: &Script| vec!["SCRIPT".into(), "LOAD".into(), script.source.clone()];
        let arguments = [PREFIX.into(), START_MS.to_string().into(), WORKER_OPTIONS.into()];
        let take = self.take.call(&format!("{WORKER_KEYS} marker"), &arguments);
        let loads = [&self.add, &self.take, &self.finish].map(load).to_vec();
        [loads, vec![self.add(); 2 * ACTIVE_JOBS], vec![take; ACTIVE_JOBS]].concat()
    }

    /// Adds this many jobs, and completes as many.
    pub(crate) fn jobs(&mut self, count: usize) -> Vec<Words> {
        let mut commands = vec![self.add(); count];
        commands.extend((0..count).map(|_| self.complete()));
        commands
    }

    fn add(&self) -> Words {
        let time = (START_MS as f64).to_be_bytes();
        let job = [b"\x9a\xaa", PREFIX.as_bytes(), b"\xa0\xa4echo\xcb", &time, &[0xc0; 6]].concat();
        self.add.call(ADD_KEYS, &[job.into(), r#"{"number":1}"#.into(), ADD_OPTIONS.into()])
    }

    fn complete(&mut self) -> Words {
        self.completed += 1;
        let id = self.completed;
        let texts = format!("{id} {START_MS} returnvalue 1 completed 1 {PREFIX}");
        let mut arguments: Words = texts.split(' ').map(|text| text.to_owned().into()).collect();
        arguments.extend([WORKER_OPTIONS.into(), Bytes::new()]);
        self.finish.call(&format!("{WORKER_KEYS} completed {id} metrics:completed marker"), &arguments)
    }
}

struct Script {
    source: Bytes,
    sha: Bytes,
}

impl Script {
    fn read(package: &Path, name: &str) -> Result<Script> {
        let path = package.join(format!("dist/esm/scripts/{name}.js"));
        let hint = || format!("no script in {}; run `npm ci` in tests/clients/node, or pass --bullmq", path.display());
        let module = std::fs::read_to_string(&path).with_context(hint)?;
        let source = module.split('`').nth(1).with_context(hint)?;
        Ok(Script { sha: sha1_smol::Sha1::from(source).digest().to_string().into(), source: source.to_owned().into() })
    }

    fn call(&self, keys: &str, arguments: &[Bytes]) -> Words {
        let keys: Words = keys.split(' ').map(|key| format!("{PREFIX}{key}").into()).collect();
        [&["EVALSHA".into(), self.sha.clone(), keys.len().to_string().into()], &keys[..], arguments].concat()
    }
}
