"""Two correct shops with carts, and four bugs that need no race. DESIGNS names them."""

import time
import uuid

from store import Refused, Transaction

Lines = list[tuple[str, int]]
PAY_WINDOW_S = 900


def deadline() -> int:
    return int(time.time()) + PAY_WINDOW_S


def lines_of(tx: Transaction, order: str) -> Lines:
    return tx.rows("SELECT product, quantity FROM order_line WHERE order_id = %s", order)


def take(tx: Transaction, lines: Lines) -> None:
    """Sorting the lines locks the products in one order."""
    sql = "UPDATE product SET stock = stock - %s WHERE id = %s AND stock >= %s"
    for product, quantity in sorted(lines):
        if not tx.write(sql, quantity, product, quantity):
            raise Refused("sold out")


def restock(tx: Transaction, lines: Lines) -> None:
    for product, quantity in sorted(lines):
        tx.write("UPDATE product SET stock = stock + %s WHERE id = %s", quantity, product)


def transition(tx: Transaction, order: str, old: str, new: str) -> None:
    sql = "UPDATE orders SET state = %s, deadline = %s WHERE id = %s AND state = %s"
    if not tx.write(sql, new, deadline(), order, old):
        raise Refused(f"not {old}")


class TakeAtOrder:
    """An order has its units from the checkout on."""

    def add_line(self, tx: Transaction, cart: str, product: str, quantity: int) -> None:
        if tx.read("SELECT stock FROM product WHERE id = %s", product) < quantity:
            raise Refused("sold out")
        tx.write("INSERT INTO cart_line VALUES (%s, %s, %s)", cart, product, quantity)

    def check_out(self, tx: Transaction, cart: str) -> str:
        self.close_cart(tx, cart)
        lines = tx.rows("SELECT product, quantity FROM cart_line WHERE cart_id = %s", cart)
        self.reserve(tx, lines)
        order = str(uuid.uuid4())
        tx.write("INSERT INTO orders VALUES (%s, 'pending', %s)", order, deadline())
        for product, quantity in lines:
            tx.write("INSERT INTO order_line VALUES (%s, %s, %s)", order, product, quantity)
        return order

    def close_cart(self, tx: Transaction, cart: str) -> None:
        if not tx.write("UPDATE cart SET state = 'ordered' WHERE id = %s AND state = 'open'", cart):
            raise Refused("already ordered")

    def reserve(self, tx: Transaction, lines: Lines) -> None:
        take(tx, lines)

    def release(self, tx: Transaction, lines: Lines) -> None:
        restock(tx, lines)

    def pay(self, tx: Transaction, order: str) -> None:
        transition(tx, order, "pending", "paid")
        tx.write("INSERT INTO payment VALUES (%s)", order)

    def cancel(self, tx: Transaction, order: str) -> None:
        transition(tx, order, "pending", "cancelled")
        self.release(tx, lines_of(tx, order))

    def reopen(self, tx: Transaction, order: str) -> None:
        transition(tx, order, "cancelled", "pending")
        self.reserve(tx, lines_of(tx, order))

    def refund(self, tx: Transaction, order: str) -> None:
        transition(tx, order, "paid", "refunded")
        restock(tx, lines_of(tx, order))

    def expire(self, tx: Transaction) -> None:
        """On MySQL, a locking scan would also lock the gaps, and deadlock with a checkout's insert."""
        now = int(time.time())
        overdue = "state = 'pending' AND deadline < %s"
        lines: Lines = []
        for (order,) in tx.rows(f"SELECT id FROM orders WHERE {overdue} ORDER BY id", now):
            if tx.write(f"UPDATE orders SET state = 'expired' WHERE id = %s AND {overdue}", order, now):
                lines += lines_of(tx, order)
        self.release(tx, lines)


class LinesCheckedAlone(TakeAtOrder):
    """Two lines of one product each see the whole stock."""

    def reserve(self, tx: Transaction, lines: Lines) -> None:
        for product, quantity in sorted(lines):
            if tx.read("SELECT stock FROM product WHERE id = %s FOR UPDATE", product) < quantity:
                raise Refused("sold out")
        for product, quantity in lines:
            tx.write("UPDATE product SET stock = stock - %s WHERE id = %s", quantity, product)


class ReopenWithoutStock(TakeAtOrder):
    """An operator reopens a cancelled order, which takes no stock."""

    def reopen(self, tx: Transaction, order: str) -> None:
        transition(tx, order, "cancelled", "pending")


class CartOrderedTwice(TakeAtOrder):
    """A second tab can check out a cart that is already an order."""

    def close_cart(self, tx: Transaction, cart: str) -> None:
        tx.write("UPDATE cart SET state = 'ordered' WHERE id = %s", cart)


class TakeAtPayment(TakeAtOrder):
    """An order has its units only once it is paid."""

    def reserve(self, tx: Transaction, lines: Lines) -> None:
        pass

    def release(self, tx: Transaction, lines: Lines) -> None:
        pass

    def pay(self, tx: Transaction, order: str) -> None:
        super().pay(tx, order)
        take(tx, lines_of(tx, order))


class RestockUnpaid(TakeAtPayment):
    """Cancelling an unpaid order returns units that it has never taken."""

    def cancel(self, tx: Transaction, order: str) -> None:
        super().cancel(tx, order)
        restock(tx, lines_of(tx, order))


DESIGNS = {
    "take-at-order": TakeAtOrder(),
    "lines-checked-alone": LinesCheckedAlone(),
    "reopen-without-stock": ReopenWithoutStock(),
    "cart-ordered-twice": CartOrderedTwice(),
    "take-at-payment": TakeAtPayment(),
    "restock-unpaid": RestockUnpaid(),
}
