"""Keeps a ledger of RQ's jobs; ../README.md describes the protocol."""

import sys
from datetime import timedelta

from rq import Queue, Retry, SimpleWorker

from common import is_delayed
from ledger import DELAY_S, perform, serve
from steps import load_recipe

WORKERS = 3

recipe = load_recipe()
queue = Queue(connection=recipe["client"])


def enqueue(number: int) -> None:
    if is_delayed(number):
        queue.enqueue_in(timedelta(seconds=DELAY_S), perform, number, job_id=str(number), retry=Retry(1))
    else:
        queue.enqueue(perform, number, job_id=str(number), retry=Retry(1))


def read_stored() -> list[int]:
    """A job's hash alone does not count, because nothing leads a worker or an operator to it."""
    ids = queue.job_ids + queue.intermediate_queue.get_job_ids()
    for registry in queue.scheduled_job_registry, queue.started_job_registry, queue.failed_job_registry:
        ids += registry.get_job_ids(cleanup=False)
    return [int(each) for each in ids if queue.fetch_job(each)]


if __name__ == "__main__":
    if sys.argv[1] == "worker":
        # It sends the same commands as the worker of the recipe, but does not fork for each job.
        worker = SimpleWorker([queue], connection=recipe["client"], worker_ttl=20)
        worker.work(logging_level="CRITICAL", with_scheduler=True)
    else:
        serve(enqueue, [[__file__, "worker"]] * WORKERS, read_stored)
