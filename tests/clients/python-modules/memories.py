"""Puts, replaces and deletes items in LangGraph's store with embeddings, and compares it with the store in memory."""

from langgraph.store.base import BaseStore, IndexConfig
from langgraph.store.memory import InMemoryStore
from langgraph.store.redis import RedisStore

from course import expect, expect_close, steps, url
from embedding import DIMENSIONS, embed

NAMESPACES = [("memories", "ada"), ("memories", "bo")]
INDEX: IndexConfig = {"dims": DIMENSIONS, "embed": lambda texts: [embed(text) for text in texts], "fields": ["text"]}
ITEMS_MAX = 10_000


def change(store: BaseStore, number: int) -> None:
    namespace = NAMESPACES[number % 2]
    store.put(namespace, f"note-{number}", {"text": f"likes dish{number} city{number % 7}"})
    if number % 5 == 3:
        store.put(namespace, f"note-{number - 2}", {"text": f"avoids dish{number - 2}"})
    if number % 5 == 4:
        store.delete(namespace, f"note-{number - 2}")


def compare(store: BaseStore, model: BaseStore, namespace: tuple[str, ...], query: str, limit: int = 3) -> None:
    found, expected = (one.search(namespace, query=query, limit=limit) for one in (store, model))
    expect([(item.key, item.value) for item in found], [(item.key, item.value) for item in expected], query)
    for item, other in zip(found, expected, strict=True):
        expect_close(item.score, other.score or 0, f"the score of {item.key} for {query}")


def main() -> None:
    model = InMemoryStore(index=INDEX)
    with RedisStore.from_conn_string(url(), index=INDEX) as store:
        store.setup()
        for number in steps():
            change(store, number)
            change(model, number)
            compare(store, model, NAMESPACES[number % 2], f"dish{number}")
    items = model.search(("memories",), limit=ITEMS_MAX)
    # A new store has nothing but what the server has kept.
    with RedisStore.from_conn_string(url(), index=INDEX) as store:
        store.setup()
        for item in items:
            kept = store.get(item.namespace, item.key)
            expect(kept and kept.value, item.value, item.key)
            compare(store, model, item.namespace, item.value["text"])
        compare(store, model, ("memories",), "likes city1", len(items) + 1)
    print(f"verified {len(items)} items")


if __name__ == "__main__":
    main()
