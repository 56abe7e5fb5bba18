"""The textbook Redis lock, with renewal. It needs only Python. Run it with `--backend redis`."""

import socket
import time
import uuid
from contextlib import suppress
from threading import Event, Thread
from urllib.parse import urlsplit

from protocol import Acquire, Attempt, Hold, serve

IF_OWNER = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call({}) end return 0"
RELEASE = IF_OWNER.format("'DEL', KEYS[1]")
RENEW = IF_OWNER.format("'PEXPIRE', KEYS[1], ARGV[2]")
RETRY_S = 0.05
CAPABILITIES = ["renewal", "loss_notification", "is_held", "cancel", "try_once"]


class Textbook:
    """One acquisition of a lock."""

    timeout_s = 10

    def __init__(self, url: str, name: str, lease_s: float) -> None:
        self.url = urlsplit(url)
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
        """Runs a Redis command. A connection per command is slow, but needs no pool."""
        command = f"*{len(words)}\r\n" + "".join(f"${len(str(w))}\r\n{w}\r\n" for w in words)
        address = (self.url.hostname, self.url.port or 6379)
        server = socket.create_connection(address, self.timeout_s)
        with server, server.makefile() as replies:
            server.sendall(command.encode())
            header = replies.readline().strip()
            if not header or header.startswith("-"):
                raise OSError(header or "the connection closed")
            if header == "$-1":
                return None
            return replies.readline().strip() if header.startswith("$") else header[1:]


def serve_lock(name: str, lock: type[Textbook], **extra: bool) -> None:
    def start(servers: list[str], lease_s: float) -> Acquire:
        return lambda attempt: lock(servers[0], attempt.name, lease_s).acquire(attempt)

    capabilities = dict.fromkeys(CAPABILITIES, True) | extra
    serve(start, name=name, version="1", capabilities=capabilities)


if __name__ == "__main__":
    serve_lock("textbook", Textbook)
