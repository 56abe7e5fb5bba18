"""The Lock service of the etcd server, through its JSON gateway. Run it with `--backend etcd`."""

from __future__ import annotations

import json
import socket
from base64 import b64encode
from contextlib import suppress
from threading import Event, Thread
from urllib.request import urlopen

from protocol import Acquire, Attempt, Hold, Message, serve


def start(servers: list[str], lease_s: float) -> Acquire:
    def call(method: str, body: Message, timeout_s: float = 5) -> Message:
        with urlopen(f"{servers[0]}/v3/{method}", json.dumps(body).encode(), timeout_s) as response:
            reply: Message = json.loads(response.readline())
            return reply

    def acquire(attempt: Attempt) -> Hold | None:
        lease = {"ID": call("lease/grant", {"TTL": int(lease_s)})["ID"]}
        ended = Event()

        def keep_alive() -> None:
            while not ended.wait(lease_s / 4):
                with suppress(OSError):
                    call("lease/keepalive", lease)

        def revoke() -> None:
            ended.set()
            call("lease/revoke", lease)

        Thread(target=keep_alive).start()
        request = {"name": b64encode(attempt.name.encode()).decode(), "lease": lease["ID"]}
        try:
            call("lock/lock", request, attempt.wait_s)
        except OSError as error:
            revoke()
            if isinstance(error, socket.timeout):
                return None
            raise
        return Hold(lambda: True, revoke)

    return acquire


serve(start, name="etcd Lock RPC", version="v3", settings="A lease per hold", capabilities={"renewal": True})
