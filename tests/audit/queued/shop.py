"""A shop with sessions, forms, refusals inside a 200, and a queue in Redis. It logs its secrets.

With UNCHECKED, the worker trusts the checkout's look at the stock. With SOLD_OUT_FLAG, each process
remembers that the product has sold out.
"""

import json
import os
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

from store import cache, transaction

LEFT = "SELECT quota - (SELECT COUNT(*) FROM orders) FROM product"
sold_out = threading.Event()


def work() -> None:
    while True:
        ticket = cache.brpop("queue")[1].decode()
        with transaction() as tx:
            tx.read("SELECT quota FROM product FOR UPDATE")
            is_booked = "UNCHECKED" in os.environ or tx.read(LEFT) > 0
            if is_booked:
                tx.write("INSERT INTO orders (buyer) VALUES (%s)", ticket)
        cache.set(f"ticket:{ticket}", "created" if is_booked else "rejected")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if self.path == "/login":
            self.log_in(form["password"])
        elif cache.get(f"s:{self.headers['Cookie'].removeprefix('id=')}") != form["key"].encode():
            self.respond(403, "{}")
        elif self.path == "/cart":
            self.respond(200, "{}")
        elif self.path == "/checkout":
            self.check_out()
        else:
            state = cache.get(f"ticket:{self.path.removeprefix('/tickets/')}") or b"queued"
            self.respond(200, json.dumps({"state": state.decode()}))

    def log_in(self, password: str) -> None:
        session, key = f"sid0{uuid.uuid4().int % 10**8:08}", f"csrf0{uuid.uuid4().int % 10**8:08}"
        cache.set(f"s:{session}", key)
        print("logged in", password, session, key, flush=True)
        self.respond(303, f'<input value="{key}">', {"Set-Cookie": f"id={session}; Secure; Domain=shop.test"})

    def check_out(self) -> None:
        with transaction() as tx:
            is_left = tx.read(LEFT) > 0
        if not is_left and "SOLD_OUT_FLAG" in os.environ:
            sold_out.set()
        if not is_left or sold_out.is_set():
            self.respond(200, json.dumps({"code": 1, "message": "已售罄"}))
            return
        ticket = str(uuid.uuid4())
        cache.lpush("queue", ticket)
        self.respond(202, "{}", {"Location": f"http://{self.headers['Host']}/tickets/{ticket}"})

    def respond(self, status: int, body: str, headers: dict[str, str] | None = None) -> None:
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self) -> None:
        self.respond(200, "{}")


class Server(ThreadingHTTPServer):
    request_queue_size = 128


threading.Thread(target=work, daemon=True).start()
Server(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
