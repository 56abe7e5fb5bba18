"""An adapter whose lock is a file, for the tests of `compare --lock`: `file_lock.py DIRECTORY BEHAVIOUR [LEASE_MS]`.

Each process leaves its id in DIRECTORY. A behaviour other than `correct` begins with the first name that
two owners ask for, so it spares the warm-up. With `needs-first-node`, every acquire waits for a response from the
first Redis, without a timeout.
"""

import fcntl
import json
import os
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Lock
from urllib.parse import urlsplit

directory, behaviour = Path(sys.argv[1]), sys.argv[2]
lease_ms = int(sys.argv[3]) if len(sys.argv) > 3 else 20_000
(directory / f"{os.getpid()}.pid").touch()
mutex = Lock()
holds, busy_owners, first_owners = {}, set(), {}
most_waiters = 0


def send(line):
    with mutex:
        print(line, flush=True)


def enter(name, owner):
    """Records the most owners that were ever busy together. Returns whether another has asked for `name`."""
    global most_waiters
    with mutex:
        if owner in busy_owners:
            sys.stderr.write(f"owner {owner} made two requests at a time\n")
            os._exit(1)
        busy_owners.add(owner)
        is_shared = first_owners.setdefault(name, owner) != owner
        if is_shared and len(busy_owners) > most_waiters:
            most_waiters = len(busy_owners)
            (directory / f"{most_waiters}.waiters").touch()
        return is_shared


def first_node_responds():
    url = urlsplit(hello["servers"][0])
    try:
        with socket.create_connection((url.hostname, url.port)) as connection:
            connection.sendall(b"PING\r\n")
            return connection.recv(16).startswith(b"+PONG")
    except OSError:
        return False


def acquire(request):
    if behaviour == "needs-first-node" and not first_node_responds():
        return {"error": "the first node is unreachable"}
    is_shared = enter(request["name"], request["owner"])
    fault = behaviour if is_shared else "correct"
    if fault == "dies":
        os._exit(7)
    if fault == "babbles":
        send("INFO connected")
    if fault == "hangs":
        time.sleep(600)
    if behaviour == "refuses":
        busy_owners.discard(request["owner"])
        return {"error": "wrong password"}

    file = os.open(directory / request["name"], os.O_CREAT)
    if fault != "grants-twice":
        fcntl.flock(file, fcntl.LOCK_EX)
    holds[request["id"]] = (file, request["owner"])
    return {"acquired": True}


def handle(request):
    reply = {}
    if request["op"] == "acquire":
        reply = acquire(request)
    elif request["op"] == "release":
        file, owner = holds.pop(request["hold"])
        os.close(file)
        busy_owners.discard(owner)
    send(json.dumps({"id": request["id"], **reply}))


hello = json.loads(sys.stdin.readline())
if hello.get("fixed_lease"):
    lease_ms = hello["lease_ms"]
library = {"name": "<b>file</b>", "version": "=1+1", "capabilities": {"owners": True}}
send(json.dumps({"id": hello["id"], "protocol": 1, "lease_ms": lease_ms if hello["defaults"] else None, **library}))
threads = ThreadPoolExecutor(32)
for line in sys.stdin:
    threads.submit(handle, json.loads(line))
os._exit(0)
