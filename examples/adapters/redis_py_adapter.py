"""redis-py's `Lock`. Run it with `--backend redis`."""

from collections.abc import Callable
from typing import Any

import redis
from protocol import Acquire, Attempt, Hold, serve
from redis.lock import Lock


def connect(servers: list[str], lease_s: float, **options: Any) -> Callable[[str], Lock]:
    """Returns a function that creates the lock for a name."""
    client = redis.Redis.from_url(servers[0])
    return lambda name: client.lock(name, timeout=lease_s, **options)


def start(servers: list[str], lease_s: float) -> Acquire:
    # The documentation requires this setting if another thread releases the lock.
    create = connect(servers, lease_s, thread_local=False)

    def acquire(attempt: Attempt) -> Hold | None:
        lock = create(attempt.name)
        if not lock.acquire(blocking=attempt.wait_s > 0, blocking_timeout=attempt.wait_s):
            return None
        return Hold(lock.owned, lock.release, extend=lock.reacquire)

    return acquire


if __name__ == "__main__":
    serve(
        start,
        name="redis-py",
        version=redis.__version__,
        settings="Lock with timeout = lease and thread_local = False",
        capabilities={"is_held": True, "extend": True, "try_once": True},
    )
