"""Pottery's `Redlock`. Run it with `--backend redlock`, `redis` or `redis-sentinel`."""

from importlib.metadata import version

from pottery import Redlock
from protocol import Acquire, Attempt, Hold, serve
from redis_clients import connect


def start(servers: list[str], lease_s: float) -> Acquire:
    masters = set(connect(servers))

    def acquire(attempt: Attempt) -> Hold | None:
        lock = Redlock(key=attempt.name, masters=masters, auto_release_time=lease_s)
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
