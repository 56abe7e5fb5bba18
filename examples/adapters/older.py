"""Adapters for the old Python libraries of the track record: `older.py LIBRARY`.

`build.sh LIBRARY VERSION` installs one. Each function imports its library, because only that one is there.
"""

from __future__ import annotations

import asyncio
import builtins
import sys
from importlib.metadata import version
from threading import Thread
from typing import Any
from urllib.parse import urlsplit

from protocol import Acquire, Attempt, Blocking, Hold, serve


def redis_without_lua(servers: list[str], lease_s: float) -> Acquire:
    import redis

    client = redis.StrictRedis.from_url(servers[0])

    def acquire(attempt: Attempt) -> Hold | None:
        lock = redis.lock.Lock(client, attempt.name, timeout=lease_s, thread_local=False)
        is_granted = lock.acquire(blocking_timeout=attempt.wait_s)
        return Hold(lambda: True, lock.release) if is_granted else None

    return acquire


def redlock_py(servers: list[str], lease_s: float) -> Acquire:
    # This name is all that the library needs from Python 2.
    vars(builtins)["basestring"] = str
    import redlock

    def acquire(attempt: Attempt) -> Hold | None:
        manager = redlock.Redlock(servers, retry_count=1 + int(attempt.wait_s / 0.2))
        lock = manager.lock(attempt.name, int(lease_s * 1000))
        return Hold(lambda: True, lambda: manager.unlock(lock)) if lock else None

    return acquire


def etcd3_lock(servers: list[str], lease_s: float) -> Acquire:
    import etcd3

    client = etcd3.client(urlsplit(servers[0]).hostname)

    def acquire(attempt: Attempt) -> Hold | None:
        lock = client.lock(attempt.name, int(lease_s))
        return Hold(lock.is_acquired, lock.release) if lock.acquire(attempt.wait_s) else None

    return acquire


def aiozk_lock(servers: list[str], lease_s: float) -> Acquire:
    import aiozk

    loop = asyncio.get_event_loop()
    client = aiozk.ZKClient(",".join(servers), session_timeout=int(lease_s))
    loop.run_until_complete(client.start())
    Thread(target=loop.run_forever).start()

    def run(coroutine: Any) -> Any:
        return asyncio.run_coroutine_threadsafe(coroutine, loop).result()

    def acquire(attempt: Attempt) -> Hold | None:
        try:
            lock = run(client.recipes.Lock(f"/{attempt.name}").acquire(attempt.wait_s))
        except aiozk.exc.TimeoutError:
            return None
        return Hold(lambda: True, lambda: run(lock.__aexit__(None, None, None)))

    return acquire


def sherlock_lock(servers: list[str], lease_s: float) -> Acquire:
    import redis
    import sherlock

    client = redis.StrictRedis.from_url(servers[0])

    def acquire(attempt: Attempt) -> Hold | None:
        lock = sherlock.RedisLock(attempt.name, client=client, expire=int(lease_s), timeout=attempt.wait_s)
        try:
            is_granted = lock.acquire(blocking=attempt.wait_s > 0)
        except sherlock.LockTimeoutException:
            return None
        # `locked` tells whether anyone holds the lock, so it cannot serve as `is_held`.
        return Hold(lambda: True, lock.release, extend=lock.renew) if is_granted else None

    return acquire


def python_redis_lock(servers: list[str], lease_s: float) -> Acquire:
    import redis
    import redis_lock

    client = redis.StrictRedis.from_url(servers[0])

    def new_lock(lock_name: str) -> Any:
        return redis_lock.Lock(client, lock_name, expire=int(lease_s), auto_renewal=True)

    def hold(lock: Any) -> Hold:
        def extend() -> bool:
            try:
                lock.extend()
            except redis_lock.NotAcquired:
                return False
            return True

        return Hold(lambda: lock.get_owner_id() == lock.id, lock.release, extend=extend)

    # The library's timeout is a whole number of seconds, and at most the lease, so this waits as `with` does.
    wait = Blocking(lambda lock_name: hold(new_lock(lock_name).__enter__()))

    def acquire(attempt: Attempt) -> Hold | None:
        if attempt.wait_s > 0:
            return wait(attempt)
        lock = new_lock(attempt.name)
        return hold(lock) if lock.acquire(blocking=False) else None

    return acquire


ADAPTERS = {
    "redis": redis_without_lua,
    "redlock-py": redlock_py,
    "etcd3": etcd3_lock,
    "aiozk": aiozk_lock,
    "sherlock": sherlock_lock,
    "python-redis-lock": python_redis_lock,
}
CAPABILITIES = {
    "aiozk": ["renewal"],
    "sherlock": ["extend", "try_once", "repeat_release"],
    "python-redis-lock": ["renewal", "is_held", "extend", "try_once", "repeat_release"],
}
name = sys.argv[1]
capabilities = dict.fromkeys(CAPABILITIES.get(name, []), True)
if name == "python-redis-lock" and version(name).startswith("2."):
    # `Lock.extend` is new in 3.0.0.
    del capabilities["extend"]
serve(ADAPTERS[name], name=name, version=version(name), capabilities=capabilities)
