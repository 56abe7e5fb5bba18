// The adapter's side of the protocol in docs/tools/verify-reference.md, shared by the Node adapters.

import process from "node:process";
import { createInterface } from "node:readline";

/** @param {object} message */
export const send = (message) => process.stdout.write(JSON.stringify(message) + "\n");

/**
 * Adapts a lock call that has no timeout, so that short attempts do not each leave a waiter behind.
 * One call per name stays pending after its attempt has ended, and serves the next attempt. A grant that
 * no attempt waits for is released immediately. Do not declare `owners`, `cancel` or `try_once`.
 * @template {{ release: () => Promise<unknown> }} Hold
 * @param {(name: string) => Promise<Hold>} lock
 * @returns {(request: { name: string, wait_ms: number }) => Promise<Hold | null>}
 */
export function blocking(lock) {
  /** @typedef {(outcome: Promise<Hold>) => void} Waiter */
  /** @type {Map<string, Set<Waiter>>} Each name with a pending call has an entry, which may be empty. */
  const queues = new Map();

  /**
   * @param {string} name
   * @param {Set<Waiter>} queue
   */
  async function serveQueue(name, queue) {
    queues.set(name, queue);
    while (queue.size > 0) {
      const outcome = lock(name);
      await Promise.allSettled([outcome]);
      const [longest] = queue;
      if (longest) {
        queue.delete(longest);
        longest(outcome);
      } else {
        outcome.then((hold) => hold.release()).catch(console.error);
      }
    }
    queues.delete(name);
  }

  return ({ name, wait_ms }) =>
    new Promise((resolve) => {
      const queue = queues.get(name) ?? new Set();
      queue.add(resolve);
      setTimeout(() => queue.delete(resolve) && resolve(null), wait_ms);
      if (!queues.has(name)) {
        serveQueue(name, queue);
      }
    });
}

/**
 * Replies to each request with the result of its operation, and exits when stdin closes.
 * @param {Record<string, (request: any) => object | Promise<object>>} operations
 * @param {{ lease_ms?: number, settings?: string }} defaults If `flashlock compare` asks for the library's
 *   defaults, `hello` receives this lease in place of the requested one, and its reply gains these fields.
 *   With `--lease-ms`, the requested lease stays, and is reported. A `lease_ms` in the reply takes precedence.
 */
export async function serve(operations, defaults = {}) {
  /** @param {{ lease_ms: number, defaults?: boolean, fixed_lease?: boolean }} request */
  async function hello(request) {
    const overrides = request.defaults ? { ...defaults } : {};
    if (request.fixed_lease) {
      overrides.lease_ms = request.lease_ms;
    }
    /** @type {{ lease_ms?: number }} */
    const reply = await operations.hello({ ...request, ...overrides });
    const lease_ms = reply.lease_ms ?? overrides.lease_ms;
    return { ...reply, ...overrides, lease_ms };
  }

  /** @type {typeof operations} */
  const handlers = { ...operations, hello, ping: () => ({}) };
  for await (const line of createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    Promise.resolve(request)
      .then(handlers[request.op])
      .catch((error) => ({ error: String(error) }))
      .then((reply) => send({ id: request.id, ...reply }));
  }
  process.exit(0);
}
