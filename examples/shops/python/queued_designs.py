"""Seven bugs of a shop that queues its orders, each followed by its correct twin. DESIGNS names them."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from designs import DEDUCT, insert_order, read_check_write
from queues import Message, orders
from store import Refused, cache, transaction

RELAY_AFTER_S = float(os.environ.get("RELAY_AFTER_S", "1"))
RESERVE = """
if redis.call('SISMEMBER', KEYS[2], ARGV[1]) == 1 then return 'one order per user' end
if tonumber(redis.call('GET', KEYS[1])) < 1 then return 'sold out' end
redis.call('DECR', KEYS[1])
redis.call('SADD', KEYS[2], ARGV[1])
redis.call('ZADD', KEYS[3], ARGV[2], ARGV[1])
"""

Store = Callable[[str], None]


def buy(user: str) -> None:
    """Takes a unit and notes it in the outbox, in one step, and then queues the order."""
    if refusal := cache.eval(RESERVE, 3, "stock", "buyers", "outbox", user, time.time()):
        raise Refused(refusal.decode())
    publish(user)


def publish(user: str) -> None:
    orders.publish(user)
    cache.zrem("outbox", user)


# 1. The consumer acknowledges before it commits.


def acknowledge_first(message: Message, store: Store) -> None:
    message.acknowledge()
    store(message.user)


def commit_first(message: Message, store: Store) -> None:
    store(message.user)
    message.acknowledge()


# 2. The consumer is not idempotent. 3. A duplicate key makes it retry for ever.
# 4. Two consumers read, check and write.


def store_every_copy(user: str) -> None:
    with transaction() as tx:
        insert_order(tx, user, is_unique=False)
        tx.write(DEDUCT)


def store_or_fail(user: str) -> None:
    with transaction() as tx:
        insert_order(tx, user)
        if not tx.write(DEDUCT):
            raise Refused("sold out")


def store_without_lock(user: str) -> None:
    with suppress(Refused), transaction() as tx:
        read_check_write(tx, user)


def store_once(user: str) -> None:
    with suppress(Refused):
        store_or_fail(user)


# 5. Pending messages are not read after a restart. RabbitMQ requeues them by itself.


def only_new() -> Iterator[Message]:
    yield from orders.consume()


def pending_then_new() -> Iterator[Message]:
    yield from orders.pending()
    yield from orders.consume()


# 6. A failed publish leaves its unit taken, without an order. The twin has this job.


def relay() -> None:
    """Returning the unit instead could oversell, because a failed publish may have reached the queue."""
    for user in cache.zrangebyscore("outbox", 0, time.time() - RELAY_AFTER_S):
        publish(user.decode())


# 7. Start-up copies the database's stock to Redis while orders are queued.


def overwrite_stock(stock: int) -> None:
    cache.set("stock", stock)


def initialize_stock(stock: int) -> None:
    cache.set("stock", stock, nx=True)


@dataclass
class Design:
    handle: Callable[[Message, Store], None] = commit_first
    store: Store = store_once
    first_messages: Callable[[], Iterator[Message]] = pending_then_new
    job: Callable[[], None] | None = relay
    load_stock: Callable[[int], None] = initialize_stock


DESIGNS = {
    "ack-first": Design(handle=acknowledge_first),
    "not-idempotent": Design(store=store_every_copy),
    "retry-duplicate": Design(store=store_or_fail),
    "racy-consumers": Design(store=store_without_lock),
    "ignore-pending": Design(first_messages=only_new),
    "no-relay": Design(job=None),
    "reload-stock": Design(load_stock=overwrite_stock),
    "reliable": Design(),
}
