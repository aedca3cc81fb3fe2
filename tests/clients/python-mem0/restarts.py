"""Stores memories with mem0, starts it again, and checks that its searches answer at once.

The constructor of `Memory` drops the index and creates it again.
"""

import functools
import math
import os
import random
import sys
import tempfile
from typing import TYPE_CHECKING

import numpy
from numpy.typing import NDArray

if TYPE_CHECKING:
    from mem0 import Memory

# The cluster keeps a dropped index only if it has more than 512 keys.
MEMORIES = 1_500
DIMENSIONS = 96
USERS = ["ada", "ben", "cleo"]
TOPICS = ["tea", "lamp", "parcel", "garden", "piano", "river", "chess"]
NEAREST = 5


class WordEmbedder:
    """A deterministic stand-in for an embedding model. Texts are near each other if they share words."""

    def embed(self, text: str, memory_action: str | None = None) -> list[float]:
        return [float(number) for number in embed(text)]


@functools.cache
def embed(text: str) -> NDArray[numpy.float64]:
    """Adds up a random vector for each word, and scales the sum to the length 1."""
    words = [random.Random(word) for word in text.split()]
    vector = numpy.array([math.fsum(word.uniform(-1, 1) for word in words) for _ in range(DIMENSIONS)])
    return numpy.asarray(vector / math.hypot(*vector))


def start_mem0() -> "Memory":
    # mem0 reads its environment when it is imported, which must follow the settings in `main`.
    from mem0 import Memory

    store = {"redis_url": f"redis://127.0.0.1:{int(sys.argv[1])}", "embedding_model_dims": DIMENSIONS}
    # mem0 creates the clients of both models, but the program never calls them.
    model = {"provider": "openai", "config": {"api_key": "unused"}}
    memory: Memory = Memory.from_config(
        {
            "vector_store": {"provider": "redis", "config": store},
            "embedder": model,
            "llm": model,
            "history_db_path": ":memory:",
        }
    )
    memory.embedding_model = WordEmbedder()
    return memory


class Application:
    """Changes the memories, and keeps a copy to check the searches against."""

    def __init__(self) -> None:
        self.memory = start_mem0()
        # The texts of each user, by their IDs.
        self.texts: dict[str, dict[str, str]] = {user: {} for user in USERS}

    def add(self, user: str, text: str) -> None:
        added = self.memory.add(text, user_id=user, infer=False)
        self.texts[user][added["results"][0]["id"]] = text

    def change(self, word: str) -> None:
        """Deletes, replaces and adds a memory of each user. The new texts contain `word`."""
        for user, texts in self.texts.items():
            deleted, replaced = random.Random(word).sample(list(texts), 2)
            self.memory.delete(deleted)
            del texts[deleted]
            texts[replaced] = f"replaced {word}"
            self.memory.update(replaced, texts[replaced])
            self.add(user, f"added {word}")

    def restart(self) -> None:
        self.memory = start_mem0()
        # A search would wait for an index that catches up, and so hide a short pause.
        info = self.memory.vector_store.index.info()
        assert int(info["indexing"]) == 0, "the index is being built again"
        count = sum(len(texts) for texts in self.texts.values())
        assert int(info["num_docs"]) == count, f"expected {count} documents, got {info['num_docs']}"

    def check(self, questions: list[str]) -> None:
        for user, texts in self.texts.items():
            for question in questions:
                self.check_search(user, question)
            listed = self.memory.get_all(filters={"user_id": user}, top_k=len(texts) + 1)["results"]
            assert {item["id"]: item["memory"] for item in listed} == texts, f"the memories of {user} differ"

    def check_search(self, user: str, question: str) -> None:
        """Checks both searches that mem0 combines: by vector and by words."""
        texts = self.texts[user]
        label = f"{question!r} of {user}"
        similarities = {key: float(embed(question) @ embed(text)) for key, text in texts.items()}
        found = self.memory.search(question, filters={"user_id": user}, top_k=NEAREST, explain=True)["results"]
        assert len(found) == NEAREST, f"{label}: {found}"
        assert found[0]["id"] == max(similarities, key=similarities.__getitem__), f"{label}: {found[0]}"
        assert found[0]["score_details"]["bm25_score"] > 0, f"{label}: no match by words in {found[0]}"
        for item in found:
            assert item["memory"] == texts.get(item["id"]), f"{label}: {item}"
            score = item["score_details"]["semantic_score"]
            assert math.isclose(score, similarities[item["id"]], abs_tol=1e-4), f"{label}: {item}"


def run() -> None:
    application = Application()
    for number in range(MEMORIES):
        application.add(USERS[number % len(USERS)], f"{TOPICS[number % len(TOPICS)]} note{number // len(USERS)}")
    questions = ["note0", "note250", "note499"]
    application.restart()
    application.check(questions)

    application.change("earlier")
    application.restart()
    application.check(["replaced earlier", "added earlier"])

    # Another process can write after the constructor has dropped the index, and before it creates the index.
    application.memory.vector_store.index.delete(drop=False)
    application.change("meanwhile")
    application.restart()
    application.check(["replaced meanwhile", "added meanwhile", *questions])
    print(f"verified {MEMORIES} memories")


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["MEM0_DIR"] = folder
        os.environ["MEM0_TELEMETRY"] = "False"
        run()


if __name__ == "__main__":
    main()
