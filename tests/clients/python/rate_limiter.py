"""Tests the three strategies of the package `limits`, which are Lua scripts."""

from concurrent.futures import ThreadPoolExecutor

from limits import RateLimitItemPerHour, RateLimitItemPerSecond
from limits.storage import RedisStorage
from limits.strategies import (
    FixedWindowRateLimiter,
    MovingWindowRateLimiter,
    RateLimiter,
    SlidingWindowCounterRateLimiter,
)

from common import expect, url, wait_for

LIMIT = 50


def check(limiter: RateLimiter) -> None:
    name = type(limiter).__name__
    hourly = RateLimitItemPerHour(LIMIT)
    with ThreadPoolExecutor(4) as pool:
        admitted = sum(pool.map(lambda _: limiter.hit(hourly, name, "busy"), range(3 * LIMIT)))
    expect(admitted, LIMIT, f"{name}: admitted requests")
    expect(limiter.test(hourly, name, "busy"), False, f"{name}: a request beyond the limit")
    expect(limiter.hit(hourly, name, "calm", cost=20), True, f"{name}: a request of another user")
    expect(limiter.get_window_stats(hourly, name, "calm").remaining, LIMIT - 20, f"{name}: remaining requests")
    limiter.clear(hourly, name, "busy")
    expect(limiter.hit(hourly, name, "busy"), True, f"{name}: a request after clear")

    brief = RateLimitItemPerSecond(1)
    wait_for(f"{name} to refuse a request", lambda: not all(limiter.hit(brief, name) for _ in range(2)))
    wait_for(f"{name} to admit a request again", lambda: limiter.hit(brief, name))


def main() -> None:
    storage = RedisStorage(url())
    for strategy in (FixedWindowRateLimiter, MovingWindowRateLimiter, SlidingWindowCounterRateLimiter):
        check(strategy(storage))
    expect(bool(storage.reset()), True, "reset removes keys")
    expect(storage.reset(), 0, "keys that a second reset removes")
    print("verified 3 strategies")


if __name__ == "__main__":
    main()
