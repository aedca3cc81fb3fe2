"""Stores texts with LlamaIndex, persists its storage as its users do, and finds the texts again."""

import sys
import tempfile

from llama_index.core import StorageContext
from llama_index.core.schema import TextNode
from llama_index.core.vector_stores import VectorStoreQuery
from llama_index.vector_stores.redis import RedisVectorStore

# That of the default schema.
DIMENSIONS = 1536
TEXTS = ["tea", "lamp", "parcel"]


def embed(text: str) -> list[float]:
    """Gives each text an axis of its own."""
    return [float(axis == TEXTS.index(text)) for axis in range(DIMENSIONS)]


def main() -> None:
    store = RedisVectorStore(redis_url=f"redis://127.0.0.1:{int(sys.argv[1])}")
    store.add([TextNode(id_=text, text=text, embedding=embed(text)) for text in TEXTS])
    with tempfile.TemporaryDirectory() as folder:
        # The first call sends BGSAVE, and the second one SAVE.
        StorageContext.from_defaults(vector_store=store).persist(folder)
        store.persist(folder, in_background=False)
    for text in TEXTS:
        found = store.query(VectorStoreQuery(query_embedding=embed(text), similarity_top_k=1))
        texts = [node.get_content() for node in found.nodes or []]
        assert texts == [text], f"{text}: {texts}"
    print(f"verified {len(TEXTS)} texts")


if __name__ == "__main__":
    main()
