"""RedLock with a majority of the servers that answer, instead of all of them."""

from contextlib import suppress

from protocol import Acquire, Attempt, Hold, serve
from textbook import Textbook


def start(servers: list[str], lease_s: float) -> Acquire:
    def acquire(attempt: Attempt) -> Hold | None:
        nodes = [Textbook(url, attempt.name, lease_s) for url in servers]

        def release() -> None:
            for node in nodes:
                with suppress(OSError):
                    node.delete()

        votes = []
        for node in nodes:
            with suppress(OSError):
                votes.append(node.take())
        if sum(votes) > len(votes) / 2:
            return Hold(lambda: True, release)
        release()
        return None

    return acquire


serve(start, name="minority", version="1")
