"""Nine classic bugs, each followed by its correct twin. DESIGNS names them."""

import threading
import uuid
from collections.abc import Callable
from dataclasses import dataclass

from store import DuplicateKey, Refused, Transaction, cache, redis_lock, transaction

DEDUCT = "UPDATE product SET stock = stock - 1 WHERE stock >= 1"
RESTOCK = "UPDATE product SET stock = stock + 1"
RESERVE = "return tonumber(redis.call('GET', KEYS[1])) >= 1 and redis.call('DECR', KEYS[1]) >= 0"

process_lock = threading.Lock()


def insert_order(tx: Transaction, user: str, *, is_unique: bool = True) -> str:
    """A unique index on `live_user` allows one order per user that is not cancelled."""
    order = str(uuid.uuid4())
    sql = "INSERT INTO orders (id, user_name, live_user, state) VALUES (%s, %s, %s, 'pending')"
    try:
        tx.write(sql, order, user, user if is_unique else None)
    except DuplicateKey as error:
        raise Refused("one order per user") from error
    return order


def read_check_write(tx: Transaction, user: str, locking: str = "") -> str:
    stock = tx.read(f"SELECT stock FROM product {locking}")
    if stock < 1:
        raise Refused("sold out")
    tx.write("UPDATE product SET stock = %s", stock - 1)
    return insert_order(tx, user)


# 1. Read, check and write without a lock.


def no_lock(user: str) -> str:
    with transaction() as tx:
        return read_check_write(tx, user)


def for_update(user: str) -> str:
    with transaction() as tx:
        return read_check_write(tx, user, "FOR UPDATE")


# 2. The lock is released before the commit.


def unlock_before_commit(user: str) -> str:
    with transaction() as tx, redis_lock():
        return read_check_write(tx, user)


def commit_before_unlock(user: str) -> str:
    with redis_lock(), transaction() as tx:
        return read_check_write(tx, user)


# 3. The row count of a conditional update is ignored.


def ignored_row_count(user: str) -> str:
    with transaction() as tx:
        if tx.read("SELECT stock FROM product") < 1:
            raise Refused("sold out")
        tx.write(DEDUCT)
        return insert_order(tx, user)


def conditional_update(user: str) -> str:
    with transaction() as tx:
        if not tx.write(DEDUCT):
            raise Refused("sold out")
        return insert_order(tx, user)


# 4. The lock is local to one process. Its twin is `commit_before_unlock`.


def local_lock(user: str) -> str:
    with process_lock, transaction() as tx:
        return read_check_write(tx, user)


# 5. Check, then insert, without a unique key. Its twin is `conditional_update`.


def no_unique_key(user: str) -> str:
    with transaction() as tx:
        if tx.read("SELECT COUNT(*) FROM orders WHERE user_name = %s AND state <> 'cancelled'", user):
            raise Refused("one order per user")
        if not tx.write(DEDUCT):
            raise Refused("sold out")
        return insert_order(tx, user, is_unique=False)


# 6. Redis GET, then DECR. 7. Redis is deducted, and not restored when the order fails.


def get_then_decr(user: str) -> str:
    if int(cache.get("stock")) < 1:
        raise Refused("sold out")
    cache.decr("stock")
    with transaction() as tx:
        return insert_order(tx, user)


def redis_gate(user: str) -> str:
    """Redis turns most buyers away, and the database has the last word. This needs `reconcile`."""
    if not cache.eval(RESERVE, 1, "stock"):
        raise Refused("sold out")
    return conditional_update(user)


def reconcile() -> None:
    """Restores the units of failed orders. No error handler can, after a crash or a lost reply."""
    with transaction() as tx:
        cache.set("stock", tx.read("SELECT stock FROM product WHERE id = 1 FOR UPDATE"))


# 8. Two cancellations restock twice.


def check_then_cancel(order: str) -> None:
    with transaction() as tx:
        if tx.read("SELECT state FROM orders WHERE id = %s", order) != "pending":
            raise Refused("not pending")
        tx.write("UPDATE orders SET state = 'cancelled', live_user = NULL WHERE id = %s", order)
        tx.write(RESTOCK)


def conditional_cancel(order: str) -> None:
    sql = "UPDATE orders SET state = 'cancelled', live_user = NULL WHERE id = %s AND state = 'pending'"
    with transaction() as tx:
        if not tx.write(sql, order):
            raise Refused("not pending")
        tx.write(RESTOCK)


def cancel_under_lock(order: str) -> None:
    """A purchase that writes an absolute count would overwrite a restock outside its lock."""
    with redis_lock():
        conditional_cancel(order)


def cancel_in_redis(order: str) -> None:
    conditional_cancel(order)
    cache.incr("stock")


# 9. A payment revives a cancelled order.


def check_then_pay(order: str) -> None:
    with transaction() as tx:
        if tx.read("SELECT state FROM orders WHERE id = %s", order) != "pending":
            raise Refused("not pending")
        tx.write("UPDATE orders SET state = 'paid' WHERE id = %s", order)
        tx.write("INSERT INTO payment (order_id) VALUES (%s)", order)


def conditional_pay(order: str) -> None:
    with transaction() as tx:
        if not tx.write("UPDATE orders SET state = 'paid' WHERE id = %s AND state = 'pending'", order):
            raise Refused("not pending")
        tx.write("INSERT INTO payment (order_id) VALUES (%s)", order)


@dataclass
class Design:
    buy: Callable[[str], str] = conditional_update
    cancel: Callable[[str], None] = conditional_cancel
    pay: Callable[[str], None] = conditional_pay
    job: Callable[[], None] | None = None


DESIGNS = {
    "no-lock": Design(no_lock),
    "for-update": Design(for_update),
    "unlock-before-commit": Design(unlock_before_commit, cancel_under_lock),
    "local-lock": Design(local_lock),
    "commit-before-unlock": Design(commit_before_unlock, cancel_under_lock),
    "ignored-row-count": Design(ignored_row_count),
    "no-unique-key": Design(no_unique_key),
    "check-then-cancel": Design(cancel=check_then_cancel),
    "check-then-pay": Design(pay=check_then_pay),
    "conditional-update": Design(),
    "get-then-decr": Design(get_then_decr, cancel_in_redis),
    "no-restore": Design(redis_gate, cancel_in_redis),
    "reconciled-gate": Design(redis_gate, cancel_in_redis, job=reconcile),
}
