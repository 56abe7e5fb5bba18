"""The textbook Redis lock, with renewal. It needs only Python. Run it with `--backend redis` or `redis-sentinel`."""

import socket
import time
import uuid
from contextlib import suppress
from threading import Event, Thread
from typing import TextIO
from urllib.parse import urlsplit

from protocol import Acquire, Attempt, Hold, read_hello, serve

IF_OWNER = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call({}) end return 0"
RELEASE = IF_OWNER.format("'DEL', KEYS[1]")
RENEW = IF_OWNER.format("'PEXPIRE', KEYS[1], ARGV[2]")
RETRY_S = 0.05
SENTINEL_TIMEOUT_S = 0.5
CAPABILITIES = ["renewal", "loss_notification", "is_held", "cancel", "try_once"]


def read_reply(replies: TextIO) -> str | None:
    """Reads one reply of Redis. The items of an array are joined with colons."""
    header = replies.readline().strip()
    if not header or header.startswith("-"):
        raise OSError(header or "the connection closed")
    if header in ("$-1", "*-1"):
        return None
    if header.startswith("*"):
        return ":".join(str(read_reply(replies)) for _ in range(int(header[1:])))
    return replies.readline().strip() if header.startswith("$") else header[1:]


def run_command(url: str, timeout_s: float, *words: object) -> str | None:
    """Runs a Redis command. A connection per command is slow, but needs no pool."""
    command = f"*{len(words)}\r\n" + "".join(f"${len(str(w))}\r\n{w}\r\n" for w in words)
    parts = urlsplit(url)
    server = socket.create_connection((parts.hostname, parts.port or 6379), timeout_s)
    with server, server.makefile() as replies:
        server.sendall(command.encode())
        return read_reply(replies)


class Sentinels:
    """Runs commands on the master that the sentinels name, and queries them again after a failure."""

    def __init__(self, urls: list[str]) -> None:
        self.urls = urls
        self.master: str | None = None

    def find_master(self) -> str:
        query = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "flashlock"]
        for url in self.urls:
            with suppress(OSError):
                if address := run_command(url, SENTINEL_TIMEOUT_S, *query):
                    return f"redis://{address}"
        raise OSError("no sentinel names a master")

    def run_command(self, timeout_s: float, *words: object) -> str | None:
        master = self.master = self.master or self.find_master()
        try:
            return run_command(master, timeout_s, *words)
        except OSError:
            self.master = None
            raise


class Textbook:
    """One acquisition of a lock."""

    timeout_s = 10
    # If it is set, it takes the place of `url`.
    sentinels: Sentinels | None = None

    def __init__(self, url: str, name: str, lease_s: float) -> None:
        self.url = url
        self.key = f"lock:{name}"
        self.owner = self.new_owner()
        self.lease_ms = int(lease_s * 1000)
        self.released = Event()

    def new_owner(self) -> str:
        return uuid.uuid4().hex

    def take(self) -> bool:
        return self.call("SET", self.key, self.owner, "NX", "PX", self.lease_ms) == "OK"

    def renew(self) -> bool:
        return self.call("EVAL", RENEW, 1, self.key, self.owner, self.lease_ms) == "1"

    def delete(self) -> None:
        self.call("EVAL", RELEASE, 1, self.key, self.owner)

    def is_held(self) -> bool:
        return self.call("GET", self.key) == self.owner

    def acquire(self, attempt: Attempt) -> Hold | None:
        deadline = time.monotonic() + attempt.wait_s
        while not self.take():
            if time.monotonic() + RETRY_S > deadline or attempt.cancelled.wait(RETRY_S):
                return None
        Thread(target=self.keep_alive, args=[attempt]).start()
        return Hold(self.is_held, self.release)

    def keep_alive(self, attempt: Attempt) -> None:
        while not self.released.wait(self.lease_ms / 1000 / 3):
            with suppress(OSError):
                if not self.renew():
                    attempt.report_loss()
                    return

    def release(self) -> None:
        self.released.set()
        self.delete()

    def call(self, *words: object) -> str | None:
        if self.sentinels:
            return self.sentinels.run_command(self.timeout_s, *words)
        return run_command(self.url, self.timeout_s, *words)


def serve_lock(name: str, lock: type[Textbook], **extra: bool) -> None:
    def start(servers: list[str], lease_s: float) -> Acquire:
        if read_hello()["backend"] == "redis-sentinel":
            lock.sentinels = Sentinels(servers)
        return lambda attempt: lock(servers[0], attempt.name, lease_s).acquire(attempt)

    capabilities = dict.fromkeys(CAPABILITIES, True) | extra
    serve(start, name=name, version="1", capabilities=capabilities)


if __name__ == "__main__":
    serve_lock("textbook", Textbook)
