"""Finds JSON models of redis-om by a GEO field, by a vector field, and by both."""

import struct
from typing import Any

from redis_om import (
    Coordinates,
    Field,
    GeoFilter,
    JsonModel,
    KNNExpression,
    Migrator,
    VectorFieldOptions,
    get_redis_connection,
)

from course import expect, expect_close, url
from embedding import DIMENSIONS, distance, embed

VECTOR = VectorFieldOptions.flat(VectorFieldOptions.TYPE.FLOAT32, DIMENSIONS, VectorFieldOptions.DISTANCE_METRIC.COSINE)
# The latitude, the longitude and the menu. Sintra is 23 km from Lisbon, and Porto 274 km.
CAFES = {
    "Lisbon": (38.72, -9.14, "coffee cake"),
    "Sintra": (38.80, -9.38, "green tea cake"),
    "Porto": (41.15, -8.61, "green tea"),
}


class Cafe(JsonModel, index=True):
    town: str = Field(index=True)
    location: Coordinates = Field(index=True)
    menu: list[float] = Field(vector_options=VECTOR)
    menu_distance: float | None = None

    class Meta:
        database = get_redis_connection(url=url())


# On the class, a field is an expression for queries, which its annotation does not say.
FIELDS: Any = Cafe


def main() -> None:
    Migrator().run()
    for town, (latitude, longitude, menu) in CAFES.items():
        Cafe(town=town, location=(latitude, longitude), menu=embed(menu)).save()
    within = {km: FIELDS.location == GeoFilter(-9.14, 38.72, km, "km") for km in (20, 30, 300)}
    for km, towns in [(20, {"Lisbon"}), (30, {"Lisbon", "Sintra"}), (300, set(CAFES))]:
        expect({cafe.town for cafe in Cafe.find(within[km]).all()}, towns, f"cafes within {km} km")
    knn = KNNExpression(2, FIELDS.menu, FIELDS.menu_distance, struct.pack(f"<{DIMENSIONS}f", *embed("green tea")))
    for filters, nearest in [([], ["Porto", "Sintra"]), ([within[30]], ["Sintra", "Lisbon"])]:
        cafes = Cafe.find(*filters, knn=knn).all()
        expect([cafe.town for cafe in cafes], nearest, "the nearest menus")
        for cafe in cafes:
            expect_close(cafe.menu_distance, distance("green tea", CAFES[cafe.town][2]), cafe.town)
    print(f"verified {len(CAFES)} cafes")


if __name__ == "__main__":
    main()
