//! Queues of jobs. A worker takes a job for the time of a lease, and waits if there is none. A job
//! that is not done when its lease ends goes to another worker, so each one runs at least once.

use outboard_sdk::{Counter, Error, Key, Options, Reply, Result, Row, Rows, Store, Value, Wait, command};

outboard_sdk::engine! {
    name: "job-queue",
    version: "2.0.0",
    layout: "job-queue/2",
    tables: {
        JOBS: Rows<Job> = 0,
        /// A table of their own, so that a lease does not write a large payload again.
        PAYLOADS: Rows<Payload> = 1,
        JOB_IDS: Counter = 2,
    },
    commands: [push, take, renew, done, wake],
}

#[derive(Row)]
#[index(by_due: queue, due_ms)]
struct Job {
    #[key]
    queue: Key,
    #[key]
    id: u64,
    /// How often the job was taken. A worker names it, which shows that the lease is still its own.
    attempt: u64,
    /// When a worker can take the job: at the end of its delay or of its lease.
    due_ms: u64,
}

impl Job {
    /// The job's timer is named after its id, so a new one replaces the last.
    fn postpone(&mut self, store: &mut Store, by_ms: u32) -> Result<()> {
        self.due_ms = store.now_ms() + u64::from(by_ms);
        store.schedule_as(self.id, self.due_ms, ("WAKE", &self.queue))
    }
}

#[derive(Row)]
struct Payload {
    #[key]
    id: u64,
    payload: Value,
}

#[derive(Reply)]
struct Lease {
    id: u64,
    attempt: u64,
    payload: Value,
}

const LEASE_LOST: Error = Error::constant("LOST the job is done, or another worker has taken it");

#[derive(Options)]
struct PushOptions {
    #[option("DELAY ms")]
    delay_ms: Option<u32>,
}

/// PUSH queue payload -- adds a job and returns its id.
#[command(write)]
fn push(store: &mut Store, queue: Key, payload: Value, options: PushOptions) -> Result<u64> {
    let id = JOB_IDS.next(store);
    let mut job = Job { queue, id, attempt: 0, due_ms: store.now_ms() };
    match options.delay_ms {
        Some(delay_ms) => job.postpone(store, delay_ms)?,
        None => wake(store, job.queue.clone())?,
    }
    JOBS.insert(store, &job)?;
    PAYLOADS.put(store, &Payload { id, payload })?;
    Ok(id)
}

/// WAKE queue -- lets waiting workers try in the order of their arrival, until one finds nothing. A
/// timer runs it when a job becomes due.
#[command(write)]
fn wake(store: &mut Store, queue: Key) -> Result<()> {
    store.wake(&queue, u64::MAX);
    Ok(())
}

#[derive(Options)]
struct TakeOptions {
    #[option("LEASE ms", default = 30_000)]
    lease_ms: u32,
    #[option("WAIT ms")]
    wait_ms: Option<u64>,
}

/// TAKE queue -- leases the job that has been due the longest, or returns nil. WAIT 0 waits forever.
#[command(write, waits, takes)]
fn take(store: &mut Store, queue: Key, options: TakeOptions) -> Result<Option<Lease>> {
    let Some(mut job) = JOBS.by_due(store, (&queue, ..=store.now_ms())).first() else {
        if let Some(wait_ms) = options.wait_ms {
            store.wait(Wait::on([&queue], wait_ms));
        }
        return Ok(None);
    };
    job.attempt += 1;
    job.postpone(store, options.lease_ms)?;
    JOBS.put(store, &job)?;
    let Payload { id, payload } = PAYLOADS.get(store, job.id).expect("every job has a payload");
    Ok(Some(Lease { id, attempt: job.attempt, payload }))
}

/// RENEW queue id attempt ms -- lets a lease end after this time. With 0, it returns the job.
#[command(write)]
fn renew(store: &mut Store, queue: Key, id: u64, attempt: u64, lease_ms: u32) -> Result<()> {
    let mut job = leased(store, &queue, id, attempt)?;
    job.postpone(store, lease_ms)?;
    JOBS.put(store, &job)
}

/// DONE queue id attempt -- removes a job, unless another worker has taken it.
#[command(write, takes)]
fn done(store: &mut Store, queue: Key, id: u64, attempt: u64) -> Result<()> {
    leased(store, &queue, id, attempt)?;
    JOBS.remove(store, (queue, id));
    PAYLOADS.remove(store, id);
    store.cancel_timer(id);
    Ok(())
}

fn leased(store: &Store, queue: &Key, id: u64, attempt: u64) -> Result<Job> {
    JOBS.get(store, (queue, id)).filter(|job| job.attempt == attempt && attempt > 0).ok_or(LEASE_LOST)
}
