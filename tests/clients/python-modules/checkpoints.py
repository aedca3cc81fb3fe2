"""Runs a graph of LangGraph on its Redis checkpointer, and compares it with one on the checkpointer in memory."""

import operator
from typing import Annotated, TypedDict

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.redis import RedisSaver
from langgraph.graph import START, StateGraph
from langgraph.graph.state import CompiledStateGraph
from langgraph.types import Command, interrupt

from course import expect, steps, url

THREADS: list[RunnableConfig] = [{"configurable": {"thread_id": f"chat-{number}@example"}} for number in range(5)]


class State(TypedDict):
    lines: Annotated[list[str], operator.add]


Graph = CompiledStateGraph[State, None, State, State]


def draft(state: State) -> State:
    return {"lines": [f"draft of «{state['lines'][-1]}»"]}


def review(state: State) -> State:
    """Stops the graph until a later call resumes it from its checkpoint."""
    return {"lines": [interrupt(len(state["lines"]))]}


def build(saver: BaseCheckpointSaver[str]) -> Graph:
    return StateGraph(State).add_sequence([draft, review]).add_edge(START, "draft").compile(checkpointer=saver)


def advance(graph: Graph, thread: RunnableConfig, number: int) -> object:
    """Begins a round or resumes the one that has stopped, and returns the lines."""
    if graph.get_state(thread).next:
        return graph.invoke(Command(resume=f"approval {number}"), thread)["lines"]
    return graph.invoke({"lines": [f"question {number}"]}, thread)["lines"]


def history(graph: Graph, thread: RunnableConfig, source: str | None = None, limit: int | None = None) -> list[object]:
    states = graph.get_state_history(thread, filter={"source": source} if source else None, limit=limit)
    return [(state.values, state.next, (state.metadata or {})["step"]) for state in states]


def main() -> None:
    model = build(InMemorySaver())
    with RedisSaver.from_conn_string(url()) as saver:
        saver.setup()
        graph = build(saver)
        for number in steps():
            thread = THREADS[number % len(THREADS)]
            expect(advance(graph, thread, number), advance(model, thread, number), f"step {number}")
    # A new checkpointer has nothing but what the server has kept.
    with RedisSaver.from_conn_string(url()) as saver:
        saver.setup()
        graph = build(saver)
        saver.delete_thread(THREADS[0]["configurable"]["thread_id"])
        expect(history(graph, THREADS[0]), [], "the deleted thread")
        for thread in THREADS[1:]:
            expect(history(graph, thread), history(model, thread), "the history")
            expect(history(graph, thread, "input", 2), history(model, thread, "input", 2), "the last two inputs")
    print(f"verified {len(THREADS)} threads")


if __name__ == "__main__":
    main()
