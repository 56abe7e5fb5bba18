"""Variants of the textbook lock with hashed key names: `unusual.py CLASS [CAPABILITY…]`."""

import hashlib
import itertools
import os
import sys
import time
from contextlib import suppress
from threading import Lock

from protocol import Attempt, Hold
from textbook import IF_OWNER, Textbook, serve_lock

# The names of the locks that this process has lost or not released, and each owner's holds.
lost: set[str] = set()
unreleased: set[str] = set()
held: dict[tuple[str | None, str], Hold] = {}
renewing: dict[str, Textbook] = {}


class Hashed(Textbook):
    def __init__(self, url: str, name: str, lease_s: float) -> None:
        super().__init__(url, name, lease_s)
        self.key = hashlib.sha256(name.encode()).hexdigest()[:12]

    def forget_and_release(self, entry: tuple[str | None, str]) -> None:
        del held[entry]
        self.release()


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


class MillisecondsAsSeconds(Hashed):
    def __init__(self, url: str, name: str, lease_s: float) -> None:
        super().__init__(url, name, lease_s * 1000)


class RaisesWhenRefused(Hashed):
    def take(self) -> bool:
        if not super().take():
            raise TypeError("no retry delay")
        return True


class IgnoresErrors(Hashed):
    def take(self) -> bool:
        with suppress(OSError):
            return super().take()
        return True


class StopsRenewingOnError(Hashed):
    def keep_alive(self, attempt: Attempt) -> None:
        while not self.released.wait(self.lease_ms / 1000 / 3) and self.renew():
            pass


class RenewsUntilDeleted(Hashed):
    def release(self) -> None:
        self.delete()
        self.released.set()


class ExitsOnError(Hashed):
    """Keeps mutual exclusion, but exits if a renewal fails."""

    def renew(self) -> bool:
        with suppress(OSError):
            return super().renew()
        os._exit(1)


class CountsResends(Hashed):
    """Is re-entrant, so that a resent command counts as a second hold."""

    timeout_s = 1
    TAKE = """if redis.call('EXISTS', KEYS[1]) > redis.call('HEXISTS', KEYS[1], ARGV[1]) then
        return 0 end
        redis.call('HINCRBY', KEYS[1], ARGV[1], 1) return redis.call('PEXPIRE', KEYS[1], ARGV[2])"""
    GIVE = """if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 1
        and redis.call('HINCRBY', KEYS[1], ARGV[1], -1) == 0 then redis.call('DEL', KEYS[1]) end"""

    def take(self) -> bool:
        command = ["EVAL", self.TAKE, 1, self.key, self.owner, self.lease_ms]
        with suppress(TimeoutError):
            return self.call(*command) == "1"
        return self.call(*command) == "1"

    def is_held(self) -> bool:
        return self.call("HEXISTS", self.key, self.owner) == "1"

    def renew(self) -> bool:
        return self.is_held() and self.call("PEXPIRE", self.key, self.lease_ms) == "1"

    def delete(self) -> None:
        self.call("EVAL", self.GIVE, 1, self.key, self.owner)


class ExpiresByOwnClock(Hashed):
    def take(self) -> bool:
        end_ms = int(time.time() * 1000) + self.lease_ms
        return self.call("SET", self.key, self.owner, "NX", "PXAT", end_ms) == "OK"


class StealsByOwnClock(Hashed):
    def take(self) -> bool:
        if 0 < int(self.call("PEXPIRETIME", self.key) or 0) < time.time() * 1000:
            return self.call("SET", self.key, self.owner, "PX", self.lease_ms) == "OK"
        return super().take()


class RetakesOnRenewal(Hashed):
    def renew(self) -> bool:
        return super().renew() or self.take()


class CountsTheWait(Hashed):
    """Lets the lease run from the start of the wait."""

    def acquire(self, attempt: Attempt) -> Hold | None:
        end = time.monotonic() + self.lease_ms / 1000
        if (hold := super().acquire(attempt)) and time.monotonic() > end:
            hold.is_held = lambda: False
        return hold


class YieldsToWaiters(Hashed):
    """Gives way to a registered waiter, even a dead one."""

    def acquire(self, attempt: Attempt) -> Hold | None:
        if self.call("SET", self.key + "w", self.owner, "NX") != "OK":
            return None
        try:
            return super().acquire(attempt)
        finally:
            self.call("DEL", self.key + "w")


