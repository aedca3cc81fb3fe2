"""A deterministic stand-in for an embedding model. Texts are near each other if they share words."""

import math
import random

DIMENSIONS = 96


def embed(text: str) -> list[float]:
    """Adds up a random vector for each word, and scales the sum to the length 1."""
    words = [random.Random(word) for word in text.split()]
    vector = [math.fsum(word.uniform(-1, 1) for word in words) for _ in range(DIMENSIONS)]
    length = math.hypot(*vector)
    return [number / length for number in vector]


def distance(one: str, other: str) -> float:
    """Returns the cosine distance of two texts."""
    return 1 - sum(a * b for a, b in zip(embed(one), embed(other), strict=True))
