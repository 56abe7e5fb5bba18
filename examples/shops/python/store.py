"""Connections to PostgreSQL or MySQL, and to Redis."""

import os
import queue
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import unquote, urlsplit

import redis

DATABASE_URL = os.environ["DATABASE_URL"]
IS_POSTGRES = DATABASE_URL.startswith("postgres")
LOCK_LEASE_MS = 10_000
LOCK_WAIT_S = 5
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end"
SCHEMA = [
    "CREATE TABLE product (id INT PRIMARY KEY, stock INT NOT NULL)",
    (
        "CREATE TABLE orders (id CHAR(36) PRIMARY KEY, user_name VARCHAR(64) NOT NULL,"
        " live_user VARCHAR(64) UNIQUE, state VARCHAR(16) NOT NULL)"
    ),
    "CREATE TABLE payment (order_id CHAR(36) NOT NULL)",
    "INSERT INTO product VALUES (1, 0)",
]

# The shop with carts has no Redis, and never connects.
cache = redis.Redis.from_url(os.environ.get("REDIS_URL", "unix:///dev/null"))
idle_connections: queue.LifoQueue[Any] = queue.LifoQueue()

if IS_POSTGRES:
    import psycopg as driver
else:
    import pymysql as driver  # type: ignore[no-redef, unused-ignore]

DuplicateKey: type[Exception] = driver.IntegrityError


class Refused(Exception):
    """Ends a request with status 409, and rolls its transaction back."""


class Transaction:
    def __init__(self, cursor: Any) -> None:
        self.cursor = cursor

    def write(self, sql: str, *values: object) -> int:
        """Returns the number of changed rows."""
        self.cursor.execute(sql, values)
        return int(self.cursor.rowcount)

    def read(self, sql: str, *values: object) -> Any:
        """Returns the first value of the first row, or None."""
        self.cursor.execute(sql, values)
        row = self.cursor.fetchone()
        return row and row[0]

    def rows(self, sql: str, *values: object) -> list[Any]:
        self.cursor.execute(sql, values)
        return list(self.cursor.fetchall())


def connect() -> Any:
    if IS_POSTGRES:
        return driver.connect(DATABASE_URL)
    url = urlsplit(DATABASE_URL)
    password = unquote(url.password or "")
    return driver.connect(host=url.hostname, port=url.port, user=url.username, password=password, database=url.path[1:])


@contextmanager
def transaction() -> Iterator[Transaction]:
    """Commits at the end of the block, and rolls back after an exception."""
    try:
        connection = idle_connections.get_nowait()
    except queue.Empty:
        connection = connect()

    try:
        yield Transaction(connection.cursor())
        connection.commit()
    except Refused:
        connection.rollback()
        idle_connections.put(connection)
        raise
    except Exception:
        connection.close()
        raise
    idle_connections.put(connection)


def migrate() -> None:
    with transaction() as tx:
        for statement in SCHEMA:
            tx.write(statement)


@contextmanager
def redis_lock() -> Iterator[None]:
    owner = str(uuid.uuid4())
    deadline = time.monotonic() + LOCK_WAIT_S
    while not cache.set("lock:product", owner, nx=True, px=LOCK_LEASE_MS):
        if time.monotonic() > deadline:
            raise Refused("busy")
        time.sleep(0.02)
    try:
        yield
    finally:
        cache.eval(UNLOCK, 1, "lock:product", owner)
