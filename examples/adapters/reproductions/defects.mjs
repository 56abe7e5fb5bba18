// Reproduces the defects of Node libraries, with their default leases: `defects.mjs CASE SERVERS`.

import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const load = createRequire(`${process.env.LIBRARY_DIR}/`);
const [url] = process.argv[3].split(",");
const name = `reproduction-${process.pid}`;

/** @param {string[]} command */
const redis = (...command) => execFileSync("redis-cli", ["-u", url, ...command]).toString().trim();

/** @type {Record<string, () => Promise<[boolean, string]>>} */
const cases = {
  async "long-wait"() {
    const redlock = new (load("redlock").default)([new (load("ioredis"))(url)], { retryCount: -1 });
    const first = redlock.using([name], 5000, () => sleep(6000));
    await sleep(100);
    const second = await redlock.acquire([name], 5000);
    await first;
    return [second.expiration < Date.now(), "a lock has expired when it is granted"];
  },

  async retake() {
    const { Mutex } = load("redis-semaphore");
    const mutex = new Mutex(new (load("ioredis"))(url), name, { onLockLost() {} });
    await mutex.acquire();
    // These synchronous calls block the event loop, as a long computation does.
    execFileSync("sleep", ["11"]);
    const wasTaken = redis("SET", `mutex:${name}`, "rival", "NX") === "OK";
    redis("DEL", `mutex:${name}`);
    await sleep(1000);
    return [wasTaken && mutex.isAcquired, "the lock is taken back after another owner has held it"];
  },

  async "loss-after-release"() {
    let isReportedLost = false;
    const { Mutex } = load("redis-semaphore");
    const mutex = new Mutex(new (load("ioredis"))(url), name, { onLockLost: () => (isReportedLost = true) });
    // Redis then knows the script of the release, but not that of the renewal.
    redis("SCRIPT", "FLUSH");
    await mutex.acquire();
    await mutex.release();

    await mutex.acquire();
    await sleep(7500);
    // The first renewal is sent after 8 s, and is still pending at the release.
    redis("CLIENT", "PAUSE", "1500");
    await sleep(1000);
    await mutex.release();
    await sleep(1000);
    return [isReportedLost, "a lock that was released in time is reported as lost"];
  },

  async "failed-getset"() {
    const lock = load("redis-lock")(load("redis").createClient({ url }));
    const release = await new Promise((resolve) => lock(name, resolve));
    const start = Date.now();
    // On one connection, the DEL falls between the waiter's SETNX and its GET.
    const next = new Promise((resolve) => lock(name, resolve));
    release(() => {});
    await next;
    return [Date.now() - start > 4000, "a waiter blocks a released lock for a whole lease"];
  },

  async "plain-del"() {
    const connect = async () => load("redis-lock")(await load("redis").createClient({ url }).connect());
    const [first, second] = [await connect(), await connect()];
    const release = await first(name);
    await sleep(3000);
    // Writes queue until the lease has ended.
    redis("CLIENT", "PAUSE", "3000", "WRITE");
    const next = second(name);
    await sleep(500);
    await release();
    await next;
    return [redis("EXISTS", `lock.${name}`) === "0", "a delayed release frees the next owner's lock"];
  },
};

const [isReproduced, defect] = await cases[process.argv[2]]();
console.log(isReproduced ? "Reproduced:" : "Not reproduced:", defect);
process.exit(Number(isReproduced));
