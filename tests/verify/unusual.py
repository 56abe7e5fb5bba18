"""Variants of the textbook lock with hashed key names: `unusual.py CLASS`."""

import hashlib
import sys

from protocol import Attempt, Hold
from textbook import Textbook, serve_lock


class Hashed(Textbook):
    def __init__(self, url: str, name: str, lease_s: float) -> None:
        super().__init__(url, name, lease_s)
        self.key = hashlib.sha256(name.encode()).hexdigest()[:12]


class SetWithoutNx(Hashed):
    def take(self) -> bool:
        return self.call("SET", self.key, self.owner, "PX", self.lease_ms) == "OK"


class ExistsThenSet(SetWithoutNx):
    def take(self) -> bool:
        return self.call("EXISTS", self.key) == "0" and super().take()


class ExpireWhenRefused(Hashed):
    def take(self) -> bool:
        is_taken = super().take()
        self.call("PEXPIRE", self.key, self.lease_ms)
        return is_taken


class FixedLease(Hashed):
    """A correct lock that ignores the requested lease."""

    def __init__(self, url: str, name: str, lease_s: float) -> None:
        super().__init__(url, name, 300)


class Counting(Hashed):
    """Issues fencing tokens, which start again when Redis loses its data."""

    def acquire(self, attempt: Attempt) -> Hold | None:
        if hold := super().acquire(attempt):
            hold.token = int(self.call("INCR", "tokens") or 0)
        return hold


variant = globals()[sys.argv[1]]
serve_lock(sys.argv[1], variant, fencing_token=variant is Counting)
