"""Stores and drops answers in RedisVL's semantic cache, and finds them by similar questions."""

from redisvl.extensions.cache.llm import SemanticCache
from redisvl.query.filter import Tag
from redisvl.utils.vectorize import CustomVectorizer

from course import expect, expect_close, steps, url
from embedding import distance, embed

USERS = ["ada@example.com", "bo@example.com"]


def open_cache() -> SemanticCache:
    fields = [{"name": "user", "type": "tag"}]
    vectorizer = CustomVectorizer(embed)
    return SemanticCache(
        distance_threshold=0.25, ttl=3600, vectorizer=vectorizer, filterable_fields=fields, redis_url=url()
    )


def question(number: int) -> str:
    return f"price item{number} size{number} colour{number} shop{number}"


def check(cache: SemanticCache, number: int, is_stored: bool) -> None:
    similar, user = f"{question(number)} please", USERS[number % 2]
    hits = cache.check(similar, num_results=3)
    expect([hit["response"] for hit in hits], [f"answer {number}"] if is_stored else [], similar)
    for hit in hits:
        expect_close(hit["vector_distance"], distance(similar, question(number)), f"the distance of {similar}")
    expect(cache.check(similar, filter_expression=Tag("user") == user), hits, f"{similar}, for its user")
    expect(cache.check(similar, filter_expression=Tag("user") != user), [], f"{similar}, for other users")


def main() -> None:
    cache = open_cache()
    keys: dict[int, str] = {}
    for number in steps():
        keys[number] = cache.store(question(number), f"answer {number}", filters={"user": USERS[number % 2]})
        check(cache, number, is_stored=True)
        if number % 5 == 4:
            cache.drop(keys=[keys.pop(number - 2)])
    # A new cache compares its schema with the reply of FT.INFO.
    cache = open_cache()
    for number in range(max(keys) + 1):
        check(cache, number, number in keys)
    print(f"verified {len(keys)} answers")


if __name__ == "__main__":
    main()
