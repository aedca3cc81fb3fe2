"""Runs jobs through `celery worker`, with the server as broker and result backend."""

import redis
from celery import Celery
from celery.result import AsyncResult

from common import TIMEOUT_S, PlannedFailure, expect, is_delayed, perform, run_jobs, url, wait_for, worker

app = Celery("celery_queue", broker=url(), backend=url())
client = redis.Redis.from_url(url())


@app.task(name="square", acks_late=True, autoretry_for=(PlannedFailure,), default_retry_delay=1)
def square(number: int) -> int:
    return perform(client, number)


def main() -> None:
    results: list[AsyncResult[int]] = []

    def enqueue(number: int) -> None:
        results.append(square.apply_async((number,), countdown=1 if is_delayed(number) else 0))

    with worker("-m", "celery", "--quiet", "--app", "celery_queue", "worker", "--concurrency", "3"):
        # Remote control goes through PUBLISH and PSUBSCRIBE.
        wait_for("the worker to answer a ping", lambda: app.control.ping(limit=1))
        jobs = run_jobs(client, enqueue)
        for number, result in enumerate(results):
            expect(result.get(timeout=TIMEOUT_S), number * number, f"the result of job {number}")
        wait_for("all jobs to be acknowledged", lambda: not client.exists("celery", "unacked", "unacked_index"))
    print(f"verified {jobs} jobs")


if __name__ == "__main__":
    main()
