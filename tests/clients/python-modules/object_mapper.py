"""Saves, changes and deletes hash and JSON models of redis-om, and compares its queries with a copy in memory."""

import random
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from redis_om import EmbeddedJsonModel, Field, HashModel, JsonModel, Migrator, RedisModel, get_redis_connection

from course import expect, steps, url

CITIES = ["Lisbon", "São Paulo", "New York", "Saint-Étienne"]
WORDS = ["kettle", "lamp", "rug", "clock", "vase"]
LABELS = ["gift", "urgent", "paid"]

connection = get_redis_connection(url=url())
dice = random.Random(1)
Model = TypeVar("Model", bound=RedisModel)


class Customer(HashModel, index=True):
    email: str = Field(index=True)
    city: str = Field(index=True)
    number: int = Field(index=True, sortable=True)
    age: int = Field(index=True, sortable=True)
    wishes: str = Field(index=True, full_text_search=True)

    class Meta:
        database = connection


class Address(EmbeddedJsonModel, index=True):
    city: str = Field(index=True)

    class Meta:
        database = connection
        embedded = True


class Order(JsonModel, index=True):
    number: int = Field(index=True, sortable=True)
    total: float = Field(index=True)
    labels: list[str] = Field(index=True)
    address: Address

    class Meta:
        database = connection


def compare(label: str, query: Any, saved: Mapping[int, Model], matches: Callable[[Model], bool]) -> None:  # noqa: ANN401
    """Checks the count and the sorted results of a query."""
    expected = [model.model_dump() for _, model in sorted(saved.items()) if matches(model)]
    expect(query.count(), len(expected), f"the count of {label}")
    expect([model.model_dump() for model in query.copy().sort_by("number").all()], expected, label)


def change_customers(number: int, saved: dict[int, Customer]) -> None:
    wishes = " ".join(dice.sample(WORDS, 2))
    email = f"customer.{number}@example.com"
    saved[number] = Customer(email=email, city=dice.choice(CITIES), number=number, age=number % 50, wishes=wishes)
    saved[number].save()
    expect(Customer.find(Customer.email == email).first().pk, saved[number].pk, "the customer just saved")
    other = saved[dice.choice(list(saved))]
    if number % 5 == 4:
        Customer.delete(saved.pop(other.number).pk)
    else:
        other.update(city=dice.choice(CITIES), age=dice.randrange(50))


def query_customers(saved: dict[int, Customer]) -> None:
    city, age, word = dice.choice(CITIES), dice.randrange(50), dice.choice(WORDS)
    older = Customer.find((Customer.city == city) & (Customer.age >= age))
    compare("older customers of a city", older, saved, lambda one: one.city == city and one.age >= age)
    others = Customer.find(~(Customer.city == city) | (Customer.age < age))
    compare("the other customers", others, saved, lambda one: one.city != city or one.age < age)
    compare("customers with a wish", Customer.find(Customer.wishes % word), saved, lambda one: word in one.wishes)


def change_orders(number: int, saved: dict[int, Order]) -> None:
    address = Address(city=dice.choice(CITIES))
    saved[number] = Order(number=number, total=dice.randrange(400) / 4, labels=dice.sample(LABELS, 2), address=address)
    saved[number].save()
    other = saved[dice.choice(list(saved))]
    if number % 5 == 4:
        Order.delete(saved.pop(other.number).pk)
    else:
        other.update(address=Address(city=dice.choice(CITIES)))


def query_orders(saved: dict[int, Order]) -> None:
    city, total, label = dice.choice(CITIES), dice.randrange(100), dice.choice(LABELS)
    small = Order.find(Order.address.city == city, Order.total < total)
    compare("small orders of a city", small, saved, lambda one: one.address.city == city and one.total < total)
    labelled = Order.find(Order.labels << [label])  # type: ignore[operator]
    compare("orders with a label", labelled, saved, lambda one: label in one.labels)
    newest = Order.find().sort_by("-number").page(offset=1, limit=3)
    expect([order.number for order in newest], sorted(saved, reverse=True)[1:4], "a page of orders")


def main() -> None:
    customers: dict[int, Customer] = {}
    orders: dict[int, Order] = {}
    Migrator().run()
    for number in steps():
        change_customers(number, customers)
        change_orders(number, orders)
        if number % 10 == 9:
            query_customers(customers)
            query_orders(orders)
    compare("all customers", Customer.find(), customers, lambda _: True)
    compare("all orders", Order.find(), orders, lambda _: True)
    print(f"verified {len(customers)} customers and {len(orders)} orders")


if __name__ == "__main__":
    main()
