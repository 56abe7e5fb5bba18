"""Kazoo's `Lock` recipe. Run it with `--backend zookeeper`."""

from importlib.metadata import version
from threading import Event

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import LockTimeout
from protocol import Acquire, Attempt, Hold, read_hello, report_lease, serve


def connect(servers: list[str], lease_s: float) -> KazooClient:
    client = KazooClient(hosts=",".join(servers), timeout=lease_s)
    client.start()
    return client


def session_timeout_s(client: KazooClient, requested_s: float) -> float:
    """Applies the server's limits to a session timeout, because Kazoo does not keep the negotiated one."""
    settings = dict(line.split("=", 1) for line in client.command(b"conf").splitlines() if "=" in line)
    shortest_s = int(settings["minSessionTimeout"]) / 1000
    longest_s = int(settings["maxSessionTimeout"]) / 1000
    return min(max(requested_s, shortest_s), longest_s)


def start(servers: list[str], lease_s: float) -> Acquire:
    client = connect(servers, lease_s)
    if read_hello().get("fixed_lease"):
        report_lease(session_timeout_s(client, lease_s))

    def acquire(attempt: Attempt) -> Hold | None:
        lock = client.Lock(f"/kazoo/{attempt.name}")
        try:
            if not lock.acquire(timeout=attempt.wait_s):
                return None
        except LockTimeout:
            return None

        # The documentation recommends watching for the states SUSPENDED and LOST.
        lost = Event()

        def on_state(state: str) -> None:
            if state == KazooState.LOST:
                lost.set()
                attempt.report_loss()

        def release() -> None:
            client.remove_listener(on_state)
            lock.release()

        client.add_listener(on_state)
        return Hold(lambda: client.connected and not lost.is_set(), release)

    return acquire


if __name__ == "__main__":
    serve(
        start,
        name="kazoo",
        version=version("kazoo"),
        settings="Lock with session timeout = lease, and a state listener",
        default_lease_s=10,
        default_settings="Defaults: a waiter watches its predecessor; heartbeats keep the session alive",
        capabilities={"renewal": True, "loss_notification": True, "is_held": True},
    )
