"""Keeps a ledger of Huey's tasks and their results; ../README.md describes the protocol."""

from datetime import datetime

from huey import RedisHuey
from huey.api import Task

from common import is_delayed
from ledger import DELAY_S, holding, meet_flood, perform, perform_child, record, serve
from steps import load_recipe


def numbers_of(tasks: list[Task]) -> list[int]:
    """Leaves out the children."""
    return [task.args[0] for task in tasks if task.name == "job"]


class ObservedHuey(RedisHuey):  # type: ignore[misc]
    """Records the tasks that a consumer has popped and then drops after an error."""

    def execute(self, task: Task, timestamp: datetime | None = None) -> object:
        with holding(numbers_of([task])):
            return super().execute(task, timestamp)

    def enqueue(self, task: Task) -> object:
        with holding(numbers_of([task])):
            return super().enqueue(task)


huey = ObservedHuey("jobs", connection_pool=load_recipe()["pool"])
child = huey.task()(perform_child)


def run(number: int) -> int:
    meet_flood(number, child)
    return perform(number)


# Huey names a task after its module, which is `__main__` in the producer.
run.__module__ = "huey_losses"
job = huey.task(name="job", retries=1, retry_delay=DELAY_S)(run)


def enqueue(number: int) -> None:
    huey.enqueue(job.s(number, delay=DELAY_S if is_delayed(number) else None))


def read_stored() -> list[int]:
    return numbers_of(huey.pending() + huey.scheduled())


if __name__ == "__main__":
    serve(enqueue, [["-m", "huey.bin.huey_consumer", "huey_losses.huey", "--quiet", "--workers", "8"]], read_stored)

    # The result of a failed attempt is an error.
    for result in map(huey.serializer.deserialize, huey.all_results().values()):
        if isinstance(result, int):
            record("result", result)
