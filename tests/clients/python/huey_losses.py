"""Keeps a ledger of Huey's tasks and their results; ../README.md describes the protocol."""

from datetime import datetime

from huey import RedisHuey
from huey.api import Task

from common import is_delayed
from ledger import DELAY_S, holding, perform, record, serve
from steps import load_recipe


class ObservedHuey(RedisHuey):  # type: ignore[misc]
    """Records the tasks that a consumer has popped and then drops after an error."""

    def execute(self, task: Task, timestamp: datetime | None = None) -> object:
        with holding(task.args):
            return super().execute(task, timestamp)

    def enqueue(self, task: Task) -> object:
        with holding(task.args):
            return super().enqueue(task)


huey = ObservedHuey("jobs", connection_pool=load_recipe()["client"].connection_pool)
job = huey.task(retries=1, retry_delay=DELAY_S)(perform)


def enqueue(number: int) -> None:
    huey.enqueue(job.s(number, delay=DELAY_S if is_delayed(number) else None))


def read_stored() -> list[int]:
    return [task.args[0] for task in huey.pending() + huey.scheduled()]


if __name__ == "__main__":
    serve(enqueue, [["-m", "huey.bin.huey_consumer", "huey_losses.huey", "--quiet", "--workers", "8"]], read_stored)

    # The result of a failed attempt is an error.
    for result in map(huey.serializer.deserialize, huey.all_results().values()):
        if isinstance(result, int):
            record("result", result)
