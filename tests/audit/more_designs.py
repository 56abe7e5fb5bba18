"""Runs the Python shop with further designs, which show the symptoms that its classic bugs do not."""

import contextlib
import os
import runpy
import uuid

from designs import (
    DEDUCT,
    DESIGNS,
    RESTOCK,
    Design,
    conditional_update,
    insert_order,
)
from store import Refused, transaction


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


runpy.run_module("shop")
