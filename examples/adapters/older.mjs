// Adapters for the other Node libraries of the track record: `older.mjs LIBRARY`.
// `build.sh LIBRARY VERSION` installs one, and names its directory in LIBRARY_DIR.

import { createRequire } from "node:module";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { blocking, send, serve } from "./protocol.mjs";

/**
 * @typedef {{ isHeld: () => boolean, release: () => Promise<unknown> }} Hold
 * @typedef {(request: { id: number, name: string, wait_ms: number }) => Promise<Hold | null>} Acquire
 */

const load = createRequire(`${process.env.LIBRARY_DIR}/`);
const adapter = process.argv[2];
const library = adapter.replace(/-callbacks$/, "");

/** @type {Record<string, (url: string, leaseMs: number) => Promise<Acquire>>} */
const adapters = {
  async "redis-semaphore"(url, lockTimeout) {
    const client = new (load("ioredis"))(url);
    return async ({ id, name, wait_ms }) => {
      const onLockLost = () => send({ event: "lost", hold: id });
      const options = { lockTimeout, acquireTimeout: wait_ms, onLockLost };
      const mutex = new (load(library).Mutex)(client, name, options);
      const hold = { isHeld: () => mutex.isAcquired, release: () => mutex.release() };
      return (await mutex.tryAcquire()) ? hold : null;
    };
  },
  async "redis-lock"(url, leaseMs) {
    const client = load("redis").createClient({ url });
    client.on("error", console.error);
    await client.connect();
    const lock = load(library)(client);
    return async ({ name, wait_ms }) => {
      // The library never stops waiting, so a grant that comes too late is released.
      const grant = lock(name, leaseMs);
      const release = await Promise.race([grant, sleep(wait_ms)]);
      if (!release) {
        grant.then((/** @type {() => unknown} */ done) => done()).catch(console.error);
      }
      return release ? { isHeld: () => true, release } : null;
    };
  },
  async "redis-lock-callbacks"(url, leaseMs) {
    const client = load("redis").createClient({ url });
    client.on("error", console.error);
    const ping = promisify(client.ping).bind(client);
    const lock = load(library)(client);
    return blocking(async (name) => {
      const done = await new Promise((resolve) => lock(name, leaseMs, resolve));
      // Some releases never call back for an expired lock. A PING on the same connection follows any DEL.
      const release = () =>
        new Promise((resolve, reject) => {
          done((/** @type {Error | null} */ error) => error && reject(error));
          ping().then(resolve, reject);
        });
      return { isHeld: () => true, release };
    });
  },
};

/** @type {Acquire} */
let acquire;
const holds = new Map();

serve({
  async hello({ servers, lease_ms }) {
    acquire = await adapters[adapter](servers[0], lease_ms);
    const renewal = library === "redis-semaphore";
    const { version } = load(`${library}/package.json`);
    const capabilities = { renewal, loss_notification: renewal, is_held: renewal };
    return { protocol: 1, name: library, version, capabilities };
  },
  async acquire(request) {
    const hold = await acquire(request);
    if (hold) {
      holds.set(request.id, hold);
    }
    return { acquired: hold !== null };
  },
  is_held: ({ hold }) => ({ held: holds.get(hold).isHeld() }),
  async release({ hold }) {
    const { release } = holds.get(hold);
    holds.delete(hold);
    await release();
    return {};
  },
});
