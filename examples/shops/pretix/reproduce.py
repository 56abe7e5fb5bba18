"""Sends 10 concurrent orders for the last ticket, with and without pretix's locks.

Usage: reproduce.py PORT

It needs `DJANGO_SETTINGS_MODULE=debug_settings run.sh start PORT`. It overwrites the quota.
"""

import argparse
import json
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from typing import Any

BUYERS = 10
ROUNDS = 5
HEADERS = {"Authorization": "Token example-token", "Content-Type": "application/json"}
ORDER = {"email": "buyer@example.com", "locale": "en", "payment_provider": "manual", "positions": [{"item": 1}]}
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(method: str, url: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    with OPENER.open(urllib.request.Request(url, data, HEADERS, method=method), timeout=30) as response:
        return json.load(response)


def buy(url: str) -> None:
    try:
        call("POST", url, ORDER)
    except urllib.error.HTTPError as error:
        # 409 means that the request timed out while it waited for the lock.
        if error.code != 409 and b"not enough quota" not in error.read():
            raise


def sold(event: str) -> int:
    return int(call("GET", f"{event}/orderpositions/?order__status__in=n,p&page_size=1")["count"])


def sell_last_ticket(event: str, query: str) -> int:
    """Returns the number of tickets that were sold."""
    before = sold(event)
    call("PATCH", f"{event}/quotas/1/", {"size": before + 1})
    with ThreadPoolExecutor(BUYERS) as pool:
        list(pool.map(buy, [f"{event}/orders/{query}"] * BUYERS))
    return sold(event) - before


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("port", type=int)
    event = f"http://127.0.0.1:{parser.parse_args().port}/api/v1/organizers/shop/events/sale"

    for label, query in (("With locks", ""), ("Without locks", "?_debug_flag=skip-locking")):
        rounds = [sell_last_ticket(event, query) for _ in range(ROUNDS)]
        print(f"{label}: sold {rounds} of 1.")


if __name__ == "__main__":
    main()
