"""The adapter's side of the protocol in docs/tools/verify-reference.md, shared by the Python adapters."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from functools import cache
from threading import Event, Lock, Thread
from typing import Any

Message = dict[str, Any]


@dataclass
class Hold:
    """An acquired lock. Its functions may be called from any thread."""

    is_held: Callable[[], object]
    release: Callable[[], object]
    token: int | None = None
    extend: Callable[[], object] = lambda: False


@dataclass
class Attempt:
    """A request to acquire a lock."""

    id: int
    name: str
    wait_s: float
    owner: str | None = None
    cancelled: Event = field(default_factory=Event)

    def report_loss(self) -> None:
        send({"event": "lost", "hold": self.id})


Acquire = Callable[[Attempt], "Hold | None"]
_stdout = Lock()
# The fields that `report_lease` adds to the reply to hello.
_reported: Message = {}


@cache
def read_hello() -> Message:
    """Returns the first request, whose fields include `backend`, and in a comparison `defaults`."""
    hello: Message = json.loads(sys.stdin.readline())
    return hello


def report_lease(lease_s: float) -> None:
    """Lets `start` report that another lease is in effect in a comparison, such as one that the server has chosen."""
    _reported["lease_ms"] = round(lease_s * 1000)


def send(message: Message) -> None:
    with _stdout:
        print(json.dumps(message), flush=True)


class Blocking:
    """An `Acquire` for a lock call that has no timeout, so that short attempts do not fill the library's queue.

    One call per name stays pending after its attempt has ended, and serves the next attempt. A grant that no
    attempt waits for is released immediately. A call passes from one attempt to another, so do not declare
    `owners`, `cancel` or `try_once`.
    """

    def __init__(self, lock: Callable[[str], Hold]) -> None:
        self._lock = lock
        self._mutex = Lock()
        # Each name with a pending call has an entry, which may be empty.
        self._waiters: dict[str, list[Future[Hold]]] = {}

    def __call__(self, attempt: Attempt) -> Hold | None:
        waiter: Future[Hold] = Future()
        with self._mutex:
            if attempt.name not in self._waiters:
                self._start(attempt.name, [])
            self._waiters[attempt.name].append(waiter)

        wait([waiter], attempt.wait_s)
        with self._mutex:
            if waiter in self._waiters.get(attempt.name, []):
                self._waiters[attempt.name].remove(waiter)
                return None
        return waiter.result()

    def _start(self, name: str, waiters: list[Future[Hold]]) -> None:
        self._waiters[name] = waiters
        Thread(target=self._call, args=[name], daemon=True).start()

    def _call(self, name: str) -> None:
        try:
            hold = self._lock(name)
        except Exception as error:
            if not (waiter := self._next(name)):
                raise
            waiter.set_exception(error)
            return

        if waiter := self._next(name):
            waiter.set_result(hold)
        else:
            hold.release()

    def _next(self, name: str) -> Future[Hold] | None:
        """Removes and returns the longest waiter, and starts a new call if others remain."""
        with self._mutex:
            waiters = self._waiters.pop(name)
            if len(waiters) > 1:
                self._start(name, waiters[1:])
        return waiters[0] if waiters else None


def serve(
    start: Callable[[list[str], float], Acquire],
    default_lease_s: float | None = None,
    default_settings: str | None = None,
    **library: Any,
) -> None:
    """Calls `start` with the servers and the lease in seconds, then serves until stdin closes.

    `flashlock compare` asks for the library's defaults. `start` then receives `default_lease_s`, if it is
    given and `--lease-ms` is not. The report shows that lease, and `default_settings` in place of `settings`.
    """
    hello = read_hello()
    lease_s = hello["lease_ms"] / 1000
    if hello.get("fixed_lease"):
        report_lease(lease_s)
    elif hello.get("defaults") and default_lease_s is not None:
        lease_s = default_lease_s
        report_lease(lease_s)
    if hello.get("defaults") and default_settings is not None:
        library["settings"] = default_settings

    acquire = start(hello["servers"], lease_s)
    send({"id": hello["id"], "protocol": 1, **library, **_reported})
    may_repeat_release = library.get("capabilities", {}).get("repeat_release", False)
    attempts: dict[int, Attempt] = {}
    holds: dict[int, Hold] = {}

    def execute(request: Message) -> Message:
        if request["op"] == "acquire":
            try:
                hold = acquire(attempts[request["id"]])
            finally:
                del attempts[request["id"]]
            if hold is None:
                return {"acquired": False}
            holds[request["id"]] = hold
            return {"acquired": True, "token": hold.token}
        if request["op"] == "is_held":
            return {"held": bool(holds[request["hold"]].is_held())}
        if request["op"] == "extend":
            return {"extended": bool(holds[request["hold"]].extend())}
        if request["op"] == "release":
            # Some libraries free a lock when its handle is collected, so none is kept needlessly.
            (holds[request["hold"]] if may_repeat_release else holds.pop(request["hold"])).release()
            holds.pop(request["hold"], None)
        if request["op"] == "cancel" and (attempt := attempts.get(request["hold"])):
            attempt.cancelled.set()
        return {}

    def handle(request: Message) -> None:
        try:
            reply = execute(request)
        except Exception as error:  # noqa: BLE001 - Any error of the library becomes the reply.
            reply = {"error": repr(error)}
        send({"id": request["id"], **reply})

    threads = ThreadPoolExecutor(32)
    for line in sys.stdin:
        request = json.loads(line)
        # An attempt is registered here, so that it cannot be overtaken by its cancellation.
        if request["op"] == "acquire":
            attempts[request["id"]] = Attempt(
                request["id"], request["name"], request["wait_ms"] / 1000, request.get("owner")
            )
        threads.submit(handle, request)
    # A normal exit would wait for threads that are blocked in the library.
    os._exit(0)
