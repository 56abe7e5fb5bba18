"""A shop with carts, two products and an operator. Usage: carts.py DESIGN PORT"""

import sys
import uuid
from typing import Any

from cart_designs import DESIGNS, restock
from store import transaction
from web import Response, serve

if sys.argv[1] not in DESIGNS:
    sys.exit(f"DESIGN must be one of: {', '.join(DESIGNS)}")
design = DESIGNS[sys.argv[1]]


def route(method: str, path: str, body: dict[str, Any]) -> Response:
    with transaction() as tx:
        match method, path.split("/")[1:]:
            case "POST", ["carts"]:
                cart = str(uuid.uuid4())
                tx.write("INSERT INTO cart VALUES (%s, 'open')", cart)
                return 201, {"id": cart}
            case "POST", ["carts", cart, "lines"]:
                design.add_line(tx, cart, body["product"], body["quantity"])
            case "POST", ["carts", cart, "checkout"]:
                return 201, {"id": design.check_out(tx, cart)}
            case "POST", ["orders", order, "pay" | "cancel" | "reopen" | "refund" as action]:
                getattr(design, action)(tx, order)
            case "POST", ["jobs", "expire"]:
                design.expire(tx)
            case "POST", ["deliveries"]:
                restock(tx, [(body["product"], body["quantity"])])
            case _:
                return 404, {"error": "not found"}
    return 200, {}


serve(int(sys.argv[2]), route, None)
