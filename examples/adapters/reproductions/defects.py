"""Reproduces the defects of Python libraries and of etcd's Lock service: `defects.py CASE SERVERS`."""

from __future__ import annotations

import asyncio
import builtins
import json
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit
from urllib.request import urlopen

NAME = f"reproduction-{time.time_ns()}"


def setnx_then_pexpire(servers: list[str]) -> bool:
    """a failure after SETNX leaves a lock without an expiry"""
    import redis

    client = redis.StrictRedis.from_url(servers[0])
    client.execute_command("ACL", "SETUSER", "default", "-pexpire")
    with suppress(redis.ResponseError):
        redis.lock.Lock(client, NAME, timeout=10).acquire()
    client.execute_command("ACL", "SETUSER", "default", "+@all")
    return bool(client.ttl(NAME) == -1)


def watch_without_multi(servers: list[str]) -> bool:
    """a late release frees the next owner's lock"""
    import redis

    client = redis.StrictRedis.from_url(servers[0])
    first, second, third = (redis.lock.Lock(client, NAME, 10, thread_local=False) for _ in range(3))
    first.acquire()
    time.sleep(8)
    # Reads proceed, and writes queue until the lease has ended.
    client.execute_command("CLIENT", "PAUSE", 3000, "WRITE")
    following = ThreadPoolExecutor().submit(second.acquire, blocking=False)
    time.sleep(0.5)
    first.release()
    return bool(following.result() and third.acquire(blocking=False))


def milliseconds_as_seconds(servers: list[str]) -> bool:
    """a lease of 1,000 ms lasts 1,000 s"""
    vars(builtins)["basestring"] = str
    import redlock

    manager = redlock.Redlock(servers)
    manager.lock(NAME, 1000)
    return bool(manager.servers[0].ttl(NAME) > 900)


def contended_acquire(servers: list[str]) -> bool:
    """waiting for a held lock raises TypeError"""
    import etcd3

    client = etcd3.client(urlsplit(servers[0]).hostname)
    client.lock(NAME).acquire()
    try:
        client.lock(NAME).acquire()
    except TypeError:
        return True
    return False


def renew_releases(servers: list[str]) -> bool:
    """renew reports success, and releases the lock"""
    import redis
    import sherlock

    client = redis.StrictRedis.from_url(servers[0])
    first, second = (sherlock.RedisLock(NAME, client=client) for _ in range(2))
    first.acquire()
    return bool(first.renew() and second.acquire(blocking=False))


def deleted_signal(servers: list[str]) -> bool:
    """a waiter misses a release, and waits for a whole lease"""
    import redis
    import redis_lock

    holder = redis_lock.Lock(redis.StrictRedis.from_url(servers[0]), NAME, expire=10)
    client = redis.StrictRedis.from_url(servers[0])
    blpop = client.blpop

    def release_then_blpop(*arguments: object) -> object:
        holder.release()
        return blpop(*arguments)

    # The release falls between the waiter's SET and its BLPOP.
    client.blpop = release_then_blpop
    holder.acquire()
    start = time.monotonic()
    redis_lock.Lock(client, NAME, expire=10).acquire()
    return time.monotonic() - start > 9


def wait_ends_early(servers: list[str]) -> bool:
    """an acquire without a timeout returns after one lease, without the lock"""
    import redis
    import redis_lock

    client = redis.StrictRedis.from_url(servers[0])
    holder, waiter = (redis_lock.Lock(client, NAME, expire=10, auto_renewal=True) for _ in range(2))
    with holder:
        is_granted = ThreadPoolExecutor().submit(waiter.acquire)
        time.sleep(12)
    return not is_granted.result()


async def leaves_znode(servers: list[str], timeout_s: float, loses_reply: bool) -> bool:
    import aiozk

    client = aiozk.ZKClient(servers[0])
    await client.start()
    await client.ensure_path(f"/{NAME}")
    if loses_reply:
        # The client reconnects one session timeout after its last reply. The session survives that
        # only if the server heard from the client later.
        await asyncio.sleep(2)
        transport = client.session.conn.writer.transport
        transport.pause_reading()
        asyncio.get_event_loop().call_later(0.5, transport.abort)
    with suppress(aiozk.exc.TimeoutError):
        async with await client.recipes.Lock(f"/{NAME}").acquire(timeout_s):
            pass
    await asyncio.sleep(15)
    return bool(await client.get_children(f"/{NAME}"))


def timeout_leaves_znode(servers: list[str]) -> bool:
    """a wait that ends during a request leaves its znode"""
    return asyncio.run(leaves_znode(servers, 1e-6, loses_reply=False))


def lost_reply_leaves_znode(servers: list[str]) -> bool:
    """a lost reply to create leaves its znode"""
    return asyncio.run(leaves_znode(servers, 5, loses_reply=True))


def failed_cleanup(servers: list[str]) -> bool:
    """a connection that fails while a wait times out leaves a node that blocks everyone"""
    from kazoo.client import KazooClient
    from kazoo.exceptions import LockTimeout

    holder, waiter = (KazooClient(servers[0]) for _ in range(2))
    holder.start()
    waiter.start()
    submit = waiter._connection._submit

    def disconnect_at_delete(request: object, *arguments: object) -> object:
        if type(request).__name__ == "Delete":
            waiter._connection._submit = submit
            waiter._connection._socket.shutdown(socket.SHUT_RDWR)
        return submit(request, *arguments)

    waiter._connection._submit = disconnect_at_delete
    with holder.Lock(NAME), suppress(LockTimeout):
        waiter.Lock(NAME).acquire(timeout=1)
    # The default session timeout is 10 s.
    time.sleep(15)
    return not holder.Lock(NAME).acquire(blocking=False)


def expired_waiter(servers: list[str]) -> bool:
    """the lock is granted to a waiter whose lease has expired"""

    def call(method: str, **body: object) -> Any:
        with urlopen(f"{servers[0]}/v3/{method}", json.dumps(body).encode()) as response:
            return json.load(response)

    def lock(ttl_s: int) -> Any:
        return call("lock/lock", name="bG9jaw==", lease=call("lease/grant", TTL=ttl_s)["ID"])

    owner = lock(60)
    waiter = ThreadPoolExecutor().submit(lock, 5)
    time.sleep(7)
    call("lock/unlock", key=owner["key"])
    return waiter.exception() is None


case = globals()[sys.argv[1].replace("-", "_")]
is_reproduced = case(sys.argv[2].split(","))
print("Reproduced:" if is_reproduced else "Not reproduced:", case.__doc__)
sys.exit(is_reproduced)