class NeverRenewsAfterLoss(Hashed):
    def keep_alive(self, attempt: Attempt) -> None:
        if self.key not in lost:
            super().keep_alive(attempt)

    def renew(self) -> bool:
        if not super().renew():
            lost.add(self.key)
        return self.key not in lost


class ForgetsOuterHold(Hashed):
    def acquire(self, attempt: Attempt) -> Hold | None:
        owner = (attempt.owner, self.key)
        if attempt.owner and owner in held and held[owner].is_held():
            return held[owner]
        if hold := super().acquire(attempt):
            held[owner] = hold
        return hold


class Extends(Hashed):
    """A correct lock that its caller extends."""

    def keep_alive(self, attempt: Attempt) -> None:
        pass

    def acquire(self, attempt: Attempt) -> Hold | None:
        if hold := super().acquire(attempt):
            hold.extend = self.renew
        return hold


class ExtendsBlindly(Extends):
    def renew(self) -> bool:
        super().renew()
        return True


class ReleasesWhenExtending(Extends):
    def renew(self) -> bool:
        self.delete()
        return True


class RaisesWhenExtending(Extends):
    def renew(self) -> bool:
        raise TypeError("no lease")


class TakesOverAfterALease(Extends):
    """Has no expiry. A caller replaces a holder that it has watched for a whole lease."""

    watched: tuple[str | None, float] = (None, 0.0)
    REPLACE = IF_OWNER.format("'SET', KEYS[1], ARGV[2]")

    def take(self) -> bool:
        if self.call("SET", self.key, self.owner, "NX") == "OK":
            return True
        if (holder := self.call("GET", self.key)) != self.watched[0]:
            self.watched = (holder, time.monotonic())
        is_due = time.monotonic() > self.watched[1] + self.lease_ms / 1000
        return is_due and self.call("EVAL", self.REPLACE, 1, self.key, holder, self.owner) == "OK"


class ReentersLocally(Extends):
    """Counts a second acquisition without asking Redis, even after the lease."""

    def acquire(self, attempt: Attempt) -> Hold | None:
        owner = (attempt.owner, self.key)
        if attempt.owner and owner in held:
            return Hold(held[owner].is_held, lambda: None)
        if hold := super().acquire(attempt):
            held[owner] = hold
            hold.release = lambda: self.forget_and_release(owner)
        return hold


class SharesLocalLocks(Hashed):
    """Takes a release for an inner one if its owner holds another name with the same hash."""

    def acquire(self, attempt: Attempt) -> Hold | None:
        stripe = (attempt.owner, str(int(self.key, 16) % 31))
        hold = super().acquire(attempt)
        if hold and attempt.owner and stripe in held:
            hold.release = self.released.set
        elif hold and attempt.owner:
            held[stripe] = hold
            hold.release = lambda: self.forget_and_release(stripe)
        return hold


class KeepsCancelledGrant(Hashed):
    def acquire(self, attempt: Attempt) -> Hold | None:
        hold = super().acquire(attempt)
        return None if attempt.cancelled.is_set() else hold


class FallsBackToGetThenDel(Hashed):
    """Is broken only after two faults in one release."""

    def delete(self) -> None:
        try:
            super().delete()
        except OSError:
            if self.is_held():
                self.call("DEL", self.key)


class ForgetsLateGrant(Hashed):
    """Spares the brief attempts that prepare a check, which a busy machine makes late too."""

    PREPARATION_WAIT_S = 0.1

    def acquire(self, attempt: Attempt) -> Hold | None:
        if attempt.wait_s <= self.PREPARATION_WAIT_S:
            return super().acquire(attempt)
        deadline = time.monotonic() + attempt.wait_s
        hold = super().acquire(attempt)
        return None if time.monotonic() > deadline else hold


class RenewsOncePerRelease(Hashed):
    """Takes an unreleased lock for one that is already being renewed."""

    def keep_alive(self, attempt: Attempt) -> None:
        if self.key not in unreleased:
            unreleased.add(self.key)
            super().keep_alive(attempt)

    def release(self) -> None:
        unreleased.discard(self.key)
        super().release()


