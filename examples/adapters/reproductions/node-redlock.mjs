// Shows without flashlock that node-redlock returns an expired lock after a long wait.
// Usage: node node-redlock.mjs REDIS_URL [LEASE_MS]

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import Redlock from "redlock";

const [url, leaseMs = "5000"] = process.argv.slice(2);
const lease = Number(leaseMs);
const redlock = new Redlock([new Redis(url)], { retryCount: -1 });
const name = `reproduction-${process.pid}`;

const first = redlock.using([name], lease, () => sleep(lease * 1.25));
await sleep(100);
const second = await redlock.acquire([name], lease);
await first;

const remaining = second.expiration - Date.now();
console.log(`The new lock has ${remaining} ms of its ${lease} ms left.`);
await second.extend(lease).catch((error) => console.log(`extend: ${error.message}`));
process.exit(remaining < 0 ? 1 : 0);
