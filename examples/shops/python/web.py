"""Serves JSON over HTTP, and runs a background job."""

import json
import threading
import time
import traceback
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from store import Refused

Response = tuple[int, dict[str, Any]]
Route = Callable[[str, str, dict[str, Any]], Response]


class Server(ThreadingHTTPServer):
    request_queue_size = 128


def repeat(job: Callable[[], None]) -> None:
    while True:
        time.sleep(0.4)
        try:
            job()
        except Exception:  # noqa: BLE001
            traceback.print_exc()


def serve(port: int, route: Route, job: Callable[[], None] | None) -> None:
    class Handler(BaseHTTPRequestHandler):
        def respond(self) -> None:
            try:
                request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, response = route(self.command, self.path, json.loads(request or "{}"))
            except Refused as refusal:
                status, response = 409, {"error": str(refusal)}
            except Exception:  # noqa: BLE001
                traceback.print_exc()
                status, response = 500, {"error": "internal"}
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(response).encode())

        do_GET = do_PUT = do_POST = respond

    if job:
        threading.Thread(target=repeat, args=[job], daemon=True).start()
    Server(("127.0.0.1", port), Handler).serve_forever()
