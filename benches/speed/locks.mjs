// A process of the race of the locks: `lock node-redlock URLS CLIENTS own|one default|tuned`.
// It plays a round for each line that it reads, as `work` in locks.rs does.

import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { connect } from "../../examples/adapters/redlock_client.mjs";

const ROUND_NS = 500e6;
const TTL_MS = 10_000;
// Tuned, a client that waits asks again after 5 to 10 ms. By default it does after 100 to 300 ms. Both give up after ten
// tries: of many clients and servers, it may be that no client ever gets a majority.
const TUNED = { retryDelay: 5, retryJitter: 5 };

const [, , , library, urls, clients, keys, retry] = process.argv;
const locks = connect(urls.split(","), retry === "tuned" ? TUNED : {});
const now = () => Number(process.hrtime.bigint());

async function work(key, holdMs) {
  const until = now() + ROUND_NS;
  const holds = [];
  let asked = now();
  while (now() < until) {
    const lock = await locks.acquire([key], TTL_MS).catch(() => null);
    if (!lock) continue;
    const granted = now();
    if (holdMs) await setTimeout(holdMs);
    holds.push([key, asked, granted, now()]);
    await lock.release();
    asked = now();
  }
  return holds;
}

// As src/bench/journal.rs has it.
function journal([name, asked, granted, released], n) {
  const held = { granted: { token: null, valid_until: granted + TTL_MS * 1e6 } };
  const steps = [[asked, "asked"], [granted, held], [released, "released"]];
  const owner = `${process.pid}-${n}`;
  return steps.map(([at, step]) => JSON.stringify([at, library, { lock: { name, owner, step } }]) + "\n").join("");
}

for await (const holdMs of createInterface({ input: process.stdin })) {
  const all = Array.from({ length: Number(clients) }, (_, n) => work(keys === "own" ? `race-${n}` : "race", Number(holdMs)));
  process.stdout.write((await Promise.all(all)).flat().map(journal).join("") + "\n");
}
process.exit(0);
