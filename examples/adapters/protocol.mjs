// The adapter's side of the protocol in docs/verify.md, shared by the Node adapters.

import process from "node:process";
import { createInterface } from "node:readline";

/** @param {object} message */
export const send = (message) => process.stdout.write(JSON.stringify(message) + "\n");

/**
 * Replies to each request with the result of its operation, and exits when stdin closes.
 * @param {Record<string, (request: any) => object | Promise<object>>} operations
 */
export async function serve(operations) {
  for await (const line of createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    Promise.resolve(request)
      .then(request.op === "ping" ? () => ({}) : operations[request.op])
      .catch((error) => ({ error: String(error) }))
      .then((reply) => send({ id: request.id, ...reply }));
  }
  process.exit(0);
}
