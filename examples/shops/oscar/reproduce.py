"""Reproduces Oscar's oversell or deadlock without flashlock.

Usage: reproduce.py oversell|deadlock PORT

It needs `run.sh start PORT`, psql, and the same PG* variables. It overwrites the stock.
"""

import argparse
import json
import subprocess
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

PSQL = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1"]


def sql(statement: str) -> str:
    return subprocess.check_output([*PSQL, "-c", statement], text=True).strip()


class Buyer:
    """A guest with a basket that holds one unit of each of `products`, in that order."""

    def __init__(self, port: int, products: list[int]) -> None:
        self.api = f"http://127.0.0.1:{port}/api"
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()
        )
        for product in products:
            line = {"url": f"{self.api}/products/{product}/", "quantity": 1}
            self.basket = json.loads(self.post("basket/add-product", line))["url"]

    def post(self, path: str, body: object) -> bytes:
        request = urllib.request.Request(
            f"{self.api}/{path}/", json.dumps(body).encode(), {"Content-Type": "application/json"}
        )
        with self.opener.open(request, timeout=30) as response:
            return bytes(response.read())

    def check_out(self) -> int:
        """Returns the HTTP status of the checkout."""
        try:
            self.post("checkout", {"basket": self.basket, "guest_email": "buyer@example.com"})
        except urllib.error.HTTPError as error:
            return error.code
        return 200


def oversell(port: int) -> None:
    """Puts the last unit in two baskets, and checks them out one after the other."""
    sql("UPDATE partner_stockrecord SET num_in_stock = 1, num_allocated = 0")
    sold = "SELECT COALESCE(SUM(quantity), 0) FROM order_line"
    before = int(sql(sold))

    buyers = [Buyer(port, [1]), Buyer(port, [1])]
    statuses = [buyer.check_out() for buyer in buyers]
    print(f"Checkouts: {statuses}. Sold {int(sql(sold)) - before} of 1.")


def wait_for(query: str, expected: str) -> None:
    deadline = time.monotonic() + 20
    while sql(query) != expected:
        if time.monotonic() > deadline:
            raise TimeoutError(f"{query} did not return {expected}")
        time.sleep(0.05)


def deadlock(port: int) -> None:
    """Locks both stock rows until two checkouts wait for their first one, and then releases them."""
    sql("UPDATE partner_stockrecord SET num_in_stock = 10, num_allocated = 0")
    buyers = [Buyer(port, [1, 2]), Buyer(port, [2, 1])]

    with ThreadPoolExecutor() as pool:
        with subprocess.Popen(PSQL, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
            assert holder.stdin and holder.stdout
            holder.stdin.write("BEGIN; SELECT id FROM partner_stockrecord FOR NO KEY UPDATE;\n")
            holder.stdin.flush()
            holder.stdout.readline()

            checkouts = [pool.submit(buyer.check_out) for buyer in buyers]
            wait_for(
                "SELECT COUNT(*) FROM pg_stat_activity"
                " WHERE datname = current_database() AND wait_event_type = 'Lock'",
                "2",
            )
        statuses = sorted(checkout.result() for checkout in checkouts)
    print(f"Checkouts: {statuses}.")
    if 500 in statuses:
        print("The shop's log has the cause of the 500 response.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("result", choices=["oversell", "deadlock"])
    parser.add_argument("port", type=int)
    arguments = parser.parse_args()
    if arguments.result == "oversell":
        oversell(arguments.port)
    else:
        deadlock(arguments.port)
