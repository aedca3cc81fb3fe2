"""Runs jobs through two `rq worker` processes with RQ's scheduler."""

from datetime import timedelta

import redis
from rq import Queue, Retry, Worker
from rq.job import Job

from common import expect, is_delayed, perform, run_jobs, url, wait_for, worker

client = redis.Redis.from_url(url())


def square(number: int) -> int:
    return perform(client, number)


def main() -> None:
    queue = Queue(connection=client)
    enqueued: list[Job] = []

    def enqueue(number: int) -> None:
        if is_delayed(number):
            job = queue.enqueue_in(timedelta(seconds=1), "rq_queue.square", number, result_ttl=3_600)
        else:
            # RQ uses WATCH for a job that depends on another.
            previous = enqueued[-1] if number % 50 == 8 else None
            retry = Retry(max=1, interval=1)
            job = queue.enqueue("rq_queue.square", number, retry=retry, depends_on=previous, result_ttl=3_600)
        enqueued.append(job)

    command = ["-m", "rq.cli", "worker", "--url", url(), "--with-scheduler", "--logging_level", "CRITICAL"]
    # If two workers release dependent jobs at once, RQ leaves one to its maintenance, with Redis too.
    # That is due every ten minutes by default, and an idle worker wakes 15 s before its TTL ends.
    command += ["--maintenance-interval", "1", "--worker-ttl", "17"]
    with worker(*command), worker(*command):
        wait_for("both workers to register", lambda: Worker.count(connection=client) == 2)
        jobs = run_jobs(client, enqueue)
        wait_for("all jobs to be finished", lambda: queue.finished_job_registry.count == jobs)
        for number, job in enumerate(enqueued):
            expect(job.return_value(), number * number, f"the result of job {number}")
        registries = [queue.started_job_registry, queue.scheduled_job_registry, queue.failed_job_registry]
        expect([queue.count, *(registry.count for registry in registries)], [0] * 4, "jobs that are left")
    expect(Worker.count(connection=client), 0, "workers that are registered after their end")
    print(f"verified {jobs} jobs")


if __name__ == "__main__":
    main()
