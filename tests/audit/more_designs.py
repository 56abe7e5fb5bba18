"""Runs the Python shop with further designs, which show the symptoms that its classic bugs do not."""

import contextlib
import functools
import os
import runpy
import time
import uuid

import web
from designs import (
    DEDUCT,
    DESIGNS,
    RESTOCK,
    Design,
    conditional_cancel,
    conditional_update,
    insert_order,
    no_lock,
)
from store import Refused, cache, transaction


def design(flow):
    def register(function):
        DESIGNS[function.__name__.replace("_", "-")] = Design(**{flow: function})
        return function

    return register


@design("buy")
def swallowed_error(user):
    try:
        return conditional_update(user)
    except Refused:
        raise
    except Exception:  # noqa: BLE001 (this handler is the seeded bug)
        return str(uuid.uuid4())


@design("buy")
def exit_on_error(user):
    try:
        return conditional_update(user)
    except Refused:
        raise
    except Exception:  # noqa: BLE001 (this handler is the seeded bug)
        os._exit(1)


@design("buy")
def restock_on_error(user):
    try:
        return conditional_update(user)
    except Refused:
        raise
    except Exception:
        with transaction() as tx:
            tx.write(RESTOCK)
        raise


@design("buy")
def lock_upgrade(user):
    with transaction() as tx:
        tx.read("SELECT stock FROM product FOR SHARE")
        if not tx.write(DEDUCT):
            raise Refused("sold out")
        return insert_order(tx, user)


@design("buy")
def error_on_conflict(user):
    with transaction() as tx:
        if tx.read("SELECT stock FROM product") < 1:
            raise Refused("sold out")
        assert tx.write(DEDUCT)
        return insert_order(tx, user)


@design("pay")
def swallowed_payment(order):
    with contextlib.suppress(Exception), transaction() as tx:
        tx.write("INSERT INTO payment (order_id) VALUES (%s)", order)


@design("buy")
def ignored_lock_timeout(user):
    lock = cache.lock("lock", timeout=60, sleep=0.02)
    is_held = lock.acquire(blocking_timeout=1)
    try:
        return no_lock(user)
    finally:
        if is_held:
            lock.release()


@design("buy")
def conflict_is_sold_out(user):
    with transaction() as tx:
        stock = tx.read("SELECT stock FROM product")
        if not tx.write(DEDUCT + " AND stock = %s", stock):
            raise Refused("sold out")
        return insert_order(tx, user)


@design("buy")
def cached_without_transaction(user):
    cache.set("page", "Tea", ex=3600)
    with transaction() as tx:
        if not tx.write(DEDUCT):
            raise Refused("sold out")
    with transaction() as tx:
        order = insert_order(tx, user)
    cache.delete("page")
    return order


@design("buy")
def racy_statement(user):
    with transaction() as tx:
        if not tx.read("SELECT take_unit()"):
            raise Refused("sold out")
        return insert_order(tx, user)


@design("buy")
def trigger_deducts(user):
    with transaction() as tx:
        if tx.read("SELECT stock FROM product FOR UPDATE") < 1:
            raise Refused("sold out")
        return insert_order(tx, user)


@design("pay")
def second_payment_deducts(order):
    with transaction() as tx:
        if tx.write("UPDATE orders SET state = 'paid' WHERE id = %s AND state = 'pending'", order):
            tx.write("INSERT INTO payment (order_id) VALUES (%s)", order)
        else:
            tx.write("UPDATE product SET stock = stock - 1")


@design("cancel")
def cancel_overwrites_payment(order):
    with transaction() as tx:
        if tx.read("SELECT state FROM orders WHERE id = %s", order) != "pending":
            raise Refused("not pending")
        if tx.write("UPDATE orders SET state = 'cancelled' WHERE id = %s AND state <> 'cancelled'", order):
            tx.write(RESTOCK)


@design("cancel")
def no_cancel_at_zero(order):
    with transaction() as tx:
        assert tx.read("SELECT stock FROM product") > 0
    conditional_cancel(order)


@design("cancel")
def no_restock(order):
    with transaction() as tx:
        tx.write("UPDATE orders SET state = 'cancelled' WHERE id = %s", order)


@design("cancel")
def double_restock(order):
    conditional_cancel(order)
    with transaction() as tx:
        tx.write(RESTOCK)


def restock_cancelled():
    time.sleep(1)
    with transaction() as tx:
        sql = "UPDATE orders SET live_user = NULL WHERE state = 'cancelled' AND live_user IS NOT NULL"
        for _ in range(tx.write(sql)):
            tx.write(RESTOCK)


DESIGNS["restock-job"] = Design(cancel=no_restock, job=restock_cancelled)


def mark_paid(order):
    with transaction() as tx:
        if not tx.write("UPDATE orders SET state = 'paid' WHERE id = %s AND state = 'pending'", order):
            raise Refused("not pending")


def book_payments():
    with transaction() as tx:
        tx.write(
            "WITH due AS (UPDATE orders SET state = 'booked' WHERE state = 'paid' RETURNING id)"
            " INSERT INTO payment SELECT id FROM due"
        )


DESIGNS["payment-job"] = Design(pay=mark_paid, job=book_payments)

memory = set()


@design("buy")
def never_reconnects(user):
    assert not memory, "the connection is closed"
    try:
        return conditional_update(user)
    except Refused:
        raise
    except Exception:
        memory.add("closed")
        raise


@design("buy")
def one_of_sixteen_buckets(user):
    memory.add(user)
    if len(memory) % 16:
        raise Refused("sold out")
    return conditional_update(user)


@design("buy")
def expires_old_orders(user):
    """A name starts with the number of resets, which stands for the time. The first orders expire after five."""
    with transaction() as tx:
        sql = "UPDATE orders SET state = 'cancelled' WHERE state = 'pending' AND user_name ~ '^[1-4]:'"
        if int(user.split(":")[0]) > 5:
            tx.write("UPDATE product SET stock = stock + %s", tx.write(sql))
    return conditional_update(user)


def late_exit(route, method, path, body):
    """After a failed purchase, the process exits at the first purchase of a later trial."""
    if path != "/orders":
        return route(method, path, body)
    if memory and body["trial"] not in memory:
        os._exit(1)
    try:
        return route(method, path, body)
    except Refused:
        raise
    except Exception:
        memory.add(body["trial"])
        raise


def tickets(route, method, path, body):
    """A buyer who loses a conflict learns that only from the poll."""
    if path.startswith("/tickets/"):
        return 200, {"state": "rejected" if path.endswith("/lost") else "created"}
    is_left = path == "/orders" and route("GET", "/stock", {})[1]["stock"] > 0
    try:
        return route(method, path, body)
    except Refused:
        if is_left:
            return 201, {"id": "lost"}
        raise


def rate_limit(route, method, path, body):
    if path == "/orders" and body["user"] not in memory:
        memory.add(body["user"])
        return 429, {}
    return route(method, path, body)


def local_sessions(route, method, path, body):
    if path == "/login":
        memory.add(body["user"])
        return 200, {}
    if path == "/orders" and body["user"] not in memory:
        return 302, {}
    return route(method, path, body)


def sold_out_flag(route, method, path, body):
    if method == "PUT":
        memory.clear()
    if path == "/orders" and memory:
        raise Refused("sold out")
    try:
        return route(method, path, body)
    except Refused:
        memory.add("sold out")
        raise


# MIDDLEWARE names one of the functions above, which then receives each request first.
if middleware := globals().get(os.environ.get("MIDDLEWARE")):
    serve = web.serve
    web.serve = lambda port, route, job: serve(port, functools.partial(middleware, route), job)

runpy.run_module("shop")
