"""A correct shop, and eight publicly reported bugs as changes to it. Usage: shop.py CLASS PORT

docs/results/shops.md links to the reports. One lock serializes all requests, so there is no race.
"""

import sys
from collections import Counter
from typing import Any

from store import Refused, Transaction, transaction
from web import Response, serve

UNPAID = ("pending", "on-hold")
TRANSITIONS = {
    "checkout": (("cart",), "pending"),
    "authorize": (("pending",), "on-hold"),
    "pay": ((*UNPAID, "failed"), "paid"),
    "decline": (UNPAID, "failed"),
    "cancel": (UNPAID, "cancelled"),
    "refund": (("paid",), "refunded"),
}


class AtOrder:
    """One request on one order. The stock follows the units of the orders in a live state."""

    live: tuple[str, ...] = (*UNPAID, "paid")

    def __init__(self, tx: Transaction, order: int, action: str) -> None:
        self.tx = tx
        self.order = order
        self.action = action
        self.old_state = self.state()

    def state(self) -> str:
        return str(self.tx.read("SELECT state FROM orders WHERE id = %s", self.order))

    def parts(self, units: str, groups: str = "product") -> list[tuple[str, int]]:
        sql = f"SELECT product, SUM({units}) FROM line JOIN part USING (item) WHERE order_id = %s GROUP BY {groups}"
        return list(self.tx.rows(sql, self.order))

    def taken(self) -> Counter[str]:
        return Counter(dict(self.parts("quantity * units")) if self.state() in self.live else {})

    def run(self, body: dict[str, Any]) -> None:
        before = self.taken()
        self.change(body)
        more = self.taken()
        more.subtract(before)
        for product, units in self.needs(more):
            if units > max(0, self.tx.read("SELECT stock FROM product WHERE id = %s", product)):
                raise Refused("sold out")
        self.deduct(more)

    def change(self, body: dict[str, Any]) -> None:
        values = {"order": self.order, **body}
        line = "WHERE order_id = %(order)s AND item = %(item)s"
        if self.action == "add" and self.old_state == "cart":
            sql = """INSERT INTO line VALUES (%(order)s, %(item)s, %(quantity)s, %(quantity)s)
                ON CONFLICT (order_id, item) DO UPDATE
                SET quantity = line.quantity + %(quantity)s, first_quantity = line.quantity + %(quantity)s"""
        elif self.action == "edit" and self.old_state in (*UNPAID, "paid"):
            sql = f"UPDATE line SET quantity = %(quantity)s {line}"
        elif self.action == "remove" and self.old_state in (*UNPAID, "paid"):
            sql = f"DELETE FROM line {line}"
        elif self.action in TRANSITIONS and self.old_state in TRANSITIONS[self.action][0]:
            sql = "UPDATE orders SET state = %(state)s WHERE id = %(order)s"
            values["state"] = TRANSITIONS[self.action][1]
        else:
            raise Refused(f"the order is {self.old_state}")
        if not self.tx.cursor.execute(sql, values).rowcount:
            raise Refused("no such line")

    def needs(self, more: Counter[str]) -> list[tuple[str, int]]:
        return self.needs_of_cart() if self.old_state == "cart" else list(more.items())

    def needs_of_cart(self) -> list[tuple[str, int]]:
        return self.parts("quantity * units")

    def deduct(self, more: Counter[str]) -> None:
        for product, units in more.items():
            if units:
                self.tx.write("UPDATE product SET stock = stock - %s WHERE id = %s", units, product)


class EditKeepsStock(AtOrder):
    def deduct(self, more: Counter[str]) -> None:
        if self.action != "edit":
            super().deduct(more)


class RemovalReturnsFirstQuantity(AtOrder):
    def taken(self) -> Counter[str]:
        return Counter(dict(self.parts("first_quantity * units"))) if self.action == "remove" else super().taken()


class MultipackCountsAsOne(AtOrder):
    def needs_of_cart(self) -> list[tuple[str, int]]:
        return self.parts("quantity")


class BundleCheckedApart(AtOrder):
    def needs_of_cart(self) -> list[tuple[str, int]]:
        return self.parts("quantity * units", "product, item")


class DeclineKeepsOrderPending(AtOrder):
    def change(self, body: dict[str, Any]) -> None:
        if (self.action, self.old_state) != ("decline", "pending"):
            super().change(body)


class AtPayment(AtOrder):
    live = ("on-hold", "paid")


class FailedOrderUncheckedAtPayment(AtPayment):
    def needs(self, more: Counter[str]) -> list[tuple[str, int]]:
        return [] if self.old_state == "failed" else super().needs(more)


class SecondOrderFreeAtPayment(AtPayment):
    def deduct(self, more: Counter[str]) -> None:
        sql = """SELECT earlier.state FROM orders JOIN orders earlier USING (buyer)
            WHERE orders.id = %s AND earlier.id < orders.id AND earlier.state <> 'cart' ORDER BY earlier.id DESC"""
        if self.action != "pay" or self.tx.read(sql, self.order) != "failed":
            super().deduct(more)


class DeclineKeepsStockAtPayment(AtPayment):
    def deduct(self, more: Counter[str]) -> None:
        if self.action != "decline":
            super().deduct(more)


def route(method: str, path: str, body: dict[str, Any]) -> Response:
    design = globals()[sys.argv[1]]
    with transaction() as tx:
        tx.read("SELECT pg_advisory_xact_lock(1)")
        match method, path.split("/")[1:]:
            case "POST", ["orders"]:
                sql = "INSERT INTO orders (buyer, state) VALUES (%s, 'cart') RETURNING id"
                return 201, {"id": tx.read(sql, body["buyer"])}
            case "POST", ["orders", order, action]:
                design(tx, int(order), action).run(body)
                return 200, {"id": order}
            case "POST", ["expiry"]:
                for (overdue,) in tx.rows("SELECT id FROM orders WHERE state = 'pending' AND is_overdue"):
                    design(tx, overdue, "cancel").run({})
            case "POST", ["deliveries"]:
                tx.write("UPDATE product SET stock = stock + %s WHERE id = %s", body["quantity"], body["item"])
            case _:
                return 404, {"error": "not found"}
    return 200, {}


serve(int(sys.argv[2]), route, None)
