//! A producer and a worker of one list, and the record of what they have seen.

use outboard_tests::{Redis, Reply, wait_for};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The pause after each command, which leaves the processor to the nodes.
const PAUSE: Duration = Duration::from_millis(10);

pub(super) struct Queue {
    record: Arc<Mutex<Record>>,
    threads: Vec<JoinHandle<()>>,
}

struct Record {
    /// Where the clients connect. `None` ends them.
    address: Option<SocketAddr>,
    produces: bool,
    /// The number of the next job.
    next: u64,
    /// When the push of each job was acknowledged, in milliseconds since 1970.
    acknowledged: BTreeMap<u64, u64>,
    /// How often the worker has got each job.
    delivered: BTreeMap<u64, u32>,
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().expect("no client has failed")
}

impl Queue {
    pub(super) fn start(address: SocketAddr) -> Queue {
        let (acknowledged, delivered) = Default::default();
        let record = Record { address: Some(address), produces: true, next: 0, acknowledged, delivered };
        let record = Arc::new(Mutex::new(record));
        let threads = [produce, work].map(|step| {
            let record = record.clone();
            std::thread::spawn(move || run_client(&record, step))
        });
        Queue { record, threads: threads.into() }
    }

    pub(super) fn point_at(&self, address: SocketAddr) {
        lock(&self.record).address = Some(address);
    }

    /// Waits until the worker has got ten jobs that are pushed from now on.
    pub(super) fn wait_for_more(&self) {
        let first = self.next_job();
        wait_for("more jobs", || (lock(&self.record).delivered.range(first..).count() >= 10).then_some(()));
    }

    pub(super) fn next_job(&self) -> u64 {
        lock(&self.record).next
    }

    /// Asserts that the worker has got all jobs that were acknowledged until this time.
    pub(super) fn assert_delivered_until(&self, time_ms: u64) {
        let record = lock(&self.record);
        let due = Vec::from_iter(record.acknowledged.iter().filter(|(_, at_ms)| **at_ms <= time_ms));
        assert!(!due.is_empty(), "the standby has promised nothing");
        assert!(due.iter().all(|(job, _)| record.delivered.contains_key(job)), "a job is lost");
    }

    /// When the first push was acknowledged, in milliseconds since 1970.
    pub(super) fn first_acknowledged_ms(&self) -> u64 {
        *lock(&self.record).acknowledged.values().next().expect("a job was pushed")
    }

    pub(super) fn longest_pause_since(&self, first: u64) -> Duration {
        let times = Vec::from_iter(lock(&self.record).acknowledged.range(first.saturating_sub(1)..).map(|it| *it.1));
        Duration::from_millis(times.array_windows().map(|[before, after]| after - before).max().unwrap_or(0))
    }

    /// Asserts that each job from this one on was acknowledged, and delivered once.
    pub(super) fn finish_with_each_job_once_since(mut self, first: u64) {
        lock(&self.record).produces = false;
        let jobs = first..self.next_job();
        wait_for("all jobs", || jobs.clone().all(|job| lock(&self.record).delivered.contains_key(&job)).then_some(()));

        lock(&self.record).address = None;
        self.threads.drain(..).for_each(|thread| thread.join().expect("no client has failed"));
        let record = lock(&self.record);
        for job in jobs {
            assert_eq!((record.acknowledged.contains_key(&job), record.delivered[&job]), (true, 1), "job {job}");
        }
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        if let Ok(mut record) = self.record.lock() {
            record.address = None;
        }
    }
}

/// Repeats a step, and connects again when it fails or the address changes.
fn run_client(record: &Mutex<Record>, step: fn(&Mutex<Record>, &mut Redis) -> Option<()>) {
    let mut connection: Option<(SocketAddr, Redis)> = None;
    while let Some(address) = { lock(record).address } {
        connection.take_if(|(at, _)| *at != address);
        connection = connection.or_else(|| Some((address, Redis::connect(address).ok()?)));
        connection.take_if(|(_, redis)| step(record, redis).is_none());
        std::thread::sleep(PAUSE);
    }
}

fn produce(record: &Mutex<Record>, redis: &mut Redis) -> Option<()> {
    let job = {
        let mut record = lock(record);
        if !record.produces {
            return Some(());
        }
        record.next += 1;
        record.next - 1
    };

    redis.try_call(["LPUSH", "jobs", &job.to_string()]).ok().filter(|reply| !reply.is_error())?;
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is set").as_millis();
    lock(record).acknowledged.insert(job, now_ms as u64);
    Some(())
}

fn work(record: &Mutex<Record>, redis: &mut Redis) -> Option<()> {
    if let Reply::Array(popped) = redis.try_call(["BRPOP", "jobs", "1"]).ok().filter(|reply| !reply.is_error())?
        && let [_, Reply::Bulk(job)] = &popped[..]
    {
        let job = str::from_utf8(job).ok().and_then(|job| job.parse().ok()).expect("a job is a number");
        *lock(record).delivered.entry(job).or_default() += 1;
    }
    Some(())
}
