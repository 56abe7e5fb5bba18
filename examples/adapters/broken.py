"""The textbook lock with one common mistake: `broken.py VARIANT`. Never deploy these."""

import sys

from textbook import Textbook, serve_lock


class PlainDel(Textbook):
    """Deletes the next owner's lock if its own has expired."""

    def delete(self) -> None:
        self.call("DEL", self.key)


class SetnxThenExpire(Textbook):
    """Leaves a lock without an expiry if it crashes between the two commands."""

    def take(self) -> bool:
        if self.call("SETNX", self.key, self.owner) != "1":
            return False
        self.call("EXPIRE", self.key, self.lease_ms // 1000)
        return True


class GetThenDel(Textbook):
    """Deletes the next owner's lock if its own expires between the two commands."""

    def delete(self) -> None:
        if self.is_held():
            self.call("DEL", self.key)


class UncheckedRenewal(Textbook):
    """Keeps the next owner's lock alive."""

    def renew(self) -> bool:
        return self.call("PEXPIRE", self.key, self.lease_ms) == "1"


class ConstantOwner(Textbook):
    """Passes the owner check on anybody's lock."""

    def new_owner(self) -> str:
        return "locked"


VARIANTS: dict[str, type[Textbook]] = {
    "plain-del": PlainDel,
    "setnx-then-expire": SetnxThenExpire,
    "get-then-del": GetThenDel,
    "unchecked-renewal": UncheckedRenewal,
    "constant-owner": ConstantOwner,
}

if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in VARIANTS:
        sys.exit(f"usage: broken.py {'|'.join(VARIANTS)}")
    serve_lock(sys.argv[1], VARIANTS[sys.argv[1]])
