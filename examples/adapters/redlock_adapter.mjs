// node-redlock's `using`, which renews the lock and signals its loss. Run it with
// `--backend redlock`, `redis` or `redis-sentinel`.

import { readFileSync } from "node:fs";
import { URL } from "node:url";
import { ExecutionError } from "redlock";
import { send, serve } from "./protocol.mjs";
import { connect } from "./redlock_client.mjs";

/** @type {ReturnType<typeof connect>} */
let redlock;
let leaseMs = 0;
let retriesMax = Infinity;
const holds = new Map();

/** @param {string} name */
function versionOf(name) {
  const manifest = new URL(`node_modules/${name}/package.json`, import.meta.url);
  return JSON.parse(readFileSync(manifest, "utf8")).version;
}

/** @type {Parameters<typeof serve>[0]} */
const operations = {
  hello({ backend, servers, lease_ms, defaults }) {
    redlock = connect(backend, servers);
    leaseMs = lease_ms;
    if (defaults) {
      retriesMax = redlock.settings.retryCount;
    }
    return {
      protocol: 1,
      name: "node-redlock",
      version: versionOf("redlock"),
      settings: `using() with duration = lease, on ioredis ${versionOf("ioredis")}`,
      capabilities: { renewal: true, loss_notification: true, is_held: true, try_once: true, redis_cluster: true },
    };
  },
  acquire: ({ id, name, wait_ms }) =>
    new Promise((resolve, reject) => {
      const retryCount = Math.min(retriesMax, Math.floor(wait_ms / redlock.settings.retryDelay));
      // The lock is held until the routine's promise settles.
      const released = redlock.using([name], leaseMs, { retryCount }, (signal) => {
        signal.addEventListener("abort", () => send({ event: "lost", hold: id }));
        resolve({ acquired: true });
        return new Promise((finish) => holds.set(id, { signal, finish, released }));
      });
      released.catch((error) =>
        error instanceof ExecutionError ? resolve({ acquired: false }) : reject(error),
      );
    }),
  is_held: ({ hold }) => ({ held: !holds.get(hold).signal.aborted }),
  release({ hold }) {
    const { finish, released } = holds.get(hold);
    holds.delete(hold);
    finish({});
    return released;
  },
};

serve(operations, {
  settings:
    "Defaults, with using(): a waiter tries 11 times, 100 to 300 ms apart; " +
    "the lease has no default, and is renewed 500 ms before it ends",
});
