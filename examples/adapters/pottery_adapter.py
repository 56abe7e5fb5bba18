"""Pottery's `Redlock`. Run it with `--backend redlock`."""

from collections.abc import Callable
from importlib.metadata import version

from pottery import Redlock
from protocol import Acquire, Attempt, Hold, serve
from redis import Redis


def connect(servers: list[str], lease_s: float) -> Callable[[str], Redlock]:
    """Returns a function that creates the lock for a name."""
    masters = {Redis.from_url(url) for url in servers}
    return lambda name: Redlock(key=name, masters=masters, auto_release_time=lease_s)


def start(servers: list[str], lease_s: float) -> Acquire:
    create = connect(servers, lease_s)

    def acquire(attempt: Attempt) -> Hold | None:
        lock = create(attempt.name)
        if not lock.acquire(timeout=attempt.wait_s):
            return None

        def extend() -> bool:
            lock.extend()
            return True

        return Hold(lock.locked, lock.release, extend=extend)

    return acquire


if __name__ == "__main__":
    serve(
        start,
        name="pottery",
        version=version("pottery"),
        settings=f"Redlock with auto_release_time = lease, on redis-py {version('redis')}",
        default_lease_s=10,
        default_settings="Defaults: a waiter polls after a random delay of up to 200 ms; the lease is not renewed",
        capabilities={"is_held": True, "extend": True},
    )
