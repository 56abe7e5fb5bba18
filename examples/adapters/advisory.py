"""A correct lock on `pg_advisory_lock` or `GET_LOCK`, with a connection per hold.

Run it with `--backend postgres`, which needs psycopg, or `--backend mysql`, which needs PyMySQL.
"""

import time
from contextlib import ExitStack, closing
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from protocol import Acquire, Attempt, Hold, serve

RETRY_S = 0.05


class Statements(NamedTuple):
    lock: str
    unlock: str


POSTGRES = Statements(
    lock="SELECT pg_try_advisory_lock(hashtextextended(%s, 0))",
    unlock="SELECT pg_advisory_unlock(hashtextextended(%s, 0))",
)
MYSQL = Statements(lock="SELECT GET_LOCK(%s, 0)", unlock="SELECT RELEASE_LOCK(%s)")


def connect(url: str) -> tuple[Any, Statements]:
    if url.startswith("postgres"):
        import psycopg

        return psycopg.connect(url, autocommit=True, prepare_threshold=None), POSTGRES

    import pymysql

    parts = urlsplit(url)
    return pymysql.connect(host=parts.hostname, user=parts.username, autocommit=True), MYSQL


def acquire(url: str, attempt: Attempt) -> Hold | None:
    deadline = time.monotonic() + attempt.wait_s
    connection, statements = connect(url)

    def query(sql: str, *arguments: str) -> bool:
        with connection.cursor() as cursor:
            cursor.execute(sql, arguments)
            return bool(cursor.fetchone()[0])

    def release() -> None:
        with closing(connection):
            query(statements.unlock, attempt.name)

    with ExitStack() as unless_granted:
        unless_granted.callback(connection.close)
        while not query(statements.lock, attempt.name):
            if time.monotonic() + RETRY_S > deadline:
                return None
            time.sleep(RETRY_S)
        unless_granted.pop_all()
    # The lock lasts as long as its connection.
    return Hold(lambda: query("SELECT true"), release)


def start(servers: list[str], _lease_s: float) -> Acquire:
    connect(servers[0])[0].close()
    return lambda attempt: acquire(servers[0], attempt)


serve(start, name="advisory", version="1", capabilities={"is_held": True, "try_once": True})
