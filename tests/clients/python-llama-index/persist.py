"""Stores texts with LlamaIndex, persists its storage as its users do, deletes nodes and overwrites the index."""

import sys
import tempfile
import uuid

from llama_index.core import StorageContext
from llama_index.core.schema import BaseNode, TextNode
from llama_index.core.vector_stores import VectorStoreQuery
from llama_index.vector_stores.redis import RedisVectorStore
from redis import Redis

# That of the default schema.
DIMENSIONS = 1536
TEXTS = ["tea", "lamp", "parcel"]
# `delete_nodes` nests a union for each ID.
DELETED = 250
# With more than 2,048 documents, the cluster frees their space in the background.
OVERWRITTEN = 2_100


def embed(text: str) -> list[float]:
    """Gives each text an axis of its own."""
    return [float(axis == TEXTS.index(text)) for axis in range(DIMENSIONS)]


def url() -> str:
    return f"redis://127.0.0.1:{int(sys.argv[1])}"


def open_store(overwrite: bool) -> RedisVectorStore:
    return RedisVectorStore(redis_url=url(), overwrite=overwrite)


def nodes(ids: list[str], text: str) -> list[BaseNode]:
    embedding = embed(text)
    return [TextNode(id_=node_id, text=text, embedding=embedding) for node_id in ids]


def expect_ids(store: RedisVectorStore, expected: list[str], label: str) -> None:
    """Checks that the index and the database have exactly these nodes."""
    found = store.query(VectorStoreQuery(query_embedding=embed("tea"), similarity_top_k=DELETED + 2 * OVERWRITTEN))
    ids = [node.node_id for node in found.nodes or []]
    assert sorted(ids) == sorted(expected), f"{label}: {len(ids)} nodes, which differ in {set(ids) ^ set(expected)}"
    keys = set(Redis.from_url(url()).scan_iter(count=1_000))
    assert len(keys) == len(expected), f"{label}: expected {len(expected)} keys, got {len(keys)}"


def check_persist(store: RedisVectorStore) -> None:
    store.add([TextNode(id_=text, text=text, embedding=embed(text)) for text in TEXTS])
    with tempfile.TemporaryDirectory() as folder:
        # The first call sends BGSAVE, and the second one SAVE.
        StorageContext.from_defaults(vector_store=store).persist(folder)
        store.persist(folder, in_background=False)
    for text in TEXTS:
        found = store.query(VectorStoreQuery(query_embedding=embed(text), similarity_top_k=1))
        texts = [node.get_content() for node in found.nodes or []]
        assert texts == [text], f"{text}: {texts}"


def check_delete_nodes(store: RedisVectorStore) -> None:
    # LlamaIndex's own IDs are UUIDs, whose hyphens a query escapes.
    ids = [str(uuid.UUID(int=number)) for number in range(DELETED + OVERWRITTEN)]
    store.add(nodes(ids, "lamp"))
    store.delete_nodes(ids[:DELETED])
    expect_ids(store, TEXTS + ids[DELETED:], "after delete_nodes")


def check_overwrite() -> None:
    store = open_store(overwrite=True)
    expect_ids(store, [], "after overwrite")
    # These nodes take the keys of old documents, whose space the cluster may still be freeing.
    ids = TEXTS + [str(uuid.UUID(int=number)) for number in range(DELETED, DELETED + OVERWRITTEN, 100)]
    store.add(nodes(ids, "parcel"))
    expect_ids(store, ids, "the nodes that were added after overwrite")
    texts = {node.get_content() for node in store.get_nodes(ids)}
    assert texts == {"parcel"}, f"the texts after overwrite: {texts}"


def main() -> None:
    store = open_store(overwrite=False)
    check_persist(store)
    check_delete_nodes(store)
    check_overwrite()
    print("verified persist, delete_nodes and overwrite")


if __name__ == "__main__":
    main()
