"""A process of the race of the locks: `lock redis-py|pottery|kazoo URLS CLIENTS own|one default|tuned`.

It plays a round for each line that it reads, as `work` in locks.rs does."""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from time import monotonic_ns, sleep

ROUND_NS = 500_000_000
TTL_S = 10
# The longest pause of a tuned client that waits. Their defaults are 100 and 200 ms.
RETRY_S = 0.005


def opener(library, urls, retry):
    """Returns a function that creates the lock for a key, set up as in examples/adapters."""
    if library == "kazoo":
        import kazoo_adapter

        client = kazoo_adapter.connect(urls, TTL_S)
        return lambda key: client.Lock(f"/race-kazoo/{key}")
    if library == "redis-py":
        import redis_py_adapter

        tuned = {"sleep": RETRY_S} if retry == "tuned" else {}
        return redis_py_adapter.connect(urls, TTL_S, **tuned)
    import pottery_adapter

    if retry == "tuned":
        pottery_adapter.Redlock._RETRY_DELAY = RETRY_S
    return pottery_adapter.connect(urls, TTL_S)


def write_journal(library, holds):
    """As src/bench/journal.rs has it."""
    for n, (key, asked, granted, released) in enumerate(holds):
        held = {"granted": {"token": None, "valid_until": granted + TTL_S * 10**9}}
        for at, step in (asked, "asked"), (granted, held), (released, "released"):
            lock = {"name": key, "owner": f"{os.getpid()}-{n}", "step": step}
            print(json.dumps([at, library, {"lock": lock}]))
    print(flush=True)


def main():
    _, library, urls, clients, keys, retry = sys.argv[1:]
    open_lock = opener(library, urls.split(","), retry)
    keys = [f"race-{n}" if keys == "own" else "race" for n in range(int(clients))]
    locks = [(key, open_lock(key)) for key in keys]
    # Of many clients and five servers, it may be that no client ever gets a majority.
    wait = {"timeout": ROUND_NS / 1e9} if library == "pottery" else {}

    def work(client):
        (key, lock), until, holds = client, monotonic_ns() + ROUND_NS, []
        while monotonic_ns() < until:
            asked = monotonic_ns()
            if not lock.acquire(**wait):
                continue
            granted = monotonic_ns()
            if hold_ms:
                sleep(hold_ms / 1000)
            holds.append((key, asked, granted, monotonic_ns()))
            lock.release()
        return holds

    with ThreadPoolExecutor(len(locks)) as threads:
        for line in sys.stdin:
            hold_ms = int(line)
            write_journal(library, sum(threads.map(work, locks), []))


main()
