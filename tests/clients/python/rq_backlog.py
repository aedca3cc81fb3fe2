"""RQ with large backlogs; ../README.md describes the scenarios, the arguments and the output."""

import random
import time
import uuid
from collections.abc import Callable
from datetime import datetime, timedelta, timezone

import redis
from redis.client import Pipeline
from rq import Queue, SimpleWorker
from rq.job import Job, JobStatus

from common import expect, expect_disk_full, run_scenario, timed, url

# Number of jobs that one pipeline creates.
BATCH = 200
# Number of due jobs that RQ's scheduler enqueues in one round.
SCHEDULER_ROUND = 1_000
# Number of jobs that run after a backlog has reached its queue.
SAMPLE = 10
ARGUMENT_BYTES = 10_000

client = redis.Redis.from_url(url(), socket_timeout=10)
queue = Queue(connection=client)


def work(on: Queue, max_jobs: int | None = None, with_scheduler: bool = False) -> None:
    """Runs a worker until its queue is empty. A worker that meets an error logs it and quits."""
    worker = SimpleWorker([on], connection=client)
    worker.work(burst=True, logging_level="ERROR", max_jobs=max_jobs, with_scheduler=with_scheduler)


def create(count: int, create_one: Callable[[Pipeline], Job]) -> list[Job]:
    """Creates jobs in pipelines."""
    jobs: list[Job] = []
    while len(jobs) < count:
        with client.pipeline(transaction=False) as pipeline:
            jobs += [create_one(pipeline) for _ in range(min(BATCH, count - len(jobs)))]
            pipeline.execute()
    return jobs


def expect_enqueued(on: Queue, jobs: list[Job], finished: int, result: int) -> None:
    """Checks that each job is either in the queue or finished, once, and the results of the latter."""
    done = on.finished_job_registry.get_job_ids()
    expect((len(done), on.count), (finished, len(jobs) - finished), "finished and enqueued jobs")
    expect(set(done + on.job_ids) ^ {job.id for job in jobs}, set(), "missing or unknown jobs")
    expect([Job.fetch(each, client).return_value() for each in done], [result] * finished, "the results")


def registry(entries: int) -> float:
    """A worker starts, and removes the expired entries, which are all but 100, from the registry of finished jobs."""
    finished = queue.finished_job_registry
    expired = time.time() - 3_600
    for first in range(0, entries, 2_000):
        numbers = range(first, min(first + 2_000, entries))
        client.zadd(finished.key, {str(uuid.uuid4()): int(expired - number / 100) for number in numbers})
    live = {str(uuid.uuid4()): int(expired) + 86_400 for _ in range(100)}
    client.zadd(finished.key, live)
    job = queue.enqueue(len, "abc")
    seconds = timed(lambda: work(queue))
    expect(client.zcard(finished.key), len(live) + 1, "the number of entries in the registry")
    expect(set(finished.get_job_ids()), {*live, job.id}, "the entries in the registry")
    expect(job.return_value(), 3, "the result")
    return seconds


def due(count: int) -> float:
    """The scheduler enqueues large jobs that are due together."""
    past = datetime.now(timezone.utc) - timedelta(minutes=1)

    def schedule(pipeline: Pipeline) -> Job:
        # RQ compresses the arguments, so they are random.
        job = queue.create_job(len, (random.randbytes(ARGUMENT_BYTES),), result_ttl=3_600)
        return queue.schedule_job(job, past, pipeline)

    jobs = create(count, schedule)
    rounds = -(-count // SCHEDULER_ROUND)
    seconds = sum(timed(lambda: work(queue, SAMPLE, with_scheduler=True)) for _ in range(rounds))
    expect(queue.scheduled_job_registry.count, 0, "scheduled jobs")
    expect_enqueued(queue, jobs, min(count, rounds * SAMPLE), ARGUMENT_BYTES)
    return seconds


def dependents(count: int) -> float:
    """A job finishes, and its worker enqueues the jobs that depend on it."""
    parent = queue.enqueue(len, "parent")
    later = Queue("later", connection=client)

    def defer(pipeline: Pipeline) -> Job:
        # `enqueue` does the same, with several round trips for each job.
        job = later.create_job(len, ("abc",), depends_on=parent, status=JobStatus.DEFERRED, result_ttl=3_600)
        job.register_dependency(pipeline)
        job.save(pipeline)
        return job

    jobs = create(count, defer)
    seconds = timed(lambda: work(queue))
    expect_enqueued(queue, [parent], 1, 6)
    expect((later.deferred_job_registry.count, later.count), (0, count), "deferred and enqueued jobs")
    work(later, SAMPLE)
    expect_enqueued(later, jobs, min(count, SAMPLE), 3)
    return seconds


def dependencies(count: int) -> float:
    """A job is enqueued that depends on many others. RQ watches all of them."""
    parents = create(count, lambda pipeline: queue.enqueue(len, "abc", pipeline=pipeline))
    seconds = timed(lambda: queue.enqueue(len, "child", depends_on=parents))
    expect((queue.deferred_job_registry.count, queue.count), (1, count), "deferred and enqueued jobs")
    return seconds


def enqueue(count: int) -> float:
    """Leaves jobs for `work_off`."""
    return timed(lambda: [queue.enqueue(len, "abc") for _ in range(count)])


def work_off(count: int) -> float:
    """A worker starts while the disk is full, and finishes all jobs."""
    jobs = queue.jobs
    seconds = timed(lambda: work(queue, with_scheduler=True))
    expect_enqueued(queue, jobs, count, 3)
    expect_disk_full(lambda: queue.enqueue(len, random.randbytes(ARGUMENT_BYTES)))
    return seconds


if __name__ == "__main__":
    scenarios = {"registry": registry, "due": due, "dependents": dependents, "dependencies": dependencies}
    run_scenario({**scenarios, "enqueue": enqueue, "work-off": work_off})
