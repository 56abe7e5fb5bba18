"""A shop with one product. Usage: DESIGN=NAME shop.py migrate|PORT"""

import os
import sys
from typing import Any

from designs import DESIGNS, get_then_decr
from store import cache, migrate, transaction
from web import Response, serve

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


def route(method: str, path: str, body: dict[str, Any]) -> Response:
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


if sys.argv[1] == "migrate":
    migrate()
else:
    serve(int(sys.argv[1]), route, design.job)
