"""A shop with one product. Usage: DESIGN=NAME shop.py migrate|PORT"""

import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from designs import DESIGNS, get_then_decr
from store import Refused, cache, transaction

SCHEMA = [
    "CREATE TABLE product (id INT PRIMARY KEY, stock INT NOT NULL)",
    (
        "CREATE TABLE orders (id CHAR(36) PRIMARY KEY, user_name VARCHAR(64) NOT NULL,"
        " live_user VARCHAR(64) UNIQUE, state VARCHAR(16) NOT NULL)"
    ),
    "CREATE TABLE payment (order_id CHAR(36) NOT NULL)",
    "INSERT INTO product VALUES (1, 0)",
]

design = DESIGNS.get(os.environ.get("DESIGN", "unlock-before-commit"))
if design is None:
    sys.exit(f"DESIGN must be one of: {', '.join(DESIGNS)}")
buy, cancel, pay = design.buy, design.cancel, design.pay


def stock() -> int:
    if buy is get_then_decr:
        return int(cache.get("stock") or 0)
    with transaction() as tx:
        return int(tx.read("SELECT stock FROM product"))


def set_stock(units: int) -> None:
    with transaction() as tx:
        tx.write("UPDATE product SET stock = %s", units)
        cache.set("stock", units)


def repeat(job: Callable[[], None]) -> None:
    while True:
        time.sleep(0.4)
        try:
            job()
        except Exception:  # noqa: BLE001
            traceback.print_exc()


def route(method: str, path: str, body: dict[str, Any]) -> tuple[int, dict[str, Any]]:
    match method, path.split("/")[1:]:
        case "GET", ["stock"]:
            return 200, {"stock": stock()}
        case "PUT", ["stock"]:
            set_stock(body["stock"])
        case "POST", ["orders"]:
            return 201, {"id": buy(body["user"])}
        case "POST", ["orders", order, "cancel"]:
            cancel(order)
        case "POST", ["orders", order, "pay"]:
            pay(order)
        case _:
            return 404, {"error": "not found"}
    return 200, {}


class Handler(BaseHTTPRequestHandler):
    def respond(self) -> None:
        try:
            request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, response = route(self.command, self.path, json.loads(request or "{}"))
        except Refused as refusal:
            status, response = 409, {"error": str(refusal)}
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            status, response = 500, {"error": "internal"}
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(response).encode())

    do_GET = do_PUT = do_POST = respond


class Server(ThreadingHTTPServer):
    request_queue_size = 128


if sys.argv[1] == "migrate":
    with transaction() as migration:
        for statement in SCHEMA:
            migration.write(statement)
else:
    if design.job:
        threading.Thread(target=repeat, args=[design.job], daemon=True).start()
    Server(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
