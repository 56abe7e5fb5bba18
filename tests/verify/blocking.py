"""The textbook lock behind a call that has no timeout. The process exits if calls for one name pile up."""

import os
from threading import Lock

from protocol import Acquire, Attempt, Blocking, Hold, serve
from textbook import Textbook

FOR_EVER_S = 3600


def start(servers: list[str], lease_s: float) -> Acquire:
    pending: dict[str, Lock] = {}

    def lock(name: str) -> Hold:
        only_call = pending.setdefault(name, Lock())
        if not only_call.acquire(blocking=False):
            os._exit(1)
        try:
            hold = Textbook(servers[0], name, lease_s).acquire(Attempt(0, name, FOR_EVER_S))
        finally:
            only_call.release()
        assert hold
        return hold

    return Blocking(lock)


serve(start, name="blocking", version="1", capabilities={"renewal": True})
