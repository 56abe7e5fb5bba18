"""redis-py's `Lock`. Run it with `--backend redis`, `redis-sentinel` or `redis-cluster`."""

import redis
from protocol import Acquire, Attempt, Hold, read_hello, serve
from redis_clients import connect, connect_to_cluster


def start(servers: list[str], lease_s: float) -> Acquire:
    is_cluster = read_hello()["backend"] == "redis-cluster"
    client = connect_to_cluster(servers) if is_cluster else connect(servers)[0]

    def acquire(attempt: Attempt) -> Hold | None:
        # The documentation requires the last setting if another thread releases the lock.
        lock = client.lock(attempt.name, timeout=lease_s, thread_local=False)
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
        default_settings="Defaults, with a timeout, without which the lock never expires: "
        "a waiter polls every 100 ms; the lease is not renewed",
        capabilities={"is_held": True, "extend": True, "try_once": True, "redis_cluster": True},
    )