class CancelsRenewalByName(Hashed):
    """Stops the renewal of whoever holds the name when the reply to a release arrives."""

    def keep_alive(self, attempt: Attempt) -> None:
        renewing[self.key] = self
        super().keep_alive(attempt)

    def release(self) -> None:
        super().release()
        renewing.get(self.key, self).released.set()


class SignalsOnlyListeners(Hashed):
    """Wakes the waiters that are already blocked, and leaves no signal for one that is about to."""

    def delete(self) -> None:
        super().delete()
        self.call("RPUSH", self.key + "s", 1)
        self.call("DEL", self.key + "s")

    def acquire(self, attempt: Attempt) -> Hold | None:
        deadline = time.monotonic() + attempt.wait_s
        while not self.take():
            if (left_s := deadline - time.monotonic()) < 0.01:
                return None
            self.call("BLPOP", self.key + "s", min(left_s, self.lease_ms / 1000))
        return Hold(self.is_held, self.release)


class RenewalDrifts(Hashed):
    """Adds one interval to the expiry, although the next interval starts only after the reply."""

    def keep_alive(self, attempt: Attempt) -> None:
        interval_ms = self.lease_ms // 2
        expiry_ms = int(time.time() * 1000) + self.lease_ms
        script = IF_OWNER.format("'PEXPIREAT', KEYS[1], ARGV[2]")
        while not self.released.wait(interval_ms / 1000):
            expiry_ms += interval_ms
            self.call("EVAL", script, 1, self.key, self.owner, expiry_ms)


class KeepsMutexAfterFailedWait(Hashed):
    """Never leaves the mutex of its client if a waiter loses its connection."""

    mutex = Lock()

    def take(self) -> bool:
        with self.mutex:
            pass
        try:
            is_taken = super().take()
            if not is_taken:
                self.call("BLPOP", self.key + "s", 0.1)
            return is_taken
        except OSError:
            self.mutex.acquire()
            raise


class SharesOwner(Hashed):
    def acquire(self, attempt: Attempt) -> Hold | None:
        self.owner = f"{os.getpid()}-{attempt.owner or self.owner}"
        return super().acquire(attempt)


class IgnoresWait(Hashed):
    def take(self) -> bool:
        is_taken = super().take()
        self.call("WAIT", 1, 100)
        return is_taken


class Counting(Hashed):
    """Issues fencing tokens, which start again when Redis loses its data."""

    def acquire(self, attempt: Attempt) -> Hold | None:
        if hold := super().acquire(attempt):
            hold.token = int(self.call("INCR", "tokens") or 0)
        return hold


class ConstantToken(Hashed):
    def acquire(self, attempt: Attempt) -> Hold | None:
        if hold := super().acquire(attempt):
            hold.token = 1
        return hold


class ScalesItsLease(Extends):
    def __init__(self, url: str, name: str, lease_s: float) -> None:
        super().__init__(url, name, lease_s * float(os.environ["FACTOR"]))


class AddsALeasePerRenewal(Hashed):
    ADD = IF_OWNER.format("'PEXPIRE', KEYS[1], redis.call('PTTL', KEYS[1]) + ARGV[2]")

    def renew(self) -> bool:
        return self.call("EVAL", self.ADD, 1, self.key, self.owner, self.lease_ms) == "1"


class KeepsTicketAfterFailedCleanup(Hashed):
    """Takes a ticket only once it has been refused, and tries just once to delete it."""

    def acquire(self, attempt: Attempt) -> Hold | None:
        if self.call("EXISTS", self.key + "t") == "1":
            time.sleep(attempt.wait_s)
            return None
        if self.call("EXISTS", self.key) == "1" and not attempt.wait_s:
            self.call("SET", self.key + "t", self.owner)
            self.call("DEL", self.key + "t")
            return None
        return super().acquire(attempt)


class FailsEveryTenthRelease(Hashed):
    releases = itertools.count(1)

    def release(self) -> None:
        super().release()
        if next(self.releases) % 10 == 0:
            raise KeyError("<timer>")


name, *changes = sys.argv[1:]
declared = {change.removeprefix("no-"): not change.startswith("no-") for change in changes}
serve_lock(name, globals()[name], **declared)
