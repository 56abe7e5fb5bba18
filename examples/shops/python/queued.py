"""A shop that deducts in Redis, and stores its orders in a worker. Usage: DESIGN=NAME queued.py migrate|work|PORT"""

import os
import sys
import time
import traceback
from typing import Any

from queued_designs import DESIGNS, Design, buy, pending_then_new
from store import migrate, transaction
from web import Response, serve

RETRY_DELAY_S = 0.1


def route(method: str, path: str, body: dict[str, Any]) -> Response:
    if (method, path) != ("POST", "/orders"):
        return 404, {"error": "not found"}
    buy(body["user"])
    return 202, {}


def work(design: Design) -> None:
    messages = design.first_messages
    while True:
        try:
            for message in messages():
                design.handle(message, design.store)
        except Exception:  # noqa: BLE001 (the message stays pending after any error)
            traceback.print_exc()
        messages = pending_then_new
        time.sleep(RETRY_DELAY_S)


design = DESIGNS.get(os.environ.get("DESIGN", "ack-first"))
if design is None:
    sys.exit(f"DESIGN must be one of: {', '.join(DESIGNS)}")
elif sys.argv[1] == "migrate":
    migrate()
elif sys.argv[1] == "work":
    work(design)
else:
    with transaction() as tx:
        design.load_stock(tx.read("SELECT stock FROM product"))
    serve(int(sys.argv[1]), route, design.job)
