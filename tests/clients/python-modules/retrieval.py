"""Checks the order and the scores of RedisVL's text queries, hybrid queries and semantic router."""

from typing import Any

from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, HybridQuery, TextQuery, VectorQuery
from redisvl.query.filter import Tag
from redisvl.redis.utils import array_to_buffer
from redisvl.utils.vectorize import CustomVectorizer

from course import expect, expect_close, url
from embedding import DIMENSIONS, distance, embed

# The texts have the same length, so only the frequencies of their words decide the scores.
TEXTS = {
    "once": "tea cup milk spoon",
    "thrice": "tea tea tea pot",
    "never": "lamp rug clock vase",
    "twice": "tea tea lemon sugar",
}
ROUTES = {"billing": ["refund my invoice", "refund my payment"], "shipping": ["track my parcel"]}


def create_index() -> SearchIndex:
    vector = {"name": "vector", "type": "vector", "attrs": {"dims": DIMENSIONS, "algorithm": "hnsw"}}
    fields = [{"name": "name", "type": "tag"}, {"name": "text", "type": "text"}, vector]
    index: SearchIndex = SearchIndex.from_dict(
        {"index": {"name": "notes", "prefix": "note"}, "fields": fields}, redis_url=url()
    )
    index.create()
    for name, text in TEXTS.items():
        index.load([{"name": name, "text": text, "vector": array_to_buffer(embed(text), "float32")}])
    return index


def names(rows: list[dict[str, Any]]) -> list[str]:
    return [row["name"] for row in rows]


def check_text(index: SearchIndex) -> None:
    # The default stop words would need a download.
    query = TextQuery("tea", "text", return_fields=["name"], stopwords=None)
    expect(names(index.query(query)), ["thrice", "twice", "once"], "the order by frequency")
    query.set_filter(Tag("name") != "twice")
    expect(names(index.query(query)), ["thrice", "once"], "a text query with a filter")
    for word, first in [("milk", "once"), ("lamp", "never")]:
        query = TextQuery("milk lamp", "text", return_fields=["name"], stopwords=None, text_weights={word: 5})
        expect(names(index.query(query))[0], first, f"the first result with a weight on {word}")


def check_hybrid(index: SearchIndex) -> None:
    query = AggregateHybridQuery("tea", "text", embed("lamp rug"), "vector", return_fields=["name"], stopwords=None)
    rows = index.query(query)
    by_text = sorted(rows, key=lambda row: float(row["text_score"]))
    expect(names(by_text), ["never", "once", "twice", "thrice"], "the order of the text scores")
    expect(rows, sorted(rows, key=lambda row: -float(row["hybrid_score"])), "the order of the hybrid scores")
    for row in rows:
        similarity = 1 - distance("lamp rug", TEXTS[row["name"]]) / 2
        expect_close(row["hybrid_score"], 0.3 * float(row["text_score"]) + 0.7 * similarity, row["name"])


def check_fusion(index: SearchIndex) -> None:
    """Checks the queries that RedisVL sends as FT.HYBRID."""
    start = ("tea", "text", embed("lamp rug"), "vector")
    rows = index.query(
        HybridQuery(
            *start,
            vector_search_method="KNN",
            combination_method="LINEAR",
            yield_text_score_as="by_text",
            yield_vsim_score_as="by_vector",
            yield_combined_score_as="fused",
            return_fields=["name"],
            stopwords=None,
        )
    )
    expect(sorted(names(rows)), sorted(TEXTS), "the documents of both searches")
    expect(rows, sorted(rows, key=lambda row: -float(row["fused"])), "the order of the fused scores")
    for row in rows:
        similarity = 1 - distance("lamp rug", TEXTS[row["name"]]) / 2
        expect_close(row["by_vector"], similarity, row["name"])
        expect_close(row["fused"], 0.3 * float(row.get("by_text", 0)) + 0.7 * similarity, row["name"])

    rows = index.query(HybridQuery(*start, filter_expression=Tag("name") == "twice", stopwords=None))
    expect(len(rows), 1, "the results with a filter")
    expect_close(rows[0]["__score"], 2 / 61, "the score of the first rank in both searches")


def check_types() -> None:
    for datatype in ["float16", "bfloat16", "float64"]:
        attributes = {"dims": 2, "algorithm": "flat", "datatype": datatype, "distance_metric": "l2"}
        fields = [{"name": "vector", "type": "vector", "attrs": attributes}]
        schema = {"index": {"name": datatype, "prefix": datatype}, "fields": fields}
        index: SearchIndex = SearchIndex.from_dict(schema, redis_url=url())
        index.create()
        index.load([{"vector": array_to_buffer([1.5, -2], datatype)}])
        rows = index.query(VectorQuery([0.5, 1], "vector", dtype=datatype))
        expect_close(rows[0]["vector_distance"], 10, f"the distance in {datatype}")


def check_router() -> None:
    routes = [Route(name=name, references=texts, distance_threshold=0.6) for name, texts in ROUTES.items()]
    router = SemanticRouter(name="desk", routes=routes, vectorizer=CustomVectorizer(embed), redis_url=url())
    for question, name in [("refund my order", "billing"), ("track parcel", "shipping")]:
        route, distances = router(question), [distance(question, text) for text in ROUTES[name]]
        expect(route.name, name, question)
        expect_close(route.distance, sum(distances) / len(distances), f"the distance of {question}")
    expect(router("sunny weather").name, None, "a question without a route")


def main() -> None:
    index = create_index()
    check_text(index)
    check_hybrid(index)
    check_fusion(index)
    check_types()
    check_router()
    print("verified text queries, hybrid queries and the router")


if __name__ == "__main__":
    main()
